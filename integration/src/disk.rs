//! A small file system that a test can fill.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Panic message for a test that cannot mount its [`Disk`].
pub const NO_MOUNT: &str = "mounting a tmpfs needs `unshare`, and root or user namespaces";
/// klamm refuses records if less than this fraction of the file system is free: 1/20.
const RESERVE_PART: u64 = 20;

/// File system in the mount namespace of a child process, reachable through `/proc/PID/root`.
#[derive(Debug)]
pub struct Disk {
    holder: Child,
    path: PathBuf,
    bytes: u64,
}

impl Disk {
    /// Mounts a file system of this size; `None` if that is not permitted.
    #[must_use]
    pub fn mount(bytes: u64) -> Option<Self> {
        // The holder reads new sizes from its input, and exits with the test process.
        let script = format!(
            "mount -t tmpfs -o size={bytes} none /mnt && echo mounted &&
             while read -r size; do mount -t tmpfs -o remount,size=$size none /mnt || exit; echo mounted; done"
        );
        for flags in [&["-m"][..], &["-U", "-r", "-m"]] {
            let spawned = Command::new("unshare")
                .args(flags)
                .args(["sh", "-c", &script])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn();
            let Ok(mut holder) = spawned else { continue };
            let path = PathBuf::from(format!("/proc/{}/root/mnt", holder.id()));
            if has_mounted(&mut holder) && fs::write(path.join("probe"), "").is_ok() {
                return Some(Self { holder, path, bytes });
            }
            // The process has exited, or its file system is not writable.
            let _ = holder.kill();
            let _ = holder.wait();
        }
        None
    }

    /// Changes the size of the file system.
    ///
    /// # Panics
    /// If it cannot be remounted.
    pub fn resize(&mut self, bytes: u64) {
        let input = self.holder.stdin.as_mut().expect("the input is a pipe");
        writeln!(input, "{bytes}").expect("the holder of the mount runs");
        assert!(has_mounted(&mut self.holder), "cannot resize the file system");
        self.bytes = bytes;
    }

    /// Path of the file system.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    fn ballast(&self) -> PathBuf {
        self.path.join("ballast")
    }

    /// Uses up all free space. The last part goes quickly, before klamm checks the free space again.
    ///
    /// # Panics
    /// If no file can be created.
    pub fn fill(&self) {
        let file = fs::File::options().create(true).append(true).open(self.ballast());
        let mut file = file.expect("a file on the disk");
        let (block, reserve) = (vec![1; 1 << 20], self.bytes / RESERVE_PART);
        while self.free_bytes() > reserve + (4 << 20) && file.write_all(&block).is_ok() {}
        while file.write_all(&block).is_ok() {}
        let block = vec![1; 4096];
        while file.write_all(&block).is_ok() {}
    }

    /// Undoes [`Self::fill`].
    ///
    /// # Panics
    /// If it was not filled.
    pub fn make_room(&self) {
        fs::remove_file(self.ballast()).expect("the disk was not filled");
    }

    /// Free space. `df` would resolve the path in this process's mount namespace.
    ///
    /// # Panics
    /// If `stat` fails.
    #[must_use]
    pub fn free_bytes(&self) -> u64 {
        let output =
            Command::new("stat").args(["-fc", "%a %S"]).arg(&self.path).output().expect("cannot run stat");
        String::from_utf8_lossy(&output.stdout)
            .split(' ')
            .map(|word| word.trim().parse::<u64>().expect("a number"))
            .product()
    }
}

/// Waits for the result of the holder's current `mount` command.
fn has_mounted(holder: &mut Child) -> bool {
    let line = holder.stdout.as_mut().and_then(|output| BufReader::new(output).lines().next()?.ok());
    line.as_deref() == Some("mounted")
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}
