//! Streams groups (KIP-1071). The tests also pass against Apache Kafka (`KLAMM_TEST_BOOTSTRAP`).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use kafka_protocol::messages::GroupId;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::streams_group_describe_response::{self, DescribedGroup};
use kafka_protocol::messages::streams_group_heartbeat_request::{
    CopartitionGroup, Endpoint, KeyValue, Subtopology, TaskIds, TaskOffset, TopicInfo, Topology,
};
use kafka_protocol::messages::streams_group_topology_description_update_request::{
    TopologyDescription, TopologyDescriptionNode, TopologyDescriptionSubtopology,
};
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, DescribeGroupsRequest,
    IncrementalAlterConfigsRequest, JoinGroupRequest, ListGroupsRequest, MetadataRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use klamm_protocol::messages::{
    OffsetCommitRequest, OffsetFetchRequest, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse, StreamsGroupTopologyDescriptionUpdateRequest,
};
use protocol_tests::groups::{coordinator, group, text};
use protocol_tests::server::{Client, PATIENCE, Server, Topic, unique};

const STEP: Duration = Duration::from_millis(50);
/// `ConfigResource.Type.GROUP`
const GROUP_RESOURCE: i8 = 32;

const INVALID_REQUEST: i16 = 42;
const FENCED_INSTANCE_ID: i16 = 82;
const UNRELEASED_INSTANCE_ID: i16 = 111;

const STALE_TOPOLOGY: i8 = 0;
const MISSING_SOURCE_TOPICS: i8 = 1;
const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
const MISSING_INTERNAL_TOPICS: i8 = 3;
const SHUTDOWN_APPLICATION: i8 = 4;
const ASSIGNMENT_DELAYED: i8 = 5;

async fn configure(client: &mut Client, group_id: &str, key: &'static str, value: &str) {
    let config = AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
    let resource = AlterConfigsResource::default()
        .with_resource_type(GROUP_RESOURCE)
        .with_resource_name(text(group_id))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let answer = client.call(1, &request).await;
    assert_eq!(answer.responses[0].error_code, 0, "{:?}", answer.responses[0].error_message);
}

/// Creates a group without initial rebalance delay.
async fn quick_group(client: &mut Client) -> String {
    let group_id = unique("group");
    configure(client, &group_id, "streams.initial.rebalance.delay.ms", "0").await;
    configure(client, &group_id, "streams.assignment.interval.ms", "0").await;
    // Apache Kafka responds before its broker has applied the change. Once it knows a topic that was created later, it has.
    client.create_topic(1, &[]).await;
    group_id
}

fn reads(id: &str, topics: &[&str]) -> Subtopology {
    Subtopology::default()
        .with_subtopology_id(text(id))
        .with_source_topics(topics.iter().map(|topic| TopicName(text(topic))).collect())
}

fn internal(name: &str) -> TopicInfo {
    TopicInfo::default().with_name(TopicName(text(name)))
}

fn topology(subtopologies: Vec<Subtopology>) -> Topology {
    Topology::default().with_epoch(0).with_subtopologies(subtopologies)
}

type Tasks = BTreeSet<(String, i32)>;

/// Each message has its own type for lists of tasks.
macro_rules! tasks {
    ($all:expr) => {
        $all.iter()
            .flat_map(|tasks| tasks.partitions.iter().map(|task| (tasks.subtopology_id.to_string(), *task)))
            .collect::<Tasks>()
    };
}

fn task_ids(all: &Tasks) -> Vec<TaskIds> {
    let ids: BTreeSet<&String> = all.iter().map(|(id, _)| id).collect();
    let of = |id: &String| {
        TaskIds::default()
            .with_subtopology_id(text(id))
            .with_partitions(all.iter().filter(|(other, _)| other == id).map(|(_, task)| *task).collect())
    };
    ids.into_iter().map(of).collect()
}

/// Stream thread that follows its assignment.
#[derive(Clone, Debug)]
struct Member {
    group_id: String,
    member_id: String,
    /// Id of a static member.
    instance_id: Option<String>,
    process_id: String,
    epoch: i32,
    endpoint_epoch: i32,
    topology: Topology,
    endpoint: Option<Endpoint>,
    active: Tasks,
    standby: Tasks,
}

impl Member {
    fn new(group_id: &str, topology: Topology) -> Self {
        Self {
            group_id: group_id.to_owned(),
            member_id: unique("member"),
            instance_id: None,
            process_id: unique("process"),
            epoch: 0,
            endpoint_epoch: 0,
            topology,
            endpoint: None,
            active: Tasks::new(),
            standby: Tasks::new(),
        }
    }

    fn request(&self) -> StreamsGroupHeartbeatRequest {
        let request = StreamsGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(&self.group_id)))
            .with_member_id(text(&self.member_id))
            .with_member_epoch(self.epoch)
            .with_instance_id(self.instance_id.clone().map(Into::into))
            .with_endpoint_information_epoch(self.endpoint_epoch);
        if self.epoch < 0 {
            return request;
        }
        let owned = request
            .with_active_tasks(Some(task_ids(&self.active)))
            .with_standby_tasks(Some(task_ids(&self.standby)))
            .with_warmup_tasks(Some(Vec::new()));
        if self.epoch > 0 {
            return owned;
        }
        owned
            .with_rebalance_timeout_ms(60_000)
            .with_topology(Some(self.topology.clone()))
            .with_active_tasks(Some(Vec::new()))
            .with_standby_tasks(Some(Vec::new()))
            .with_process_id(Some(text(&self.process_id)))
            .with_user_endpoint(self.endpoint.clone())
            .with_client_tags(Some(Vec::new()))
    }

    /// Sends a heartbeat and applies the response unless it is an error.
    async fn beat(&mut self, client: &mut Client) -> StreamsGroupHeartbeatResponse {
        let answer = client.call(0, &self.request()).await;
        if answer.error_code == 0 && self.epoch >= 0 {
            self.epoch = answer.member_epoch;
            self.endpoint_epoch = answer.endpoint_information_epoch;
            if let (Some(active), Some(standby)) = (&answer.active_tasks, &answer.standby_tasks) {
                self.active = tasks!(active);
                self.standby = tasks!(standby);
            }
        }
        answer
    }

    async fn leave(&mut self, client: &mut Client) -> StreamsGroupHeartbeatResponse {
        self.epoch = -1;
        client.call(0, &self.request()).await
    }

    /// Sends heartbeats until a response fulfils the condition.
    async fn until(
        &mut self,
        client: &mut Client,
        holds: impl Fn(&StreamsGroupHeartbeatResponse, &Self) -> bool,
    ) -> StreamsGroupHeartbeatResponse {
        let end = Instant::now() + PATIENCE;
        loop {
            let answer = self.beat(client).await;
            assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
            if holds(&answer, self) {
                return answer;
            }
            assert!(Instant::now() < end, "it did not come to that: {answer:?}");
            tokio::time::sleep(STEP).await;
        }
    }
}

fn codes(answer: &StreamsGroupHeartbeatResponse) -> Vec<i8> {
    answer.status.iter().flatten().map(|status| status.status_code).collect()
}

fn detail(answer: &StreamsGroupHeartbeatResponse) -> &str {
    answer.status.iter().flatten().next().map_or("", |status| &status.status_detail)
}

/// Sends heartbeats until each member has this many active and standby tasks, in the same epoch.
async fn settle(client: &mut Client, members: &mut [&mut Member], each: &[(usize, usize)]) {
    let end = Instant::now() + PATIENCE;
    loop {
        for member in members.iter_mut() {
            let answer = member.beat(client).await;
            assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
        }
        let sizes: Vec<_> =
            members.iter().map(|member| (member.active.len(), member.standby.len())).collect();
        let epochs: BTreeSet<i32> = members.iter().map(|member| member.epoch).collect();
        let all: BTreeSet<_> = members.iter().flat_map(|member| member.active.iter()).collect();
        let sum: usize = sizes.iter().map(|(active, _)| active).sum();
        if sizes == each && epochs.len() == 1 && all.len() == sum {
            return;
        }
        assert!(Instant::now() < end, "the group did not settle: {members:?}");
        tokio::time::sleep(STEP).await;
    }
}

async fn describe(client: &mut Client, group_id: &str) -> DescribedGroup {
    let request = StreamsGroupDescribeRequest::default()
        .with_group_ids(vec![GroupId(text(group_id))])
        .with_include_authorized_operations(true);
    client.call(0, &request).await.groups.into_iter().next().unwrap()
}

#[tokio::test]
async fn members_are_assigned_all_tasks() {
    let server = Server::start().await;
    let mut client = coordinator(&server).await;
    let source = client.create_topic(4, &[]).await;
    let group_id = quick_group(&mut client).await;
    let topology = topology(vec![reads("0", &[&source.name])]);
    let mut first = Member::new(&group_id, topology.clone());
    let answer = first.beat(&mut client).await;
    assert_eq!((answer.error_code, answer.heartbeat_interval_ms), (0, 5_000), "{answer:?}");
    assert_eq!((answer.member_id.as_str(), answer.member_epoch), (first.member_id.as_str(), 2));
    assert_eq!((codes(&answer), first.active.len()), (vec![], 4), "{answer:?}");
    assert_eq!((answer.standby_tasks, answer.warmup_tasks), (Some(vec![]), Some(vec![])));
    let answer = first.beat(&mut client).await;
    assert_eq!((answer.active_tasks, answer.standby_tasks, answer.warmup_tasks), (None, None, None));

    let mut second = Member::new(&group_id, topology.clone());
    let answer = second.beat(&mut client).await;
    assert_eq!((answer.error_code, second.active.len()), (0, 0), "everything is with the first one still");
    settle(&mut client, &mut [&mut first, &mut second], &[(2, 0), (2, 0)]).await;
    let described = describe(&mut client, &group_id).await;
    assert_eq!((described.error_code, described.group_state.as_str()), (0, "Stable"));
    assert_eq!((described.group_epoch, described.assignment_epoch), (first.epoch, first.epoch));
    assert_eq!(described.members.len(), 2);

    // A member that joins again gets its full assignment.
    let mut again = first.clone();
    again.epoch = 0;
    let answer = again.beat(&mut client).await;
    assert_eq!((again.epoch, &again.active), (first.epoch, &first.active), "{answer:?}");

    let answer = second.leave(&mut client).await;
    assert_eq!((answer.member_epoch, codes(&answer)), (-1, vec![]));
    settle(&mut client, &mut [&mut first], &[(4, 0)]).await;
    server.stop().await;
}

#[tokio::test]
async fn a_new_group_waits_for_more_members() {
    let server = Server::start().await;
    let mut client = coordinator(&server).await;
    let source = client.create_topic(4, &[]).await;
    let group_id = unique("group");
    configure(&mut client, &group_id, "streams.initial.rebalance.delay.ms", "500").await;
    let topology = topology(vec![reads("0", &[&source.name])]);
    let (mut first, mut second) =
        (Member::new(&group_id, topology.clone()), Member::new(&group_id, topology));
    for member in [&mut first, &mut second] {
        let answer = member.beat(&mut client).await;
        assert_eq!((answer.member_epoch, codes(&answer)), (1, vec![ASSIGNMENT_DELAYED]), "{answer:?}");
        assert_eq!(answer.active_tasks, Some(vec![]));
    }
    settle(&mut client, &mut [&mut first, &mut second], &[(2, 0), (2, 0)]).await;
    server.stop().await;
}

#[tokio::test]
async fn static_members_get_their_tasks_back() {
    let server = Server::start().await;
    let mut client = coordinator(&server).await;
    let source = client.create_topic(4, &[]).await;
    let group_id = quick_group(&mut client).await;
    let topology = topology(vec![reads("0", &[&source.name])]);
    let instance_id = Some("instance".to_owned());
    let mut first = Member { instance_id, ..Member::new(&group_id, topology.clone()) };
    let mut other = Member::new(&group_id, topology);
    first.until(&mut client, |_, member| member.active.len() == 4).await;
    other.beat(&mut client).await;
    first.until(&mut client, |_, member| member.epoch == other.epoch).await;
    other.until(&mut client, |_, member| member.active.len() == 2).await;

    let mut again = Member { member_id: unique("member"), epoch: 0, active: Tasks::new(), ..first.clone() };
    assert_eq!(again.beat(&mut client).await.error_code, UNRELEASED_INSTANCE_ID);
    first.epoch = -2;
    let left = first.beat(&mut client).await;
    assert_eq!((left.error_code, left.member_epoch), (0, -2));
    other.beat(&mut client).await;
    assert_eq!(other.active.len(), 2, "the member may come back");
    again.beat(&mut client).await;
    assert_eq!((again.active.clone(), again.epoch), (first.active.clone(), other.epoch));
    first.epoch = other.epoch;
    assert_eq!(first.beat(&mut client).await.error_code, FENCED_INSTANCE_ID);
    again.leave(&mut client).await;
    other.until(&mut client, |_, member| member.active.len() == 4).await;
    server.stop().await;
}

#[tokio::test]
async fn offsets_of_tasks_are_described() {
    let server = Server::start().await;
    let mut client = coordinator(&server).await;
    let source = client.create_topic(2, &[]).await;
    let group_id = quick_group(&mut client).await;
    let mut member = Member::new(&group_id, topology(vec![reads("0", &[&source.name])]));
    let at = |partition, offset| {
        TaskOffset::default().with_subtopology_id("0".into()).with_partition(partition).with_offset(offset)
    };
    let join = member.request().with_task_offsets(Some(vec![at(1, 7)]));
    let joined = client.call(1, &join).await;
    assert_eq!((joined.error_code, joined.task_offset_interval_ms), (0, 60_000));
    member.epoch = joined.member_epoch;
    member.active = tasks!(joined.active_tasks.as_deref().unwrap());
    for (task_offsets, task_end_offsets) in [(Some(vec![at(1, 7)]), None), (None, Some(vec![at(1, 9)]))] {
        let beat = member.request().with_task_offsets(task_offsets).with_task_end_offsets(task_end_offsets);
        assert_eq!(client.call(1, &beat).await.error_code, 0);
    }
    let twice = Some(vec![at(1, 9), at(1, 8)]);
    let twice = member.request().with_task_offsets(twice);
    assert_eq!(client.call(1, &twice).await.error_code, INVALID_REQUEST);

    let request = StreamsGroupDescribeRequest::default().with_group_ids(vec![GroupId(group_id.into())]);
    let described = client.call(1, &request).await.groups.remove(0);
    let shown = &described.members[0];
    for (offsets, offset) in [(&shown.task_offsets, 7), (&shown.task_end_offsets, 9)] {
        let found = offsets.iter().map(|task| (task.subtopology_id.as_str(), task.partition, task.offset));
        assert_eq!(found.collect::<Vec<_>>(), [("0", 1, offset)]);
    }
    assert_eq!((described.topology_description, described.topology_description_status), (None, 0));
    server.stop().await;
}

/// Apache Kafka needs the same value of `group.streams.topology.description.plugin.class`.
#[tokio::test]
async fn a_member_describes_the_topology_once() {
    let store = "org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin";
    let server = Server::with(&[("group.streams.topology.description.plugin.class", store)]).await;
    let mut client = coordinator(&server).await;
    let source = client.create_topic(1, &[]).await;
    let group_id = quick_group(&mut client).await;
    let mut member = Member::new(&group_id, topology(vec![reads("0", &[&source.name])]));
    let joined = client.call(1, &member.request()).await;
    assert_eq!(joined.error_code, 0);
    member.epoch = joined.member_epoch;
    member.active = tasks!(joined.active_tasks.as_deref().unwrap());
    let mut is_asked = joined.topology_description_required;
    let end = Instant::now() + PATIENCE;
    while !is_asked {
        assert!(Instant::now() < end, "nobody asks for the topology");
        is_asked = client.call(1, &member.request()).await.topology_description_required;
        tokio::time::sleep(STEP).await;
    }
    let describe = StreamsGroupDescribeRequest::default()
        .with_group_ids(vec![GroupId(text(&group_id))])
        .with_include_topology_description(true);
    let described = client.call(1, &describe).await.groups.remove(0);
    assert_eq!((described.topology_description_status, described.topology_description), (1, None));
    let node = |name: &str, node_type, successors: &[&str]| {
        TopologyDescriptionNode::default()
            .with_name(text(name))
            .with_node_type(node_type)
            .with_successors(successors.iter().map(|name| text(name)).collect())
    };
    let from = node("in", 1, &["out"]).with_source_topics(vec![source.wire_name()]);
    let to = node("out", 3, &[]).with_sink_topic(Some(TopicName("counts".into())));
    let part =
        TopologyDescriptionSubtopology::default().with_subtopology_id("0".into()).with_nodes(vec![from, to]);
    let description = TopologyDescription::default().with_subtopologies(vec![part]);
    let mut update = StreamsGroupTopologyDescriptionUpdateRequest::default()
        .with_group_id(GroupId(group_id.into()))
        .with_member_id(text(&member.member_id))
        .with_topology_epoch(1)
        .with_topology_description(description.clone());
    assert_eq!(client.call(0, &update).await.error_code, INVALID_REQUEST, "another topology epoch");
    update.topology_epoch = 0;
    let updated = client.call(0, &update).await;
    assert_eq!((updated.error_code, updated.error_message), (0, None));
    assert!(!client.call(1, &member.request()).await.topology_description_required);
    let described = client.call(1, &describe).await.groups.remove(0);
    assert_eq!(described.topology_description_status, 3);
    // The two messages have their own types, with the same names and fields.
    assert_eq!(format!("{:?}", described.topology_description), format!("{:?}", Some(description)));
    server.stop().await;
}

#[tokio::test]
async fn requests_are_checked() {
    let server = Server::start().await;
    let mut client = coordinator(&server).await;
    let source = client.create_topic(1, &[]).await;
    let group_id = quick_group(&mut client).await;
    let mut member = Member::new(&group_id, topology(vec![reads("0", &[&source.name])]));
    let join = || member.request();
    let some = |id: &str| Some(vec![TaskIds::default().with_subtopology_id(text(id))]);
    let regex = |mut request: StreamsGroupHeartbeatRequest| {
        let topology = request.topology.as_mut().unwrap();
        topology.subtopologies[0].source_topic_regex = vec!["x.*".into()];
        request
    };
    type Request = StreamsGroupHeartbeatRequest;
    let cases: Vec<(Request, &str)> = vec![
        (join().with_group_id(GroupId(StrBytes::new())), "GroupId can't be empty."),
        (join().with_member_id(StrBytes::new()), "MemberId can't be empty."),
        (join().with_rack_id(Some(StrBytes::new())), "RackId can't be empty."),
        (join().with_rebalance_timeout_ms(-1), "RebalanceTimeoutMs must be provided in first request."),
        (join().with_active_tasks(None), "ActiveTasks must be empty when (re-)joining."),
        (join().with_active_tasks(some("0")), "ActiveTasks must be empty when (re-)joining."),
        (join().with_standby_tasks(some("0")), "StandbyTasks must be empty when (re-)joining."),
        (join().with_topology(None), "Topology must be non-null when (re-)joining."),
        (join().with_instance_id(Some(StrBytes::new())), "InstanceId can't be empty."),
        (join().with_warmup_tasks(some("0")), "WarmupTasks must be empty when (re-)joining."),
        (regex(join()), "Regular expressions for source topics are not supported yet."),
        (join().with_member_epoch(1), "Topology can only be provided when (re-)joining."),
        (
            join().with_member_epoch(1).with_topology(None).with_standby_tasks(None),
            "If one task-type is non-null, all must be non-null.",
        ),
        (join().with_member_epoch(-2), "InstanceId can't be null."),
    ];
    for (request, message) in cases {
        let answer = client.call(0, &request).await;
        let found = (answer.error_code, answer.error_message.as_deref());
        assert_eq!(found, (42, Some(message)), "{request:?}");
        assert_eq!((answer.member_id.as_str(), answer.member_epoch), ("", 0));
    }
    for name in ["__consumer_offsets", "no topic", ".."] {
        let request = join().with_topology(Some(topology(vec![reads("0", &[name])])));
        assert_eq!(client.call(0, &request).await.error_code, 130, "{name}");
    }
    let mut fixed = reads("0", &[&source.name]);
    fixed.state_changelog_topics = vec![internal("log").with_partitions(3)];
    let request = join().with_topology(Some(topology(vec![fixed])));
    assert_eq!(client.call(0, &request).await.error_code, 130);
    let mut unwritten = reads("0", &[&source.name]);
    unwritten.repartition_source_topics = vec![internal("rep")];
    let request = join().with_topology(Some(topology(vec![unwritten])));
    assert_eq!(client.call(0, &request).await.error_code, 130);

    // None of these requests has created the group.
    let later = |member: &Member, epoch| {
        member
            .request()
            .with_member_epoch(epoch)
            .with_topology(None)
            .with_active_tasks(None)
            .with_standby_tasks(None)
            .with_warmup_tasks(None)
    };
    assert_eq!(client.call(0, &later(&member, 1)).await.error_code, 69);
    assert_eq!(client.call(0, &later(&member, -1)).await.error_code, 69);
    assert_eq!(describe(&mut client, &group_id).await.error_code, 69);

    assert_eq!(member.beat(&mut client).await.error_code, 0);
    let epoch = member.epoch;
    assert_eq!(client.call(0, &later(&member, epoch + 1)).await.error_code, 110);
    assert_eq!(client.call(0, &later(&member, epoch - 1)).await.error_code, 110);
    let mut stranger = Member::new(&group_id, member.topology.clone());
    stranger.epoch = epoch;
    assert_eq!(stranger.beat(&mut client).await.error_code, 25);
    assert_eq!(stranger.leave(&mut client).await.error_code, 25);
    for task in [("0", 1), ("0", -1), ("1", 0)] {
        let mut wrong = member.clone();
        wrong.active = [(task.0.to_owned(), task.1)].into();
        assert_eq!(wrong.beat(&mut client).await.error_code, 42, "{task:?}");
    }

    // The topology of a group does not change. A member with an older one is told so.
    let mut other = Member::new(&group_id, topology(vec![reads("1", &[&source.name])]));
    let answer = other.beat(&mut client).await;
    let found = (answer.error_code, answer.error_message.as_deref());
    assert_eq!(found, (42, Some("Topology updates are not supported yet.")));
    let group_id = quick_group(&mut client).await;
    let mut newer = Member::new(&group_id, member.topology.clone().with_epoch(3));
    assert_eq!(newer.beat(&mut client).await.error_code, 0);
    let mut older = Member::new(&group_id, member.topology.clone());
    assert_eq!(codes(&older.beat(&mut client).await), [STALE_TOPOLOGY]);
    server.stop().await;
}

/// Number of partitions of a topic; 0 if it does not exist.
async fn partitions(client: &mut Client, name: &str) -> usize {
    let topic = MetadataRequestTopic::default().with_name(Some(TopicName(text(name))));
    let request =
        MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
    client.call(8, &request).await.topics.first().map_or(0, |topic| topic.partitions.len())
}

#[tokio::test]
async fn internal_topics_are_created() {
    let server = Server::start().await;
    let mut client = coordinator(&server).await;
    let source = client.create_topic(3, &[]).await;
    let group_id = quick_group(&mut client).await;
    let (repartition, changelog) = (format!("{group_id}-repartition"), format!("{group_id}-changelog"));
    let writer =
        reads("0", &[&source.name]).with_repartition_sink_topics(vec![TopicName(text(&repartition))]);
    let compact = KeyValue::default().with_key("cleanup.policy".into()).with_value("compact".into());
    let reader = reads("1", &[])
        .with_repartition_source_topics(vec![internal(&repartition)])
        .with_state_changelog_topics(vec![internal(&changelog).with_topic_configs(vec![compact])]);
    let mut member = Member::new(&group_id, topology(vec![writer, reader]));
    let answer = member.beat(&mut client).await;
    assert_eq!((codes(&answer), member.active.len()), (vec![MISSING_INTERNAL_TOPICS], 0), "{answer:?}");
    let named = detail(&answer);
    assert!(named.starts_with("Internal topics are missing: "), "{named}");
    assert!(named.contains(&repartition) && named.contains(&changelog), "{named}");
    let described = describe(&mut client, &group_id).await;
    assert_eq!(described.group_state.as_str(), "NotReady");

    member.until(&mut client, |answer, member| codes(answer).is_empty() && member.active.len() == 6).await;
    assert_eq!(partitions(&mut client, &repartition).await, 3);
    assert_eq!(partitions(&mut client, &changelog).await, 3);
    let described = describe(&mut client, &group_id).await;
    assert_eq!((described.error_code, described.group_state.as_str()), (0, "Stable"));
    let found = described.topology.unwrap();
    let subtopologies = found.subtopologies.unwrap();
    assert_eq!((found.epoch, subtopologies.len()), (0, 2));
    assert_eq!(subtopologies[0].source_topics, [source.wire_name()]);
    assert_eq!(subtopologies[0].repartition_sink_topics, [TopicName(text(&repartition))]);
    let shown = |topics: &[streams_group_describe_response::TopicInfo]| {
        topics.iter().map(|topic| (topic.name.to_string(), topic.partitions)).collect::<Vec<_>>()
    };
    assert_eq!(shown(&subtopologies[1].repartition_source_topics), [(repartition.clone(), 3)]);
    assert_eq!(shown(&subtopologies[1].state_changelog_topics), [(changelog.clone(), 3)]);
    assert_eq!(subtopologies[1].state_changelog_topics[0].topic_configs[0].value.as_str(), "compact");
    let shown = &described.members[0];
    assert_eq!((&*shown.member_id, &*shown.process_id), (&*member.member_id, &*member.process_id));
    assert_eq!((shown.member_epoch, shown.topology_epoch, shown.is_classic), (member.epoch, 0, false));
    assert_eq!(tasks!(shown.assignment.active_tasks), member.active);
    assert_eq!(tasks!(shown.target_assignment.active_tasks), member.active);

    // If configured, standby tasks are assigned as soon as there is another process.
    configure(&mut client, &group_id, "streams.num.standby.replicas", "1").await;
    let mut second = Member::new(&group_id, member.topology.clone());
    settle(&mut client, &mut [&mut member, &mut second], &[(3, 2), (3, 1)]).await;
    server.stop().await;
}

#[tokio::test]
async fn topics_must_match_the_topology() {
    let server = Server::start().await;
    let mut client = coordinator(&server).await;
    let (three, four) = (client.create_topic(3, &[]).await, client.create_topic(4, &[]).await);
    let group_id = quick_group(&mut client).await;
    let nowhere = unique("nowhere");
    let mut member = Member::new(&group_id, topology(vec![reads("0", &[&nowhere])]));
    let answer = member.beat(&mut client).await;
    assert_eq!(codes(&answer), [MISSING_SOURCE_TOPICS]);
    assert_eq!(detail(&answer), format!("Source topics {nowhere} are missing."));
    assert_eq!((answer.error_code, member.active.len()), (0, 0));

    let group_id = quick_group(&mut client).await;
    let together = CopartitionGroup::default().with_source_topics(vec![0, 1]);
    let mut both = reads("0", &[&three.name, &four.name]);
    let mut apart = Member::new(&quick_group(&mut client).await, topology(vec![both.clone()]));
    apart.beat(&mut client).await;
    assert_eq!(apart.active.len(), 4);
    both.copartition_groups = vec![together];
    let mut member = Member::new(&group_id, topology(vec![both]));
    let answer = member.beat(&mut client).await;
    assert_eq!(codes(&answer), [INCORRECTLY_PARTITIONED_TOPICS], "{answer:?}");
    assert!(detail(&answer).contains(&format!("{}=3", three.name)), "{answer:?}");

    let group_id = quick_group(&mut client).await;
    let mut stateful = reads("0", &[&three.name]);
    stateful.state_changelog_topics = vec![internal(&four.name)];
    let mut member = Member::new(&group_id, topology(vec![stateful]));
    let answer = member.beat(&mut client).await;
    assert_eq!(codes(&answer), [INCORRECTLY_PARTITIONED_TOPICS], "{answer:?}");
    server.stop().await;
}

#[tokio::test]
async fn endpoints_and_shutdowns_are_sent_to_all_members() {
    let server = Server::start().await;
    let mut client = coordinator(&server).await;
    let source = client.create_topic(2, &[]).await;
    let group_id = quick_group(&mut client).await;
    let topology = topology(vec![reads("0", &[&source.name])]);
    let mut first = Member::new(&group_id, topology.clone());
    first.endpoint = Some(Endpoint::default().with_host("here".into()).with_port(50_000));
    let answer = first.beat(&mut client).await;
    assert_eq!((answer.error_code, answer.endpoint_information_epoch), (0, 0));
    let shown = answer.partitions_by_user_endpoint.unwrap();
    assert_eq!((shown.len(), shown[0].user_endpoint.port), (1, 50_000));
    assert_eq!(shown[0].active_partitions[0].topic, source.wire_name());
    assert_eq!(shown[0].active_partitions[0].partitions, [0, 1]);
    assert_eq!(first.beat(&mut client).await.partitions_by_user_endpoint, None);
    let mut second = Member::new(&group_id, topology);
    second.endpoint = Some(Endpoint::default().with_host("there".into()).with_port(1));
    settle(&mut client, &mut [&mut first, &mut second], &[(1, 0), (1, 0)]).await;
    second.endpoint_epoch = -1;
    let answer = second.beat(&mut client).await;
    let shown = answer.partitions_by_user_endpoint.unwrap();
    let hosts: BTreeSet<_> = shown.iter().map(|shown| shown.user_endpoint.host.as_str()).collect();
    assert_eq!(hosts, BTreeSet::from(["here", "there"]));
    assert!(shown.iter().all(|shown| shown.active_partitions[0].partitions.len() == 1), "{shown:?}");

    // A member that joins again and keeps its tasks changes no endpoint.
    second.epoch = 0;
    assert_eq!(second.beat(&mut client).await.partitions_by_user_endpoint, None);

    let request = second.request().with_shutdown_application(true);
    assert_eq!(codes(&client.call(0, &request).await), [SHUTDOWN_APPLICATION]);
    assert_eq!(codes(&first.beat(&mut client).await), [SHUTDOWN_APPLICATION]);
    first.epoch = -1;
    let left = client.call(1, &first.request()).await;
    assert_eq!((left.error_code, left.acceptable_recovery_lag), (0, -1));
    assert_eq!(second.leave(&mut client).await.error_code, 0);
    server.stop().await;
}

fn commit(member: &Member, topic: &Topic, partition: i32, offset: i64) -> OffsetCommitRequest {
    OffsetCommitRequest::default()
        .with_group_id(GroupId(text(&member.group_id)))
        .with_member_id(text(&member.member_id))
        .with_generation_id_or_member_epoch(member.epoch)
        .with_topics(vec![
            OffsetCommitRequestTopic::default()
                .with_name(topic.wire_name())
                .with_topic_id(topic.id)
                .with_partitions(vec![
                    OffsetCommitRequestPartition::default()
                        .with_partition_index(partition)
                        .with_committed_offset(offset),
                ]),
        ])
}

async fn committed(client: &mut Client, version: i16, request: &OffsetCommitRequest) -> i16 {
    client.call(version, request).await.topics[0].partitions[0].error_code
}

async fn fetched(client: &mut Client, member: &Member, topic: &Topic) -> (i16, i64) {
    let asked = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(text(&member.group_id)))
        .with_member_id(Some(text(&member.member_id)))
        .with_member_epoch(member.epoch)
        .with_topics(Some(vec![
            OffsetFetchRequestTopics::default()
                .with_name(topic.wire_name())
                .with_topic_id(topic.id)
                .with_partition_indexes(vec![0]),
        ]));
    let request = OffsetFetchRequest::default().with_groups(vec![asked]);
    let answer = client.call(9, &request).await;
    let group = &answer.groups[0];
    let offset = group.topics.first().map_or(-2, |topic| topic.partitions[0].committed_offset);
    (group.error_code, offset)
}

#[tokio::test]
async fn other_group_types_cannot_use_a_streams_group() {
    let server = Server::start().await;
    let mut client = coordinator(&server).await;
    let source = client.create_topic(2, &[]).await;
    let group_id = quick_group(&mut client).await;
    let mut member = Member::new(&group_id, topology(vec![reads("0", &[&source.name])]));
    settle(&mut client, &mut [&mut member], &[(2, 0)]).await;
    let mut other = member.clone();
    assert_eq!(committed(&mut client, 9, &commit(&member, &source, 0, 5)).await, 0);
    assert_eq!(committed(&mut client, 8, &commit(&member, &source, 0, 6)).await, 35);
    other.epoch += 1;
    assert_eq!(committed(&mut client, 9, &commit(&other, &source, 0, 6)).await, 113);
    other.epoch -= 2;
    assert_eq!(committed(&mut client, 9, &commit(&other, &source, 0, 6)).await, 113);
    other.member_id = unique("nobody");
    assert_eq!(committed(&mut client, 9, &commit(&other, &source, 0, 6)).await, 25);
    assert_eq!(fetched(&mut client, &member, &source).await, (0, 5));
    other = member.clone();
    other.epoch -= 1;
    assert_eq!(fetched(&mut client, &other, &source).await.0, 113);

    // Members of other group types cannot join, and the group is listed with its type.
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
    let join = JoinGroupRequest::default()
        .with_group_id(group(&group_id))
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(10_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    assert_eq!(client.call(5, &join).await.error_code, 23);
    let consumer = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group(&group_id))
        .with_member_id(text(&unique("member")))
        .with_rebalance_timeout_ms(10_000)
        .with_subscribed_topic_names(Some(vec![source.wire_name()]))
        .with_topic_partitions(Some(Vec::new()));
    assert_eq!(client.call(1, &consumer).await.error_code, 69);
    let list = ListGroupsRequest::default().with_types_filter(vec![text("streams")]);
    let listed = client.call(5, &list).await.groups;
    let found = listed.iter().find(|listed| listed.group_id.as_str() == group_id).unwrap();
    let shown = (found.group_state.as_str(), found.group_type.as_str(), found.protocol_type.as_str());
    assert_eq!(shown, ("Stable", "streams", "streams"));
    let classic = DescribeGroupsRequest::default().with_groups(vec![group(&group_id)]);
    assert_eq!(client.call(6, &classic).await.groups[0].error_code, 69);

    let delete = DeleteGroupsRequest::default().with_groups_names(vec![group(&group_id)]);
    assert_eq!(client.call(2, &delete).await.results[0].error_code, 68);
    assert_eq!(member.leave(&mut client).await.error_code, 0);
    assert_eq!(describe(&mut client, &group_id).await.group_state.as_str(), "Empty");
    assert_eq!(client.call(2, &delete).await.results[0].error_code, 0);
    assert_eq!(describe(&mut client, &group_id).await.error_code, 69);
    server.stop().await;
}

#[tokio::test]
async fn streams_groups_need_the_feature_and_the_protocol() {
    let server = Server::with(&[("group.coordinator.rebalance.protocols", "classic,consumer")]).await;
    let mut client = coordinator(&server).await;
    let mut member = Member::new("g", topology(vec![reads("0", &["t"])]));
    assert_eq!(member.beat(&mut client).await.error_code, 35);
    assert_eq!(describe(&mut client, "g").await.error_code, 35);
    server.stop().await;
}
