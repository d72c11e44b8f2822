//! StreamsGroupHeartbeat (KIP-1071): joins a member, keeps its session alive, returns its tasks, and removes it.

use std::collections::BTreeMap;
use std::sync::Arc;

use tracing::{debug, info};

use super::configured::{ConfiguredTopology, InternalTopic, StreamsStatus, StreamsStatusCode};
use super::endpoints::EndpointPartitions;
use super::group::StreamsGroup;
use super::member::StreamsMember;
use super::streams_record::{
    StreamsEndpoint, StreamsExtraRecord, StreamsGroupEpoch, StreamsMemberMetadata, StreamsRecordBody,
};
use super::target::{RACK_TAGS, STANDBY_REPLICAS};
use super::tasks::{ChangelogOffsets, TaskOffsets, TasksByRole, each_task};
use super::topology::Topology;
use super::update::StreamsUpdate;
use crate::group::any_group::AnyGroup;
use crate::group::core::GroupCore;
use crate::group::epoch_group::requests::no_group;
use crate::group::epoch_group::update::{check_static_member, fenced, refused, unknown_member};
use crate::group::epoch_group::{LEAVE_EPOCH, LEAVE_STATIC_EPOCH};
use crate::group::timeline;
use crate::{Decision, ID_BYTES_MAX};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::TimestampMs;

/// StreamsGroupHeartbeat request. `None` means unchanged since the last heartbeat.
#[derive(Clone, Debug, Default)]
pub struct StreamsHeartbeat {
    pub group_id: Arc<str>,
    pub member_id: Arc<str>,
    /// 0 to join, -1 to leave.
    pub member_epoch: i32,
    /// Last endpoint information epoch that the member knows.
    pub endpoint_epoch: i32,
    /// Id of a static member.
    pub instance_id: Option<Arc<str>>,
    pub rack_id: Option<Arc<str>>,
    /// -1 if unchanged.
    pub rebalance_timeout_ms: i32,
    /// Sent when joining.
    pub topology: Option<Topology>,
    /// Tasks that the member owns.
    pub owned: Option<TasksByRole>,
    pub process_id: Option<Arc<str>>,
    pub user_endpoint: Option<StreamsEndpoint>,
    pub client_tags: Option<BTreeMap<Arc<str>, Arc<str>>>,
    /// Restored offsets of the state that the member has.
    pub restored_offsets: Option<ChangelogOffsets>,
    /// Ends of the changelogs of these tasks.
    pub end_offsets: Option<ChangelogOffsets>,
    /// True if the member can describe its topology, and knows the status of missing tags (version 1).
    pub describes_topology: bool,
    /// True if the whole application should shut down.
    pub shutdown_application: bool,
    pub client_id: Arc<str>,
    /// Address of the client as Java prints it: `/127.0.0.1`.
    pub client_host: Arc<str>,
}

impl StreamsHeartbeat {
    /// Returns true if the member does not fit into a record.
    fn is_too_large(&self) -> bool {
        let optional = [&self.instance_id, &self.rack_id, &self.process_id];
        let host = self.user_endpoint.as_ref().map(|endpoint| &endpoint.host);
        let tags = self.client_tags.iter().flatten().flat_map(|(key, value)| [key, value]);
        let mut texts = [&self.member_id, &self.client_id]
            .into_iter()
            .chain(optional.into_iter().flatten())
            .chain(host)
            .chain(tags);
        texts.any(|text| text.len() > ID_BYTES_MAX)
    }
}

/// Response to a heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsHeartbeatResult {
    pub member_id: Arc<str>,
    pub member_epoch: i32,
    pub heartbeat_interval_ms: i32,
    pub task_offset_interval_ms: i32,
    pub acceptable_recovery_lag: i64,
    /// True if the member should describe the topology.
    pub wants_description: bool,
    pub statuses: Vec<StreamsStatus>,
    /// `None` if unchanged, unless the member has reported other tasks.
    pub tasks: Option<TasksByRole>,
    pub endpoint_epoch: i32,
    /// `None` if the member knows them.
    pub endpoints: Option<Vec<EndpointPartitions>>,
    /// Internal topics that the caller has to create.
    pub missing_topics: Vec<InternalTopic>,
}

impl GroupCore {
    /// StreamsGroupHeartbeat. An error changes nothing.
    pub fn streams_heartbeat(
        &self,
        now_ms: TimestampMs,
        request: &StreamsHeartbeat,
    ) -> Decision<Self, Result<StreamsHeartbeatResult, ApiError>> {
        Decision::or_error(self.try_streams_heartbeat(now_ms, request))
    }

    fn try_streams_heartbeat(
        &self,
        now_ms: TimestampMs,
        request: &StreamsHeartbeat,
    ) -> Result<Decision<Self, StreamsHeartbeatResult>, ApiError> {
        if request.is_too_large() {
            return Err(ErrorCode::InvalidRequest.into());
        }

        let is_joining = request.member_epoch == 0;
        let new_group = || self.new_group_update::<StreamsGroup>(now_ms, &request.group_id);
        let mut update = match self.groups.get(&request.group_id) {
            Some(AnyGroup::Streams(group)) => self.group_update(now_ms, group),
            Some(group @ AnyGroup::Classic(_)) if is_joining && group.is_empty() => {
                // The committed offsets stay.
                let mut update = new_group();
                update.decision = self.deletion(now_ms, group);
                update
            }
            None if is_joining => new_group(),
            other => return Err(no_group::<StreamsGroup>(&request.group_id, other.is_some())),
        };

        let is_leaving = matches!(request.member_epoch, LEAVE_EPOCH | LEAVE_STATIC_EPOCH);
        let response = if is_leaving { update.leave(request)? } else { update.heartbeat(request)? };
        Ok(update.finish().with_answer(response))
    }
}

impl StreamsUpdate<'_> {
    /// Handles the heartbeat of a member that leaves, permanently or temporarily.
    fn leave(&mut self, request: &StreamsHeartbeat) -> Result<StreamsHeartbeatResult, ApiError> {
        let member_id = &request.member_id;
        let member = match &request.instance_id {
            Some(instance_id) => {
                check_static_member(self.group.static_member(instance_id), member_id, instance_id)?
            }
            None => match self.group.members.get(member_id) {
                Some(member) => Arc::clone(member),
                None => return unknown_member(&self.group.group_id, member_id),
            },
        };

        if request.shutdown_application {
            self.request_shutdown(member_id);
        }

        if request.instance_id.is_some() && request.member_epoch == LEAVE_STATIC_EPOCH {
            self.leave_temporarily(&member);
        } else {
            debug!(group = %self.group.group_id, member = %member_id, "streams group member left");
            self.note(Some(member_id), timeline::LEFT, timeline::CLOSED);
            self.fence(member_id);
        }

        Ok(StreamsHeartbeatResult {
            member_id: member_id.clone(),
            member_epoch: request.member_epoch,
            acceptable_recovery_lag: -1,
            ..StreamsHeartbeatResult::default()
        })
    }

    /// Handles the heartbeat of a member that joins or stays.
    fn heartbeat(&mut self, request: &StreamsHeartbeat) -> Result<StreamsHeartbeatResult, ApiError> {
        let is_joining = request.member_epoch == 0;
        let was_empty = self.group.members.is_empty();
        let member_id = &request.member_id;
        let group_before = request.process_id.is_some().then(|| StreamsGroup::clone(&self.group));

        let member = self.member_or_new(request)?;
        let member_changed = self.update_member(&member, request);
        let topology = self.update_topology(request.topology.as_ref())?;
        let mut statuses = Vec::new();
        statuses.extend(self.stale_topology(member_id, &topology));
        let configured = self.refresh_topics(&topology, member_changed, request.owned.as_ref())?;
        self.update_offsets(request);

        if was_empty {
            self.wait_for_first_members();
        }
        statuses.extend(self.assign_if_due());
        let after = self.reconcile(member_id, request.owned.as_ref(), group_before.as_ref())?;
        self.restart_session(member_id);

        if request.shutdown_application {
            self.request_shutdown(member_id);
        }
        statuses.extend(configured.problem.clone());
        statuses.extend(self.shutdown_status());

        let times = self.cluster.streams_times_of(&self.group.group_id);
        let mut wants_description = false;
        if request.describes_topology {
            wants_description = self.asks_for_description(&statuses);
            statuses.extend(missing_tags(&after, &times.rack_tags));
        }

        let is_reassigned = member.current.assigned != after.current.assigned;
        // A member reports its tasks after an error. The response that it has lost may have had other ones.
        let is_outdated =
            request.owned.as_ref().is_some_and(|owned| *owned != after.current.assigned.without_epochs());

        let mut response = StreamsHeartbeatResult {
            member_id: member_id.clone(),
            member_epoch: after.current.epoch,
            heartbeat_interval_ms: times.heartbeat_interval_ms,
            task_offset_interval_ms: times.task_offset_interval_ms,
            acceptable_recovery_lag: times.acceptable_recovery_lag,
            wants_description,
            statuses,
            tasks: (is_joining || is_reassigned || is_outdated)
                .then(|| after.current.assigned.without_epochs()),
            missing_topics: configured.missing.clone(),
            ..StreamsHeartbeatResult::default()
        };

        let has_moved = member.metadata.user_endpoint != after.metadata.user_endpoint;
        let has_other_tasks = is_reassigned && after.metadata.user_endpoint.is_some();
        self.set_endpoints(&after, has_moved || has_other_tasks, request.endpoint_epoch, &mut response);
        Ok(response)
    }

    /// Returns the status that tells all members to shut down, once one has requested it.
    fn shutdown_status(&self) -> Option<StreamsStatus> {
        let member_id = self.group.shutdown_requested_by.as_ref()?;
        let detail = format!(
            "Streams group member {member_id} encountered a fatal error and requested a shutdown for the entire \
             application."
        );
        Some(StreamsStatus { code: StreamsStatusCode::ShutdownApplication, detail })
    }

    /// Returns the member that sends the heartbeat. It is a new one, or a static one that returns, if it joins.
    fn member_or_new(&mut self, request: &StreamsHeartbeat) -> Result<Arc<StreamsMember>, ApiError> {
        let is_joining = request.member_epoch == 0;
        let member_id = &request.member_id;

        let mut existing = self.group.members.get(member_id).cloned();
        if let Some(instance_id) = &request.instance_id {
            match self.group.static_member(instance_id).cloned() {
                Some(before) if is_joining => return self.return_member(&before, member_id),
                None if is_joining => {}
                static_member => {
                    existing = Some(check_static_member(static_member.as_ref(), member_id, instance_id)?)
                }
            }
        }

        if let Some(member) = existing {
            check_epoch(&member, request.member_epoch, request.owned.as_ref())?;
            return Ok(member);
        }
        if !is_joining {
            return unknown_member(&self.group.group_id, member_id);
        }

        let max_size = self.settings.streams_max_size;
        if self.group.members.len() >= max_size {
            let text = format!("The streams group has reached its maximum size of {max_size} members.");
            return refused(ErrorCode::GroupMaxSizeReached, text);
        }

        debug!(group = %self.group.group_id, member = %member_id, "streams group member joined");
        self.note(Some(member_id), timeline::JOINED, "");
        Ok(Arc::new(StreamsMember::new(member_id.clone())))
    }

    /// Writes the member's metadata if it changed. Returns true if that needs a new assignment.
    fn update_member(&mut self, member: &StreamsMember, request: &StreamsHeartbeat) -> bool {
        let previous = &member.metadata;
        let metadata = StreamsMemberMetadata {
            instance_id: request.instance_id.clone().or_else(|| previous.instance_id.clone()),
            rack_id: request.rack_id.clone().or_else(|| previous.rack_id.clone()),
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            rebalance_timeout_ms: match request.rebalance_timeout_ms {
                -1 => previous.rebalance_timeout_ms,
                timeout_ms => timeout_ms,
            },
            topology_epoch: request
                .topology
                .as_ref()
                .map_or(previous.topology_epoch, |topology| topology.epoch),
            process_id: request.process_id.clone().unwrap_or_else(|| previous.process_id.clone()),
            user_endpoint: match &request.user_endpoint {
                None if request.member_epoch != 0 => previous.user_endpoint.clone(),
                sent => sent.clone(),
            },
            client_tags: request.client_tags.clone().unwrap_or_else(|| previous.client_tags.clone()),
        };

        if metadata == *previous {
            return false;
        }

        // A static member that returns as it was keeps its tasks.
        let needs_assignment = request.instance_id.is_none()
            || metadata.topology_epoch != previous.topology_epoch
            || metadata.rack_id != previous.rack_id
            || metadata.client_tags != previous.client_tags
            || metadata.process_id != previous.process_id;
        self.record(StreamsRecordBody::Member { member_id: member.member_id.clone(), value: Some(metadata) });
        needs_assignment
    }

    /// Keeps the offsets that the member reports. What it leaves out is unchanged.
    fn update_offsets(&mut self, request: &StreamsHeartbeat) {
        if request.restored_offsets.is_none() && request.end_offsets.is_none() {
            return;
        }
        let previous = self.group.task_offsets.get(&request.member_id).cloned().unwrap_or_default();
        let offsets = TaskOffsets {
            restored: request.restored_offsets.clone().unwrap_or_else(|| previous.restored.clone()),
            end: request.end_offsets.clone().unwrap_or_else(|| previous.end.clone()),
        };
        self.group.task_offsets.insert(request.member_id.clone(), Arc::new(offsets));
    }

    /// Returns the group's topology. The first member sets it.
    fn update_topology(&mut self, sent: Option<&Topology>) -> Result<Arc<Topology>, ApiError> {
        if let Some(current) = &self.group.topology {
            if sent.is_some_and(|sent| current.epoch <= sent.epoch && **current != *sent) {
                return refused(ErrorCode::InvalidRequest, "Topology updates are not supported yet.");
            }
            return Ok(Arc::clone(current));
        }

        let Some(sent) = sent else {
            return refused(ErrorCode::UnknownServerError, "The group has no topology.");
        };
        let topology = Arc::new(sent.clone());
        self.record(StreamsRecordBody::Extra(StreamsExtraRecord::Topology(Some(Arc::clone(&topology)))));
        Ok(topology)
    }

    /// Returns the status of a member whose topology is older than the group's.
    fn stale_topology(&self, member_id: &str, topology: &Topology) -> Option<StreamsStatus> {
        let member_epoch = self.group.members.get(member_id)?.metadata.topology_epoch;
        let epoch = topology.epoch;
        if member_epoch >= epoch {
            return None;
        }

        let detail = format!(
            "The member's topology epoch {member_epoch} is behind the group's topology epoch {epoch}."
        );
        Some(StreamsStatus { code: StreamsStatusCode::StaleTopology, detail })
    }

    /// Checks the topics of the topology. Bumps the group epoch if topics, members or configuration changed.
    fn refresh_topics(
        &mut self,
        topology: &Arc<Topology>,
        members_changed: bool,
        owned: Option<&TasksByRole>,
    ) -> Result<Arc<ConfiguredTopology>, ApiError> {
        let (configured, metadata_hash) = self.configure(topology)?;
        let mut validated_topology_epoch = -1;
        if let Some(subtopologies) = configured.ready() {
            validated_topology_epoch = topology.epoch;
            check_tasks(owned, |id| subtopologies.get(id).map(|subtopology| subtopology.tasks))?;
        }

        let times = self.cluster.streams_times_of(&self.group.group_id);
        let replicas = times.standby_replicas.to_string();
        let mut assignment_configs = BTreeMap::from([(STANDBY_REPLICAS.into(), replicas.into())]);
        if !times.rack_tags.is_empty() {
            assignment_configs.insert(RACK_TAGS.into(), times.rack_tags.clone());
        }

        let is_new_epoch = members_changed
            || metadata_hash != self.group.metadata_hash
            || validated_topology_epoch != self.group.validated_topology_epoch
            || assignment_configs != *self.group.assignment_configs;
        if is_new_epoch {
            let epoch = self.group.epoch.saturating_add(1);
            debug!(group = %self.group.group_id, epoch, "streams group epoch bumped");
            if !members_changed && metadata_hash != self.group.metadata_hash {
                self.note(None, timeline::TOPICS_CHANGED, timeline::OTHER_PARTITIONS);
            }
            let value =
                StreamsGroupEpoch { epoch, metadata_hash, validated_topology_epoch, assignment_configs };
            self.record(StreamsRecordBody::Epoch(Some(value)));
        }
        Ok(configured)
    }

    /// Returns the topology with its existing topics, and their hash.
    fn configure(&mut self, topology: &Arc<Topology>) -> Result<(Arc<ConfiguredTopology>, i64), ApiError> {
        let cached = self.group.configured.clone();
        if let Some(cached) = &cached
            && self.group.seen_topics_version >= self.cluster.topics_version
        {
            return Ok((Arc::clone(cached), self.group.metadata_hash));
        }

        let metadata_hash = self.cluster.hash_of(topology.required_topics().into_iter());
        let configured = match cached {
            Some(cached) if metadata_hash == self.group.metadata_hash => cached,
            Some(_) | None => Arc::new(ConfiguredTopology::of(topology, self.cluster)?),
        };

        self.group.seen_topics_version = self.cluster.topics_version;
        self.group.configured = Some(Arc::clone(&configured));
        Ok((configured, metadata_hash))
    }

    /// Delays the first assignment of a group that was empty.
    fn wait_for_first_members(&mut self) {
        let delay_ms = self.cluster.streams_times_of(&self.group.group_id).initial_rebalance_delay_ms;
        if delay_ms > 0 && !self.group.is_delayed {
            self.group.is_delayed = true;
            self.arm(self.delay_timer(), delay_ms);
        }
    }

    /// Requests the shutdown of the application, unless another member already did.
    fn request_shutdown(&mut self, member_id: &Arc<str>) {
        if self.group.shutdown_requested_by.is_none() {
            info!(group = %self.group.group_id, member = %member_id, "application shutdown requested");
            self.group.shutdown_requested_by = Some(member_id.clone());
        }
    }
}

/// Returns the status of a member that lacks one of the required tags.
fn missing_tags(member: &StreamsMember, required: &str) -> Option<StreamsStatus> {
    let tags = required.split(',').filter(|tag| !tag.is_empty());
    let missing: Vec<&str> = tags.filter(|tag| !member.metadata.client_tags.contains_key(*tag)).collect();
    if missing.is_empty() {
        return None;
    }
    let detail = format!(
        "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via 'client.tag.<tagKey>' in \
         your Streams config.",
        missing.join(", ")
    );
    Some(StreamsStatus { code: StreamsStatusCode::MissingClientTags, detail })
}

/// Checks the epoch that a member sends. It must be the member's current epoch. The previous one is valid if the last
/// response was lost; the member can then own only tasks that are assigned to it.
fn check_epoch(member: &StreamsMember, epoch: i32, owned: Option<&TasksByRole>) -> Result<(), ApiError> {
    let current = &member.current;
    if epoch == 0 || epoch == current.epoch {
        return Ok(());
    }

    let is_previous_epoch = epoch < current.epoch && epoch == current.previous_epoch;
    if is_previous_epoch && owned.is_some_and(|owned| owned.is_within(&current.assigned)) {
        return Ok(());
    }
    fenced(epoch, current.epoch)
}

/// Checks that the tasks of a member exist. `task_count` returns the number of tasks of a subtopology.
fn check_tasks(
    owned: Option<&TasksByRole>,
    task_count: impl Fn(&Arc<str>) -> Option<i32>,
) -> Result<(), ApiError> {
    let Some(owned) = owned else { return Ok(()) };
    for tasks in [&owned.active, &owned.standby, &owned.warmup] {
        if let Some(id) = tasks.keys().find(|id| task_count(id).is_none()) {
            let text = format!("Subtopology {id} is not in the topology.");
            return refused(ErrorCode::InvalidRequest, text);
        }

        let is_unknown =
            |(id, task): &(Arc<str>, i32)| *task < 0 || task_count(id).is_none_or(|count| *task >= count);
        if let Some((id, task)) = each_task(tasks).find(is_unknown) {
            let text = format!("Subtopology {id} has no task {task}.");
            return refused(ErrorCode::InvalidRequest, text);
        }
    }
    Ok(())
}
