//! Simulates a power loss on a copy of the store's files. Fsynced data survives. Every other page of a WAL file has its
//! latest content, its content at the last fsync, or is missing. Then the store is opened again.
//!
//! SST files, blob files and the MANIFEST are copied as they are, because RocksDB fsyncs each before another file
//! refers to it. `make properties` runs more cases.
#![expect(clippy::unwrap_used, clippy::cast_possible_truncation, reason = "tests")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::Durability;
use crate::batch::RocksBatch;
use crate::rocks::RocksDatabase;
use klamm_base::meta_properties::store_path;
use klamm_base::testing;

/// Number of simulated stores. Each loses power several times.
const RUNS: u64 = 24;
const PAGE: usize = 4096;
const KEYS: u32 = 200;
/// Small, so that a few hundred rounds fill several memtables.
const MEMTABLE_BYTES: usize = 64 << 10;

/// Snapshot of the files of a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Image(BTreeMap<String, Vec<u8>>);

impl Image {
    /// Copies the files of an open store. Repeats that until two copies are equal, because RocksDB flushes
    /// and removes files in the background.
    fn take(rocks: &RocksDatabase) -> Self {
        let mut before = Self::default();
        loop {
            rocks.wait_until_idle();
            let image = Self::read(rocks.path());
            if image == before {
                return image;
            }
            before = image;
        }
    }

    fn read(path: &Path) -> Self {
        let mut image = Self::default();
        for entry in fs::read_dir(path).unwrap() {
            let entry = entry.unwrap();
            if let Ok(bytes) = fs::read(entry.path()) {
                let name = entry.file_name().to_string_lossy().into_owned();
                image.0.insert(name, bytes);
            }
        }
        image
    }

    fn put(&self, path: &Path) {
        fs::create_dir_all(path).unwrap();
        for (name, file) in &self.0 {
            fs::write(path.join(name), file).unwrap();
        }
    }
}

fn is_log(name: &str) -> bool {
    name.ends_with(".log")
}

/// Part of an unsynced WAL file that reaches the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    All,
    None,
    /// A prefix.
    Cut,
    /// Each page or not, independently.
    Pages,
}

impl Fate {
    fn any(random: &mut StdRng) -> Self {
        [Self::All, Self::None, Self::Cut, Self::Pages, Self::Pages][random.random_range(0..5)]
    }
}

/// Returns files as the disk may have them after a power loss. `synced` is the state at the last fsync.
fn lose(synced: &Image, now: &Image, random: &mut StdRng) -> Image {
    let mut disk = Image::default();
    let flushed = now.0.keys().any(|name| !is_log(name) && !synced.0.contains_key(name));
    let fresh: Vec<&String> =
        now.0.keys().filter(|name| is_log(name) && !synced.0.contains_key(*name)).collect();
    // New WAL files reach the disk in order, and before any SST file that was created later.
    let names = if flushed { fresh.len() } else { random.random_range(0..=fresh.len()) };
    for (name, file) in &now.0 {
        if !is_log(name) {
            disk.0.insert(name.clone(), file.clone());
            continue;
        }
        let old = synced.0.get(name).map_or(&[][..], Vec::as_slice);
        let bytes = lose_pages(old, file, Fate::any(random), random);
        let lost_name = fresh.iter().position(|fresh| *fresh == name).is_some_and(|at| at >= names);
        if !lost_name {
            disk.0.insert(name.clone(), bytes);
        }
    }
    for (name, file) in &synced.0 {
        // The deletion of a file may not have reached the disk.
        if !now.0.contains_key(name) && random.random_bool(0.5) {
            disk.0.insert(name.clone(), file.clone());
        }
    }
    disk
}

fn lose_pages(old: &[u8], new: &[u8], fate: Fate, random: &mut StdRng) -> Vec<u8> {
    // The common prefix was already there at the last fsync.
    let same = old.iter().zip(new).take_while(|(old, new)| old == new).count();
    let mut bytes = old.to_vec();
    match fate {
        Fate::None => {}
        Fate::All => bytes = new.to_vec(),
        Fate::Cut => {
            let end = random.random_range(same..=new.len());
            let cache = bytes.len().max(end);
            bytes.resize(cache, 0);
            bytes[same..end].copy_from_slice(&new[same..end]);
        }
        Fate::Pages => {
            // The new file size may have reached the disk or not.
            let length =
                if random.random_bool(0.5) { new.len() } else { random.random_range(same..=new.len()) };
            bytes.resize(length.max(old.len()), 0);
            let odds = random.random_range(0.3..0.99);
            for start in (same / PAGE * PAGE..length).step_by(PAGE) {
                let end = (start + PAGE).min(length);
                if random.random_bool(odds) {
                    bytes[start..end].copy_from_slice(&new[start..end]);
                }
            }
        }
    }
    bytes
}

/// Expected state after a round of writes. Each value says which round wrote it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Model {
    round: u32,
    values: BTreeMap<u32, (u32, usize)>,
}

fn value(round: u32, key: u32, bytes: usize) -> Vec<u8> {
    let mut value = [round.to_be_bytes(), key.to_be_bytes()].concat();
    value.resize(bytes.max(8), round as u8);
    value
}

impl Model {
    /// Makes the batch of the next round and applies it to the model.
    fn next(&mut self, random: &mut StdRng) -> RocksBatch {
        self.round += 1;
        let mut batch = RocksBatch::default();
        // Some batches need many WAL blocks, although each value is small.
        let changes = if random.random_bool(0.1) { 60 } else { random.random_range(1..6) };
        for _ in 0..changes {
            let key = random.random_range(0..KEYS);
            if random.random_bool(0.15) {
                batch.delete(key.to_be_bytes());
                self.values.remove(&key);
            } else {
                // Some values go to blob files, and some need several WAL blocks.
                let bytes =
                    [20, 300, 3_000, 40_000][random.random_range(0..4_usize)] + random.random_range(0..100);
                batch.put(key.to_be_bytes(), value(self.round, key, bytes));
                self.values.insert(key, (self.round, bytes));
            }
        }
        batch.put(b"round", self.round.to_be_bytes());
        batch
    }

    fn read(rocks: &RocksDatabase) -> Self {
        let mut model = Self::default();
        for entry in rocks.scan(vec![0], b"s".to_vec()) {
            let (key, bytes) = entry.unwrap();
            if &*key == b"round" {
                model.round = u32::from_be_bytes(bytes[..].try_into().unwrap());
            } else {
                let key = u32::from_be_bytes((*key).try_into().unwrap());
                let round = u32::from_be_bytes(bytes[..4].try_into().unwrap());
                assert_eq!(bytes[..], value(round, key, bytes.len()), "value differs from what was written");
                model.values.insert(key, (round, bytes.len()));
            }
        }
        model
    }
}

fn open(path: &Path) -> RocksDatabase {
    RocksDatabase::open_with(path, |options| {
        options.set_write_buffer_size(MEMTABLE_BYTES);
        options.set_max_write_buffer_number(8);
        // Several WAL files are in use at a time.
        options.set_min_write_buffer_number_to_merge(3);
    })
    .unwrap()
}

#[derive(Debug, Default)]
struct Counts {
    losses: u64,
    rounds: u64,
    rounds_synced: u64,
    rounds_lost: u64,
    losses_with_several_logs: u64,
}

/// Writes, fsyncs once, writes more, and loses power. Then compares the store with the model. Repeats that on the same
/// store.
fn play(seed: u64, counts: &mut Counts) {
    let random = &mut StdRng::seed_from_u64(seed);
    let root = tempfile::tempdir().unwrap();
    let mut rocks = open(root.path());
    let mut states = vec![Model::default()];
    for life in 1..=3 {
        let synced = random.random_range(0..40_u32);
        let unsynced = random.random_range(0..60_u32);
        let mut image = Image::take(&rocks);
        let mut safe = states.len() - 1;
        for at in 0..=synced + unsynced {
            let mut model = states.last().unwrap().clone();
            let batch = model.next(random);
            states.push(model);
            // An empty batch fsyncs earlier ones.
            let syncs_itself = random.random_bool(0.5);
            let durability =
                if at == synced && syncs_itself { Durability::Disk } else { Durability::Process };
            rocks.write(batch, durability).unwrap();
            if at == synced && !syncs_itself {
                rocks.write(RocksBatch::default(), Durability::Disk).unwrap();
            }
            if at == synced {
                image = Image::take(&rocks);
                safe = states.len() - 1;
            }
        }
        let now = Image::take(&rocks);
        drop(rocks);
        let path = root.path().join(life.to_string());
        lose(&image, &now, random).put(&store_path(&path));
        rocks = open(&path);
        let found = Model::read(&rocks);
        let round = found.round as usize;
        assert!(round >= safe, "seed {seed}, life {life}: round {safe} was synced, {round} is found");
        assert_eq!(
            found, states[round],
            "seed {seed}, life {life}: state is no prefix of the writes at round {round}"
        );
        counts.losses += 1;
        counts.rounds += u64::from(synced + unsynced + 1);
        counts.rounds_synced += u64::from(synced + 1);
        counts.rounds_lost += (states.len() - 1 - round) as u64;
        counts.losses_with_several_logs += u64::from(now.0.keys().filter(|name| is_log(name)).count() > 1);
        states.truncate(round + 1);
    }
}

#[test]
fn synced_writes_survive_a_power_loss_and_the_store_is_a_prefix_of_all_writes() {
    let seed = testing::seed();
    let mut counts = Counts::default();
    for case in 0..RUNS * u64::from(testing::times()) {
        play(seed.wrapping_add(case), &mut counts);
    }
    eprintln!("power_loss loss: {counts:?}");
    assert!(counts.rounds_lost > 0 && counts.losses_with_several_logs > 0);
}
