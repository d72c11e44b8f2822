//! Keys and values that are encoded by their schemas (Confluent's `SchemaMessageReader`).

use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use serde::de::DeserializeOwned;

use super::Options;
use crate::options::read_text;
use crate::serde_properties::{take_class, take_flag, take_idle, take_others, take_strategy};
use klamm_base::process::streams;
use klamm_client::client_config::{Properties, value};
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_client::producer::ProducerRecord;
use klamm_registry::RecordPart;
use klamm_registry_client::{
    Definition, EncodeTarget, EncodedPart, Encoder, Error, Notation, RegistryClient, RegistryClientSettings,
    RequestedType, ResolvedSchema, Scalar, SchemaChoice, SchemaFormat, SchemaSelection, part_name, recent,
};
use klamm_seed::schemas::registry_for_warnings;
use klamm_seed::subject_of;

/// The properties of keys that matter only if those have a schema.
const OF_KEY_SCHEMA: [&str; 8] = [
    "key.metadata",
    "key.refs",
    "key.schema",
    "key.schema.file",
    "key.schema.full.name",
    "key.schema.id",
    "key.schema.id.serializer",
    "key.subject.name.strategy",
];

enum Serializer {
    Scalar(Scalar),
    Encoded(Box<Encoder>),
}

/// Encodes the text of a record's key and value.
pub(super) struct ProducerSchemas {
    keys: Serializer,
    values: Serializer,
}

/// Settings shared by keys and values.
struct Common<'a> {
    client: Arc<RegistryClient>,
    topic: &'a str,
    format: SchemaFormat,
    choice: SchemaChoice,
    normalizes: bool,
    validates: bool,
}

/// Takes the properties that choose among the registered types of keys and of values.
pub(super) fn take_requested_schemas(properties: &mut Properties) -> Result<[RequestedType; 2], Failure> {
    let mut take = |part| {
        let has_strategy = properties.contains_key(&format!("{}.subject.name.strategy", part_name(part)));
        let name = properties.remove(&format!("{}.schema.full.name", part_name(part)));
        take_strategy(properties, part)
            .map(|strategy| RequestedType { name, strategy: has_strategy.then_some(strategy) })
    };
    Ok([take(RecordPart::Key)?, take(RecordPart::Value)?])
}

/// Warns if the cluster's registry has a schema for keys or values that will be written as text by default.
pub(super) async fn warn_of_unused_schemas(
    options: &Options,
    cluster: &Arc<Cluster>,
    has_keys: bool,
) -> Result<(), Failure> {
    let [key_scalar, value_scalar] = options.scalars;
    let mut text_parts = Vec::new();
    if has_keys && key_scalar.is_none() {
        text_parts.push(RecordPart::Key);
    }
    if value_scalar.is_none() {
        text_parts.push(RecordPart::Value);
    }
    if text_parts.is_empty() {
        return Ok(());
    }

    let Some(registry) = registry_for_warnings(cluster).await else { return Ok(()) };
    for part in text_parts {
        if let Some(subject) = subject_of(&registry, &options.topic, part).await {
            let name = part_name(part);
            writeln!(
                streams::stderr(),
                "Warning: {name}s are not encoded with the schema {}, so consumers that use the registry cannot read \
                 them: add --schema-registry URL, or --{name}-serializer text to keep them as text",
                subject.escape_debug()
            )?;
        }
    }
    Ok(())
}

impl ProducerSchemas {
    /// Encodes as chosen, or else the plain notation with the topic's latest schemas. Keys without one are text.
    pub(super) async fn of_topic(
        options: &Options,
        cluster: &Arc<Cluster>,
        requested: &[RequestedType; 2],
        has_keys: bool,
    ) -> Result<Self, Failure> {
        let Options { topic, registry, scalars, .. } = options;
        if !has_keys && scalars[0].is_some() {
            return Err(Failure::Usage("--key-serializer needs --reader-property parse.key=true".to_owned()));
        }

        let mut serializers = scalars.map(|scalar| Serializer::Scalar(scalar.unwrap_or(Scalar::Text)));
        for (side, part) in [RecordPart::Key, RecordPart::Value].into_iter().enumerate() {
            let name = part_name(part);
            let requested = &requested[side];
            let has_schema = scalars[side].is_none() && (has_keys || part == RecordPart::Value);
            let Some(client) = registry.as_ref().filter(|_| has_schema) else {
                if requested.name.is_some() || requested.strategy.is_some() {
                    writeln!(
                        streams::stderr(),
                        "Warning: no {name}s are written with a schema, so their type and strategy have no effect"
                    )?;
                }
                continue;
            };

            let SchemaSelection { found, warning } =
                client.select(topic, part, requested, recent(cluster, topic)).await?;
            let choice = format!("name the type with --reader-property {name}.schema.full.name=NAME");
            if found.is_none() && part == RecordPart::Value {
                return Err(Failure::Failed(format!(
                    "the registry has no subject {topic}-value: register a schema, {choice}, or leave out --schema-registry"
                )));
            }
            if let Some(warning) = warning {
                let advice = match found {
                    Some(_) => format!(": {choice}"),
                    None => format!(", so keys are written as text: {choice}, or add --key-serializer text"),
                };
                writeln!(streams::stderr(), "Warning: {warning}{advice}")?;
            }

            if let Some((target, _)) = found {
                serializers[side] =
                    Serializer::Encoded(Box::new(Encoder::new(Arc::clone(client), target, None)?));
            }
        }
        let [keys, values] = serializers;
        Ok(Self { keys, values })
    }

    pub(super) fn takes_json(&self) -> bool {
        matches!(self.values, Serializer::Encoded(_))
    }

    /// Takes the properties that Kafka's reader does not have, and parses the schemas. It registers nothing.
    pub(super) async fn take(
        properties: &mut Properties,
        format: SchemaFormat,
        topic: &str,
    ) -> Result<Self, Failure> {
        let settings = RegistryClientSettings::take(properties)?;
        take_others(properties)?;
        take_idle(properties, &["value.serializer"], "with this reader")?;
        let common = Common {
            client: Arc::new(RegistryClient::new(settings).await?),
            topic,
            format,
            choice: choice(properties)?,
            normalizes: take_flag(properties, "normalize.schemas", false)?,
            validates: take_flag(properties, "json.fail.invalid.schema", true)?,
        };

        let keys = if !value(properties, "parse.key").is_some_and(|flag| flag.eq_ignore_ascii_case("true")) {
            take_idle(
                properties,
                &[&OF_KEY_SCHEMA[..], &["key.serializer"]].concat(),
                "without parse.key=true",
            )?;
            Serializer::Scalar(Scalar::Text)
        } else if let Some(class) = properties.remove("key.serializer") {
            take_idle(properties, &OF_KEY_SCHEMA, "with key.serializer")?;
            plain_keys(class.trim())?
        } else {
            Serializer::Encoded(Box::new(common.encoder(properties, RecordPart::Key).await?))
        };
        Ok(Self {
            keys,
            values: Serializer::Encoded(Box::new(common.encoder(properties, RecordPart::Value).await?)),
        })
    }

    pub(super) async fn encode(&mut self, record: &mut ProducerRecord) -> Result<(), Error> {
        encode(&mut self.keys, RecordPart::Key, &mut record.key, &mut record.headers).await?;
        encode(&mut self.values, RecordPart::Value, &mut record.value, &mut record.headers).await
    }
}

async fn encode(
    serializer: &mut Serializer,
    part: RecordPart,
    data: &mut Option<Bytes>,
    headers: &mut Vec<(String, Option<Bytes>)>,
) -> Result<(), Error> {
    let Some(json) = data else { return Ok(()) };
    let text = String::from_utf8_lossy(json);
    let encoded = match serializer {
        Serializer::Encoded(encoder) => encoder.encode(&text).await,
        Serializer::Scalar(scalar) => scalar
            .read(&text)
            .map(|bytes| EncodedPart { bytes: Some(bytes), header: None })
            .map_err(|expected| Error::Invalid(expected.to_owned())),
    };
    let hint = if json.trim_ascii() == b"null" {
        ". For a tombstone, add --reader-property null.marker=null"
    } else {
        ""
    };
    let EncodedPart { bytes, header } =
        encoded.map_err(|error| error.map(|text| format!("{}: {text}{hint}", part_name(part))))?;
    *data = bytes.map(Bytes::from);
    headers.extend(header.map(|header| (part.header().to_owned(), Some(header.into()))));
    Ok(())
}

fn plain_keys(class: &str) -> Result<Serializer, Failure> {
    match class.trim_start_matches("org.apache.kafka.common.serialization.") {
        "StringSerializer" => Ok(Serializer::Scalar(Scalar::Text)),
        "ShortSerializer" => Ok(Serializer::Scalar(Scalar::Int16)),
        "IntegerSerializer" => Ok(Serializer::Scalar(Scalar::Int32)),
        "LongSerializer" => Ok(Serializer::Scalar(Scalar::Int64)),
        _ => Err(Failure::Usage(format!(
            "key.serializer={class}: klamm cannot load Java classes; of Kafka's it has the serializers for String, \
             Short, Integer and Long. For keys with a schema, leave it out and set key.schema"
        ))),
    }
}

fn take_id(properties: &mut Properties, name: &str) -> Result<Option<i32>, Failure> {
    let Some(id) = properties.remove(name) else { return Ok(None) };
    id.trim()
        .parse()
        .map(Some)
        .map_err(|_| Failure::Usage(format!("{name}={id}: expected the number of a schema")))
}

/// The first of these applies, as in Confluent's serializers: registration, `use.schema.id`, `use.latest.version`.
fn choice(properties: &mut Properties) -> Result<SchemaChoice, Failure> {
    let registers = take_flag(properties, "auto.register.schemas", true)?;
    let is_id_strict = take_flag(properties, "id.compatibility.strict", true)?;
    let is_latest_strict = take_flag(properties, "latest.compatibility.strict", true)?;
    if value(properties, "use.latest.version").is_some_and(|flag| flag.eq_ignore_ascii_case("false")) {
        properties.remove("use.latest.version");
    }
    if take_flag(properties, "auto.register", registers)? {
        take_idle(properties, &["use.schema.id", "use.latest.version"], "without auto.register=false")?;
        return Ok(SchemaChoice::Register);
    }
    if let Some(id) = take_id(properties, "use.schema.id")?.filter(|id| *id >= 0) {
        take_idle(properties, &["use.latest.version"], "with use.schema.id")?;
        return Ok(SchemaChoice::Id { id, is_strict: is_id_strict });
    }
    let uses_latest = take_flag(properties, "use.latest.version", false)?;
    Ok(if uses_latest { SchemaChoice::Latest { is_strict: is_latest_strict } } else { SchemaChoice::LookUp })
}

fn take_json<T: DeserializeOwned>(
    properties: &mut Properties,
    name: &str,
    example: &str,
) -> Result<Option<T>, Failure> {
    let parsed = properties.remove(name).map(|json| serde_json::from_str(&json)).transpose();
    parsed.map_err(|error| Failure::Usage(format!("{name}: {error}; expected JSON such as {example}")))
}

impl Common<'_> {
    async fn encoder(&self, properties: &mut Properties, part: RecordPart) -> Result<Encoder, Failure> {
        let name = |suffix: &str| format!("{}.{suffix}", part_name(part));
        let given = self.given(properties, part).await?;
        if given.is_none() && matches!(self.choice, SchemaChoice::Register | SchemaChoice::LookUp) {
            let other = if part == RecordPart::Key {
                "key.serializer"
            } else {
                "auto.register=false and use.latest.version=true"
            };
            return Err(Failure::Usage(format!(
                "The {} schema is missing: set {schema}, {schema}.file or {schema}.id, or {other}",
                part_name(part),
                schema = name("schema")
            )));
        }
        if self.format != SchemaFormat::Protobuf {
            take_idle(properties, &[&name("schema.full.name")], "except with Protobuf")?;
        }

        let serializer = name("schema.id.serializer");
        let target = EncodeTarget {
            topic: self.topic.to_owned(),
            part,
            format: self.format,
            notation: Notation::Confluent,
            strategy: take_strategy(properties, part)?,
            choice: self.choice,
            normalizes: self.normalizes,
            validates: self.validates,
            uses_header: take_class(
                properties,
                &serializer,
                "PrefixSchemaIdSerializer",
                "HeaderSchemaIdSerializer",
            )?,
            message: properties
                .remove(&name("schema.full.name"))
                .map(|message| message.trim().trim_start_matches('.').to_owned()),
        };
        let encoder = Encoder::new(Arc::clone(&self.client), target, given);
        Ok(encoder.map_err(|error| error.map(|text| format!("{}: {text}", name("schema"))))?)
    }

    /// The schema that the properties give: by its id, else as text, else in a file.
    async fn given(
        &self,
        properties: &mut Properties,
        part: RecordPart,
    ) -> Result<Option<ResolvedSchema>, Failure> {
        let [id, inline, file, references, metadata] =
            ["schema.id", "schema", "schema.file", "refs", "metadata"]
                .map(|suffix| format!("{}.{suffix}", part_name(part)));
        let within = |name: &str, error: Error| error.map(|text| format!("{name}: {text}"));
        if let Some(number) = take_id(properties, &id)? {
            take_idle(properties, &[&inline, &file, &references, &metadata], &format!("with {id}"))?;
            return Ok(Some(self.client.schema(number).await.map_err(|error| within(&id, error))?));
        }

        let (source, text) = if let Some(text) = properties.remove(&inline) {
            take_idle(properties, &[&file], &format!("with {inline}"))?;
            (inline, text)
        } else if let Some(path) = properties.remove(&file) {
            let text = read_text(Path::new(&path))?;
            (path, text)
        } else {
            take_idle(properties, &[&references, &metadata], &format!("without {inline}"))?;
            return Ok(None);
        };

        let definition = Definition {
            // Registries before Confluent's 5.5 have only Avro, and refuse the field.
            schema_type: (self.format != SchemaFormat::Avro).then(|| self.format.name().to_owned()),
            references: take_json(properties, &references, r#"[{"name":"N","subject":"S","version":1}]"#)?,
            metadata: take_json(properties, &metadata, r#"{"properties":{"owner":"sales"}}"#)?,
            rule_set: None,
            text,
        };
        Ok(Some(self.client.parse(definition).await.map_err(|error| within(&source, error))?))
    }
}
