//! Remembers outside the data directory that a node belongs to a cluster of several, as a missing volume looks like a first start.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use klamm_base::process::private;
use klamm_config::listener::Listener;
use klamm_metadata::MetadataImage;
use klamm_server::node::BrokerHandles;
use klamm_server::node::cluster::own_address::is_loopback;

/// True if the node of this data directory was last in a cluster of several. `state` is that of [`crate::Startup`].
pub fn was_member(state: &Path, data: &Path, listeners: &[Listener]) -> bool {
    MembershipFiles::new(state, data, listeners).cluster_id().is_some()
}

/// Files that exist while the cluster of a node has several nodes.
#[derive(Clone, Debug)]
pub(super) struct MembershipFiles(Vec<PathBuf>);

impl MembershipFiles {
    /// One file repeats the path of the data below `state`. As the path may be lost with the node's environment, another one is
    /// named after each port at which other machines reach the node.
    pub(super) fn new(state: &Path, data: &Path, listeners: &[Listener]) -> Self {
        let Ok(data) = std::path::absolute(data) else { return Self(Vec::new()) };
        let names = data.components().filter(|component| matches!(component, Component::Normal(_)));
        let mut paths = vec![state.join("members").join(names.collect::<PathBuf>()).join("cluster-id")];

        let public = listeners.iter().filter(|listener| listener.port > 0 && !is_loopback(&listener.host));
        paths.extend(
            public.map(|listener| state.join("ports").join(listener.port.to_string()).join("cluster-id")),
        );
        paths.retain(|path| !path.starts_with(&data));
        Self(paths)
    }

    /// Id of the cluster, if a file exists.
    pub(super) fn cluster_id(&self) -> Option<String> {
        self.0.iter().find_map(|path| fs::read_to_string(path).ok())
    }

    fn set(&self, cluster_id: Option<&str>) -> io::Result<()> {
        for path in self.0.iter().filter(|path| fs::read_to_string(path).ok().as_deref() != cluster_id) {
            if let Some(cluster_id) = cluster_id {
                path.parent().map_or(Ok(()), private::create_directory)?;
                private::replace_file(path, cluster_id.as_bytes())?;
            } else {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    /// Keeps the files up to date until the node stops.
    pub(super) async fn maintain(self, handles: Arc<BrokerHandles>) {
        let has_others = |image: &MetadataImage| {
            image.brokers.keys().chain(image.controllers.keys()).any(|id| *id != handles.node_id)
        };
        loop {
            let is_member = has_others(&handles.metadata.image());
            let file = self.clone();
            let cluster_id = is_member.then(|| handles.cluster_id.to_string());
            if let Ok(Err(error)) = tokio::task::spawn_blocking(move || file.set(cluster_id.as_deref())).await
            {
                // Usual in a container, which would lose the file anyway.
                tracing::debug!(files = ?self.0, %error, "cannot record the cluster membership");
            }
            let changed =
                handles.metadata.wait_until(&handles.clock, i64::MAX, |image| has_others(image) != is_member);
            if handles.stopping.run_until_cancelled(changed).await != Some(true) {
                return;
            }
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn each_data_directory_has_its_own_file_outside_of_it() {
        let state = tempfile::tempdir().unwrap();
        let file = |data: &str| MembershipFiles::new(state.path(), Path::new(data), &[]);
        file("/srv/a/").set(Some("id")).unwrap();
        assert_eq!(
            [file("/srv/./a").cluster_id(), file("/srv/b").cluster_id()],
            [Some("id".to_owned()), None]
        );
        file("/srv/a").set(None).unwrap();
        assert_eq!(file("/srv/a").cluster_id(), None);
        assert!(MembershipFiles::new(Path::new("/srv/a/state"), Path::new("/srv/a"), &[]).0.is_empty());
    }

    #[test]
    fn an_address_on_the_network_counts_whatever_the_directory() {
        for (address, is_remembered) in [(":9092", true), ("localhost:9092", false), (":0", false)] {
            let state = tempfile::tempdir().unwrap();
            let keys = [("listeners".to_owned(), format!("PLAINTEXT://{address}"))];
            let config = klamm_config::BrokerConfig::from_static(keys.into()).unwrap();
            let listeners = klamm_config::listener::listeners(&config).unwrap();
            MembershipFiles::new(state.path(), Path::new("/srv/a"), &listeners).set(Some("id")).unwrap();
            assert_eq!(was_member(state.path(), Path::new("/srv/b"), &listeners), is_remembered, "{address}");
        }
    }
}
