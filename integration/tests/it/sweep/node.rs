//! A single broker that is started again and again on one data directory, and the files of that directory.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use integration::{Exit, Klamm};

use super::client::{Client, Partition};
use super::model::Model;
use super::points::poll;

/// Part of the error that klamm logs when it has lost acknowledged writes.
pub const LOSS: &str = "acknowledged writes are missing";
/// Sizes of values that stay in SST files, and of those that go to blob files. The last spans two blocks of the WAL.
pub const SIZES: [usize; 3] = [100, 6_000, 40_000];
/// Nothing expires, whatever the age of a fixture.
pub const CONFIG: [(&str, &str); 3] = [
    ("log.retention.ms", "-1"),
    ("offsets.retention.minutes", "2147483647"),
    ("offsets.topic.num.partitions", "1"),
];

/// The first partition of a topic.
pub fn first(topic: &str) -> Partition {
    Partition(topic.to_owned(), 0)
}

/// Paths of all files below a directory, relative to it and sorted.
pub fn files(directory: &Path) -> Vec<String> {
    let mut found = Vec::new();
    // A running broker may remove a directory at any time.
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            found.extend(files(&entry.path()).iter().map(|file| format!("{name}/{file}")));
        } else {
            found.push(name);
        }
    }
    found.sort_unstable();
    found
}

/// Files of the store with this suffix, oldest first.
pub fn store_files(data: &Path, suffix: &str) -> Vec<String> {
    files(&data.join("store")).into_iter().filter(|file| file.ends_with(suffix)).collect()
}

/// Name of the WAL that is being written. Each flush begins another one.
pub fn current_wal(data: &Path) -> Option<String> {
    store_files(data, ".log").pop()
}

pub fn copy_directory(from: &Path, to: &Path) {
    for file in files(from) {
        let target = to.join(&file);
        fs::create_dir_all(target.parent().expect("a file is in a directory")).expect("a directory");
        fs::copy(from.join(&file), target).expect("a file can be copied");
    }
}

pub struct Node {
    pub data: PathBuf,
    pub model: Model,
    /// Contents of a corrupt file for which klamm has to report a loss, and which it has to keep.
    pub corrupt: Option<Vec<u8>>,
    process: Option<(Klamm, Client)>,
    /// File with the log output of the processes that have ended.
    log: PathBuf,
}

impl Node {
    /// A stopped node whose data directory is `data` in `scratch`.
    pub fn new(scratch: &Path, model: Model) -> Self {
        Self { data: scratch.join("data"), model, corrupt: None, process: None, log: scratch.join("log") }
    }

    /// A stopped node with a copy of this stopped node's data.
    pub fn copy_to(&self, scratch: &Path) -> Self {
        let mut copy = Self::new(scratch, self.model.clone());
        copy.corrupt.clone_from(&self.corrupt);
        copy_directory(&self.data, &copy.data);
        copy
    }

    pub fn try_start(&mut self, environment: Vec<(String, String)>) -> Result<(), Exit> {
        self.kill();
        let config = CONFIG.map(|(key, value)| format!("--override={key}={value}"));
        let started = Klamm::spawn_with(&self.data, &config.each_ref().map(String::as_str), environment);
        let broker = started.inspect_err(|exit| self.keep_log(&exit.stderr))?;
        let client = Client::new(broker.bootstrap());
        self.process = Some((broker, client));
        Ok(())
    }

    pub fn start(&mut self) {
        if let Err(exit) = self.try_start(Vec::new()) {
            panic!(
                "klamm does not start ({:?}): {}",
                exit.code,
                exit.stderr.lines().last().unwrap_or_default()
            );
        }
    }

    /// Sends SIGKILL, if it runs.
    pub fn kill(&mut self) {
        if let Some((mut broker, _)) = self.process.take() {
            broker.kill9();
            self.keep_log(&broker.stderr());
        }
    }

    /// Sends SIGTERM and waits for the exit.
    pub fn terminate(&mut self) -> ExitStatus {
        let (broker, _) = self.process.as_mut().expect("the node was started");
        broker.ended().unwrap_or_else(|| broker.terminate())
    }

    /// Shuts down a node that has no fault.
    pub fn stop(&mut self) {
        assert!(self.terminate().success(), "klamm does not stop cleanly");
        self.kill();
    }

    /// Exit status of a process that was started and has ended since.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.process.as_mut()?.0.ended()
    }

    fn keep_log(&self, text: &str) {
        let file = File::options().create(true).append(true).open(&self.log);
        file.and_then(|mut file| file.write_all(text.as_bytes())).expect("a file for the log");
    }

    /// Log output of all processes.
    pub fn log(&self) -> String {
        let running = self.process.as_ref().map(|(broker, _)| broker.stderr());
        fs::read_to_string(&self.log).unwrap_or_default() + &running.unwrap_or_default()
    }

    /// Checks that a loss was reported if and only if a file is corrupt, and that the file is kept.
    pub fn check_loss_report(&self) {
        assert_eq!(self.log().contains(LOSS), self.corrupt.is_some(), "whether klamm reports a loss");
        if let Some(corrupt) = &self.corrupt {
            let is_kept = |file: &String| fs::read(self.data.join(file)).is_ok_and(|bytes| bytes == *corrupt);
            assert!(files(&self.data).iter().any(is_kept), "the corrupt file is destroyed");
        }
    }

    /// The model, and a client of the process.
    pub fn parts(&mut self) -> (&mut Model, &mut Client) {
        (&mut self.model, &mut self.process.as_mut().expect("the node was started").1)
    }

    /// Waits until a node without a fault serves everything.
    pub fn expect_everything(&mut self) {
        let (model, client) = self.parts();
        poll(|| {
            let found = model.compare(client);
            assert!(found.lost.is_empty(), "lost: {:?}", found.lost);
            found.complete()
        });
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Creates the topics `plain` and `synced`, `cut` for DeleteRecords, and `gone` to be deleted.
pub fn create_topics(model: &mut Model, client: &mut Client, partitions: i32) {
    for topic in ["plain", "synced", "cut", "gone"] {
        model.create_topic(client, topic, partitions, topic == "synced").expect("a topic can be created");
    }
}

/// Writes a record of each size to each partition of these topics, and an offset.
pub fn fill(model: &mut Model, client: &mut Client, topics: &[&str], partitions: i32) {
    for size in SIZES {
        for (topic, index) in topics.iter().flat_map(|topic| (0..partitions).map(move |index| (topic, index)))
        {
            let partition = Partition((*topic).to_owned(), index);
            model.insist(client, |model, client| model.produce(client, &partition, size));
        }
    }
    model.insist(client, |model, client| model.commit(client, &first("plain")));
}

/// A cleanly stopped node with all its data in one SST file and one blob file.
pub fn stopped(scratch: &Path) -> Node {
    let mut node = Node::new(scratch, Model::default());
    node.start();
    let (model, client) = node.parts();
    create_topics(model, client, 1);
    fill(model, client, &["plain", "synced", "cut", "gone"], 1);
    node.expect_everything();
    node.stop();
    node
}

/// A killed node. Beside the files of [`stopped`] it has a WAL with records, an offset and deletions.
pub fn killed(scratch: &Path) -> Node {
    // A flush by a timer may come in between, on a slow machine.
    poll(|| {
        let _ = fs::remove_dir_all(scratch.join("data"));
        let mut node = stopped(scratch);
        node.start();
        let data = node.data.clone();
        let wal = poll(|| {
            let wal = current_wal(&data);
            let (model, client) = node.parts();
            fill(model, client, &["plain", "synced"], 1);
            node.expect_everything();
            if wal == current_wal(&data) { Ok(wal) } else { Err("the WAL is always flushed".to_owned()) }
        });
        let (model, client) = node.parts();
        model.delete_topic(client, "gone").expect("a topic can be deleted");
        model.delete_records(client, &first("cut"), 2).expect("records can be deleted");
        model.produce(client, &first("synced"), SIZES[1]).expect("a record can be written");
        node.kill();
        if wal == current_wal(&data) { Ok(node) } else { Err("the WAL is always flushed".to_owned()) }
    })
}
