//! Load of the storage benchmark: two interleaved topics, of which one is deleted later and the other is read back.

use std::collections::VecDeque;
use std::io;

use rand::rngs::StdRng;
use rand::{Rng as _, RngExt as _, SeedableRng as _};

use crate::batch::{Compression, HEADER_BYTES, Values, front, is_intact};
use crate::topic::Topic;
use crate::wire::{FetchShape, Fetcher, Idempotence, ProduceFrame, Stream, check_produced, now_ms};

/// Partitions of both topics together.
pub(super) const PARTITIONS: i32 = 100;
/// Size of a batch of one record without its value, to within two bytes.
const BATCH_OVERHEAD: usize = HEADER_BYTES + 9;
/// Size of the random bytes that values are cut from. Far larger than a block that a store would compress.
const NOISE_BYTES: usize = 16 << 20;
/// Consecutive empty Fetch responses after which the remaining records count as missing.
const EMPTY_FETCHES_MAX: u32 = 6;

/// Source of incompressible values.
struct Noise {
    random: StdRng,
    bytes: Vec<u8>,
}

impl Noise {
    fn new(size: usize) -> Self {
        let (mut random, mut bytes) = (StdRng::seed_from_u64(0), vec![0; size]);
        random.fill_bytes(&mut bytes);
        Self { random, bytes }
    }

    fn fill(&mut self, value: &mut [u8]) {
        let start = self.random.random_range(0..=self.bytes.len() - value.len());
        value.copy_from_slice(&self.bytes[start..start + value.len()]);
    }
}

/// Number of records that were read back, of those that were acknowledged and not deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ReadBack {
    pub(super) found: u64,
    pub(super) expected: u64,
}

impl ReadBack {
    pub(super) fn is_complete(self) -> bool {
        self.found == self.expected
    }
}

impl std::ops::Add for ReadBack {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { found: self.found + other.found, expected: self.expected + other.expected }
    }
}

/// One of the two topics of a load.
#[derive(Clone, Copy, Debug)]
pub(super) enum Role {
    /// Deleted, or expired by retention.
    Victim,
    /// Has infinite retention.
    Survivor,
}

/// A topic and its producer. Each request has one batch of one record for every partition.
struct Feed {
    topic: Topic,
    frame: ProduceFrame,
    idempotence: Option<Idempotence>,
    /// Requests that all partitions acknowledged.
    acknowledged: i64,
    /// Log start offset of each partition.
    starts: Vec<i64>,
}

impl Feed {
    fn new(bootstrap: &str, topic: Topic, batch_bytes: usize) -> io::Result<Self> {
        let batch = Values::new(0, batch_bytes - BATCH_OVERHEAD).batch(1, Compression::None, 0)?;
        let batches: Vec<_> = (0..topic.partitions).map(|partition| (partition, batch.clone())).collect();
        Ok(Self {
            frame: ProduceFrame::new(topic.id, -1, &batches)?,
            idempotence: Some(Idempotence::new(bootstrap, topic.partitions)?),
            acknowledged: 0,
            starts: vec![0; batches.len()],
            topic,
        })
    }
}

/// Two topics that are written in turn.
pub(super) struct Load {
    bootstrap: String,
    stream: Stream,
    noise: Noise,
    feeds: [Feed; 2],
}

impl Load {
    /// Creates the topics. The victim gets `victim_percent` of the partitions, and so of the data.
    pub(super) fn new(bootstrap: &str, batch_bytes: usize, victim_percent: i32) -> io::Result<Self> {
        let victims = PARTITIONS * victim_percent / 100;
        let feed = |name, partitions, retention_ms| {
            let topic = Topic::create(bootstrap, name, partitions, &[("retention.ms", retention_ms)])?;
            Feed::new(bootstrap, topic, batch_bytes)
        };
        Ok(Self {
            bootstrap: bootstrap.to_owned(),
            stream: Stream::open(bootstrap)?,
            noise: Noise::new(NOISE_BYTES),
            feeds: [feed("victim", victims, "86400000")?, feed("survivor", PARTITIONS - victims, "-1")?],
        })
    }

    /// Turns idempotence off, so that a refused request leaves no gap in the sequence numbers.
    pub(super) fn without_idempotence(mut self) -> Self {
        for feed in &mut self.feeds {
            feed.idempotence = None;
        }
        self
    }

    pub(super) fn topic(&self, role: Role) -> &Topic {
        &self.feeds[role as usize].topic
    }

    /// Bytes of the acknowledged batches of a topic.
    pub(super) fn bytes(&self, role: Role) -> u64 {
        let feed = &self.feeds[role as usize];
        feed.acknowledged.cast_unsigned() * feed.frame.batch_bytes()
    }

    /// Bytes of all acknowledged batches.
    pub(super) fn total_bytes(&self) -> u64 {
        self.bytes(Role::Victim) + self.bytes(Role::Survivor)
    }

    fn send(&mut self, role: Role) -> io::Result<()> {
        let feed = &mut self.feeds[role as usize];
        feed.frame.renew(now_ms(), |value| self.noise.fill(value));
        self.stream.send(feed.frame.next(0, feed.idempotence.as_mut()))
    }

    /// Receives a response. The inner error is a refusal by the broker.
    fn receive(&mut self, role: Role) -> io::Result<io::Result<()>> {
        let outcome = check_produced(self.stream.receive()?.1);
        self.feeds[role as usize].acknowledged += i64::from(outcome.is_ok());
        Ok(outcome)
    }

    /// Sends one request. Returns whether all partitions acknowledged it.
    pub(super) fn try_produce(&mut self, role: Role) -> io::Result<bool> {
        self.send(role)?;
        Ok(self.receive(role)?.is_ok())
    }

    /// Produces this many bytes of batches. A partition never has two batches in flight, so the broker cannot join them.
    pub(super) fn produce(&mut self, bytes: u64) -> io::Result<()> {
        let turn_bytes: u64 = self.feeds.iter().map(|feed| feed.frame.batch_bytes()).sum();
        let mut in_flight = VecDeque::new();
        for _ in 0..bytes.div_ceil(turn_bytes) {
            for role in [Role::Victim, Role::Survivor] {
                if in_flight.len() == self.feeds.len()
                    && let Some(oldest) = in_flight.pop_front()
                {
                    self.receive(oldest)??;
                }
                self.send(role)?;
                in_flight.push_back(role);
            }
        }
        in_flight.into_iter().try_for_each(|role| self.receive(role)?)
    }

    /// Deletes the first record of the survivor's first partition.
    pub(super) fn delete_one_record(&mut self) -> io::Result<()> {
        let feed = &mut self.feeds[Role::Survivor as usize];
        feed.starts[0] += 1;
        feed.topic.delete_records(&self.bootstrap, 0, feed.starts[0])
    }

    /// Fetches a topic and counts the acknowledged records that have a valid CRC.
    pub(super) fn read_back(&self, role: Role) -> io::Result<ReadBack> {
        let feed = &self.feeds[role as usize];
        let mut stream = Stream::open(&self.bootstrap)?;
        let mut fetcher = Fetcher::new(&feed.topic, FetchShape::default(), feed.starts.clone());
        let mut next = feed.starts.clone();
        let (mut found, mut empty_fetches) = (0, 0);
        while next.iter().any(|offset| *offset < feed.acknowledged) && empty_fetches < EMPTY_FETCHES_MAX {
            stream.send(fetcher.request(0)?)?;
            empty_fetches += 1;
            fetcher.answer(stream.receive()?.1, |partition, batch| {
                let Some(seen) = front(batch).filter(|seen| seen.next_offset > next[partition]) else {
                    return;
                };
                (next[partition], empty_fetches) = (seen.next_offset, 0);
                // A full disk can accept a request for some partitions only, which then have more records.
                found += u64::from(seen.next_offset <= feed.acknowledged && is_intact(batch));
            })?;
        }
        let expected = feed.starts.iter().map(|start| (feed.acknowledged - start).cast_unsigned()).sum();
        Ok(ReadBack { found, expected })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_do_not_compress() {
        let (mut noise, mut values) = (Noise::new(4 << 20), vec![0; 32 << 10]);
        values.chunks_mut(2_048).for_each(|value| noise.fill(value));
        assert!(zstd::encode_all(&values[..], 3).expect("compressed").len() > values.len() * 9 / 10);
    }
}
