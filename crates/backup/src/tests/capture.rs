//! The pause around the checkpoints of a cluster, and the choice among them.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use parking_lot::Mutex;

use super::coverage::{ID, image};
use super::{Running, TOPIC};
use crate::capture::{BackupScope, NodePreference, capture};
use crate::coverage::Census;
use crate::error::failed;
use crate::lineage::Lineage;
use crate::pauses::{PAUSE_MS_MAX, Pauses};
use crate::wire::{BackupRequest, Listing};
use klamm_base::clock::Clock;
use klamm_base::types::NodeId;
use klamm_config::meta_properties::StoreOptions;
use klamm_log::{AppendOrigin, LogManager, LogSettings};
use klamm_protocol::batch::BatchBuilder;
use klamm_storage::{Durability, Store, WriteBatch};

#[test]
fn no_write_is_acknowledged_until_the_pause_ends_or_expires() {
    let running = Running::new();
    let (pauses, clock) = (Pauses::default(), Clock::virtual_at(0));
    for expires in [false, true] {
        assert!(running.runtime.block_on(pauses.begin(7, &running.node.logs, &clock)));
        let append = || {
            running.log.append(
                BatchBuilder::new().record(1, None, None).build(),
                AppendOrigin::Internal,
                WriteBatch::new(),
            )
        };
        let (mut by_all, mut by_leader) =
            (pin!(append().unwrap().committed()), pin!(append().unwrap().stored()));
        running.store().commit_blocking(WriteBatch::new(), Durability::Process).unwrap();
        let context = &mut Context::from_waker(Waker::noop());
        assert!(by_all.as_mut().poll(context).is_pending() && by_leader.as_mut().poll(context).is_pending());
        if expires {
            clock.advance(PAUSE_MS_MAX)
        } else {
            assert!(pauses.end(7))
        }
        running.runtime.block_on(async { by_all.await.and(by_leader.await) }).unwrap();
        assert!(!pauses.end(7));
    }
}

/// Two nodes with a replica each, of which these are in sync. Returns the copied nodes, whether they are consistent, and the
/// kinds of requests in their order.
fn run(
    isr: &[NodeId],
    scope: &BackupScope,
    preferred: &[NodeId],
    answer: impl Fn(NodeId, BackupRequest) -> Option<bool> + Sync,
) -> (Vec<NodeId>, bool, String) {
    let scratch = tempfile::tempdir().unwrap();
    let listings = [1, 2].map(|node_id| {
        let options = StoreOptions { node_id, cluster_id: None };
        let store =
            Store::open_without_threads(&scratch.path().join(node_id.to_string()), &options, None).unwrap();
        let logs = LogManager::open(store, Clock::virtual_at(1_000), LogSettings::default()).unwrap();
        logs.create(TOPIC, ID, 0, Arc::default()).unwrap();
        let listing = Listing {
            checkpoint: 1,
            cluster_id: "c".to_owned(),
            metadata_offset: 10 * i64::from(node_id),
            census: Census::of(&image(isr, 1), &logs, &BTreeSet::new()),
            topic_defaults: BTreeMap::new(),
            has_registry: false,
            files: Vec::new(),
            origins: BTreeMap::new(),
            lineage: Lineage::default(),
            remote: None,
            is_copied: false,
        };
        (node_id, serde_json::to_vec(&listing).unwrap())
    });
    let (listings, order) = (BTreeMap::from(listings), Mutex::new(String::new()));
    let ask = |node, request| {
        order.lock().extend(format!("{request:?}").chars().next().filter(|letter| *letter != 'E'));
        if request == BackupRequest::Begin {
            return Ok(listings[&node].clone().into());
        }
        answer(node, request)
            .map_or_else(|| failed("refused".to_owned()), |answer| Ok(answer.to_string().into()))
    };
    let captured = capture(
        scope,
        &NodePreference { copied: preferred.iter().copied().collect(), ..NodePreference::default() },
        &ask,
    )
    .unwrap();
    let result =
        (captured.held.iter().map(|one| one.node).collect(), captured.is_consistent, order.lock().clone());
    drop(captured);
    result
}

#[test]
fn all_nodes_pause_and_as_few_as_suffice_are_copied() {
    let all = BackupScope { live: vec![1, 2], named: Vec::new(), committed: Some(10) };
    let agree = |_, _| Some(true);
    assert_eq!(run(&[1, 2], &all, &[], agree), (vec![1], true, "FFPPBBRR".to_owned()));
    assert_eq!(run(&[1, 2], &all, &[2], agree).0, [2], "the repository has its files");
    assert_eq!(run(&[2], &all, &[1], agree).0, [2], "the other is out of sync");
    assert_eq!(
        run(&[1, 2], &BackupScope { committed: Some(11), ..all.clone() }, &[1], agree).0,
        [2],
        "the other lacks metadata"
    );
    let named = BackupScope { named: vec![1], ..all.clone() };
    assert_eq!(run(&[1, 2], &named, &[], agree), (vec![1], true, "FFPPBRR".to_owned()));

    let lags = |node, request| Some(node == 1 || !matches!(request, BackupRequest::Pause { .. }));
    assert!(matches!(run(&[1, 2], &all, &[], lags), (nodes, true, _) if nodes == [1, 2]));
    assert!(!run(&[1, 2], &named, &[], lags).1);
    let expires = |node, request| Some(node == 1 || !matches!(request, BackupRequest::Resume { .. }));
    assert_eq!(run(&[1, 2], &all, &[], expires), (vec![1, 2], false, format!("FF{}BB", "PPBBRR".repeat(3))));
    assert_eq!(
        run(&[1, 2], &all, &[], |node, _| (node == 1).then_some(true)),
        (vec![1, 2], false, "FFBB".to_owned())
    );
}
