//! The range and round-robin assignors of Kafka's consumers, for the member that leads a classic group.

use std::collections::BTreeMap;

use bytes::{BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition as AssignedTopic;
use kafka_protocol::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicName};
use kafka_protocol::protocol::{Decodable as _, Encodable};

use crate::tools::failure::Failure;
use crate::tools::options::text;

/// Version in which subscriptions and assignments are written; all clients read it.
const VERSION: i16 = 0;

fn write(message: &impl Encodable) -> Result<Bytes, Failure> {
    let mut bytes = BytesMut::new();
    bytes.put_i16(VERSION);
    message.encode(&mut bytes, VERSION).map_err(|error| Failure::Failed(error.to_string()))?;
    Ok(bytes.freeze())
}

/// The topics of a member, in the notation of the protocol.
pub(super) fn subscription(topics: &[String]) -> Result<Bytes, Failure> {
    let topics = topics.iter().map(|topic| text(topic)).collect();
    write(&ConsumerProtocolSubscription::default().with_topics(topics))
}

/// Reads the topics of a member. The versions begin with the same fields.
pub(super) fn subscribed_topics(mut subscription: Bytes) -> Vec<String> {
    if subscription.len() < 2 {
        return Vec::new();
    }
    let _ = subscription.split_to(2);
    let decoded = ConsumerProtocolSubscription::decode(&mut subscription, VERSION);
    decoded.map(|decoded| decoded.topics.iter().map(ToString::to_string).collect()).unwrap_or_default()
}

/// Partitions by topic.
pub(super) type Assignment = BTreeMap<String, Vec<i32>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Assignor {
    Range,
    RoundRobin,
}

impl Assignor {
    pub(super) fn of_class(class: &str) -> Option<Self> {
        match class.trim().trim_start_matches("org.apache.kafka.clients.consumer.") {
            "RangeAssignor" => Some(Self::Range),
            "RoundRobinAssignor" => Some(Self::RoundRobin),
            _ => None,
        }
    }

    /// The protocol name in JoinGroup.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::RoundRobin => "roundrobin",
        }
    }

    /// Distributes partitions, given the topics of each member and the number of partitions of each topic.
    pub(super) fn assign(
        self,
        members: &BTreeMap<String, Vec<String>>,
        partitions: &BTreeMap<String, i32>,
    ) -> BTreeMap<String, Assignment> {
        match self {
            Self::Range => ranges(members, partitions),
            Self::RoundRobin => round_robin(members, partitions),
        }
    }
}

/// Deals the partitions of all topics in turn, skipping members that do not subscribe to the topic.
fn round_robin(
    members: &BTreeMap<String, Vec<String>>,
    partitions: &BTreeMap<String, i32>,
) -> BTreeMap<String, Assignment> {
    let mut assignments: BTreeMap<String, Assignment> =
        members.keys().map(|member| (member.clone(), Assignment::new())).collect();
    let mut turns = members.iter().cycle();
    for (topic, count) in partitions {
        for partition in 0..*count {
            let next = turns.by_ref().take(members.len()).find(|(_, topics)| topics.contains(topic));
            if let Some(assignment) = next.and_then(|(member, _)| assignments.get_mut(member)) {
                assignment.entry(topic.clone()).or_default().push(partition);
            }
        }
    }
    assignments
}

/// Gives each member of a topic a range of its partitions; the first members get one more where they do not divide evenly.
fn ranges(
    members: &BTreeMap<String, Vec<String>>,
    partitions: &BTreeMap<String, i32>,
) -> BTreeMap<String, Assignment> {
    let mut assignments: BTreeMap<String, Assignment> =
        members.keys().map(|member| (member.clone(), Assignment::new())).collect();
    for (topic, count) in partitions {
        let subscribed: Vec<_> =
            members.iter().filter(|(_, topics)| topics.contains(topic)).map(|(member, _)| member).collect();
        let Some(consumers) = i32::try_from(subscribed.len()).ok().filter(|consumers| *consumers > 0) else {
            continue;
        };
        let mut first = 0;
        for (index, member) in (0..).zip(subscribed) {
            let length = count / consumers + i32::from(index < count % consumers);
            if let Some(assignment) = assignments.get_mut(member).filter(|_| length > 0) {
                assignment.insert(topic.clone(), (first..first + length).collect());
            }
            first += length;
        }
    }
    assignments
}

/// An assignment in the notation of the protocol.
pub(super) fn encode(assignment: Assignment) -> Result<Bytes, Failure> {
    let topics = assignment.into_iter().map(|(topic, partitions)| {
        AssignedTopic::default().with_topic(TopicName(text(&topic))).with_partitions(partitions)
    });
    write(
        &ConsumerProtocolAssignment::default()
            .with_assigned_partitions(topics.collect())
            .with_user_data(None),
    )
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;
    use crate::tools::groups::classic_assignment;

    fn members(members: &[(&str, &[&str])]) -> BTreeMap<String, Vec<String>> {
        let topics = |topics: &[&str]| topics.iter().map(|topic| (*topic).to_owned()).collect();
        members.iter().map(|(member, subscribed)| ((*member).to_owned(), topics(subscribed))).collect()
    }

    #[test]
    fn members_get_ranges_of_each_topic() {
        let members = members(&[("a", &["t", "u"]), ("b", &["t"]), ("c", &["t", "u"])]);
        let partitions = BTreeMap::from([("t".to_owned(), 4), ("u".to_owned(), 1)]);
        let assignments = ranges(&members, &partitions);
        assert_eq!(
            assignments["a"],
            Assignment::from([("t".to_owned(), vec![0, 1]), ("u".to_owned(), vec![0])])
        );
        assert_eq!(assignments["b"], Assignment::from([("t".to_owned(), vec![2])]));
        assert_eq!(assignments["c"], Assignment::from([("t".to_owned(), vec![3])]));
    }

    #[test]
    fn round_robin_continues_across_topics() {
        let members = members(&[("a", &["t", "u"]), ("b", &["t", "u"]), ("c", &["u"])]);
        let assignments = round_robin(&members, &BTreeMap::from([("t".to_owned(), 3), ("u".to_owned(), 3)]));
        assert_eq!(
            assignments["a"],
            Assignment::from([("t".to_owned(), vec![0, 2]), ("u".to_owned(), vec![2])])
        );
        assert_eq!(
            assignments["b"],
            Assignment::from([("t".to_owned(), vec![1]), ("u".to_owned(), vec![0])])
        );
        assert_eq!(assignments["c"], Assignment::from([("u".to_owned(), vec![1])]));
    }

    #[test]
    fn messages_are_read_as_they_are_written() {
        let topics = ["t".to_owned(), "u".to_owned()];
        assert_eq!(subscribed_topics(subscription(&topics).unwrap()), topics);
        let encoded = encode(Assignment::from([("t".to_owned(), vec![1, 2])])).unwrap();
        let read: Vec<_> = classic_assignment(encoded).iter().map(ToString::to_string).collect();
        assert_eq!(read, ["t-1", "t-2"]);
    }
}
