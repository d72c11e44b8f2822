//! Formats of the console consumers (`DefaultMessageFormatter` and others).

use std::borrow::Cow;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use klamm_registry_client::Client;

use super::deserializer::{self, Deserializer};
use super::schemas::Schemas;
use crate::Output;
use crate::internal_records::{Decoded, InternalRecords};
use crate::serde_properties::format_of;
use klamm_client::client_config::{Properties, extend, lenient_flag, merged, warn_of_unknown};
use klamm_client::consumer::Consumed;
use klamm_client::failure::Failure;
use klamm_registry::Part;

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
const PARTS: [&str; 8] = ["timestamp", "partition", "offset", "delivery", "epoch", "headers", "key", "value"];
const TEXTS: [&str; 4] = ["key.separator", "line.separator", "headers.separator", "null.literal"];
const DESERIALIZERS: [&str; 3] = ["key.deserializer", "value.deserializer", "headers.deserializer"];

/// Options that choose the format.
#[derive(Debug, clap::Args)]
pub(crate) struct Format {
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
    pub registry: Option<Arc<Client>>,
}

impl Format {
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
        let plain = self.registry.clone().map(|client| Schemas::plain(client, &properties));
        let formatter =
            Formatter::new(self.formatter.as_deref().unwrap_or(default), properties, plain).await?;
        if self.key_deserializer.is_some()
            && matches!(&formatter, Formatter::Default(columns) if !columns.key)
        {
            writeln!(
                io::stderr(),
                "Warning: --key-deserializer has no effect without --formatter-property print.key=true"
            )?;
        }
        Ok(formatter)
    }
}

/// Prints records.
pub enum Formatter {
    Default(Box<Columns>),
    /// Prints the records of an internal topic as JSON.
    Internal(InternalRecords),
    /// Prints nothing.
    NoOp,
}

/// The parts of a record that are printed, and what separates them.
pub(crate) struct Columns {
    timestamp: bool,
    partition: bool,
    offset: bool,
    delivery: bool,
    epoch: bool,
    headers: bool,
    key: bool,
    value: bool,
    separator: Vec<u8>,
    line_separator: Vec<u8>,
    headers_separator: Vec<u8>,
    null_literal: Vec<u8>,
    key_deserializer: Deserializer,
    value_deserializer: Deserializer,
    headers_deserializer: Deserializer,
    /// Present with Confluent's formatters.
    schemas: Option<Schemas>,
}

impl Formatter {
    async fn new(class: &str, mut properties: Properties, plain: Option<Schemas>) -> Result<Self, Failure> {
        let name = PACKAGES.iter().fold(class, |name, package| name.strip_prefix(package).unwrap_or(name));
        let formatter = match name {
            DEFAULT_FORMATTER | "LoggingMessageFormatter" => {
                Self::Default(Box::new(Columns::new(&properties, plain)?))
            }
            _ if format_of(class, "MessageFormatter").is_some() => {
                let schemas = Schemas::take(&mut properties).await?;
                Self::Default(Box::new(Columns::new(&properties, Some(schemas))?))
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
        matches!(self, Self::Default(columns) if columns.schemas.is_some())
    }

    /// True with the property `skip.message.on.error`.
    pub fn skips_errors(&self) -> bool {
        matches!(self, Self::Default(columns) if columns.schemas.as_ref().is_some_and(|schemas| schemas.skips_errors))
    }

    /// Prints a record. One that cannot be decoded is a [`Failure::Failed`], and nothing of it is printed.
    pub async fn write(&mut self, consumed: &Consumed, output: Output<'_>) -> Result<(), Failure> {
        let written = match self {
            Self::Default(columns) => columns.write(consumed, output).await,
            Self::Internal(records) => write_internal(records, consumed, output),
            Self::NoOp => Ok(()),
        };
        if let Err(Failure::Failed(reason)) = written {
            let (offset, partition) = (consumed.record.offset, &consumed.position.partition);
            return Err(Failure::Failed(format!(
                "Could not read record at offset {offset} of {partition}: {reason}"
            )));
        }
        written
    }
}

/// Like Kafka's formatters, this skips records of other types and writes no line breaks.
fn write_internal(records: &InternalRecords, consumed: &Consumed, output: Output<'_>) -> Result<(), Failure> {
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

impl Columns {
    fn reads(name: &str) -> bool {
        let is_of = |owner: &&str| {
            let setting = name.strip_prefix(*owner).and_then(|rest| rest.strip_prefix('.'));
            name == *owner || setting.is_some_and(|setting| deserializer::SETTINGS.contains(&setting))
        };
        name.strip_prefix("print.").is_some_and(|part| PARTS.contains(&part))
            || TEXTS.contains(&name)
            || DESERIALIZERS.iter().any(is_of)
    }

    fn new(properties: &Properties, schemas: Option<Schemas>) -> Result<Self, Failure> {
        let prints = |part: &str, default| lenient_flag(properties, &format!("print.{part}"), default);
        let text = |name: &str, default: &str| {
            properties.get(name).map_or(default, String::as_str).as_bytes().to_vec()
        };
        let deserializer = |name: &str| Deserializer::new(properties, name);
        Ok(Self {
            timestamp: prints("timestamp", false)?,
            partition: prints("partition", false)?,
            offset: prints("offset", false)?,
            delivery: prints("delivery", false)?,
            epoch: prints("epoch", false)?,
            headers: prints("headers", false)?,
            key: prints("key", false)?,
            value: prints("value", true)?,
            separator: text("key.separator", "\t"),
            line_separator: text("line.separator", "\n"),
            headers_separator: text("headers.separator", ","),
            null_literal: text("null.literal", "null"),
            key_deserializer: deserializer("key.deserializer")?,
            value_deserializer: deserializer("value.deserializer")?,
            headers_deserializer: deserializer("headers.deserializer")?,
            schemas,
        })
    }

    /// The text of a key or value that is printed and has a schema.
    async fn decoded(
        &mut self,
        consumed: &Consumed,
        part: Part,
        is_printed: bool,
    ) -> Result<Option<Vec<u8>>, Failure> {
        let Some(schemas) = self.schemas.as_mut().filter(|_| is_printed) else { return Ok(None) };
        schemas.text(&consumed.position.partition.topic, &consumed.record, part, &self.null_literal).await
    }

    async fn write(&mut self, consumed: &Consumed, output: Output<'_>) -> Result<(), Failure> {
        let key = self.decoded(consumed, Part::Key, self.key).await?;
        let value = self.decoded(consumed, Part::Value, self.value).await?;
        let record = &consumed.record;
        let mut cells: Vec<Cow<'_, [u8]>> = Vec::new();
        let mut text = |is_printed: bool, text: &dyn Fn() -> String| {
            cells.extend(is_printed.then(|| Cow::Owned(text().into_bytes())));
        };
        text(self.timestamp, &|| {
            let kind = if consumed.is_append_time { "LogAppendTime" } else { "CreateTime" };
            format!("{kind}:{}", record.timestamp)
        });
        text(self.partition, &|| format!("Partition:{}", consumed.position.partition.partition));
        text(self.offset, &|| format!("Offset:{}", record.offset));
        text(self.delivery, &|| {
            consumed
                .deliveries
                .map_or_else(|| "Delivery:NOT_PRESENT".to_owned(), |count| format!("Delivery:{count}"))
        });
        // The tool of Kafka does not know the epoch either.
        text(self.epoch, &|| "Epoch:NOT_PRESENT".to_owned());
        if self.headers {
            cells.push(self.headers(consumed)?.into());
        }
        for (is_printed, decoded, bytes, deserializer) in [
            (self.key, key, &record.key, &self.key_deserializer),
            (self.value, value, &record.value, &self.value_deserializer),
        ] {
            match decoded {
                Some(text) => cells.push(text.into()),
                None if is_printed => cells.push(self.part(bytes.as_ref(), deserializer)?),
                None => {}
            }
        }
        if cells.is_empty() {
            return Ok(());
        }
        output.write_all(&cells.join(self.separator.as_slice()))?;
        output.write_all(&self.line_separator)?;
        Ok(())
    }

    fn headers(&self, consumed: &Consumed) -> Result<Vec<u8>, Failure> {
        let mut headers = Vec::new();
        for (name, value) in consumed.record.headers() {
            let value =
                value.filter(|_| self.schemas.as_ref().is_none_or(|schemas| schemas.prints_header_values));
            let value = self.part(value.as_ref(), &self.headers_deserializer)?.into_owned();
            headers.push([&name, b":".as_slice(), &value].concat());
        }
        if headers.is_empty() {
            return Ok(b"NO_HEADERS".to_vec());
        }
        Ok(headers.join(self.headers_separator.as_slice()))
    }

    fn part<'a>(
        &'a self,
        bytes: Option<&'a Bytes>,
        deserializer: &Deserializer,
    ) -> Result<Cow<'a, [u8]>, Failure> {
        let Some(bytes) = bytes else { return Ok(Cow::Borrowed(&self.null_literal)) };
        deserializer.read(bytes).map_err(Failure::Failed)
    }
}
