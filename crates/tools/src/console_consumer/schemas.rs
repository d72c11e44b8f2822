//! Keys and values that are decoded by their schemas (Confluent's `SchemaMessageFormatter`).

use std::io::Write as _;
use std::sync::Arc;

use crate::seed::warn;
use crate::serde_properties::{take_class, take_flag, take_idle, take_others, take_strategy};
use klamm_base::process::streams;
use klamm_client::client_config::{Properties, value};
use klamm_client::failure::Failure;
use klamm_protocol::batch::RecordView;
use klamm_registry::{RecordPart, Strategy};
use klamm_registry_client::{
    DecodeSource, Decoder, Deserialized, Deserializer, Notation, RegistryClient, RegistryClientSettings,
    part_name, schema_header,
};

/// The settings of keys or of values.
#[derive(Clone, Copy)]
struct Side {
    strategy: Strategy,
    ignores_header: bool,
}

impl Side {
    fn take(properties: &mut Properties, part: RecordPart) -> Result<Self, Failure> {
        let name = format!("{}.schema.id.deserializer", part_name(part));
        Ok(Self {
            strategy: take_strategy(properties, part)?,
            ignores_header: take_class(
                properties,
                &name,
                "DualSchemaIdDeserializer",
                "PrefixSchemaIdDeserializer",
            )?,
        })
    }
}

enum SchemaReader {
    /// Leaves what has no schema id as it is.
    Plain(Box<Deserializer>),
    /// Refuses it, like Confluent's formatters.
    Confluent(Box<Decoder>),
}

pub(super) struct ConsumerSchemas {
    reader: SchemaReader,
    /// `None` if they have a deserializer.
    key: Option<Side>,
    value: Option<Side>,
    /// The separator before a schema's id, if that is printed.
    id_separator: Option<String>,
    /// False without a `headers.deserializer`, as in Confluent's formatters.
    pub(super) prints_header_values: bool,
    pub(super) skips_errors: bool,
}

impl ConsumerSchemas {
    /// Decodes what has a schema id, and leaves the rest as it is.
    pub(super) fn plain(client: Arc<RegistryClient>, properties: &Properties) -> Self {
        let side = Side { strategy: Strategy::TopicName, ignores_header: false };
        Self {
            reader: SchemaReader::Plain(Box::new(Deserializer {
                decoder: Some(Decoder::new(client, false)),
                history: None,
            })),
            key: value(properties, "key.deserializer").is_none().then_some(side),
            value: value(properties, "value.deserializer").is_none().then_some(side),
            id_separator: None,
            prints_header_values: true,
            skips_errors: false,
        }
    }

    /// Takes the properties that Kafka's formatter does not have.
    pub(super) async fn take(properties: &mut Properties) -> Result<Self, Failure> {
        let settings = RegistryClientSettings::take(properties)?;
        take_others(properties)?;
        if take_flag(properties, "use.latest.version", false)? {
            let text = "use.latest.version is not supported: each record is printed with its own schema";
            return Err(Failure::Usage(text.to_owned()));
        }
        take_idle(properties, &["value.deserializer"], "with this formatter")?;

        let prints_header_values = value(properties, "headers.deserializer").is_some();
        if !prints_header_values
            && value(properties, "print.headers").is_some_and(|flag| flag.eq_ignore_ascii_case("true"))
        {
            writeln!(
                streams::stderr(),
                "Warning: the values of headers are printed as null without \
                 headers.deserializer=org.apache.kafka.common.serialization.StringDeserializer"
            )?;
        }

        let key = Side::take(properties, RecordPart::Key)?;
        let id_separator = properties.remove("schema.id.separator").unwrap_or_else(|| "\t".to_owned());
        let validates = take_flag(properties, "json.fail.invalid.schema", true)?;
        Ok(Self {
            key: value(properties, "key.deserializer").is_none().then_some(key),
            value: Some(Side::take(properties, RecordPart::Value)?),
            id_separator: take_flag(properties, "print.schema.ids", false)?.then_some(id_separator),
            prints_header_values,
            skips_errors: take_flag(properties, "skip.message.on.error", false)?,
            reader: SchemaReader::Confluent(Box::new(Decoder::new(
                Arc::new(RegistryClient::new(settings).await?),
                validates,
            ))),
        })
    }

    /// The text of a key or value, with its id; `None` for one that has no schema.
    pub(super) async fn text(
        &mut self,
        topic: &str,
        record: &RecordView,
        part: RecordPart,
        null: &[u8],
    ) -> Result<Option<Vec<u8>>, Failure> {
        // Confluent's formatters do not apply null.literal to the id of a value.
        let (side, bytes, null_id) = match part {
            RecordPart::Key => (self.key, &record.key, null),
            RecordPart::Value => (self.value, &record.value, &b"null"[..]),
        };
        let Some(side) = side else { return Ok(None) };

        let (mut text, id) = match bytes {
            None => (null.to_vec(), null_id.to_vec()),
            Some(bytes) => {
                let decoded = match &mut self.reader {
                    SchemaReader::Plain(deserializer) => {
                        match deserializer.read(topic, record, part, Notation::Plain).await {
                            Ok(Deserialized::Registered { decoded, writer, .. }) => Ok((decoded, writer)),
                            Ok(_) => return Ok(None),
                            Err(error) => Err(error),
                        }
                    }
                    SchemaReader::Confluent(decoder) => {
                        let header = schema_header(record, part).filter(|_| !side.ignores_header);
                        decoder
                            .decode_as(
                                DecodeSource {
                                    topic,
                                    part,
                                    strategy: side.strategy,
                                    header: header.as_deref(),
                                },
                                bytes,
                                Notation::Confluent,
                            )
                            .await
                    }
                };

                let (decoded, writer) =
                    decoded.map_err(|error| error.map(|text| format!("{}: {text}", part_name(part))))?;
                if let Some(problem) = writer.corrupt {
                    warn(&format!("topic {topic}, offset {}, {}: {problem}", record.offset, part_name(part)));
                }
                (decoded.json.into_bytes(), decoded.id.to_string().into_bytes())
            }
        };

        if let Some(separator) = &self.id_separator {
            text.extend([separator.as_bytes(), &id].concat());
        }
        Ok(Some(text))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use klamm_protocol::batch::{BatchBuilder, BatchView};
    use klamm_registry_client::testing::Mock;

    /// The texts of key and value, with `-` for a key that has no schema.
    async fn texts(mock: &Mock, pairs: &[(&str, &str)], batch: BatchBuilder) -> Result<String, Failure> {
        let mut properties = mock.properties(pairs);
        let mut schemas = ConsumerSchemas::take(&mut properties).await?;
        let batch = BatchView::first(&batch.build()).expect("a batch");
        let record = batch.records().expect("records").next().expect("one").expect("valid");
        let key = schemas.text("t", &record, RecordPart::Key, b"NIL").await?.unwrap_or_else(|| b"-".to_vec());
        let value = schemas.text("t", &record, RecordPart::Value, b"NIL").await?.unwrap_or_default();
        Ok(String::from_utf8([key, value].join(&b'|')).expect("UTF-8"))
    }

    #[tokio::test]
    async fn keys_and_values_are_printed_with_their_ids() {
        let mock = Mock::start().await;
        mock.register("t-key", &json!({"schema": r#""int""#}));
        mock.register("t-value", &json!({"schema": r#""string""#}));
        let record = || BatchBuilder::new().record(0, Some(b"\0\0\0\0\x01\x0e"), Some(b"\0\0\0\0\x02\x02a"));
        let ids = [("print.schema.ids", "true"), ("schema.id.separator", "#")];
        let plain_keys = [ids[0], ("key.deserializer", "StringDeserializer")];
        for (pairs, batch, expected) in [
            (&[][..], record(), r#"7|"a""#),
            (&ids, record(), r##"7#1|"a"#2"##),
            (&plain_keys, record(), "-|\"a\"\t2"),
            (&ids, BatchBuilder::new().record(0, None, None), "NIL#NIL|NIL#null"),
        ] {
            assert_eq!(texts(&mock, pairs, batch).await.expect("decoded"), expected);
        }
    }

    #[tokio::test]
    async fn a_deserializer_takes_the_place_of_the_registry() {
        let mock = Mock::start().await;
        mock.register("t-key", &json!({"schema": r#""int""#}));
        let mut schemas = ConsumerSchemas::plain(
            mock.client(&[]).await,
            &mock.properties(&[("value.deserializer", "hex")]),
        );
        let seven = Some(&b"\0\0\0\0\x01\x0e"[..]);
        let batch = BatchView::first(&BatchBuilder::new().record(0, seven, seven).build()).expect("a batch");
        let record = batch.records().expect("records").next().expect("one").expect("valid");
        for (part, expected) in [(RecordPart::Key, Some(b"7".to_vec())), (RecordPart::Value, None)] {
            assert_eq!(schemas.text("t", &record, part, b"").await.expect("decoded"), expected);
        }
    }

    #[tokio::test]
    async fn the_last_header_names_the_schema_unless_headers_are_ignored() {
        let mock = Mock::start().await;
        mock.register("t-value", &json!({"schema": r#""int""#}));
        let headers = [("__value_schema_id", Some(&b"x"[..])), ("__value_schema_id", Some(b"\0\0\0\0\x01"))];
        let record = || BatchBuilder::new().record_with_headers(0, None, Some(b"\x0e"), &headers);
        assert_eq!(texts(&mock, &[], record()).await.expect("decoded"), "NIL|7");
        let prefix = [("value.schema.id.deserializer", "PrefixSchemaIdDeserializer")];
        let failure = texts(&mock, &prefix, record()).await.expect_err("no prefix");
        assert!(failure.to_string().starts_with("value: it does not start with a schema id"), "{failure}");
    }

    #[tokio::test]
    async fn properties_that_would_change_the_output_are_refused() {
        let mock = Mock::start().await;
        for (name, value) in [
            ("use.latest.version", "true"),
            ("preserve.json.field.name", "true"),
            ("specific.avro.reader", "true"),
            ("value.schema.id.deserializer", "ConfigSchemaIdDeserializer"),
        ] {
            let failure =
                ConsumerSchemas::take(&mut mock.properties(&[(name, value)])).await.err().expect(name);
            assert!(failure.to_string().starts_with(name), "{failure}");
        }
    }
}
