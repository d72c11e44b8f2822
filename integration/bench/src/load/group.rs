//! A classic consumer group whose members join at the same time.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use integration::wire::Connection;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    FindCoordinatorRequest, GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::{Limit, join};

const FIND_COORDINATOR_VERSION: i16 = 3;
const JOIN_GROUP_VERSION: i16 = 7;
const SYNC_GROUP_VERSION: i16 = 5;
const HEARTBEAT_VERSION: i16 = 4;
const MEMBER_ID_REQUIRED: i16 = 79;
const REBALANCE_IN_PROGRESS: i16 = 27;
/// `heartbeat.interval.ms` of Kafka's consumer.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);

/// Joins a new group with this many members at once. Returns the time until all have an assignment in a generation that
/// includes all of them. The members then leave, so that their sessions do not expire during another load.
///
/// # Errors
/// If the broker refuses a request, or the limit is reached.
pub fn join_all(bootstrap: &str, group: &str, members: usize, limit: &Limit) -> io::Result<Duration> {
    find_coordinator(bootstrap, group, limit)?;
    let start = Instant::now();
    let complete = AtomicUsize::new(0);
    let ends = thread::scope(|scope| {
        let member = || {
            let mut member = Member::new(bootstrap, group)?;
            let end = member.until_complete(members, &complete, limit).inspect_err(|_| limit.stop())?;
            Ok((end - start, member))
        };
        join((0..members).map(|_| scope.spawn(member)).collect())
    })?;
    let (times, mut joined): (Vec<_>, Vec<_>) = ends.into_iter().unzip();
    joined.iter_mut().try_for_each(Member::leave)?;
    Ok(times.into_iter().max().unwrap_or_default())
}

/// Waits until the group has a coordinator, as the broker may have to create `__consumer_offsets` first.
pub(super) fn find_coordinator(bootstrap: &str, group: &str, limit: &Limit) -> io::Result<()> {
    let mut connection = Connection::open(bootstrap)?;
    let request = FindCoordinatorRequest::default().with_key(StrBytes::from_string(group.to_owned()));
    while connection.call(FIND_COORDINATOR_VERSION, &request)?.error_code != 0 {
        if limit.is_over() {
            return Err(io::Error::other("no coordinator in time"));
        }
        thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

/// Member of a group, with its own connection.
#[derive(Debug)]
pub struct Member {
    pub(super) connection: Connection,
    pub(super) group: GroupId,
    pub(super) id: StrBytes,
    pub(super) generation_id: i32,
}

impl Member {
    pub(super) fn new(bootstrap: &str, group: &str) -> io::Result<Self> {
        let group = GroupId(StrBytes::from_string(group.to_owned()));
        let connection = Connection::open(bootstrap)?;
        Ok(Self { connection, group, id: StrBytes::default(), generation_id: -1 })
    }

    /// Joins, and rejoins on each rebalance, until one generation includes every member.
    pub(super) fn until_complete(
        &mut self,
        members: usize,
        complete: &AtomicUsize,
        limit: &Limit,
    ) -> io::Result<Instant> {
        let mut counted = None;
        while !limit.is_over() {
            let joined = self.join()?;
            if joined.error_code == MEMBER_ID_REQUIRED {
                self.id = joined.member_id;
                continue;
            }
            if joined.error_code == REBALANCE_IN_PROGRESS {
                continue;
            }
            accept("JoinGroup", joined.error_code)?;
            self.id = joined.member_id.clone();
            self.generation_id = joined.generation_id;
            let Some(of) = self.sync(&joined)? else { continue };
            if of == members {
                counted = Some(Instant::now());
                complete.fetch_add(1, Ordering::AcqRel);
            }
            if !self.stays(members, complete, limit)? {
                if counted.take().is_some() {
                    complete.fetch_sub(1, Ordering::AcqRel);
                }
                continue;
            }
            return counted.ok_or_else(|| io::Error::other("the group ended incomplete"));
        }
        Err(io::Error::other("the group was not stable in time"))
    }

    fn join(&mut self) -> io::Result<JoinGroupResponse> {
        let protocol = JoinGroupRequestProtocol::default()
            .with_name(StrBytes::from_static_str("range"))
            .with_metadata(Bytes::from_static(&[0, 1, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0]));
        let request = JoinGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_session_timeout_ms(45_000)
            .with_rebalance_timeout_ms(60_000)
            .with_member_id(self.id.clone())
            .with_protocol_type(StrBytes::from_static_str("consumer"))
            .with_protocols(vec![protocol]);
        self.connection.call(JOIN_GROUP_VERSION, &request)
    }

    /// Syncs the group. Returns the number of members in the generation; `None` if it has ended meanwhile.
    fn sync(&mut self, joined: &JoinGroupResponse) -> io::Result<Option<usize>> {
        let mut request = SyncGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id(joined.generation_id)
            .with_member_id(self.id.clone())
            .with_protocol_type(Some(StrBytes::from_static_str("consumer")))
            .with_protocol_name(Some(StrBytes::from_static_str("range")));
        if joined.leader == joined.member_id {
            let count = Bytes::copy_from_slice(&(joined.members.len() as u64).to_be_bytes());
            let assignments = joined.members.iter().map(|member| {
                SyncGroupRequestAssignment::default()
                    .with_member_id(member.member_id.clone())
                    .with_assignment(count.clone())
            });
            request.assignments = assignments.collect();
        }
        let synced = self.connection.call(SYNC_GROUP_VERSION, &request)?;
        if synced.error_code == REBALANCE_IN_PROGRESS {
            return Ok(None);
        }
        accept("SyncGroup", synced.error_code)?;
        let count = synced.assignment.first_chunk().map(|count| u64::from_be_bytes(*count));
        Ok(count.and_then(|count| usize::try_from(count).ok()))
    }

    /// Sends heartbeats until the group is complete. Returns false on a rebalance.
    fn stays(&mut self, members: usize, complete: &AtomicUsize, limit: &Limit) -> io::Result<bool> {
        let mut next = Instant::now() + HEARTBEAT_INTERVAL;
        while complete.load(Ordering::Acquire) < members {
            if limit.is_over() {
                return Err(io::Error::other("the group was not stable in time"));
            }
            thread::sleep(Duration::from_millis(10));
            if Instant::now() < next {
                continue;
            }
            next += HEARTBEAT_INTERVAL;
            match self.heartbeat()? {
                REBALANCE_IN_PROGRESS => return Ok(false),
                code => accept("Heartbeat", code)?,
            }
        }
        Ok(true)
    }

    /// Sends a heartbeat. Returns the error code.
    pub(super) fn heartbeat(&mut self) -> io::Result<i16> {
        let request = HeartbeatRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id(self.generation_id)
            .with_member_id(self.id.clone());
        Ok(self.connection.call(HEARTBEAT_VERSION, &request)?.error_code)
    }
}

pub(super) fn accept(what: &str, code: i16) -> io::Result<()> {
    if code == 0 { Ok(()) } else { Err(io::Error::other(format!("{what} was refused with error {code}"))) }
}
