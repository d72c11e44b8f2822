//! `klamm produce TOPIC` and `klamm consume TOPIC`: the console producer and consumer with the topic as an argument.

use crate::{Tool as _, console_consumer, console_producer};
use klamm_client::failure::Failure;
use klamm_command::{OnClosedOutput, Output, RunCommand};
use klamm_registry_client::{RegistryOptions, Scalar};

/// Write each line of standard input as a record
#[derive(Debug, clap::Parser)]
#[command(name = "produce", bin_name = "klamm produce", mut_arg("topic", positional))]
#[command(mut_arg("schema_registry", |option| option.conflicts_with("line_reader")))]
pub(crate) struct Produce {
    #[arg(long = "topic", value_name = "TOPIC", hide = true, conflicts_with = "topic")]
    named: Option<String>,
    #[command(flatten)]
    registry: RegistryOptions,
    /// Type of keys without a schema: text, hex, int16, int32, int64, float, double or uuid
    #[arg(long, value_name = "TYPE", conflicts_with = "line_reader")]
    key_serializer: Option<Scalar>,
    /// Type of values without a schema
    #[arg(long, value_name = "TYPE", conflicts_with = "line_reader")]
    value_serializer: Option<Scalar>,
    #[command(flatten)]
    options: console_producer::Options,
}

/// Print the records of a topic from its beginning, and wait for more
#[derive(Debug, clap::Parser)]
#[command(
    name = "consume",
    bin_name = "klamm consume",
    allow_negative_numbers = true,
    mut_arg("topic", |topic| positional(topic).required_unless_present("named")),
    mut_arg("named", |topic| topic.conflicts_with("include"))
)]
#[command(mut_arg("from_beginning", |option| option.hide(true)), mut_arg("partition", |option| option.help("Read one partition")))]
#[command(mut_arg("schema_registry", |option| option.conflicts_with("formatter")))]
pub(crate) struct Consume {
    /// Print only new records, unless the group has a committed offset
    #[arg(long, conflicts_with_all = ["from_beginning", "offset"])]
    from_end: bool,
    #[arg(long = "topic", value_name = "TOPIC", hide = true, conflicts_with = "topic")]
    named: Option<String>,
    #[command(flatten)]
    registry: RegistryOptions,
    #[command(flatten)]
    options: console_consumer::Options,
}

fn positional(topic: clap::Arg) -> clap::Arg {
    topic.long(None).default_value_if("named", clap::builder::ArgPredicate::IsPresent, "")
}

impl RunCommand for Produce {
    async fn run(mut self, output: Output<'_>) -> Result<(), Failure> {
        self.options.is_strict = true;
        self.options.scalars = [self.key_serializer, self.value_serializer];
        self.options.registry = self.registry.open().await?;
        self.options.topic = self.named.unwrap_or(self.options.topic);
        self.options.run(output).await
    }
}

impl RunCommand for Consume {
    fn on_closed_output(&self) -> OnClosedOutput {
        OnClosedOutput::Stop
    }

    async fn run(mut self, output: Output<'_>) -> Result<(), Failure> {
        self.options.defaults_to_earliest = !self.from_end;
        self.options.is_short_form = true;
        self.options.format.registry = self.registry.open().await?;
        self.options.topic = self.named.or(self.options.topic);
        self.options.run(output).await
    }
}
