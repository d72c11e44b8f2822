//! A sorted map of bytes that moves to disk when it outgrows its memory, and notes the changes that have to be logged.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound;

use hashlink::LinkedHashMap;
use rusqlite::Connection;

use super::StateRecord;
use super::disk::DiskEntries;
use super::keys::KeySpace;
use super::small_bytes::{SmallKey, SmallValue};
use crate::error::Error;

/// What a map needs for an entry, apart from allocated bytes. The nodes of a B-tree can be half empty.
const ENTRY_OVERHEAD_BYTES: usize = 2 * (size_of::<SmallKey>() + size_of::<SmallValue>());

struct PendingChange {
    value: Option<SmallValue>,
    /// True if the log lacks the key, so that deleting it needs no tombstone.
    is_new: bool,
}

pub struct StateStore<'db> {
    /// Newer than the entries on disk. Deletions go to disk at once, so that scans never pass deleted entries.
    buffer: BTreeMap<SmallKey, SmallValue>,
    buffer_bytes: usize,
    buffer_bytes_max: usize,
    disk: DiskEntries<'db>,
    has_spilled: bool,
    changes: LinkedHashMap<SmallKey, PendingChange>,
    changed_bytes: usize,
}

impl<'db> StateStore<'db> {
    pub fn new(database: &'db Connection, buffer_bytes_max: usize) -> Result<Self, Error> {
        Ok(Self {
            buffer: BTreeMap::new(),
            buffer_bytes: 0,
            buffer_bytes_max,
            disk: DiskEntries::prepare(database)?,
            has_spilled: false,
            changes: LinkedHashMap::new(),
            changed_bytes: 0,
        })
    }

    pub fn get(&mut self, key: &[u8]) -> Result<Option<Cow<'_, [u8]>>, Error> {
        if let Some(value) = self.buffer.get(key) {
            return Ok(Some(Cow::Borrowed(value)));
        }
        if !self.has_spilled {
            return Ok(None);
        }
        Ok(self.disk.get(key)?.map(Cow::Owned))
    }

    /// The first keys that have the prefix and are not below `from`, in order.
    pub fn keys(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<Vec<u8>>, Error> {
        debug_assert!(from.starts_with(prefix), "the scan starts outside of its prefix");

        let buffered = self.buffer.range::<[u8], _>((Bound::Included(from), Bound::Unbounded));
        let mut keys: Vec<_> = buffered
            .take(limit)
            .take_while(|(key, _)| key.starts_with(prefix))
            .map(|(key, _)| key.to_vec())
            .collect();

        if self.has_spilled {
            keys.extend(self.disk.keys(prefix, from, limit)?);
            keys.sort();
            keys.dedup();
            keys.truncate(limit);
        }
        Ok(keys)
    }

    /// Adds a key that the store lacks.
    pub fn insert(&mut self, space: KeySpace, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.note_change(space, key, Some(value), true);
        self.put_unlogged(key, value)
    }

    pub fn update(&mut self, space: KeySpace, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.note_change(space, key, Some(value), false);
        self.put_unlogged(key, value)
    }

    pub fn delete(&mut self, space: KeySpace, key: &[u8]) -> Result<(), Error> {
        self.note_change(space, key, None, false);
        self.delete_unlogged(key)
    }

    pub fn put_unlogged(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        let key = SmallKey::from(key);
        let key_bytes = key.heap_bytes();
        let value = SmallValue::from(value);

        self.buffer_bytes += value.heap_bytes();
        match self.buffer.insert(key, value) {
            Some(replaced) => self.buffer_bytes -= replaced.heap_bytes(),
            None => self.buffer_bytes += key_bytes + ENTRY_OVERHEAD_BYTES,
        }

        if self.buffer_bytes > self.buffer_bytes_max {
            self.spill()?;
        }
        Ok(())
    }

    pub fn delete_unlogged(&mut self, key: &[u8]) -> Result<(), Error> {
        if let Some((key, value)) = self.buffer.remove_entry(key) {
            self.buffer_bytes -= key.heap_bytes() + value.heap_bytes() + ENTRY_OVERHEAD_BYTES;
        }
        if self.has_spilled {
            self.disk.delete(key)?;
        }
        Ok(())
    }

    /// Writes the whole buffer: in the order of the keys, each page is written only once.
    fn spill(&mut self) -> Result<(), Error> {
        self.has_spilled = true;
        self.buffer_bytes = 0;
        for (key, value) in std::mem::take(&mut self.buffer) {
            self.disk.put(&key, &value)?;
        }
        Ok(())
    }

    fn note_change(&mut self, space: KeySpace, key: &[u8], value: Option<&[u8]>, is_new: bool) {
        if !space.is_logged {
            return;
        }

        self.changed_bytes += value.map_or(0, <[u8]>::len);
        let Some(change) = self.changes.get_mut(key) else {
            self.changed_bytes += key.len() + ENTRY_OVERHEAD_BYTES;
            self.changes.insert(key.into(), PendingChange { value: value.map(SmallValue::from), is_new });
            return;
        };

        self.changed_bytes -= change.value.as_deref().map_or(0, <[u8]>::len);
        change.value = value.map(SmallValue::from);
        if change.is_new && value.is_none() {
            self.changed_bytes -= key.len() + ENTRY_OVERHEAD_BYTES;
            self.changes.remove(key);
        }
    }

    /// The memory of the changes that have not been taken.
    pub fn changed_bytes(&self) -> usize {
        self.changed_bytes
    }

    pub fn take_changes(&mut self) -> Vec<StateRecord> {
        self.changed_bytes = 0;

        let mut records = Vec::with_capacity(self.changes.len());
        for (key, change) in self.changes.drain() {
            records
                .push(StateRecord { key: key.to_vec(), value: change.value.as_deref().map(<[u8]>::to_vec) });
        }
        records
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::continuous::state::open_spill_database;

    /// Both inline and allocated ones, with common prefixes.
    fn random_bytes(random: &mut StdRng) -> Vec<u8> {
        let length = [0, 1, 21, 22, 37, 38, 300][random.random_range(0..7)];
        let mut bytes = vec![random.random_range(0..3)];
        bytes.resize(1 + length, random.random_range(0..3));
        bytes
    }

    #[test]
    fn it_behaves_as_a_map_within_its_memory() {
        for bytes_max in [0, 1_000, 5_000, usize::MAX] {
            let database = open_spill_database(0).expect("a database");
            let mut store = StateStore::new(&database, bytes_max).expect("a store");
            let mut expected = BTreeMap::new();
            let mut random = StdRng::seed_from_u64(94);

            for _ in 0..1_000 {
                let key = random_bytes(&mut random);
                if random.random_ratio(2, 3) {
                    let value = random_bytes(&mut random).split_off(1);
                    store.put_unlogged(&key, &value).expect("put");
                    expected.insert(key, value);
                } else {
                    store.delete_unlogged(&key).expect("deleted");
                    expected.remove(&key);
                }
                assert!(store.buffer_bytes <= bytes_max);

                let key = random_bytes(&mut random);
                assert_eq!(store.get(&key).expect("read").as_deref(), expected.get(&key).map(Vec::as_slice));

                let following = expected.keys().filter(|other| **other >= key && other[0] == key[0]);
                let following: Vec<_> = following.take(3).cloned().collect();
                assert_eq!(store.keys(&key[..1], &key, 3).expect("scanned"), following);
            }
            assert_eq!(store.has_spilled, bytes_max != usize::MAX);
        }
    }

    #[test]
    fn a_full_disk_is_an_error() {
        let database = open_spill_database(0).expect("a database");
        database.execute_batch("PRAGMA max_page_count = 4").expect("a limit");
        let mut store = StateStore::new(&database, 1_000).expect("a store");

        let filled = (0..1_000_u32).try_for_each(|key| store.put_unlogged(&key.to_be_bytes(), &[0; 100]));
        let error = filled.expect_err("100 kB in four pages").to_string();
        assert!(error.contains("disk is full") && error.contains("raise --max-memory"), "{error}");
    }
}
