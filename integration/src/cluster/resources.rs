//! Faults of a node's resources: full and failing disks, and no free file descriptors.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use super::Cluster;
use super::node::Node;
use crate::faults::Fault;

/// Size of a node's file system. It is in memory, but only used space is allocated.
const DISK_BYTES: u64 = 16 << 30;

const IMAGE_BYTES: u64 = 2 << 30;
const BALLAST: &str = "ballast";

/// Shuts a file system down without flushing data or journal (`EXT4_IOC_SHUTDOWN`), but only that of the given image.
const SHUT_DOWN: &str = r#"
import fcntl, os, struct, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
device = os.fstat(fd).st_dev
backing = open(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file").read().strip()
if not os.path.samefile(backing, sys.argv[2]): sys.exit("another file system")
fcntl.ioctl(fd, 0x8004587D, struct.pack("I", 2))
"#;

/// File systems of the nodes. All but the first need an isolated layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disks {
    Shared,
    /// A tmpfs for each node.
    Memory,
    /// ext4 on a loop device for each node, which can lose what was not fsynced. Needs root.
    Images,
}

/// Runs a command and returns whether it succeeded.
fn run(program: &str, arguments: &[&str]) -> bool {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

impl Node {
    /// Mounts a file system for the node's data, visible only in the test's mount namespace.
    pub(super) fn mount(&self) {
        let target =
            if self.disks == Disks::Images { self.data().with_extension("disk") } else { self.data() };
        fs::create_dir_all(self.data())
            .and_then(|()| fs::create_dir_all(&target))
            .expect("a directory for the data");
        let options = format!("size={DISK_BYTES}");
        let mounted = run("mount", &["-t", "tmpfs", "-o", &options, "none", &target.display().to_string()]);
        assert!(mounted, "no file system can be mounted at {}", target.display());
        if self.disks == Disks::Images {
            fs::File::create(self.image()).and_then(|file| file.set_len(IMAGE_BYTES)).expect("an image file");
            assert!(
                run("/sbin/mkfs.ext4", &["-q", "-m", "0", &self.image().display().to_string()]),
                "mkfs.ext4 failed"
            );
            self.mount_image();
        }
    }

    fn image(&self) -> PathBuf {
        self.data().with_extension("disk").join("image")
    }

    fn mount_image(&self) {
        let [image, data] = [self.image(), self.data()].map(|path| path.display().to_string());
        assert!(
            run("mount", &["-o", "loop", &image, &data]),
            "mounting {image} needs root and a loop device"
        );
    }

    /// Drops all writes that have not reached the device. Every later access fails.
    pub(super) fn detach(&self) {
        let [image, data] = [self.image(), self.data()].map(|path| path.display().to_string());
        assert!(
            run("python3", &["-c", SHUT_DOWN, &data, &image]),
            "cannot shut down the file system at {data}"
        );
    }

    /// Mounts the file system of a stopped node again.
    pub(super) fn reattach(&self) {
        crate::until("the unmount", super::PATIENCE, || {
            run("umount", &[&self.data().display().to_string()]).then_some(())
        });
        self.mount_image();
    }

    /// Unmounts the node's file system, which deletes its data.
    pub(super) fn unmount(&self) {
        // Lazily, as a killed process may still have open files.
        for mount in [self.data(), self.data().with_extension("disk")].iter().filter(|mount| mount.exists()) {
            run("umount", &["--lazy", &mount.display().to_string()]);
        }
    }

    fn resize(&self, bytes: impl Fn(&Self) -> u64) {
        let data = self.data().display().to_string();
        // A size below the used space is refused, which can happen while the node writes.
        crate::until("the new size of a file system", super::PATIENCE, || {
            run("mount", &["-o", &format!("remount,size={}", bytes(self)), &data]).then_some(())
        });
    }

    /// Bytes of its file system in a column of `df`: `size`, `used` or `avail`.
    fn space(&self, column: &str) -> u64 {
        let output =
            Command::new("df").args(["-B1", &format!("--output={column}")]).arg(self.data()).output();
        let text = String::from_utf8_lossy(&output.expect("cannot run df").stdout).into_owned();
        text.lines().nth(1).and_then(|line| line.trim().parse().ok()).expect("df reports no number")
    }

    /// Sets the soft limit of open files; `None` raises it to the hard limit.
    fn limit_descriptors(&self, most: Option<usize>) {
        let Some(child) = &self.child else { return };
        let pid = child.id().to_string();
        let limits = fs::read_to_string(format!("/proc/{pid}/limits")).unwrap_or_default();
        let hard = limits.lines().find_map(|line| line.strip_prefix("Max open files"));
        let hard = hard.and_then(|line| line.split_whitespace().nth(1)).unwrap_or("1024").to_owned();
        let soft = most.map_or(hard, |most| most.to_string());
        // Fails if the process has exited meanwhile.
        run("prlimit", &["--pid", &pid, &format!("--nofile={soft}:")]);
    }
}

impl Cluster {
    /// Leaves no free space on a node's file system. Needs its own [`Disks`].
    ///
    /// # Panics
    /// If the node has no file system of its own.
    pub fn fill_disk(&self, id: i32) {
        let node = self.node(id);
        if node.disks == Disks::Images {
            // It fails, and keeps what it could allocate.
            let filled = Command::new("fallocate")
                .args(["-l", &IMAGE_BYTES.to_string()])
                .arg(node.data().join(BALLAST))
                .output();
            filled.expect("fallocate can be started");
        } else {
            node.resize(|node| node.space("used") + 4096);
        }
    }

    /// Size of a node's file system.
    #[must_use]
    pub fn disk_bytes(&self, id: i32) -> u64 {
        self.node(id).space("size")
    }

    /// Leaves at most this much free space on a node's file system.
    ///
    /// # Panics
    /// Unless the node has one of [`Disks::Images`].
    pub fn leave_free(&self, id: i32, bytes: u64) {
        let node = self.node(id);
        assert_eq!(node.disks, Disks::Images, "only an image may be filled");

        let ballast = node.data().join(BALLAST);
        let length = fs::metadata(&ballast).map_or(0, |file| file.len());
        let length = length + node.space("avail").saturating_sub(bytes);
        let is_grown = run("fallocate", &["-l", &length.to_string(), &ballast.display().to_string()]);
        assert!(is_grown, "cannot fill the disk of node {id}");
    }

    /// Undoes [`Self::fill_disk`] or [`Self::leave_free`].
    ///
    /// # Panics
    /// If the node has no file system of its own.
    pub fn free_disk(&self, id: i32) {
        let node = self.node(id);
        if node.disks == Disks::Images {
            fs::remove_file(node.data().join(BALLAST)).expect("the disk was filled");
        } else {
            node.resize(|_| DISK_BYTES);
        }
    }

    /// Runs `work` while an empty file system covers that of a node. The node must be stopped before and after.
    ///
    /// # Panics
    /// If the test has no mount namespace.
    pub fn without_volume(&mut self, id: i32, work: impl FnOnce(&mut Self)) {
        let data = self.node(id).data().display().to_string();
        assert!(run("mount", &["-t", "tmpfs", "none", &data]), "cannot cover {data}");
        work(self);
        assert!(run("umount", &["--lazy", &data]), "cannot uncover {data}");
    }

    /// Makes system calls on a node's files fail, where that is supported. Needs
    /// its own [`Disks`].
    pub fn fail_disk(&mut self, id: i32, fault: &Fault<'_>) {
        if let Some(faults) = &mut self.node_mut(id).faults {
            faults.inject(fault);
        }
    }

    /// Undoes [`Self::fail_disk`].
    pub fn repair_disk(&mut self, id: i32) {
        if let Some(faults) = &mut self.node_mut(id).faults {
            faults.clear();
        }
    }

    /// Number of system calls that [`Self::fail_disk`] has made fail since its last call.
    #[must_use]
    pub fn failed_calls(&self, id: i32) -> usize {
        self.node(id).faults.as_ref().map_or(0, |faults| faults.hits().len())
    }

    /// Limits a node to one more open file or connection.
    pub fn exhaust_descriptors(&self, id: i32) {
        let node = self.node(id);
        let Some(child) = &node.child else { return };
        let open = fs::read_dir(format!("/proc/{}/fd", child.id())).map_or(0, Iterator::count);
        node.limit_descriptors(Some(open + 1));
    }

    /// Undoes [`Self::exhaust_descriptors`].
    pub fn restore_descriptors(&self, id: i32) {
        self.node(id).limit_descriptors(None);
    }
}
