//! Remembers outside the data directory that a node belongs to a cluster of several, as a missing volume looks like a first start.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use klamm_base::process::private;
use klamm_metadata::MetadataImage;
use klamm_server::node::BrokerHandles;

/// True if the node of this data directory was last in a cluster of several. `state` is that of [`crate::Startup`].
pub fn was_member(state: &Path, data: &Path) -> bool {
    MembershipFile::new(state, data).is_some_and(|file| file.cluster_id().is_some())
}

/// File that exists while the cluster of a data directory has several nodes.
#[derive(Clone, Debug)]
pub(super) struct MembershipFile(PathBuf);

impl MembershipFile {
    /// The file repeats the path of the data below `state`. `None` if it would be lost with the data.
    pub(super) fn new(state: &Path, data: &Path) -> Option<Self> {
        let data = std::path::absolute(data).ok()?;
        let names = data.components().filter(|component| matches!(component, Component::Normal(_)));
        let path = state.join("members").join(names.collect::<PathBuf>()).join("cluster-id");
        (!path.starts_with(data)).then_some(Self(path))
    }

    /// Id of the cluster, if the file exists.
    pub(super) fn cluster_id(&self) -> Option<String> {
        fs::read_to_string(&self.0).ok()
    }

    fn set(&self, cluster_id: Option<&str>) -> io::Result<()> {
        if self.cluster_id().as_deref() == cluster_id {
            return Ok(());
        }
        let Some(cluster_id) = cluster_id else { return fs::remove_file(&self.0) };
        self.0.parent().map_or(Ok(()), private::create_directory)?;
        private::replace_file(&self.0, cluster_id.as_bytes())
    }

    /// Keeps the file up to date until the node stops.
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
                tracing::debug!(file = %self.0.display(), %error, "cannot record the cluster membership");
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
        let file = |data: &str| MembershipFile::new(state.path(), Path::new(data)).unwrap();
        file("/srv/a/").set(Some("id")).unwrap();
        assert_eq!(
            [file("/srv/./a").cluster_id(), file("/srv/b").cluster_id()],
            [Some("id".to_owned()), None]
        );
        file("/srv/a").set(None).unwrap();
        assert_eq!(file("/srv/a").cluster_id(), None);
        assert!(MembershipFile::new(Path::new("/srv/a/state"), Path::new("/srv/a")).is_none());
    }
}
