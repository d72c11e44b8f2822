//! Many classic consumer groups with one member each, to measure what a request of one costs beside the others.

use std::io;
use std::sync::atomic::AtomicUsize;
use std::thread;

use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{LeaveGroupRequest, OffsetCommitRequest, TopicName};
use kafka_protocol::protocol::StrBytes;

use super::group::{Member, accept, find_coordinator};
use super::{Broker, Limit, Shown, join, measure};
use crate::topic::Topic;

const LEAVE_GROUP_VERSION: i16 = 4;
const OFFSET_COMMIT_VERSION: i16 = 8;
/// Requests in flight. The same for any number of groups, so that their costs can be compared.
const IN_FLIGHT: usize = 10;

/// Request that the members send in turn.
#[derive(Clone, Copy, Debug)]
pub enum GroupRequest<'a> {
    /// Heartbeat.
    Heartbeat,
    /// OffsetCommit for the first partition of this topic.
    Commit(&'a Topic),
}

/// Groups that are alive.
#[derive(Debug)]
pub struct Groups {
    members: Vec<Member>,
}

impl Groups {
    /// Creates this many groups, whose names start with `name`, at the same time.
    ///
    /// # Errors
    /// If the broker refuses a request, or the limit is reached.
    pub fn join(bootstrap: &str, name: &str, count: usize, limit: &Limit) -> io::Result<Self> {
        let member = |number: usize| {
            let group = format!("{name}-{number}");
            find_coordinator(bootstrap, &group, limit)?;
            let mut member = Member::new(bootstrap, &group)?;
            member.until_complete(1, &AtomicUsize::new(0), limit)?;
            Ok(member)
        };
        let members = thread::scope(|scope| {
            join((0..count).map(|number| scope.spawn(move || member(number))).collect())
        })?;
        Ok(Self { members })
    }

    /// Sends requests until the limit and measures the broker.
    ///
    /// # Errors
    /// If the broker refuses a request, does not respond, or exits.
    pub fn run(
        &mut self,
        broker: &Broker,
        request: GroupRequest<'_>,
        limit: impl FnOnce() -> Limit,
    ) -> io::Result<Shown> {
        let share = self.members.len().div_ceil(IN_FLIGHT).max(1);
        measure(broker, || {
            let limit = limit();
            let counts = thread::scope(|scope| {
                let shares = self.members.chunks_mut(share);
                join(shares.map(|members| scope.spawn(|| in_turn(members, request, &limit))).collect())
            })?;
            Ok(Shown { requests: counts.into_iter().sum(), ..Shown::default() })
        })
    }

    /// Ends all groups, so that they do not count for the next load.
    ///
    /// # Errors
    /// If the broker refuses a request.
    pub fn leave(mut self) -> io::Result<()> {
        self.members.iter_mut().try_for_each(Member::leave)
    }
}

/// Sends requests of one member after the other until the limit. Returns their number.
fn in_turn(members: &mut [Member], request: GroupRequest<'_>, limit: &Limit) -> io::Result<u64> {
    let mut requests = 0;
    loop {
        for member in &mut *members {
            if !limit.take(1) {
                return Ok(requests);
            }
            match request {
                GroupRequest::Heartbeat => accept("Heartbeat", member.heartbeat()?)?,
                GroupRequest::Commit(topic) => member.commit(topic)?,
            }
            requests += 1;
        }
    }
}

impl Member {
    fn commit(&mut self, topic: &Topic) -> io::Result<()> {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(1);
        let topic = OffsetCommitRequestTopic::default()
            .with_name(TopicName(StrBytes::from_string(topic.name.clone())))
            .with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id_or_member_epoch(self.generation_id)
            .with_member_id(self.id.clone())
            .with_topics(vec![topic]);
        let committed = self.connection.call(OFFSET_COMMIT_VERSION, &request)?;
        let partition = committed.topics.first().and_then(|topic| topic.partitions.first());
        accept("OffsetCommit", partition.map_or(-1, |partition| partition.error_code))
    }

    pub(super) fn leave(&mut self) -> io::Result<()> {
        let member = MemberIdentity::default().with_member_id(self.id.clone());
        let request =
            LeaveGroupRequest::default().with_group_id(self.group.clone()).with_members(vec![member]);
        accept("LeaveGroup", self.connection.call(LEAVE_GROUP_VERSION, &request)?.error_code)
    }
}
