//! Keys and values that are encoded by their schemas (Confluent's `SchemaMessageReader`).

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use serde::de::DeserializeOwned;

use crate::options::read_text;
use crate::serde_properties::{take_class, take_flag, take_idle, take_others, take_strategy};
use klamm_client::client_config::{Properties, value};
use klamm_client::failure::Failure;
use klamm_client::producer::Record;
use klamm_registry::Part;
use klamm_registry_client::{
    Choice, Client, Definition, Encoded, Encoder, Error, Format, Notation, Schema, Settings, Target,
    part_name,
};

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

enum Keys {
    Text,
    /// Big-endian integers of this many bytes.
    Integers(usize),
    Encoded(Box<Encoder>),
}

/// Encodes the text of a record's key and value.
pub(super) struct Schemas {
    keys: Keys,
    values: Encoder,
}

/// Settings shared by keys and values.
struct Common<'a> {
    client: Arc<Client>,
    topic: &'a str,
    format: Format,
    choice: Choice,
    normalizes: bool,
    validates: bool,
}

impl Schemas {
    /// Encodes the plain notation with the topic's latest schemas. Keys without one are text.
    pub(super) async fn latest(client: &Arc<Client>, topic: &str, has_keys: bool) -> Result<Self, Failure> {
        let encoder = async |part| {
            let schema = client.schema_of(topic, part, -1).await?;
            schema
                .map(|schema| {
                    Encoder::new(Arc::clone(client), Target::latest(topic, part, schema.format()), None)
                })
                .transpose()
        };
        let missing = || {
            Failure::Failed(format!(
                "the registry has no subject {topic}-value: register a schema, or leave out --schema-registry"
            ))
        };
        let values = encoder(Part::Value).await?.ok_or_else(missing)?;
        let keys = if has_keys { encoder(Part::Key).await? } else { None };
        Ok(Self { values, keys: keys.map_or(Keys::Text, |keys| Keys::Encoded(Box::new(keys))) })
    }

    /// Takes the properties that Kafka's reader does not have, and parses the schemas. It registers nothing.
    pub(super) async fn take(
        properties: &mut Properties,
        format: Format,
        topic: &str,
    ) -> Result<Self, Failure> {
        let settings = Settings::take(properties)?;
        take_others(properties)?;
        take_idle(properties, &["value.serializer"], "with this reader")?;
        let common = Common {
            client: Arc::new(Client::new(settings).await?),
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
            Keys::Text
        } else if let Some(class) = properties.remove("key.serializer") {
            take_idle(properties, &OF_KEY_SCHEMA, "with key.serializer")?;
            plain_keys(class.trim())?
        } else {
            Keys::Encoded(Box::new(common.encoder(properties, Part::Key).await?))
        };
        Ok(Self { keys, values: common.encoder(properties, Part::Value).await? })
    }

    pub(super) async fn encode(&mut self, record: &mut Record) -> Result<(), Error> {
        match (&mut self.keys, &mut record.key) {
            (Keys::Text, _) | (_, None) => {}
            (Keys::Integers(bytes), Some(key)) => *key = integer(&String::from_utf8_lossy(key), *bytes)?,
            (Keys::Encoded(encoder), key) => encode(encoder, Part::Key, key, &mut record.headers).await?,
        }
        encode(&mut self.values, Part::Value, &mut record.value, &mut record.headers).await
    }
}

async fn encode(
    encoder: &mut Encoder,
    part: Part,
    data: &mut Option<Bytes>,
    headers: &mut Vec<(String, Option<Bytes>)>,
) -> Result<(), Error> {
    let Some(json) = data else { return Ok(()) };
    let encoded = encoder.encode(&String::from_utf8_lossy(json)).await;
    let hint = if json.trim_ascii() == b"null" {
        ". For a tombstone, add --reader-property null.marker=null"
    } else {
        ""
    };
    let Encoded { bytes, header } =
        encoded.map_err(|error| error.map(|text| format!("{}: {text}{hint}", part_name(part))))?;
    *data = bytes.map(Bytes::from);
    headers.extend(header.map(|header| (part.header().to_owned(), Some(header.into()))));
    Ok(())
}

fn plain_keys(class: &str) -> Result<Keys, Failure> {
    match class.trim_start_matches("org.apache.kafka.common.serialization.") {
        "StringSerializer" => Ok(Keys::Text),
        "ShortSerializer" => Ok(Keys::Integers(2)),
        "IntegerSerializer" => Ok(Keys::Integers(4)),
        "LongSerializer" => Ok(Keys::Integers(8)),
        _ => Err(Failure::Usage(format!(
            "key.serializer={class}: klamm cannot load Java classes; of Kafka's it has the serializers for String, \
             Short, Integer and Long. For keys with a schema, leave it out and set key.schema"
        ))),
    }
}

fn integer(text: &str, bytes: usize) -> Result<Bytes, Error> {
    let bits = bytes * 8;
    let number = text.parse::<i64>().ok().filter(|number| matches!(number >> (bits - 1), 0 | -1));
    let wrong = || Error::Invalid(format!("key: expected an integer of {bits} bits, as key.serializer says"));
    Ok(Bytes::copy_from_slice(&number.ok_or_else(wrong)?.to_be_bytes()[8 - bytes..]))
}

fn take_id(properties: &mut Properties, name: &str) -> Result<Option<i32>, Failure> {
    let Some(id) = properties.remove(name) else { return Ok(None) };
    id.trim()
        .parse()
        .map(Some)
        .map_err(|_| Failure::Usage(format!("{name}={id}: expected the number of a schema")))
}

/// The first of these applies, as in Confluent's serializers: registration, `use.schema.id`, `use.latest.version`.
fn choice(properties: &mut Properties) -> Result<Choice, Failure> {
    let registers = take_flag(properties, "auto.register.schemas", true)?;
    let is_id_strict = take_flag(properties, "id.compatibility.strict", true)?;
    let is_latest_strict = take_flag(properties, "latest.compatibility.strict", true)?;
    if value(properties, "use.latest.version").is_some_and(|flag| flag.eq_ignore_ascii_case("false")) {
        properties.remove("use.latest.version");
    }
    if take_flag(properties, "auto.register", registers)? {
        take_idle(properties, &["use.schema.id", "use.latest.version"], "without auto.register=false")?;
        return Ok(Choice::Register);
    }
    if let Some(id) = take_id(properties, "use.schema.id")?.filter(|id| *id >= 0) {
        take_idle(properties, &["use.latest.version"], "with use.schema.id")?;
        return Ok(Choice::Id { id, is_strict: is_id_strict });
    }
    let uses_latest = take_flag(properties, "use.latest.version", false)?;
    Ok(if uses_latest { Choice::Latest { is_strict: is_latest_strict } } else { Choice::LookUp })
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
    async fn encoder(&self, properties: &mut Properties, part: Part) -> Result<Encoder, Failure> {
        let name = |suffix: &str| format!("{}.{suffix}", part_name(part));
        let given = self.given(properties, part).await?;
        if given.is_none() && matches!(self.choice, Choice::Register | Choice::LookUp) {
            let other = if part == Part::Key {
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
        if self.format != Format::Protobuf {
            take_idle(properties, &[&name("schema.full.name")], "except with Protobuf")?;
        }
        let serializer = name("schema.id.serializer");
        let target = Target {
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
    async fn given(&self, properties: &mut Properties, part: Part) -> Result<Option<Schema>, Failure> {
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
            schema_type: (self.format != Format::Avro).then(|| self.format.name().to_owned()),
            references: take_json(properties, &references, r#"[{"name":"N","subject":"S","version":1}]"#)?,
            metadata: take_json(properties, &metadata, r#"{"properties":{"owner":"sales"}}"#)?,
            rule_set: None,
            text,
        };
        Ok(Some(self.client.parse(definition).await.map_err(|error| within(&source, error))?))
    }
}
