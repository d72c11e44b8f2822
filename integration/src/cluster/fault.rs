//! Faults of isolated nodes with their own disks, and how each ends.

use super::Cluster;
use super::node::Output;
use crate::chance::Random;
use crate::faults::{self, Condition, Errno};

/// Flush rate of [`Fault::Slow`], in bytes per second.
const SLOW_BYTES_S: i64 = 200_000;

/// Disk errors: system calls, files, error, and number of failures (`None`: until the fault ends).
const DISK_ERRORS: [(&str, &str, Errno, Option<u32>); 8] = [
    ("write", "*.log", Errno::Io, Some(1)),
    ("sync", "*.log", Errno::Io, Some(1)),
    ("write", "*.sst", Errno::Io, Some(1)),
    ("sync", "*/MANIFEST-*", Errno::Io, Some(1)),
    ("create,open", "*/store/*", Errno::TooManyFiles, None),
    ("read,open", "*.sst", Errno::Io, None),
    ("write,sync", "*.log", Errno::NoSpace, None),
    ("create,write,sync,allocate,truncate,rename,unlink", "*/data/*", Errno::ReadOnly, None),
];

const EXCEEDED_QUOTA: faults::Fault<'static> = faults::Fault {
    calls: "create,write,allocate",
    paths: "*/data/*",
    error: Some(Errno::Quota),
    skip: 0,
    times: None,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Killed,
    /// Stopped with SIGTERM.
    Stopped,
    Frozen,
    /// Packets to this other node are dropped.
    OneWay(i32),
    /// Packets to and from this other node are dropped.
    TwoWay(i32),
    /// Packets to all other nodes are dropped.
    Mute,
    /// Packets from all other nodes are dropped.
    Deaf,
    Isolated,
    NoDescriptors,
    Full,
    /// System calls on the disk fail, according to this entry of [`DISK_ERRORS`].
    Failing(usize),
    /// Every write fails with a quota error, so the store fails and stays so, while the process lives on.
    OverQuota,
    /// Restarted with log output that cannot be written.
    Unread(Output),
    Slow,
    /// Writes to the disk block.
    Hung,
    /// Killed and rebooted, without the writes that were not fsynced. Needs disk images.
    PowerCut,
    /// The volume drops out, without the writes that were not fsynced. Needs disk images.
    Detached,
}

impl Fault {
    /// One of each fault that loses no write, and that Apache Kafka can get too. `other` is the peer of a cut.
    pub fn basic(other: i32, random: &mut Random) -> Vec<Self> {
        let mut all = vec![Self::Killed, Self::Stopped, Self::Frozen, Self::NoDescriptors, Self::Full];
        all.extend([Self::OneWay(other), Self::TwoWay(other), Self::Mute, Self::Deaf, Self::Isolated]);
        all.extend([Output::Full, Output::Unread, Output::Closed].map(Self::Unread));
        all.push(Self::Failing(random.pick(0..DISK_ERRORS.len())));
        all
    }

    /// Name of the variant.
    #[must_use]
    pub fn name(self) -> String {
        format!("{self:?}").chars().take_while(char::is_ascii_alphabetic).collect()
    }

    #[must_use]
    pub fn cuts_network(self) -> bool {
        matches!(self, Self::OneWay(_) | Self::TwoWay(_) | Self::Mute | Self::Deaf | Self::Isolated)
    }

    /// True if the node may exit by itself, until [`Cluster::forbid_exit`].
    #[must_use]
    pub fn may_exit(self) -> bool {
        matches!(self, Self::NoDescriptors | Self::Full | Self::Failing(_) | Self::OverQuota | Self::Detached)
    }

    /// Directions that are cut, as pairs of sender and receiver.
    fn cuts(self, cluster: &Cluster, id: i32) -> Vec<(i32, i32)> {
        let peer = if let Self::OneWay(peer) | Self::TwoWay(peer) = self { Some(peer) } else { None };
        let others = cluster
            .nodes
            .iter()
            .map(|node| node.id)
            .filter(|other| *other != id && peer.is_none_or(|peer| peer == *other));
        let (sends, receives) = (self == Self::Deaf, matches!(self, Self::OneWay(_) | Self::Mute));
        others
            .flat_map(|other| [(!sends).then_some((id, other)), (!receives).then_some((other, id))])
            .flatten()
            .collect()
    }

    /// Hits these nodes at the same time.
    pub fn begin(self, cluster: &mut Cluster, ids: &[i32]) {
        if matches!(self, Self::Stopped | Self::Unread(_)) {
            cluster.terminate_together(ids);
        } else if matches!(self, Self::Frozen | Self::PowerCut) {
            ids.iter().for_each(|id| cluster.freeze(*id));
        }
        for &id in ids {
            if self.may_exit() {
                cluster.allow_exit(id);
            }
            match self {
                Self::Stopped | Self::Frozen => {}
                Self::Killed => cluster.kill9(id),
                Self::NoDescriptors => cluster.exhaust_descriptors(id),
                Self::Full => cluster.fill_disk(id),
                Self::Failing(error) => {
                    let (calls, paths, error, times) = DISK_ERRORS[error];
                    cluster
                        .fail_disk(id, &faults::Fault { calls, paths, error: Some(error), skip: 0, times });
                }
                Self::OverQuota => cluster.fail_disk(id, &EXCEEDED_QUOTA),
                Self::Unread(output) => cluster.launch_to(id, output),
                Self::Slow => cluster.set_condition(id, Condition::FlushRate, SLOW_BYTES_S),
                Self::Hung => {
                    let files = format!("{}/*", cluster.node(id).data().display());
                    cluster.node_mut(id).faults.iter_mut().for_each(|disk| disk.hang("write,sync", &files));
                }
                Self::PowerCut => {
                    cluster.node(id).detach();
                    cluster.kill9(id);
                    cluster.node(id).reattach();
                    cluster.node(id).faults.iter().for_each(faults::Faults::reboot);
                }
                Self::Detached => cluster.node(id).detach(),
                Self::OneWay(_) | Self::TwoWay(_) | Self::Mute | Self::Deaf | Self::Isolated => {
                    self.cuts(cluster, id).into_iter().for_each(|(from, to)| cluster.cut(from, to));
                }
            }
        }
    }

    /// Ends the fault, and starts the node if it is down.
    pub fn end(self, cluster: &mut Cluster, id: i32) {
        match self {
            Self::Killed | Self::Stopped | Self::PowerCut => {}
            Self::Frozen => cluster.thaw(id),
            Self::NoDescriptors => cluster.restore_descriptors(id),
            Self::Full => cluster.free_disk(id),
            Self::Failing(_) | Self::OverQuota | Self::Hung => cluster.repair_disk(id),
            Self::Unread(_) => drop(cluster.terminate(id)),
            Self::Slow => cluster.set_condition(id, Condition::FlushRate, 0),
            Self::Detached => {
                cluster.kill9(id);
                cluster.node(id).reattach();
            }
            Self::OneWay(_) | Self::TwoWay(_) | Self::Mute | Self::Deaf | Self::Isolated => {
                self.cuts(cluster, id).into_iter().for_each(|(from, to)| cluster.heal(from, to));
            }
        }
        if !cluster.node(id).is_up() {
            cluster.launch(id);
        }
    }
}

impl Cluster {
    /// # Panics
    /// Unless the node is klamm on its own disk.
    pub fn set_condition(&self, id: i32, condition: Condition, value: i64) {
        self.node(id).faults.as_ref().expect("a fault injector").set(condition, value);
    }
}
