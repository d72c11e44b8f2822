//! A stopped broker releases its data directory, even within the same process.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::cluster::{eventually, settings};
use crate::{Broker, StartError, Startup};
use klamm_base::error::StorageError;
use klamm_config::cluster::Controllers;
use klamm_config::meta_properties::MetaProperties;
use klamm_metadata::command::{FeatureUpdate, NewTopic, UpgradeType};
use klamm_storage::Store;

/// Time for the last task of a stopped broker to end.
const END: Duration = Duration::from_secs(300);

/// Starts a broker as soon as the previous one has released its directory.
async fn start_after(directory: &Path) -> Broker {
    let began = Instant::now();
    loop {
        let mut settings = settings(1, 0, directory.to_owned(), &[], &[]);
        settings.topics = vec![NewTopic::with_defaults("t".to_owned())];
        match Startup::new(settings).start().await {
            Err(StartError::Storage(StorageError::Locked { .. })) if began.elapsed() < END => {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            started => return started.unwrap(),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_broker_can_open_the_directory_of_a_stopped_one() {
    let directory = tempfile::tempdir().unwrap();
    for _ in 0..3 {
        let broker = Box::pin(start_after(directory.path())).await;
        assert!(broker.handles.metadata.image().topics.get("t").is_some());
        broker.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_registers_its_directory_after_an_upgrade_of_the_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let directory_id = uuid::Uuid::from_u128(7 << 64);
    let properties = MetaProperties {
        cluster_id: "upgraded".to_owned(),
        node_id: 1,
        directory_id,
        initial_controllers: None,
        features: Some([("metadata.version".to_owned(), 16)].into()),
        users: Vec::new(),
    };
    Store::format(directory.path(), &properties).unwrap();
    let mut settings = settings(1, 0, directory.path().to_owned(), &[], &[]);
    settings.controllers = Controllers::ThisNode;
    let broker = Startup::new(settings).start().await.unwrap();
    let metadata = Arc::clone(&broker.handles.metadata);
    let registered = || metadata.image().brokers[&1].log_dirs.clone();
    assert!(registered().is_empty());
    let update =
        FeatureUpdate { name: "metadata.version".to_owned(), level: 17, upgrade_type: UpgradeType::Upgrade };
    metadata.update_features(vec![update], false).await.unwrap();
    eventually("the broker has registered its directory", || registered() == [directory_id]).await;
    broker.shutdown().await;
}
