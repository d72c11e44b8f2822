//! Produces a record from a form: a new one, or a copy of a stored one.
//!
//! Before it writes a tombstone, the console searches for the key's partition for up to 2 seconds. If the result is
//! unclear, the form asks for the partition, and the JSON API writes the tombstone with a warning.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use axum::response::Response;
use maud::html;
use serde_json::json;

use super::record::{self, LocatedRecord};
use super::records::partitions_of_key;
use crate::error::{Error, Result};
use crate::form::{FormData, STRING_BYTES_MAX, topic_path};
use crate::query::topics::{self, TopicDetails};
use crate::records::codec::Codec;
use crate::records::draft::{FIELDS, Original, RecordDraft, editable, propose, recent, type_field};
use crate::records::encoding::{self, Encoding, EncodingChoice, PARTS};
use crate::ui::format::some;
use crate::ui::layout::{DoneNotice, NavSection};
use crate::ui::{self, Tone};
use crate::visit::Visit;
use klamm_client::cluster::Cluster;
use klamm_client::producer::{Producer, ProducerConfig, ProducerRecord, partition_for_key};
use klamm_registry::RecordPart;
use klamm_registry_client::{RequestedType, part_name, topic_subject};
use klamm_schema::json::Dialect;
use klamm_security::acl::Operation;

/// Time for which a record without a schema waits for the registry.
const SCHEMA_CHECK_TIME: Duration = Duration::from_millis(500);

/// A stored record with its partition.
struct CopiedRecord {
    original: Arc<Original>,
    partition: i32,
}

impl CopiedRecord {
    async fn read(visit: &Visit, place: [&str; 3], mut codec: Codec) -> Result<Self> {
        let LocatedRecord { topic, partition, record, .. } = record::find(visit, place).await?;
        let read = visit.scan(async move { Ok(codec.read(record).await) }).await?;
        Ok(Self { original: Arc::new(Original { topic: topic.name, read }), partition })
    }

    /// The form, with the record's own fields for those that it lacks.
    async fn fill(&self, visit: &Visit, mut form: FormData) -> Result<FormData> {
        let original = Arc::clone(&self.original);
        form.set_default("topic", original.topic.clone());
        visit
            .scan(async move {
                original.fill(&mut form);
                Ok(form)
            })
            .await
    }
}

fn render(
    visit: &Visit,
    topic: &str,
    form: &FormData,
    copied: Option<&CopiedRecord>,
    failure: Option<&Error>,
) -> Response {
    let path = topic_path(topic);
    let is_tombstone = form.text("value_encoding") == Encoding::Null.name();
    let title = match copied {
        Some(_) if is_tombstone => "Delete a key",
        Some(_) => "Edit and resend a record",
        None => "Produce a record",
    };
    let options = |part| {
        let has_schema = copied.is_some_and(|copied| copied.original.schema(part).is_some());
        if has_schema { EncodingChoice::COPY } else { EncodingChoice::WRITE }.options()
    };

    let content = html! {
        (ui::heading(&[("/topics", "Topics"), (&path, topic)], title, &html! {}))
        form.card.narrow method="post" action=(visit.path) {
            div.body {
                (ui::failure(failure.map(|error| &*error.message)))
                @if is_tombstone {
                    (ui::callout(Tone::Warning, "A null value is a tombstone", &html! {
                        "Consumers may delete what they have stored for the key. In a compacted topic, its earlier records are removed permanently."
                    }))
                }
                div.toolbar {
                    @if copied.is_some() { (ui::field(form, "topic", "Topic", topic)) }
                    (ui::field(form, "partition", "Partition", if copied.is_some() { "The same, unless topic or key change" } else { "By key, or any" }))
                }
                small { "A key is hashed as in Java. Clients based on librdkafka choose other partitions by default." }
                div.toolbar {
                    (ui::field(form, "key", "Key", "None"))
                    (ui::select(form, "key_encoding", "Key encoding", &options(RecordPart::Key)))
                }
                // A browser drops the first line break.
                label { "Value" textarea name="value" rows=(if is_tombstone { 2 } else { 12 }) spellcheck="false" { "\n" (form.text("value")) } }
                label { "Headers, one NAME=VALUE per line" textarea name="headers" rows="3" spellcheck="false" { "\n" (form.text("headers")) } }
                div.toolbar {
                    (ui::select(form, "value_encoding", "Value encoding", &options(RecordPart::Value)))
                    (ui::select(form, "headers_encoding", "Header encoding", &EncodingChoice::HEADERS.options()))
                }
                @if visit.registry().is_some() {
                    div.toolbar {
                        (ui::field(form, "key_type", "Key type, with the latest schema", "Full name of a message or record"))
                        (ui::field(form, "value_type", "Value type, with the latest schema", "Full name of a message or record"))
                    }
                }
                div.actions { button.primary { "Produce" } a.button href=(path) { "Cancel" } }
            }
        }
    };
    visit.html(failure.map_or(StatusCode::OK, |error| error.status), NavSection::Topics, title, &content)
}

fn readable(visit: &Visit, topic: &TopicDetails) -> Option<Arc<Cluster>> {
    visit.session.may(Operation::Read, topic.resource()).then(|| Arc::clone(&visit.cluster))
}

/// A form with a sample of each schema that the topic has.
async fn samples(visit: &Visit, topic: &TopicDetails) -> Result<FormData> {
    let cluster = readable(visit, topic);
    let topic = topic.name.clone();
    let Some(registry) = visit.registry() else { return Ok(FormData::default()) };

    let filled = visit.scan(async move {
        let mut form = FormData::default();
        let mut warnings = Vec::new();
        for part in PARTS {
            let selection = registry
                .select(&topic, part, &RequestedType::default(), recent(cluster.as_ref(), &topic))
                .await?;
            warnings.extend(selection.warning);
            if let Some((target, schema)) = selection.found
                && let Some(shape) = schema.shape(target.message.as_deref())
            {
                let sample = editable(&shape.sample().to_text(Dialect::Standard), part);
                propose(&mut form, part_name(part), (sample, Encoding::Schema));
                form.set_default(type_field(part), target.message.unwrap_or_default());
            }
        }
        Ok((form, warnings))
    });

    let (form, warnings) = filled.await?;
    for warning in warnings {
        visit.warn(format!("Check the type: {warning}."));
    }
    Ok(form)
}

/// A request that names no encoding writes text, even if the topic has a schema.
async fn warn_of_unused_schemas(visit: &Visit, topic: &str, form: &FormData) {
    let Some(registry) = visit.registry() else { return };
    for (part, parameter) in PARTS.into_iter().zip(encoding::PARAMETERS) {
        let name = part_name(part);
        let subject = topic_subject(topic, part);
        if form.get(name).is_some()
            && form.get(parameter).is_none()
            && registry.get::<Vec<i32>>(&["subjects", &subject, "versions"], &[]).await.is_ok()
        {
            visit.warn(format!(
                "The {name} is not encoded with the schema {subject}. Set {parameter} to schema or text."
            ));
        }
    }
}

pub(crate) async fn form(visit: &Visit, name: &str) -> Result<Response> {
    visit.form.only(&[])?;
    visit.require_form()?;
    let topic = topics::by_name(visit, name).await?;
    visit.require(Operation::Write, topic.resource())?;
    let form =
        visit.or_warn("the topic's schemas", Box::pin(samples(visit, &topic)).await).unwrap_or_default();
    Ok(render(visit, name, &form, None, None))
}

pub(crate) async fn copy_form(visit: &Visit, place: [&str; 3]) -> Result<Response> {
    visit.form.only(&[&encoding::PARAMETERS[..], &["tombstone"]].concat())?;
    visit.require_form()?;
    let codec = Codec::new(place[0], visit.registry(), encoding::chosen(&visit.form)?);
    let copied = CopiedRecord::read(visit, place, codec).await?;

    let mut form = FormData::default();
    if visit.form.choice("tombstone", &["false", "true"])? == "true" {
        propose(&mut form, "value", (String::new(), Encoding::Null));
    }
    Ok(render(visit, place[0], &copied.fill(visit, form).await?, Some(&copied), None))
}

/// A tombstone deletes its key only in its own partition, and clients hash keys differently.
async fn place_tombstone(visit: &Visit, topic: &TopicDetails, key: &[u8]) -> Result<i32> {
    let hashed = partition_for_key(key, i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX));
    let (partition, warning) = match Box::pin(partitions_of_key(visit, topic, key)).await.as_deref() {
        Some([]) => return Ok(hashed),
        Some([only]) => return Ok(*only),
        Some(all @ [newest, ..]) => (
            *newest,
            format!("The key has values in the partitions {}, and needs a tombstone in each.", some(all, 10)),
        ),
        None => (
            hashed,
            format!(
                "The key's partition is unknown, as you may not read the topic or a short search did not find it. Java's \
                 producers use partition {hashed}, but other clients may not."
            ),
        ),
    };
    let warning = format!("{warning} Give the partition, or delete the key from the page of its record.");
    if !visit.wants_json {
        return Err(Error::invalid(warning));
    }
    visit.warn(warning);
    Ok(partition)
}

/// Writes a record with acks=all, and goes to its page.
async fn produce(visit: &Visit, topic: &TopicDetails, mut record: ProducerRecord) -> Result<Response> {
    visit.require(Operation::Write, topic.resource())?;
    if topic.is_internal {
        return Err(Error::invalid(format!(
            "{} is an internal topic, which the console does not write to.",
            topic.name
        )));
    }

    if record.partition.is_none()
        && record.value.is_none()
        && topic.partitions.len() > 1
        && let Some(key) = &record.key
    {
        record.partition = Some(place_tombstone(visit, topic, key).await?);
    }

    // The topic's limit applies, not the producer's.
    let limits = [
        ("max.request.size", "2147483647"),
        ("max.block.ms", "5000"),
        ("request.timeout.ms", "10000"),
        ("delivery.timeout.ms", "15000"),
    ];
    let mut config =
        ProducerConfig::new(&limits.map(|(name, value)| (name.to_owned(), value.to_owned())).into())?;
    config.creates_topic = false;

    let (mut producer, mut deliveries) = Producer::open(&visit.cluster, &topic.name, config).await?;
    producer.send(record).await?;
    producer.flush().await;
    drop(producer);
    let delivery =
        deliveries.recv().await.ok_or_else(|| Error::unavailable("The outcome of the write is unknown."))?;

    let partition = delivery.partition;
    let offset = Some(delivery.result?).filter(|offset| *offset >= 0);
    let mut path = topic_path(&topic.name);
    if let Some(offset) = offset
        && visit.session.may(Operation::Read, topic.resource())
    {
        path = format!("{path}/{partition}/{offset}");
    }
    Ok(visit.finish(DoneNotice::PRODUCED, &path, json!({"partition": partition, "offset": offset})))
}

/// Produces the record of a form. After an error, a browser gets the form again.
async fn submit(
    visit: &Visit,
    name: &str,
    form: &FormData,
    copied: Option<&CopiedRecord>,
) -> Result<Response> {
    match Box::pin(encode_and_produce(visit, name, form, copied)).await {
        Err(error) if !visit.wants_json => Ok(render(visit, name, form, copied, Some(&error))),
        result => result,
    }
}

async fn encode_and_produce(
    visit: &Visit,
    name: &str,
    form: &FormData,
    copied: Option<&CopiedRecord>,
) -> Result<Response> {
    let topic = topics::by_name(visit, form.get("topic").map_or(name, str::trim)).await?;
    let draft = RecordDraft {
        topic: topic.name.clone(),
        form: form.clone(),
        registry: visit.registry(),
        cluster: readable(visit, &topic),
        original: copied.map(|copied| Arc::clone(&copied.original)),
        is_scripted: visit.wants_json && copied.is_none(),
    };

    // Without a schema, writing does not wait for searches.
    let schema_encodings = [Encoding::Schema, Encoding::Confluent].map(Encoding::name);
    let has_schema =
        encoding::PARAMETERS.iter().any(|parameter| schema_encodings.contains(&form.text(parameter)));
    let is_heavy = copied.is_some() || has_schema;
    let encoded = async move {
        let mut warnings = Vec::new();
        Ok((draft.record(&mut warnings).await?, warnings))
    };
    let (mut record, warnings) = if is_heavy { visit.scan(encoded).await? } else { encoded.await? };

    // The page after the redirect could not show them.
    if !visit.wants_json && !warnings.is_empty() {
        return Err(Error::invalid(warnings.join(" ")));
    }
    for warning in warnings {
        visit.warn(warning);
    }
    let _ = tokio::time::timeout(SCHEMA_CHECK_TIME, warn_of_unused_schemas(visit, &topic.name, form)).await;

    // A copy with the same topic and key stays in its partition.
    if record.partition.is_none()
        && let Some(copied) = copied
        && topic.name == name
        && copied.original.read.record.key == record.key
    {
        record.partition = Some(copied.partition);
    }
    produce(visit, &topic, record).await
}

pub(crate) async fn send(visit: &Visit, name: &str) -> Result<Response> {
    visit.form.only(&FIELDS)?;
    submit(visit, name, &visit.form, None).await
}

pub(crate) async fn send_copy(visit: &Visit, place: [&str; 3]) -> Result<Response> {
    visit.form.only(&[&FIELDS[..], &["topic"]].concat())?;
    if visit.form.text("topic").len() > STRING_BYTES_MAX {
        return Err(Error::invalid("topic: the name is too long."));
    }
    // The record is read as its form showed it, to tell whether it was edited.
    let encodings = encoding::PARAMETERS.map(|name| {
        if visit.form.text(name) == Encoding::Confluent.name() {
            Encoding::Confluent
        } else {
            Encoding::Automatic
        }
    });
    let copied = CopiedRecord::read(visit, place, Codec::new(place[0], visit.registry(), encodings)).await?;
    submit(visit, place[0], &copied.fill(visit, visit.form.clone()).await?, Some(&copied)).await
}

/// Writes the same bytes to the same partition, with a new timestamp.
pub(crate) async fn resend(visit: &Visit, place: [&str; 3]) -> Result<Response> {
    visit.form.only(&[])?;
    let copied = CopiedRecord::read(visit, place, Codec::default()).await?;
    let stored = &copied.original.read.record;
    let record = ProducerRecord {
        key: stored.key.clone(),
        value: stored.value.clone(),
        headers: copied.original.headers()?,
        partition: Some(copied.partition),
        ..ProducerRecord::default()
    };

    let topic = topics::by_name(visit, place[0]).await?;
    produce(visit, &topic, record).await
}
