//! Reads record batches back, through a cache.
//!
//! A fetch seldom ends where an extent does. With the cache, a consumer that reads a log from the start reads
//! each extent from the disk once, and other consumers of the same part do not read it again. An extent that is
//! too large for the cache is shared by its readers for as long as any of them holds it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

use super::key::{KeyPrefix, StoreKey};
use super::location::ExtentLocation;
use super::rocks::{RawIterator, RocksDatabase};
use super::{blob_index, internal_key};
use klamm_base::error::StorageError;
use klamm_base::types::{Offset, PartitionId};

/// Size of the cache: the half-read extents of a fetch from a dozen partitions.
const CACHE_BYTES_MAX: usize = 8 << 20;
/// Larger extents are not cached. Each is a single batch, because batches are joined only up to a megabyte.
pub(crate) const LARGE_EXTENT_BYTES: usize = CACHE_BYTES_MAX / 4;
/// Memory overhead of a cache entry.
const ENTRY_BYTES: usize = 160;

/// Iterator over a snapshot of a partition's extents, in order.
pub struct ExtentIterator<'a> {
    rocks: &'a RocksDatabase,
    iterator: RawIterator<'a>,
    /// True when the iterator is positioned at an extent that was already returned.
    is_returned: bool,
    cache: &'a ExtentCache,
    partition: PartitionId,
    /// Generation of the cache when the iterator was created.
    generation: u64,
    /// Offset that a failed read reports as suspect. It stays `None` after [`Self::unreported`].
    suspect_offset: Option<Offset>,
}

impl<'a> ExtentIterator<'a> {
    /// Starts at the extent that holds `offset`, or at the next one.
    pub fn new(
        rocks: &'a RocksDatabase,
        cache: &'a ExtentCache,
        partition: PartitionId,
        offset: Offset,
    ) -> Self {
        let generation = cache.generation();
        let prefix = KeyPrefix::ExtentsOf { partition };
        let mut iterator = rocks.iterator(prefix.encode(), prefix.end(), true);

        let key = StoreKey::Extent { partition, base_offset: offset }.encode();
        iterator.seek_for_prev(&key);
        if !iterator.valid() && iterator.status().is_ok() {
            iterator.seek(&key);
        } else if !iterator.valid() {
            // A backward seek to the first extent passes the deleted keys before it, whose SST block may be damaged.
            // So use the first extent if no other starts at or before the offset. Otherwise repeat the failed seek.
            iterator.seek_to_first();
            if iterator.key().is_some_and(|first| *first <= *key) {
                iterator.next();
            }
            if iterator.status().is_ok() && iterator.key().is_none_or(|next| *next > *key) {
                iterator.seek_to_first();
            } else {
                iterator.seek_for_prev(&key);
            }
        }

        Self {
            rocks,
            iterator,
            is_returned: false,
            cache,
            partition,
            generation,
            suspect_offset: Some(offset),
        }
    }

    /// Starts at the first extent whose base offset is above `offset`.
    pub fn after(
        rocks: &'a RocksDatabase,
        cache: &'a ExtentCache,
        partition: PartitionId,
        offset: Offset,
    ) -> Self {
        let generation = cache.generation();
        let key = StoreKey::Extent { partition, base_offset: offset.saturating_add(1) }.encode();
        let mut iterator = rocks.iterator(key.clone(), KeyPrefix::ExtentsOf { partition }.end(), true);
        iterator.seek(&key);
        Self {
            rocks,
            iterator,
            is_returned: false,
            cache,
            partition,
            generation,
            suspect_offset: Some(offset),
        }
    }

    /// Keeps errors from `Store::suspects`, for the reader that examines those.
    #[must_use]
    pub fn unreported(self) -> Self {
        Self { suspect_offset: None, ..self }
    }

    /// Returns the base offset and the batches of the next extent; `None` at the end.
    ///
    /// # Errors
    /// When it cannot be read or is corrupt.
    pub fn next_extent(&mut self) -> Result<Option<(Offset, &[u8])>, StorageError> {
        let was_returned = std::mem::replace(&mut self.is_returned, true);
        if was_returned && self.iterator.valid() {
            self.iterator.next();
        }

        let Some((key, batches)) = self.iterator.item() else {
            let suspect = self.suspect_offset.map(|offset| (self.partition, offset));
            self.iterator.status().map_err(|error| self.rocks.extent_error(&error, suspect))?;
            return Ok(None);
        };
        let Some(StoreKey::Extent { base_offset, .. }) = StoreKey::decode(key) else {
            return Err(StorageError::Damaged(format!("unknown key {key:02x?} in the log")));
        };

        if self.suspect_offset.is_some() {
            self.suspect_offset = Some(base_offset);
        }
        Ok(Some((base_offset, batches)))
    }

    /// Returns the batches of the next extent and caches them for
    /// [`Store::cached_extent`](super::Store::cached_extent). For consumers, which read a log from one end to
    /// the other in many fetches.
    ///
    /// # Errors
    /// When it cannot be read or is corrupt.
    pub fn next_cached(&mut self) -> Result<Option<Bytes>, StorageError> {
        let Some((base_offset, batches)) = self.next_extent()? else { return Ok(None) };
        let batches = Bytes::copy_from_slice(batches);
        Ok(Some(self.cache.keep_or_share(self.partition, base_offset, batches, self.generation)))
    }
}

/// Extent that is too large for the cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LargeExtent {
    pub base_offset: Offset,
    pub bytes: usize,
}

impl LargeExtent {
    /// Finds the first one that holds or follows `offset`, unless more than `within_bytes` precede it. Reads only
    /// the blob index, which has the size of an extent from its first write on.
    pub(crate) fn next(
        rocks: &RocksDatabase,
        partition: PartitionId,
        offset: Offset,
        within_bytes: usize,
    ) -> Option<Self> {
        let mut iterator = blob_index::seek(rocks, partition, offset, true);
        let mut passed_bytes = 0;
        while passed_bytes <= within_bytes {
            let (key, value) = iterator.item()?;
            let StoreKey::Extent { base_offset, .. } = StoreKey::decode(&key[internal_key::PREFIX.len()..])?
            else {
                return None;
            };
            let location = ExtentLocation::decode(value)?;
            let bytes = location.bytes as usize;
            if location.end > offset && bytes > LARGE_EXTENT_BYTES {
                return Some(Self { base_offset, bytes });
            }

            // The reader may skip most of an extent that starts before the offset.
            if base_offset >= offset {
                passed_bytes += bytes;
            }
            iterator.next();
        }
        None
    }
}

/// Owner of the bytes of a large extent, which the cache refers to weakly.
struct SharedExtent(Arc<Bytes>);

impl AsRef<[u8]> for SharedExtent {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// First-in, first-out cache of the extents of all partitions.
#[derive(Debug, Default)]
pub struct ExtentCache(Mutex<CachedExtents>);

#[derive(Debug, Default)]
struct CachedExtents {
    extents: BTreeMap<(PartitionId, Offset), Bytes>,
    /// Keys in insertion order. May contain removed keys and duplicates.
    order: VecDeque<(PartitionId, Offset)>,
    bytes: usize,
    /// Large extents. They stay in memory only while a reader holds them, and do not count in `bytes`.
    shared: BTreeMap<(PartitionId, Offset), Weak<Bytes>>,
    generation: u64,
    /// True if an extent was added since [`ExtentCache::expire`].
    has_grown: bool,
}

impl ExtentCache {
    /// Returns the last cached extent that starts at or before `offset`.
    pub fn at(&self, partition: PartitionId, offset: Offset) -> Option<Bytes> {
        let cache = self.0.lock();
        let range = (partition, 0)..=(partition, offset);
        let cached = cache.extents.range(range.clone()).next_back();
        if let Some((key, shared)) = cache.shared.range(range).next_back()
            && cached.is_none_or(|(cached_key, _)| cached_key < key)
            && let Some(extent) = shared.upgrade()
        {
            return Some(Bytes::from_owner(SharedExtent(extent)));
        }
        cached.map(|(_, extent)| extent.clone())
    }

    /// Removes the extents of a partition. The writer calls this when they changed, before it completes the
    /// commit.
    pub(crate) fn invalidate(&self, partition: PartitionId) {
        let mut cache = self.0.lock();
        // A reader with an older snapshot may hold the old extents, and must not cache them.
        cache.generation += 1;

        let range = (partition, Offset::MIN)..=(partition, Offset::MAX);
        let keys: Vec<_> = cache.extents.range(range).map(|(key, _)| *key).collect();
        for key in keys {
            cache.remove(key);
        }
        cache.shared.retain(|(owner, _), _| *owner != partition);
    }

    /// Removes everything, also what readers are about to add.
    pub fn clear(&self) {
        let mut cache = self.0.lock();
        *cache = CachedExtents { generation: cache.generation + 1, ..CachedExtents::default() };
    }

    /// Empties the cache if no extent was added since the previous call.
    pub(crate) fn expire(&self) {
        let mut cache = self.0.lock();
        if !std::mem::take(&mut cache.has_grown) {
            let shared = std::mem::take(&mut cache.shared);
            *cache = CachedExtents { shared, generation: cache.generation + 1, ..CachedExtents::default() };
        }
    }

    pub fn generation(&self) -> u64 {
        self.0.lock().generation
    }

    /// Caches or shares an extent that was read in `generation`. Returns the buffer that the reader has to use.
    pub(crate) fn keep_or_share(
        &self,
        partition: PartitionId,
        base_offset: Offset,
        batches: Bytes,
        generation: u64,
    ) -> Bytes {
        if batches.len() <= LARGE_EXTENT_BYTES {
            self.keep(partition, base_offset, batches.clone(), generation);
            return batches;
        }

        let mut cache = self.0.lock();
        if cache.generation != generation {
            return batches;
        }
        cache.shared.retain(|_, extent| extent.strong_count() > 0);

        // Another reader may have loaded it at the same time.
        let key = (partition, base_offset);
        let loaded = cache.shared.get(&key).and_then(Weak::upgrade);
        let extent = loaded.unwrap_or_else(|| Arc::new(batches));
        cache.shared.insert(key, Arc::downgrade(&extent));
        Bytes::from_owner(SharedExtent(extent))
    }

    pub fn keep(&self, partition: PartitionId, base_offset: Offset, batches: Bytes, generation: u64) {
        let mut cache = self.0.lock();
        if cache.generation != generation || batches.len() > LARGE_EXTENT_BYTES {
            return;
        }

        let key = (partition, base_offset);
        cache.remove(key);
        cache.bytes += batches.len() + ENTRY_BYTES;
        cache.extents.insert(key, batches);
        cache.order.push_back(key);
        cache.has_grown = true;

        let mut evicted = Vec::new();
        while cache.bytes > CACHE_BYTES_MAX {
            let Some(oldest) = cache.order.pop_front() else { break };
            evicted.extend(cache.remove(oldest));
        }

        drop(cache);
        // Freed outside of the lock.
        drop(evicted);
    }
}

impl CachedExtents {
    fn remove(&mut self, key: (PartitionId, Offset)) -> Option<Bytes> {
        let extent = self.extents.remove(&key)?;
        self.bytes -= extent.len() + ENTRY_BYTES;
        if self.order.len() > 2 * self.extents.len() + 16 {
            let Self { extents, order, .. } = self;
            order.retain(|key| extents.contains_key(key));
        }
        Some(extent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: PartitionId = PartitionId(1);
    const TWO: PartitionId = PartitionId(2);

    fn extent(bytes: usize) -> Bytes {
        vec![7; bytes].into()
    }

    #[test]
    fn the_oldest_extent_is_removed_first() {
        let cache = ExtentCache::default();
        for base_offset in 0..20 {
            cache.keep(ONE, base_offset * 10, extent(1 << 20), 0);
        }
        assert_eq!(cache.at(ONE, 125), None);
        assert!(cache.at(ONE, 135).is_some());
        assert!(cache.at(ONE, 1_000).is_some(), "the last extent, although it ends before");
        assert_eq!(cache.at(TWO, 95), None);
        assert!(cache.0.lock().bytes <= CACHE_BYTES_MAX);
        cache.keep(ONE, 0, extent(CACHE_BYTES_MAX), 0);
        assert_eq!(cache.at(ONE, 0), None, "too large for the cache");
    }

    #[test]
    fn a_large_extent_is_shared_while_a_reader_holds_it() {
        let cache = ExtentCache::default();
        cache.keep(ONE, 0, extent(10), 0);
        let first = cache.keep_or_share(ONE, 10, extent(CACHE_BYTES_MAX), 0);
        let second = cache.keep_or_share(ONE, 10, extent(CACHE_BYTES_MAX), 0);
        assert_eq!(first.as_ptr(), second.as_ptr());
        assert_eq!(cache.at(ONE, 9), Some(extent(10)));

        drop(first);
        cache.expire();
        cache.expire();
        assert_eq!(cache.at(ONE, 10).map(|extent| extent.as_ptr()), Some(second.as_ptr()));

        drop(second);
        assert!(cache.at(ONE, 10).is_none());
    }

    #[test]
    fn a_large_extent_is_not_shared_after_a_change() {
        for change in [|cache: &ExtentCache| cache.invalidate(ONE), ExtentCache::clear] {
            let cache = ExtentCache::default();
            let _held = cache.keep_or_share(ONE, 0, extent(CACHE_BYTES_MAX), 0);
            change(&cache);
            let _outdated = cache.keep_or_share(ONE, 0, extent(CACHE_BYTES_MAX), 0);
            assert!(cache.at(ONE, 0).is_none());
        }
    }

    #[test]
    fn an_unused_cache_is_freed() {
        let cache = ExtentCache::default();
        cache.keep(ONE, 0, extent(10), 0);
        let kept = [(); 2].map(|()| {
            cache.expire();
            cache.at(ONE, 0).is_some()
        });
        assert_eq!(kept, [true, false]);
    }

    #[test]
    fn repeated_insertions_do_not_grow_the_order() {
        let cache = ExtentCache::default();
        for _ in 0..1_000 {
            cache.keep(ONE, 0, extent(10), 0);
        }
        assert!(cache.0.lock().order.len() < 100);
        assert_eq!(cache.0.lock().bytes, 10 + ENTRY_BYTES);
    }

    #[test]
    fn invalidation_removes_a_partition_and_refuses_older_snapshots() {
        let cache = ExtentCache::default();
        let generation = cache.generation();
        cache.keep(ONE, 0, extent(10), generation);
        cache.keep(TWO, 0, extent(10), generation);
        cache.invalidate(ONE);
        cache.keep(ONE, 10, extent(10), generation);
        assert_eq!(cache.at(ONE, 100), None);
        assert!(cache.at(TWO, 100).is_some());
        cache.keep(ONE, 10, extent(10), cache.generation());
        assert!(cache.at(ONE, 100).is_some());
    }
}
