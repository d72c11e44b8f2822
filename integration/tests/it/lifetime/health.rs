//! Liveness: what must work during faults and after them, and what the health endpoints must say.

use integration::cluster::Cluster;
use integration::cluster::fault::Fault;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{IncrementalAlterConfigsRequest, MetadataRequest};

use super::client::{Security, http, text};
use super::life::{Life, ORDERS, note, within};
use super::model::{Checked, ensure};
use super::monitoring::{alert_of, alert_on};

pub fn page(cluster: &Cluster, id: i32, path: &str) -> Result<String, String> {
    http(&format!("{}{path}", cluster.node(id).admin_url()), None)
        .map_err(|error| format!("{path} of node {id}: {error}"))
}

pub fn await_controller(cluster: &mut Cluster) -> i32 {
    within(cluster, "an active controller", |cluster| {
        Ok(cluster.routes().quorum_leader().ok_or("no leader")?)
    })
}

fn check_partitions(cluster: &Cluster, id: i32, brokers: usize) -> Checked {
    let metadata =
        cluster.routes_to([id]).ask(|broker| broker.call(12, &MetadataRequest::default().with_topics(None)));
    let metadata = metadata
        .ok_or_else(|| format!("node {id} serves no metadata; {:?}", page(cluster, id, "/readyz")))?;
    ensure(metadata.brokers.len() == brokers, || {
        format!("node {id} sees {} of {brokers} brokers", metadata.brokers.len())
    })?;
    for topic in &metadata.topics {
        for one in &topic.partitions {
            ensure(one.leader_id.0 >= 0 && one.isr_nodes.len() == one.replica_nodes.len(), || {
                let (name, index) =
                    (topic.name.as_ref().map_or("", |name| name.as_str()), one.partition_index);
                format!(
                    "{name}-{index} has the leader {:?}, and the ISR {:?} of {:?}",
                    one.leader_id, one.isr_nodes, one.replica_nodes
                )
            })?;
        }
    }
    Ok(())
}

/// True if a node with this fault cannot reach the active controller that the witness knows.
fn is_cut_off(cluster: &Cluster, fault: Fault, witness: i32) -> bool {
    if let Fault::OneWay(peer) | Fault::TwoWay(peer) = fault {
        return cluster.routes_to([witness]).quorum_leader().is_none_or(|leader| leader == peer);
    }
    fault.cuts_network()
}

/// Changes the metadata through one broker.
pub fn write_metadata(cluster: &Cluster, id: i32, key: &str, value: &str) -> Checked {
    let config = AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
    let resource = AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text(ORDERS))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let code = cluster.routes_to([id]).ask(|broker| Ok(broker.call(1, &request)?.responses[0].error_code));
    ensure(code == Some(0), || {
        format!("node {id} responds with {code:?}; {:?}", page(cluster, id, "/readyz"))
    })
}

impl Life {
    /// Waits until every node is ready, every controller votes, and every partition has a leader and a full ISR.
    pub fn await_health(&self, cluster: &mut Cluster) {
        let (brokers, controllers) = (self.brokers(cluster), self.controllers(cluster));
        within(cluster, "a healthy cluster", |cluster| {
            brokers.iter().try_for_each(|id| check_partitions(cluster, *id, brokers.len()))?;
            let quorum = cluster.routes().quorum().ok_or("no active controller")?;
            let current =
                quorum.current_voters.iter().filter(|voter| voter.log_end_offset >= quorum.high_watermark);
            let voters: Vec<i32> = current.map(|voter| voter.replica_id.0).collect();
            let is_whole = quorum.current_voters.len() == controllers.len()
                && controllers.iter().all(|id| voters.contains(id));
            ensure(is_whole, || {
                let all = Vec::from_iter(quorum.current_voters.iter().map(|voter| voter.replica_id.0));
                format!(
                    "the voters should be {controllers:?}, but are {all:?}, of which {voters:?} have caught up"
                )
            })?;
            for id in &self.members {
                page(cluster, *id, "/readyz").and_then(|_| page(cluster, *id, "/healthz"))?;
            }
            Ok(())
        });
        cluster.excuses.end_freezes();
    }

    /// Checks what is promised while these faults are active.
    pub fn check_during(&mut self, cluster: &mut Cluster, faults: &[(Fault, i32)]) {
        let has = |id: i32, test: fn(Fault) -> bool| {
            faults.iter().any(|(fault, victim)| *victim == id && test(*fault))
        };
        let works = |id: &i32| !has(*id, |fault| !matches!(fault, Fault::Slow | Fault::Unread(_)));
        let is_absent = |id: &i32| {
            has(*id, |fault| {
                matches!(fault, Fault::Killed | Fault::Stopped | Fault::PowerCut | Fault::Frozen)
            })
        };
        let (brokers, controllers) = (self.brokers(cluster), self.controllers(cluster));
        let is_majority = |count: usize| 2 * count > controllers.len();
        // A broker that cannot reach the leader has no other way to it.
        let is_peer =
            |id: i32| faults.iter().any(|(fault, _)| [Fault::OneWay(id), Fault::TwoWay(id)].contains(fault));
        let (witness, value) = (
            brokers.iter().copied().find(|id| works(id) && !is_peer(*id)),
            1_000_000 + self.random.below(1_000_000),
        );
        let mut unready: Vec<i32> = brokers
            .iter()
            .copied()
            .filter(|id| has(*id, |fault| matches!(fault, Fault::Full | Fault::OverQuota)))
            .collect();
        let mut alerts = Vec::from_iter(
            faults.iter().filter_map(|(fault, id)| alert_of(*fault, *id, brokers.contains(id))),
        );
        let mut without_users = None;
        if let Some(id) = witness.filter(|_| is_majority(controllers.iter().copied().filter(works).count())) {
            note("CheckQuorum", format!("through node {id}"));
            within(cluster, "a metadata change while a majority of the voters works", |cluster| {
                write_metadata(cluster, id, "max.message.bytes", &value.to_string())
            });
            if let [(fault, victim)] = faults
                && (is_absent(victim)
                    || matches!(fault, Fault::Hung | Fault::OverQuota)
                    || is_cut_off(cluster, *fault, id))
                && self.replicas > 1
            {
                note("CheckFailover", format!("from node {victim}"));
                within(cluster, "a failover", |cluster| {
                    // The node may reach the next controller.
                    if fault.cuts_network() && !is_cut_off(cluster, *fault, id) {
                        return Ok(());
                    }
                    [ORDERS, "__consumer_offsets", "__transaction_state"].into_iter().try_for_each(|topic| {
                        let partitions = cluster.routes_to([id]).partitions(topic).ok_or("no metadata")?;
                        ensure(partitions.iter().all(|one| one.leader >= 0 && one.leader != *victim), || {
                            format!("{topic}: {partitions:?}")
                        })
                    })
                });
                if self.replicas > self.min_isr() {
                    note("CheckResidents", format!("without node {victim}"));
                    self.residents.await_writes(cluster);
                }
                self.await_gauges(cluster, &Vec::from_iter(self.members.iter().copied().filter(works)));
            }
        } else if !is_majority(controllers.iter().filter(|id| !is_absent(id)).count()) {
            unready.extend(witness);
            if let Some(id) = witness {
                // A node that has just restarted may not have loaded its users, and then refuses every scrape.
                let may_refuse_scrapes = self.setup.security != Security::None
                    && has(id, |fault| matches!(fault, Fault::Unread(_)));
                let names = if may_refuse_scrapes { "KafkaNoQuorum|KlammDown" } else { "KafkaNoQuorum" };
                alerts.push(alert_on(names, id));
                without_users = may_refuse_scrapes.then_some(id);
            }
        } else if let Some(id) = witness.filter(|_| faults.iter().any(|(fault, _)| *fault == Fault::Hung)) {
            // A hung disk causes no outage until a request needs it, and its broker may have no replicas.
            let _ = write_metadata(cluster, id, "max.message.bytes", &value.to_string());
        }
        for id in unready {
            note("CheckUnready", format!("node {id}"));
            within(cluster, "a node without a quorum or space to say so", |cluster| {
                let page = page(cluster, id, "/readyz");
                ensure(page.as_ref().is_err_and(|error| error.contains("error: 503")), || {
                    format!("node {id}: {page:?}")
                })
            });
        }
        self.await_alerts(cluster, alerts, without_users);
    }
}
