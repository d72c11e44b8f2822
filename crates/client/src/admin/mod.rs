//! Typed admin operations. Each sends its request to the right node, and turns error codes into failures.

pub mod access;
pub mod configs;
pub mod members;
pub mod nodes;
pub mod permissions;
pub mod reassignments;
pub mod topics;
pub mod transactions;
pub mod users;

use std::collections::BTreeMap;

use kafka_protocol::messages::TopicName;

use crate::text;

/// Groups the items of a request by their topics.
pub(crate) fn by_topic<'a, T>(
    items: impl IntoIterator<Item = (&'a str, T)>,
) -> impl Iterator<Item = (TopicName, Vec<T>)> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    items.into_iter().for_each(|(topic, item)| topics.entry(topic).or_default().push(item));
    topics.into_iter().map(|(name, items)| (TopicName(text(name)), items))
}
