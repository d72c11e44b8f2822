//! Confluent's `kafka-avro-console-producer` and its siblings: Kafka's console tools with another default reader or
//! formatter. All scripts for them use `--property`, so they print no notices about deprecated options.

use crate::serde_properties::class_prefix;
use crate::{Output, Tool, console_consumer, console_producer};
use klamm_client::failure::Failure;
use klamm_command::OnClosedOutput;
use klamm_registry_client::SchemaFormat;

/// Positions in [`SchemaFormat::ALL`].
pub(crate) const AVRO: usize = 0;
pub(crate) const PROTOBUF: usize = 1;
pub(crate) const JSON: usize = 2;

#[derive(Debug, clap::Args)]
pub(crate) struct SchemaProducer<const FORMAT: usize> {
    #[command(flatten)]
    options: console_producer::Options,
}

impl<const FORMAT: usize> Tool for SchemaProducer<FORMAT> {
    async fn run(self, _: Output<'_>) -> Result<(), Failure> {
        self.options.produce(&format!("{}MessageReader", class_prefix(SchemaFormat::ALL[FORMAT]))).await
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct SchemaConsumer<const FORMAT: usize> {
    #[command(flatten)]
    options: console_consumer::Options,
}

impl<const FORMAT: usize> Tool for SchemaConsumer<FORMAT> {
    fn on_closed_output(&self) -> OnClosedOutput {
        OnClosedOutput::Stop
    }

    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        self.options
            .consume(&format!("{}MessageFormatter", class_prefix(SchemaFormat::ALL[FORMAT])), output)
            .await
    }
}
