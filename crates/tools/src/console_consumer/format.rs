//! Formats of the console consumers (`DefaultMessageFormatter` and others).

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use klamm_base::process::streams;
use klamm_registry_client::RegistryClient;

use super::schemas::ConsumerSchemas;
use crate::Output;
use crate::internal_records::{Decoded, InternalRecords};
use crate::serde_properties::format_of;
use klamm_client::client_config::{Properties, extend, merged, warn_of_unknown};
use klamm_client::consumer::{ConsumedRecord, Consumer};
use klamm_client::failure::Failure;
use klamm_record_io::columns::{Columns, DESERIALIZERS, DecodedParts};
use klamm_registry::RecordPart;

pub(crate) const DEFAULT_FORMATTER: &str = "DefaultMessageFormatter";
/// Prefixes of the class names of Kafka's formatters, in this and in older releases.
const PACKAGES: [&str; 7] = [
    "org.apache.kafka.tools.consumer.",
    "kafka.tools.",
    "kafka.coordinator.group.GroupMetadataManager$",
    "kafka.coordinator.GroupMetadataManager$",
    "kafka.coordinator.transaction.TransactionLog$",
    "group.share.",
    "group.",
];

/// Options that choose the format.
#[derive(Debug, clap::Args)]
pub(crate) struct FormatterOptions {
    /// Format of the records: DefaultMessageFormatter (see --formatter-property), NoOpMessageFormatter,
    /// OffsetsMessageFormatter, GroupMetadataMessageFormatter, TransactionLogMessageFormatter,
    /// ShareGroupStateMessageFormatter, or with schemas AvroMessageFormatter, ProtobufMessageFormatter or
    /// JsonSchemaMessageFormatter
    #[arg(long, value_name = "CLASS")]
    formatter: Option<String>,
    /// Parts to print: print.key=true, print.value=true, print.timestamp=true, print.partition=true, print.offset=true,
    /// print.epoch=true, print.headers=true, key.separator=, line.separator=, headers.separator=, null.literal=,
    /// key.deserializer=, value.deserializer=, headers.deserializer=; with schemas also
    /// schema.registry.url=, print.schema.ids=true, schema.id.separator=; repeatable
    #[arg(long, value_name = "KEY=VALUE", conflicts_with = "property")]
    formatter_property: Vec<String>,
    /// Deprecated alias of --formatter-property
    #[arg(long, value_name = "KEY=VALUE", hide = true)]
    property: Vec<String>,
    /// Properties file with the settings of --formatter-property
    #[arg(long, value_name = "FILE")]
    formatter_config: Option<PathBuf>,
    /// Deserializer of keys: text, hex, int16, int32, int64, float, double, uuid, or a class such as
    /// org.apache.kafka.common.serialization.LongDeserializer
    #[arg(long, value_name = "CLASS")]
    key_deserializer: Option<String>,
    /// Deserializer of values
    #[arg(long, value_name = "CLASS")]
    value_deserializer: Option<String>,
    /// Prints records that have a schema in the plain notation.
    #[arg(skip)]
    pub registry: Option<Arc<RegistryClient>>,
}

impl FormatterOptions {
    /// The entry of `--property` for the warning about deprecated options.
    pub(crate) fn deprecated(&self) -> (bool, &'static str, &'static str) {
        (!self.property.is_empty(), "--property", "--formatter-property")
    }

    /// The formatter of `--formatter`, or else that of the class `default`.
    pub(crate) async fn formatter(&self, default: &str) -> Result<Formatter, Failure> {
        let mut properties = merged(self.formatter_config.as_ref(), &[])?;
        for (name, class) in DESERIALIZERS.into_iter().zip([&self.key_deserializer, &self.value_deserializer])
        {
            properties.extend(class.clone().map(|class| (name.to_owned(), class)));
        }
        extend(&mut properties, &self.formatter_property);
        extend(&mut properties, &self.property);
        let plain = self.registry.clone().map(|client| ConsumerSchemas::plain(client, &properties));
        let formatter =
            Formatter::new(self.formatter.as_deref().unwrap_or(default), properties, plain).await?;
        if self.key_deserializer.is_some()
            && matches!(&formatter, Formatter::Default(default) if !default.columns.key)
        {
            writeln!(
                streams::stderr(),
                "Warning: --key-deserializer has no effect without --formatter-property print.key=true"
            )?;
        }
        Ok(formatter)
    }
}

/// Prints records.
pub enum Formatter {
    Default(Box<DefaultFormatter>),
    /// Prints the records of an internal topic as JSON.
    Internal(InternalRecords),
    /// Prints nothing.
    NoOp,
}

/// Columns, and the schemas by which keys and values are decoded first.
pub(crate) struct DefaultFormatter {
    columns: Columns,
    /// Present with Confluent's formatters.
    schemas: Option<ConsumerSchemas>,
}

impl Formatter {
    async fn new(
        class: &str,
        mut properties: Properties,
        plain: Option<ConsumerSchemas>,
    ) -> Result<Self, Failure> {
        let name = PACKAGES.iter().fold(class, |name, package| name.strip_prefix(package).unwrap_or(name));
        let formatter = match name {
            DEFAULT_FORMATTER | "LoggingMessageFormatter" => {
                Self::Default(Box::new(DefaultFormatter::new(&properties, plain)?))
            }
            _ if format_of(class, "MessageFormatter").is_some() => {
                let schemas = ConsumerSchemas::take(&mut properties).await?;
                Self::Default(Box::new(DefaultFormatter::new(&properties, Some(schemas))?))
            }
            "NoOpMessageFormatter" => Self::NoOp,
            "OffsetsMessageFormatter" => Self::Internal(InternalRecords::OFFSETS),
            "GroupMetadataMessageFormatter" => Self::Internal(InternalRecords::CLASSIC_GROUPS),
            "TransactionLogMessageFormatter" => Self::Internal(InternalRecords::TRANSACTIONS),
            "ShareGroupStateMessageFormatter" => Self::Internal(InternalRecords::SHARE_STATE),
            _ => {
                return Err(Failure::Usage(format!(
                    "--formatter {class}: klamm cannot load Java classes; --help lists the formatters that it has"
                )));
            }
        };
        let is_read = |name: &str| matches!(formatter, Self::Default(_)) && Columns::reads(name);
        let unknown: Vec<_> = properties.keys().map(String::as_str).filter(|name| !is_read(name)).collect();
        warn_of_unknown("formatter", &unknown)?;
        Ok(formatter)
    }

    pub fn has_schemas(&self) -> bool {
        matches!(self, Self::Default(default) if default.schemas.is_some())
    }

    /// True with the property `skip.message.on.error`.
    pub fn skips_errors(&self) -> bool {
        matches!(self, Self::Default(default) if default.schemas.as_ref().is_some_and(|schemas| schemas.skips_errors))
    }

    /// Prints up to `limit` records that need no waiting, if this format has a faster way than [`Self::write`], and adds
    /// their number to `count`. Returns a record that is left to [`Self::write`], or `None` if there is none yet.
    pub fn write_buffered(
        &mut self,
        consumer: &mut Consumer,
        limit: u64,
        count: &mut u64,
        output: Output<'_>,
    ) -> Result<Option<ConsumedRecord>, Failure> {
        match self {
            Self::Default(default) if default.schemas.is_none() => {
                default.columns.write_buffered(consumer, limit, count, output)
            }
            Self::Default(_) | Self::Internal(_) | Self::NoOp => consumer.buffered(),
        }
    }

    /// Prints a record. One that cannot be decoded is a [`Failure::Failed`], and nothing of it is printed.
    pub async fn write(&mut self, consumed: &ConsumedRecord, output: Output<'_>) -> Result<(), Failure> {
        let written = match self {
            Self::Default(default) => default.write(consumed, output).await,
            Self::Internal(records) => write_internal(records, consumed, output),
            Self::NoOp => Ok(()),
        };
        if let Err(Failure::Failed(reason)) = written {
            let offset = consumed.record.offset;
            let partition = &consumed.position.partition;
            return Err(Failure::Failed(format!(
                "Could not read record at offset {offset} of {partition}: {reason}"
            )));
        }
        written
    }
}

/// Like Kafka's formatters, this skips records of other types and writes no line breaks.
fn write_internal(
    records: &InternalRecords,
    consumed: &ConsumedRecord,
    output: Output<'_>,
) -> Result<(), Failure> {
    if let Some(Decoded::Known { kind, key, value }) =
        records.decode(&consumed.record).map_err(Failure::Failed)?
    {
        let value = value.map_or_else(
            || "null".to_owned(),
            |(version, data)| format!(r#"{{"version":{version},"data":{data}}}"#),
        );
        write!(output, r#"{{"key":{{"type":{kind},"data":{key}}},"value":{value}}}"#)?;
    }
    Ok(())
}

impl DefaultFormatter {
    fn new(properties: &Properties, schemas: Option<ConsumerSchemas>) -> Result<Self, Failure> {
        let prints_header_values = schemas.as_ref().is_none_or(|schemas| schemas.prints_header_values);
        Ok(Self { columns: Columns::new(properties, prints_header_values)?, schemas })
    }

    async fn write(&mut self, consumed: &ConsumedRecord, output: Output<'_>) -> Result<(), Failure> {
        let mut decoded = DecodedParts::default();
        if let Some(schemas) = &mut self.schemas {
            let topic = &consumed.position.partition.topic;
            let null = &self.columns.null_literal;
            if self.columns.key {
                decoded.key = schemas.text(topic, &consumed.record, RecordPart::Key, null).await?;
            }
            if self.columns.value {
                decoded.value = schemas.text(topic, &consumed.record, RecordPart::Value, null).await?;
            }
        }
        self.columns.write(consumed, &decoded, output)
    }
}
