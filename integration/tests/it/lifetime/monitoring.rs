//! The gauges agree with the Kafka API, every lasting outage alerts, and a healed cluster is quiet.
//!
//! Prometheus's engine evaluates the shipped rules on scraped series, which keep their values for [`MINUTES`] of simulated
//! time. So the rules have their real delays, but those about rates or the time of day never fire.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

use integration::cluster::Cluster;
use integration::cluster::client::committed;
use integration::cluster::fault::Fault;
use integration::committed::read_from;
use kafka_protocol::messages::{DescribeClusterRequest, MetadataRequest};
use serde_json::json;

use super::client::http;
use super::life::{Life, ORDERS, PACE, note, within};
use super::model::{ARCHIVE, Checked, ensure, group};
use crate::prometheus::{rules, test_rules};

/// More than the longest delay of a rule.
const MINUTES: u32 = 17;
/// Alerts that say nothing about an outage: the machine is shared, groups are dormant, topics may have one replica, and the
/// elections after a power loss of all replicas are reported for a day.
const BACKGROUND: &str = "KlammBusy|KafkaConsumerGroupLag|KlammSinglePointOfFailure|KafkaUncleanElection";
const STRAYS: &str = "KlammStrayLogs";
/// After a slow compaction, reclamation pauses for ten times as long. So this alert gets its delay in real time.
const GARBAGE: &str = "KlammGarbageNotReclaimed";
const GARBAGE_DELAY: Duration = Duration::from_mins(15);

#[derive(Default)]
pub struct Scrape {
    /// By metric name, node and labels.
    values: BTreeMap<(String, i32, String), String>,
    errors: BTreeMap<i32, String>,
}

impl Scrape {
    fn of(cluster: &Cluster, ids: impl IntoIterator<Item = i32>) -> Self {
        let mut all = Self::default();
        thread::scope(|scope| {
            // A paused node takes the whole timeout.
            let requests = Vec::from_iter(ids.into_iter().map(|id| {
                let url = format!("{}/metrics", cluster.node(id).admin_url());
                (id, scope.spawn(move || http(&url, None)))
            }));
            for (id, request) in requests {
                let page = request.join().expect("a scrape").map_err(|error| all.errors.insert(id, error));
                let text = page.map_or_else(|_| "up 0".to_owned(), |text| text + "\nup 1");
                for (series, value) in text
                    .lines()
                    .filter(|line| !line.starts_with('#'))
                    .filter_map(|line| line.rsplit_once(' '))
                {
                    let (name, labels) = series.trim_end_matches('}').split_once('{').unwrap_or((series, ""));
                    all.values.insert((name.to_owned(), id, labels.to_owned()), value.to_owned());
                }
            }
        });
        all
    }

    /// Checks that one series has these labels, on this node or on any, and that it has this value.
    fn expect(&self, name: &str, node: Option<i32>, labels: &str, expected: impl ToString) -> Checked {
        let series = self
            .values
            .range((name.to_owned(), 0, String::new())..(name.to_owned(), i32::MAX, String::new()));
        let series = series.filter(|((_, id, all), _)| node.is_none_or(|node| node == *id) && all == labels);
        let (found, expected) =
            (Vec::from_iter(series.map(|((_, id, _), value)| (id, value))), expected.to_string());
        ensure(matches!(found[..], [(_, value)] if *value == expected), || {
            format!("{name}{{{labels}}} should be {expected}, but by node it is {found:?}")
        })
    }

    /// Checks that these expressions are empty once this state has followed another one, and lasted.
    fn expect_none(self, before: &Self, expressions: &[String]) -> Checked<Self> {
        let rules = rules();
        let used =
            BTreeSet::from_iter(rules.split(|letter: char| !letter.is_alphanumeric() && letter != '_'));
        let keys = BTreeSet::from_iter(
            self.values.keys().chain(before.values.keys()).filter(|(name, ..)| used.contains(name.as_str())),
        );
        let series = Vec::from_iter(keys.into_iter().map(|key @ (name, id, labels)| {
            let first = before.values.get(key).map_or("_", String::as_str);
            let then =
                self.values.get(key).map_or_else(|| "stale".to_owned(), |value| format!("{value}x{MINUTES}"));
            let series = format!(r#"{name}{{job="kafka",instance="{id}",{labels}}}"#);
            json!({"series": series, "values": format!("{first} {then}")})
        }));
        let tests = Vec::from_iter(
            expressions.iter().map(|one| json!({"expr": one, "eval_time": format!("{MINUTES}m")})),
        );
        // A scrape and an evaluation are too costly for the usual pace of retries.
        test_rules(&[json!({"interval": "1m", "input_series": series, "promql_expr_test": tests})])
            .inspect_err(|_| thread::sleep(6 * PACE))
            .map_err(|error| format!("{error}\nFailed scrapes: {:?}", self.errors))?;
        Ok(self)
    }
}

fn firing(matchers: &str) -> String {
    format!(r#"ALERTS{{alertstate="firing",{matchers}}}"#)
}

/// Selector of the alerts about one node whose names match a regular expression.
pub fn alert_on(names: &str, id: i32) -> String {
    firing(&format!(r#"alertname=~"{names}",instance="{id}""#))
}

/// Selector of the alerts of which one must fire while a fault lasts; `None` if the fault need not cause an outage.
pub fn alert_of(fault: Fault, id: i32, is_broker: bool) -> Option<String> {
    let any = firing(&format!(r#"alertname!~"{BACKGROUND}|{STRAYS}|{GARBAGE}""#));
    match fault {
        Fault::Killed | Fault::Stopped | Fault::Frozen | Fault::PowerCut => Some(alert_on("KlammDown", id)),
        Fault::Mute | Fault::Deaf | Fault::Isolated => Some(any),
        // A controller may have nothing to write.
        Fault::Full | Fault::OverQuota | Fault::Hung | Fault::Detached => is_broker.then_some(any),
        Fault::OneWay(_)
        | Fault::TwoWay(_)
        | Fault::NoDescriptors
        | Fault::Failing(_)
        | Fault::Unread(_)
        | Fault::Slow => None,
    }
}

impl Life {
    /// The rules belong to the binary under test, not to the previous main.
    fn is_monitored(&self, cluster: &Cluster) -> bool {
        self.setup.monitored && cluster.nodes.iter().all(|node| node.binary.is_none())
    }

    /// Waits until the gauges of these nodes, which are all that work, agree with the API.
    pub fn await_gauges(&self, cluster: &mut Cluster, ids: &[i32]) {
        if self.is_monitored(cluster) {
            within(cluster, "gauges that agree with the Kafka API", |cluster| {
                self.check_gauges(cluster, ids, &Scrape::of(cluster, ids.to_vec()))
            });
        }
    }

    fn check_gauges(&self, cluster: &Cluster, ids: &[i32], scrape: &Scrape) -> Checked {
        let mut routes = cluster.routes_to(ids.to_vec());
        ensure(scrape.errors.is_empty(), || format!("scrapes fail: {:?}", scrape.errors))?;
        let quorum = routes.quorum().ok_or("no active controller")?;
        let metadata = routes
            .ask(|broker| broker.call(12, &MetadataRequest::default().with_topics(None)))
            .ok_or("no metadata")?;
        let request = DescribeClusterRequest::default().with_include_fenced_brokers(true);
        let registered = routes.ask(|broker| broker.call(2, &request)).ok_or("no brokers")?.brokers;
        let partitions = || metadata.topics.iter().flat_map(|topic| &topic.partitions);
        for (name, value) in [
            ("activebrokercount", metadata.brokers.len()),
            ("fencedbrokercount", registered.iter().filter(|broker| broker.is_fenced).count()),
            ("globaltopiccount", metadata.topics.len()),
            ("globalpartitioncount", partitions().count()),
            ("offlinepartitionscount", partitions().filter(|one| one.leader_id.0 < 0).count()),
        ] {
            scrape.expect(
                &format!("kafka_controller_kafkacontroller_{name}"),
                Some(quorum.leader_id.0),
                "",
                value,
            )?;
        }
        for &id in ids {
            let expect = |name, value: usize| scrape.expect(name, Some(id), "", value);
            let led = || partitions().filter(|one| one.leader_id.0 == id);
            expect(
                "kafka_controller_kafkacontroller_activecontrollercount",
                (quorum.leader_id.0 == id).into(),
            )?;
            expect("kafka_server_raftmetrics_current_leader", quorum.leader_id.0.try_into()?)?;
            expect("kafka_server_raftmetrics_number_of_voters", quorum.current_voters.len())?;
            if cluster.node(id).is_broker() {
                let lacking = led().filter(|one| one.isr_nodes.len() < one.replica_nodes.len());
                expect("kafka_brokers", metadata.brokers.len())?;
                expect("kafka_server_replicamanager_leadercount", led().count())?;
                expect("kafka_server_replicamanager_underreplicatedpartitions", lacking.count())?;
            }
        }
        for topic in &metadata.topics {
            let name = topic.name.as_ref().map_or("", |name| name.as_str());
            for one in topic.partitions.iter().filter(|one| one.leader_id.0 >= 0) {
                let index = one.partition_index;
                let labels = &format!(r#"topic="{name}",partition="{index}""#);
                scrape.expect("kafka_topic_partition_leader", None, labels, one.leader_id.0)?;
                scrape.expect("kafka_topic_partition_in_sync_replica", None, labels, one.isr_nodes.len())?;
                // Other offsets move between a scrape and a request.
                if name == ARCHIVE {
                    let end = read_from(&mut routes.leader(name, index)?, name, index, 0)?.high_watermark;
                    scrape.expect("kafka_topic_partition_current_offset", None, labels, end)?;
                }
            }
        }
        for (index, _) in (0..).zip(&self.model.groups) {
            let group = group(index);
            let found = committed(&mut routes.coordinator(&group)?, &group, ORDERS)?;
            if let Some((offset, _)) = found.filter(|(offset, _)| *offset >= 0) {
                let labels = format!(r#"consumergroup="{group}",topic="{ORDERS}",partition="0""#);
                scrape.expect("kafka_consumergroup_current_offset", None, &labels, offset)?;
            }
        }
        Ok(())
    }

    /// Waits until each of these selectors has an alert. A scrape of the node `without_users` may fail only with status 503.
    pub fn await_alerts(&mut self, cluster: &mut Cluster, alerts: Vec<String>, without_users: Option<i32>) {
        if self.is_monitored(cluster) && !alerts.is_empty() {
            note("CheckAlerts", alerts.len());
            let missing = Vec::from_iter(alerts.into_iter().map(|alert| format!("absent({alert})")));
            self.scraped = within(cluster, "the alerts of an outage", |cluster| {
                let scrape = Scrape::of(cluster, self.members.clone());
                if let Some(error) = without_users.and_then(|id| scrape.errors.get(&id)) {
                    ensure(error.contains("error: 503"), || format!("a scrape fails: {error}"))?;
                }
                scrape.expect_none(&self.scraped, &missing)
            });
        }
    }

    /// Waits until all gauges agree with the API, and no alert reports an outage.
    pub fn await_silence(&mut self, cluster: &mut Cluster) {
        if self.is_monitored(cluster) {
            // A node that has missed the deletion of a topic keeps its logs for a while, and says so.
            // Clocks that have jumped stay apart.
            let skew = if self.setup.clock_jumps { r#",kind!="clock_skew""# } else { "" };
            let mut wrong = vec![firing(&format!(r#"alertname!~"{BACKGROUND}|{STRAYS}"{skew}"#))];
            let fragile = firing(r#"alertname="KlammSinglePointOfFailure",kind="single_point_of_failure""#);
            match self.model.topics.values().map(|topic| topic.replicas).min() {
                Some(1) if self.brokers(cluster).len() > 1 => wrong.push(format!("absent({fragile})")),
                Some(3) => wrong.push(fragile),
                _ => {}
            }
            let ids = Vec::from_iter(self.members.clone());
            self.scraped = cluster.until_ok("reclaimed garbage", GARBAGE_DELAY, |cluster| {
                within(cluster, "the gauges and alerts of a healed cluster", |cluster| {
                    let scrape = Scrape::of(cluster, ids.clone());
                    self.check_gauges(cluster, &ids, &scrape)?;
                    match scrape.expect_none(&self.scraped, &wrong) {
                        Err(error) if error.to_string().contains(GARBAGE) => Ok(Err(error.to_string())),
                        result => result.map(Ok),
                    }
                })
            });
        }
    }
}
