//! `/topics/NAME/PARTITION/OFFSET`: one record.

use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;

use super::parts::{RecordsView, outcome_badge};
use crate::error::{Error, Result};
use crate::form::topic_path;
use crate::pages::connect;
use crate::query::topics::{self, TopicDetails};
use crate::records::codec::Codec;
use crate::records::encoding;
use crate::records::field::{FieldFormat, RecordRow, RowDetail};
use crate::ui;
use crate::ui::format::{count, size, time};
use crate::ui::layout::NavSection;
use crate::visit::Visit;
use klamm_client::partition::invalid;
use klamm_client::reader::TransactionOutcome;
use klamm_protocol::batch::{BatchView, RecordView, add_sequence};
use klamm_security::acl::Operation;

/// A stored record.
pub(super) struct LocatedRecord {
    pub(super) topic: TopicDetails,
    pub(super) partition: i32,
    pub(super) record: RecordView,
    batch: BatchView,
    outcome: Option<TransactionOutcome>,
}

/// Reads the record that a path names: topic, partition and offset.
pub(super) async fn find(visit: &Visit, [name, partition, offset]: [&str; 3]) -> Result<LocatedRecord> {
    let mut topic = topics::by_name(visit, name).await?;
    visit.require(Operation::Read, topic.resource())?;

    let absent = |reason: &str| {
        Error::not_found(format!("There is no record at offset {offset} of {name}-{partition}: {reason}."))
    };
    let requested_offset: i64 = offset.parse().map_err(|_| absent("that is not an offset"))?;
    topic.partitions.retain(|candidate| candidate.partition.to_string() == partition);
    topics::add_offsets(visit, std::slice::from_mut(&mut topic)).await;
    let state = topic.partitions.first().ok_or_else(|| absent("the topic has no such partition"))?;
    let partition = state.partition;

    let Some((start, end)) = state.start_offset.zip(state.end_offset) else {
        return Err(Error::unavailable(format!("Partition {partition} has no leader that responds.")));
    };
    if requested_offset < start {
        return Err(absent(&format!("the log starts at offset {start}")));
    }
    if requested_offset >= end {
        return Err(absent(&format!("the next record gets offset {end}")));
    }

    let mut reader = topic.chunks(visit);
    let chunk = loop {
        // A fetch returns at least one batch, unless it is throttled.
        let chunk = reader.read(partition, requested_offset, 1).await?;
        if chunk.next > requested_offset {
            break chunk;
        }
        tokio::time::sleep(chunk.throttle).await;
    };

    let read = visit.scan(async move {
        let Some((batch, outcome)) = chunk.batches.into_iter().next() else { return Ok(None) };
        for record in batch.records().map_err(|error| invalid(&error))? {
            let record = record.map_err(|error| invalid(&error))?;
            if record.offset == requested_offset {
                return Ok(Some((record, batch, outcome)));
            }
        }
        Ok(None)
    });
    let (record, batch, outcome) =
        read.await?.ok_or_else(|| absent("it was compacted, or is a transaction marker"))?;
    Ok(LocatedRecord { topic, partition, record, batch, outcome })
}

#[derive(Serialize)]
struct BatchDetails {
    records: i32,
    bytes: usize,
    compression: String,
    is_log_append_time: bool,
    leader_epoch: i32,
    /// `None` unless the producer is idempotent.
    producer: Option<ProducerDetails>,
}

#[derive(Serialize)]
struct ProducerDetails {
    id: i64,
    epoch: i16,
    sequence: i32,
}

#[derive(Serialize)]
struct RecordPage {
    topic: String,
    #[serde(flatten)]
    row: RecordRow,
    batch: BatchDetails,
}

pub(crate) async fn page(visit: &Visit, place: [&str; 3]) -> Result<Response> {
    visit.form.only(&[&encoding::PARAMETERS[..], &["whole"]].concat())?;
    let is_whole = visit.form.choice("whole", &["false", "true"])? == "true";
    let LocatedRecord { topic, partition, record, batch, outcome } = find(visit, place).await?;
    let delta = i32::try_from(record.offset - batch.base_offset()).unwrap_or(0);
    let batch = BatchDetails {
        records: batch.record_count(),
        bytes: batch.len(),
        compression: batch.compression().map(|codec| format!("{codec:?}").to_lowercase()).unwrap_or_default(),
        is_log_append_time: batch.is_log_append_time(),
        leader_epoch: batch.leader_epoch(),
        producer: (batch.producer_id() >= 0).then(|| ProducerDetails {
            id: batch.producer_id(),
            epoch: batch.producer_epoch(),
            sequence: add_sequence(batch.base_sequence(), delta),
        }),
    };
    let detail = if visit.wants_json || is_whole { RowDetail::WHOLE } else { RowDetail::PAGE };
    let mut codec = Codec::new(&topic.name, visit.registry(), encoding::chosen(&visit.form)?);
    let row =
        visit.scan(async move { Ok(codec.read(record).await.into_row(partition, outcome, detail)) }).await?;
    let title = format!("Partition {partition}, offset {}", row.offset);
    let record = RecordPage { topic: topic.name.clone(), row, batch };
    Ok(visit.page(NavSection::Topics, &title, &record, || render(visit, &title, &topic, &record)))
}

fn render(
    visit: &Visit,
    title: &str,
    topic: &TopicDetails,
    RecordPage { row, batch, .. }: &RecordPage,
) -> Html {
    let path = topic_path(&topic.name);
    let view = RecordsView { visit, topic: &topic.name };
    let partition = row.partition.to_string();
    let key = row.key.brief();
    let copy = format!("/{partition}/{}/copy", row.offset);

    let actions = html! {
        a.button href=(view.url("", &[("partition", &partition), ("offset", &row.offset.to_string()), ("order", "oldest")])) { "Browse from here" }
        @if (1..500).contains(&key.text.len()) { a.button href=(view.url("", &[("key", &key.text)])) { "Same key" } }
        // The copy may go to another topic.
        @if !visit.console.is_read_only { a.button href=(view.url(&copy, &[])) { "Edit and resend…" } }
        @if row.key.format != FieldFormat::Null && !topic.is_internal && visit.offers(Operation::Write, topic.resource()) {
            a.button.danger href=(view.url(&copy, &[("tombstone", "true")])) { "Delete key…" }
        }
    };

    html! {
        (ui::heading(&[("/topics", "Topics"), (&path, &topic.name)], title, &actions))
        div.card { div.body { dl.facts {
            div { dt { @if batch.is_log_append_time { "Log append time" } @else { "Create time" } } dd { (time(row.timestamp)) } }
            div { dt { "Transaction" } dd { (outcome_badge(row.transaction, true)) @if row.transaction.is_none() { "None" } } }
            div {
                dt { "Producer" }
                dd {
                    @if let Some(ProducerDetails { id, epoch, sequence }) = batch.producer {
                        "Id " (id) ", epoch " (epoch) ", sequence " (sequence)
                    } @else { "Not idempotent" }
                }
            }
            div { dt { "Batch" } dd { (count(batch.records, "record")) ", " (size(batch.bytes)) } }
            div { dt { "Compression" } dd { (batch.compression) } }
        } } }
        div.card { div.body {
            (view.parts(row))
            form.toolbar.narrow action=(visit.path) { (view.deserializers()) button { "Show" } }
        } }
        @if let Some(endpoint) = connect::endpoints(visit).first() {
            (ui::card("Read it with kcat", &html! {
                div.body {
                    (ui::snippet("the command", &endpoint.kcat()
                        .literal("-C")
                        .option("-t", &topic.name)
                        .option("-p", partition)
                        .option("-o", row.offset)
                        .literal("-c 1 -X isolation.level=read_uncommitted")
                        .to_string()))
                }
            }))
        }
    }
}
