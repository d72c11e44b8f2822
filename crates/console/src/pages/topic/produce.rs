//! Produces a record from a form, or a stored one again.

use axum::http::StatusCode;
use axum::response::Response;
use bytes::Bytes;
use maud::html;
use serde::Deserialize;
use serde_json::json;

use super::record::{self, Stored};
use crate::error::{Error, Result};
use crate::form::topic_path;
use crate::pages::topics::pairs;
use crate::query::topics::{self, Topic};
use crate::ui;
use crate::ui::layout::{Done, Section};
use crate::visit::Visit;
use klamm_client::producer::{Producer, ProducerConfig, Record};
use klamm_registry::{Part, Strategy};
use klamm_registry_client::{Choice, Encoder, Format, Target, part_name};
use klamm_security::acl::Operation;

const ENCODINGS: [(&str, &str); 4] =
    [("text", "Text"), ("schema", "JSON, encoded with the latest schema"), ("hex", "Hex"), ("null", "Null")];

fn render_form(visit: &Visit, topic: &str, status: StatusCode, failure: Option<&str>) -> Response {
    let path = topic_path(topic);
    let content = html! {
        (ui::heading(&[("/topics", "Topics"), (&path, topic)], "Produce a record", &html! {}))
        form.card.narrow method="post" action={ (path) "/produce" } {
            div.body {
                (ui::failure(failure))
                div.toolbar {
                    (ui::field(visit, "key", "Key", "None"))
                    (ui::select(visit, "key_encoding", "Key encoding", &ENCODINGS))
                    (ui::field(visit, "partition", "Partition", "By key, or any"))
                }
                // A browser drops the first line break.
                label { "Value" textarea name="value" rows="10" spellcheck="false" { "\n" (visit.form.text("value")) } }
                (ui::select(visit, "value_encoding", "Value encoding", &ENCODINGS))
                label { "Headers, one NAME=VALUE per line" textarea name="headers" rows="3" spellcheck="false" { (visit.form.text("headers")) } }
                div.actions { button.primary { "Produce" } a.button href=(path) { "Cancel" } }
            }
        }
    };
    visit.html(status, Section::Topics, "Produce a record", &content)
}

pub(crate) async fn form(visit: &Visit, name: &str) -> Result<Response> {
    visit.form.only(&[])?;
    visit.require_form()?;
    visit.require(Operation::Write, topics::one(visit, name).await?.resource())?;
    Ok(render_form(visit, name, StatusCode::OK, None))
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits = text
        .chars()
        .filter(|character| !character.is_whitespace())
        .map(|digit| u8::try_from(digit.to_digit(16)?).ok());
    let digits: Vec<u8> = digits.collect::<Option<_>>()?;
    let (pairs, rest) = digits.as_chunks();
    rest.is_empty().then(|| pairs.iter().map(|[high, low]| high << 4 | low).collect())
}

#[derive(Deserialize)]
struct Latest {
    #[serde(rename = "schemaType")]
    schema_type: Option<String>,
}

/// Encodes JSON with the latest schema of the subject `TOPIC-key` or `TOPIC-value`.
async fn with_schema(visit: &Visit, topic: &str, part: Part, json: &str) -> Result<Option<Vec<u8>>> {
    let registry =
        visit.registry().ok_or_else(|| Error::invalid("there is no schema registry with schemas"))?;
    let latest: Latest = registry
        .get(&["subjects", &format!("{topic}-{}", part_name(part)), "versions", "latest"], &[])
        .await?;
    let format = Format::ALL.into_iter().find(|format| Some(format.name()) == latest.schema_type.as_deref());
    let target = Target {
        topic: topic.to_owned(),
        part,
        format: format.unwrap_or(Format::Avro),
        strategy: Strategy::TopicName,
        choice: Choice::Latest { is_strict: false },
        normalizes: false,
        validates: true,
        uses_header: false,
        message: None,
    };
    let (mut encoder, json) = (Encoder::new(registry, target, None)?, json.to_owned());
    visit.scan(async move { Ok(encoder.encode(&json).await?.bytes) }).await
}

async fn encode(visit: &Visit, topic: &str, part: Part) -> Result<Option<Bytes>> {
    let name = part_name(part);
    let text = visit.form.text(name);
    let encoded =
        match visit.form.choice(&format!("{name}_encoding"), &ENCODINGS.map(|(encoding, _)| encoding))? {
            "null" if text.is_empty() => Ok(None),
            "null" => Err(Error::invalid("it is not empty, but its encoding is null")),
            "hex" => from_hex(text).map(Some).ok_or_else(|| Error::invalid("expected pairs of hex digits")),
            "schema" => with_schema(visit, topic, part, text).await,
            // Hex gives an empty key.
            _ => Ok((part == Part::Value || !text.is_empty()).then(|| text.into())),
        };
    let encoded = encoded.map_err(|error| Error {
        message: format!("Cannot encode the {name}: {}", error.message),
        ..error
    })?;
    Ok(encoded.map(Bytes::from))
}

/// Writes a record with acks=all, and goes to its page.
async fn produce(visit: &Visit, topic: &Topic, record: Record) -> Result<Response> {
    visit.require(Operation::Write, topic.resource())?;
    if topic.is_internal {
        return Err(Error::invalid(format!(
            "{} is an internal topic, which the console does not write to.",
            topic.name
        )));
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
    let (partition, offset) = (delivery.partition, Some(delivery.result?).filter(|offset| *offset >= 0));
    let mut path = topic_path(&topic.name);
    if let Some(offset) = offset.filter(|_| visit.session.may(Operation::Read, topic.resource())) {
        path = format!("{path}/{partition}/{offset}");
    }
    Ok(visit.finish(Done::PRODUCED, &path, json!({"partition": partition, "offset": offset})))
}

async fn send_form(visit: &Visit, name: &str) -> Result<Response> {
    let form = &visit.form;
    form.only(&["key", "key_encoding", "value", "value_encoding", "headers", "partition"])?;
    let topic = topics::one(visit, name).await?;
    let headers = pairs(form.text("headers"))
        .map(|(name, value)| (name.to_owned(), value.map(|value| value.to_owned().into())));
    let record = Record {
        headers: headers.collect(),
        key: encode(visit, name, Part::Key).await?,
        value: encode(visit, name, Part::Value).await?,
        partition: form.number("partition")?,
        timestamp: None,
    };
    produce(visit, &topic, record).await
}

pub(crate) async fn send(visit: &Visit, name: &str) -> Result<Response> {
    match send_form(visit, name).await {
        Err(error) if !visit.wants_json => Ok(render_form(visit, name, error.status, Some(&error.message))),
        result => result,
    }
}

/// Writes the same bytes to the same partition, with a new timestamp.
pub(crate) async fn resend(visit: &Visit, place: [&str; 3]) -> Result<Response> {
    let Stored { topic, partition, record, .. } = record::find(visit, place).await?;
    let headers = record.headers().map(|(name, value)| Some((String::from_utf8(name.into()).ok()?, value)));
    let headers =
        headers.collect::<Option<_>>().ok_or_else(|| Error::invalid("The name of a header is not UTF-8."))?;
    produce(
        visit,
        &topic,
        Record { key: record.key, value: record.value, headers, partition: Some(partition), timestamp: None },
    )
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_needs_whole_bytes() {
        assert_eq!(from_hex("00 fF\n1a"), Some(vec![0, 255, 26]));
        assert_eq!([from_hex("0"), from_hex("0g"), from_hex("")], [None, None, Some(Vec::new())]);
    }
}
