//! A member of a share group that acquires and accepts all records of a topic, from all leaders at once.

use std::collections::BTreeMap;
use std::io;
use std::thread;
use std::time::{Duration, Instant};

use integration::cluster::client::Routes;
use integration::wire::Connection;
use kafka_protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use kafka_protocol::messages::share_fetch_response::PartitionData;
use kafka_protocol::messages::{GroupId, ShareFetchRequest, ShareGroupHeartbeatRequest};
use uuid::Uuid;

use super::{Broker, Limit, Shown, join, measure};
use crate::batch::front;
use crate::topic::{GROUP_RESOURCE, Leader, Topic, configure, name, until};
use crate::wire::{FetchShape, accepted};

const VERSION: i16 = 1;
/// `max.poll.records` of Kafka's consumer.
const RECORDS_MAX: i32 = 500;
const ACCEPT: i8 = 1;
/// Member epoch with which a member leaves.
const LEAVING: i32 = -1;
/// Pause between heartbeats.
const HEARTBEAT: Duration = Duration::from_millis(200);

/// Reads a topic from start to end in a new share group. The time to join is not measured.
///
/// # Errors
/// If the broker refuses a request, does not respond, or exits, or if a record is not delivered exactly once in time.
pub fn accept_all(
    broker: &Broker,
    topic: &Topic,
    value_bytes: usize,
    limit: impl FnOnce() -> Limit,
) -> io::Result<Shown> {
    let (ends, leaders) = (topic.wait(&broker.bootstrap)?, topic.leaders(&broker.bootstrap)?);
    let mut member = Member::join(&broker.bootstrap, topic)?;
    let template = ShareFetchRequest::default()
        .with_group_id(Some(member.request.group_id.clone()))
        .with_member_id(Some(member.request.member_id.clone()))
        .with_min_bytes(FetchShape::default().min_bytes)
        .with_max_bytes(FetchShape::default().max_bytes)
        .with_max_records(RECORDS_MAX)
        .with_batch_size(RECORDS_MAX);
    let shown = measure(broker, || {
        let (limit, start) = (&limit(), Instant::now());
        let (template, ends) = (&template, &ends);
        let sessions = thread::scope(|scope| {
            let run =
                |leader| Ok((session(leader, topic.id, template.clone(), ends, limit)?, start.elapsed()));
            let threads: Vec<_> = leaders.iter().map(|leader| scope.spawn(move || run(leader))).collect();
            while !threads.iter().all(thread::ScopedJoinHandle::is_finished) {
                member.heartbeat().inspect_err(|_| limit.stop())?;
                thread::sleep(HEARTBEAT);
            }
            join(threads)
        })?;
        let records = ends.iter().sum::<i64>().unsigned_abs();
        Ok(Shown {
            seconds: sessions.iter().map(|(_, took)| took.as_secs_f64()).fold(0.0, f64::max),
            value_bytes: records * value_bytes as u64,
            records,
            requests: sessions.iter().map(|(requests, _)| u64::from(requests.unsigned_abs())).sum(),
            ..Shown::default()
        })
    })?;
    member.request.member_epoch = LEAVING;
    member.heartbeat()?;
    Ok(shown)
}

struct Member {
    coordinator: Connection,
    request: ShareGroupHeartbeatRequest,
    assigned: usize,
}

impl Member {
    /// Joins a group with the name of the topic, and waits until all partitions are assigned.
    fn join(bootstrap: &str, topic: &Topic) -> io::Result<Self> {
        configure(bootstrap, (GROUP_RESOURCE, &topic.name), "share.auto.offset.reset", "earliest")?;
        let request = ShareGroupHeartbeatRequest::default()
            .with_group_id(GroupId(name(&topic.name).0))
            // 22 characters, which Apache Kafka decodes as a UUID in base64.
            .with_member_id("YmVuY2gtc2hhcmUtbWVtYg".into())
            .with_subscribed_topic_names(Some(vec![name(&topic.name)]));
        let routes = Routes::new(vec![bootstrap.to_owned()]);
        let mut member = until(|| {
            let mut member =
                Self { coordinator: routes.coordinator(&topic.name)?, request: request.clone(), assigned: 0 };
            member.heartbeat().map(|()| member)
        })?;
        until(|| {
            thread::sleep(HEARTBEAT);
            member.heartbeat()?;
            match i32::try_from(member.assigned) == Ok(topic.partitions) {
                true => Ok(()),
                false => Err(io::Error::other("the member of the share group lacks partitions")),
            }
        })?;
        Ok(member)
    }

    fn heartbeat(&mut self) -> io::Result<()> {
        let response = self.coordinator.call(VERSION, &self.request)?;
        accepted("a share heartbeat", response.error_code)?;
        self.request.member_epoch = response.member_epoch;
        self.request.subscribed_topic_names = None;
        if let Some(assignment) = response.assignment {
            self.assigned = assignment.topic_partitions.iter().map(|topic| topic.partitions.len()).sum();
        }
        Ok(())
    }
}

/// Reads the partitions of a leader up to `ends`. Each request accepts the records of the previous response. Returns the
/// number of requests.
fn session(
    leader: &Leader,
    topic: Uuid,
    mut request: ShareFetchRequest,
    ends: &[i64],
    limit: &Limit,
) -> io::Result<i32> {
    let mut connection = Connection::open(&leader.address)?;
    let mut next: BTreeMap<i32, i64> = leader.partitions.iter().map(|partition| (*partition, 0)).collect();
    let of = |partition| FetchPartition::default().with_partition_index(partition);
    let mut partitions: Vec<_> = leader.partitions.iter().copied().map(of).collect();
    while !limit.is_over() {
        let is_last = (0..).zip(ends).all(|(index, end)| next.get(&index).is_none_or(|next| next == end));
        request.max_wait_ms = if is_last { 0 } else { FetchShape::default().max_wait_ms };
        let named =
            FetchTopic::default().with_topic_id(topic).with_partitions(std::mem::take(&mut partitions));
        request.topics = if named.partitions.is_empty() { Vec::new() } else { vec![named] };
        let response = connection.call(VERSION, &request)?;
        accepted("a share fetch", response.error_code)?;
        request.share_session_epoch += 1;
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let next = next.get_mut(&data.partition_index);
            let batches =
                acquired(data, next.ok_or_else(|| io::Error::other("a partition that was not asked for"))?)?;
            if !batches.is_empty() {
                partitions.push(of(data.partition_index).with_acknowledgement_batches(batches));
            }
        }
        if is_last {
            return Ok(request.share_session_epoch);
        }
    }
    Err(io::Error::other("the share group has not got all records in time"))
}

/// Checks that the acquired records follow `next` and are in the response. Advances `next`, and returns their acknowledgements.
fn acquired(data: &PartitionData, next: &mut i64) -> io::Result<Vec<AcknowledgementBatch>> {
    accepted("a shared partition", data.error_code)?;
    accepted("an acknowledgement", data.acknowledge_error_code)?;
    let (mut records, mut delivered_end) = (data.records.as_deref().unwrap_or_default(), 0);
    while let Some(seen) = front(records) {
        (records, delivered_end) = (&records[seen.bytes..], seen.next_offset);
    }
    let mut batches = Vec::new();
    for range in &data.acquired_records {
        if range.first_offset != *next || range.delivery_count != 1 || range.last_offset >= delivered_end {
            return Err(io::Error::other(format!(
                "offset {next} is due for its first delivery, not {range:?}"
            )));
        }
        *next = range.last_offset + 1;
        batches.push(
            AcknowledgementBatch::default()
                .with_first_offset(range.first_offset)
                .with_last_offset(range.last_offset)
                .with_acknowledge_types(vec![ACCEPT]),
        );
    }
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::share_fetch_response::AcquiredRecords;

    use super::*;
    use crate::batch::{Compression, Values};

    #[test]
    fn gaps_redeliveries_and_missing_records_are_errors() {
        let batch = Values::new(1, 10).batch(10, Compression::None, 0).expect("a batch");
        let after = |first, last, deliveries| {
            let range = AcquiredRecords::default().with_first_offset(first).with_last_offset(last);
            let data = PartitionData::default()
                .with_records(Some(batch.clone().into()))
                .with_acquired_records(vec![range.with_delivery_count(deliveries)]);
            let mut next = 0;
            acquired(&data, &mut next).ok().map(|_| next)
        };
        assert_eq!(after(0, 9, 1), Some(10));
        assert_eq!([after(1, 9, 1), after(0, 9, 2), after(0, 10, 1)], [None; 3]);
    }
}
