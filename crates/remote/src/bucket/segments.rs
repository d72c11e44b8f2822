//! Objects of a segment. The manifest is written last and deleted first, so a segment that has one is complete.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::{MultipartUpload, ObjectStoreExt as _, PutPayload};
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::Bucket;
use super::location::ObjectLayout;
use super::manifest::SegmentManifest;
use crate::RemoteError;
use crate::index::{IndexFiles, Lookup};
use crate::segment::RemoteSegment;
use klamm_base::types::{Offset, TimestampMs, TopicIdPartition, kafka_id, parse_kafka_id};
use klamm_log::RemovalPermit;
use klamm_protocol::batch::{BatchError, BatchView, HEADER_BYTES, RecordView, stated_length};
use klamm_protocol::schema::{Schema as _, schema};

/// Size of the parts of an upload: the minimum of S3. Some stores also need all parts to be equal.
pub(crate) const PART_BYTES: usize = 5 << 20;
/// Manifests that are downloaded at the same time.
const DOWNLOADS: usize = 16;
/// Topics that are searched for manifests at the same time.
const LISTINGS: usize = 4;

const LOG: &str = ".log";
const INDEXES: &str = ".indexes";
const MANIFEST: &str = ".rsm-manifest";
/// Index files of [`ObjectLayout::Files`], in the order of [`IndexFiles`].
const FILES: [&str; 5] = [".index", ".timeindex", ".snapshot", ".leader_epoch_checkpoint", ".txnindex"];

schema! {
    /// Custom metadata of Aiven's plugin (`custom.metadata.fields.include`).
    pub struct ObjectKey, versions 0..=0, flexible 0.. {
        prefix: Option<String> [tag 1] = None,
        stem: Option<String> [tag 2] = None,
    }
}

/// Splits the name of a segment's object into its start offset, its id and its suffix.
fn parse_name(name: &str) -> Option<(Offset, Uuid, &str)> {
    let (start, rest) = name.rsplit('/').next()?.split_once('-')?;
    let (id, suffix) = rest.split_at(rest.find('.')?);
    Some((start.parse().ok()?, parse_kafka_id(id)?, suffix))
}

/// Returns the names of a segment's objects without their suffixes.
fn stem_in(directory: &str, start: Offset, id: Uuid) -> String {
    format!("{directory}/{start:020}-{}", kafka_id(id))
}

impl Bucket {
    fn directory_of(&self, topic: &str, partition: TopicIdPartition) -> String {
        let topic_id = kafka_id(partition.topic_id);
        let number = partition.partition;
        match self.layout {
            ObjectLayout::Manifests => format!("{topic}-{topic_id}/{number}"),
            ObjectLayout::Files => format!("kafka-tiered-storage/{topic}-{number}-{topic_id}"),
        }
    }

    fn recorded_key(&self, segment: &RemoteSegment) -> ObjectKey {
        let custom = segment.custom.clone().filter(|_| self.layout == ObjectLayout::Manifests);
        custom.and_then(|mut custom| ObjectKey::decode(&mut custom, 0).ok()).unwrap_or_default()
    }

    fn name_of(&self, segment: &RemoteSegment, suffix: &str) -> String {
        // A record in the metadata topic must not be able to name the objects of another segment.
        let is_own = |stem: &String| !stem.starts_with('/') && stem.ends_with(&kafka_id(segment.id));
        let stem = self.recorded_key(segment).stem.filter(is_own).unwrap_or_else(|| {
            stem_in(&self.directory_of(&segment.topic, segment.partition), segment.start, segment.id)
        });
        stem + suffix
    }

    /// Returns the names of a segment's objects without their suffixes. They are under the prefix that Aiven's plugin has
    /// recorded, unless they have been copied to this one.
    async fn locate(&self, segment: &RemoteSegment) -> Result<String, RemoteError> {
        let stem = self.name_of(segment, "");
        Ok(match self.recorded_key(segment).prefix.filter(|prefix| *prefix != self.prefix) {
            Some(prefix) if self.head(&format!("{stem}{LOG}")).await?.is_none() => format!("/{prefix}{stem}"),
            Some(_) | None => stem,
        })
    }

    /// Returns an error about the batches of a segment.
    pub fn damaged_segment(&self, segment: &RemoteSegment, problem: impl std::fmt::Display) -> RemoteError {
        self.damaged(&self.name_of(segment, LOG), problem)
    }

    /// Returns an error about the indexes of a segment.
    pub fn damaged_indexes(&self, segment: &RemoteSegment, problem: impl std::fmt::Display) -> RemoteError {
        self.damaged(&self.name_of(segment, INDEXES), problem)
    }

    /// Reads a part of a segment's batches.
    ///
    /// # Errors
    /// The request fails, or the object is too short.
    pub async fn read_segment(
        &self,
        segment: &RemoteSegment,
        range: Range<u64>,
    ) -> Result<Bytes, RemoteError> {
        self.get_range(&(self.locate(segment).await? + LOG), range).await
    }

    /// Checks that two segments have the same records in their batches at an offset. Compaction may have removed some
    /// from either.
    ///
    /// # Errors
    /// They do not, or a request fails.
    pub async fn compare(
        &self,
        segment: &RemoteSegment,
        other: &RemoteSegment,
        offset: Offset,
    ) -> Result<(), RemoteError> {
        let ours = self.records_at(segment, offset).await?;
        let theirs = self.records_at(other, offset).await?;
        if ours.iter().all(|(offset, record)| theirs.get(offset).is_none_or(|theirs| theirs == record)) {
            return Ok(());
        }

        Err(RemoteError::new(format!(
            "{} and {} in {} have different records at offset {offset}, as after a node was started from an older copy \
             of its data directory. Move all segments of the run that you do not want out of the bucket, with all their \
             objects: one of these two, and every later one that it wrote. Their modification times show which run wrote them",
            self.name_of(segment, LOG),
            self.name_of(other, LOG),
            self.url()
        )))
    }

    /// Reads a whole segment with its indexes, and checks every batch. `progress` gets the size of each chunk, and may block.
    ///
    /// # Errors
    /// The segment is damaged, a request fails, or `progress` does.
    pub async fn verify<E: From<RemoteError>>(
        &self,
        segment: &RemoteSegment,
        chunk_bytes: u64,
        mut progress: impl FnMut(u64) -> Result<(), E>,
    ) -> Result<(), E> {
        let files = self.index_files(segment).await?;
        Lookup::new(segment, &files).map_err(|problem| self.damaged_indexes(segment, problem))?;
        files.epochs().and(files.producers()).map_err(|problem| self.damaged_indexes(segment, problem))?;

        let damaged = |error: BatchError| self.damaged_segment(segment, error);
        let mut unchecked = BytesMut::new();
        let mut position = 0;
        let mut next_offset = 0;
        while position < segment.bytes {
            let end = segment.bytes.min(position + chunk_bytes);
            unchecked.extend_from_slice(&self.read_segment(segment, position..end).await?);

            while let Some(length) =
                stated_length(&unchecked).map_err(damaged)?.filter(|length| *length <= unchecked.len())
            {
                let batch = BatchView::first(&unchecked.split_to(length).freeze()).map_err(damaged)?;
                // The checksum does not cover the base offset.
                if !batch.crc_matches()
                    || !(next_offset..segment.end).contains(&batch.base_offset())
                    || !(segment.start..segment.end).contains(&batch.last_offset())
                {
                    return Err(self
                        .damaged_segment(segment, "the checksum or the offset of a batch is wrong")
                        .into());
                }
                next_offset = batch.last_offset() + 1;
            }

            progress(end - position)?;
            position = end;
        }
        if unchecked.is_empty() { Ok(()) } else { Err(damaged(BatchError::Truncated).into()) }
    }

    /// Returns the records of the first batch that reaches an offset.
    async fn records_at(
        &self,
        segment: &RemoteSegment,
        offset: Offset,
    ) -> Result<BTreeMap<Offset, RecordView>, RemoteError> {
        let lookup = Lookup::new(segment, &self.index_files(segment).await?);
        let lookup = lookup.map_err(|problem| self.damaged_indexes(segment, problem))?;
        let damaged = |error: BatchError| self.damaged_segment(segment, error);

        let (start, next) = lookup.position(offset);
        let mut end = segment.bytes;
        // The batch of the next index entry is the last candidate.
        if let Some(next) = next {
            let header = self.read_segment(segment, next..end.min(next + HEADER_BYTES as u64)).await?;
            let length =
                stated_length(&header).map_err(damaged)?.ok_or(BatchError::Truncated).map_err(damaged)?;
            end = end.min(next + length as u64);
        }
        if start >= end {
            return Ok(BTreeMap::new());
        }

        for batch in BatchView::all(&self.read_segment(segment, start..end).await?) {
            let batch = batch.map_err(damaged)?;
            if batch.last_offset() >= offset {
                if !batch.crc_matches() {
                    return Err(self.damaged_segment(segment, "the checksum of a batch is wrong"));
                }
                let records = batch.records().map_err(damaged)?;
                return records
                    .map(|record| record.map(|record| (record.offset, record)).map_err(damaged))
                    .collect();
            }
        }
        Ok(BTreeMap::new())
    }

    /// Checks that this object store has the objects of a segment. Another broker may have copied them to a different one.
    ///
    /// # Errors
    /// It does not, or a request fails.
    pub async fn confirm(&self, segment: &RemoteSegment) -> Result<(), RemoteError> {
        // The index of aborted transactions is optional.
        let others: &[&str] =
            if self.layout == ObjectLayout::Manifests { &[INDEXES, MANIFEST] } else { &FILES[..4] };
        let stem = self.locate(segment).await?;
        for suffix in [&LOG].into_iter().chain(others) {
            let name = format!("{stem}{suffix}");
            if self.head(&name).await?.is_none_or(|object| *suffix == LOG && object.size != segment.bytes) {
                let problem = format!(
                    "it is missing or has another size, though broker {} has copied it. All brokers need the same location",
                    segment.broker
                );
                return Err(self.damaged(&name, problem));
            }
        }
        Ok(())
    }

    /// Reads the index files of a segment.
    ///
    /// # Errors
    /// A request fails, or the manifest is invalid.
    pub async fn index_files(&self, segment: &RemoteSegment) -> Result<IndexFiles, RemoteError> {
        let stem = self.locate(segment).await?;
        let get = async |suffix| self.get(&format!("{stem}{suffix}")).await;
        match self.layout {
            ObjectLayout::Manifests => {
                let (manifest, joined) = tokio::try_join!(get(MANIFEST), get(INDEXES))?;
                let damaged = |suffix, problem| self.damaged(&format!("{stem}{suffix}"), problem);
                let manifest =
                    SegmentManifest::parse(&manifest).map_err(|problem| damaged(MANIFEST, problem))?;
                manifest.split(&joined).map_err(|problem| damaged(INDEXES, problem))
            }
            ObjectLayout::Files => Ok(IndexFiles {
                offsets: get(FILES[0]).await?,
                times: get(FILES[1]).await?,
                producers: get(FILES[2]).await?,
                epochs: get(FILES[3]).await?,
                aborted: RemoteError::optional(get(FILES[4]).await)?.unwrap_or_default(),
            }),
        }
    }

    /// Writes the objects that follow the batches.
    pub(crate) async fn put_index_files(
        &self,
        segment: &RemoteSegment,
        files: IndexFiles,
    ) -> Result<(), RemoteError> {
        match self.layout {
            ObjectLayout::Manifests => {
                let (manifest, joined) = SegmentManifest::of(segment, &files);
                let manifest = manifest.encode().map_err(|error| RemoteError::new(error.to_string()))?;
                self.put(&self.name_of(segment, INDEXES), joined).await?;
                self.put(&self.name_of(segment, MANIFEST), manifest).await
            }
            ObjectLayout::Files => {
                let IndexFiles { offsets, times, producers, epochs, aborted } = files;
                let aborted = Some(aborted).filter(|file| !file.is_empty());
                for (suffix, file) in
                    FILES.into_iter().zip([offsets, times, producers, epochs].into_iter().chain(aborted))
                {
                    self.put(&self.name_of(segment, suffix), file).await?;
                }
                Ok(())
            }
        }
    }

    /// Deletes whichever objects of a segment exist under the prefix. Those under another may belong to another cluster.
    pub(crate) async fn delete_segment(
        &self,
        segment: &RemoteSegment,
        _: RemovalPermit,
    ) -> Result<(), RemoteError> {
        if let Some(key) = self.locate(segment).await?.strip_prefix('/') {
            tracing::warn!(
                key,
                "the objects of a deleted segment are under another prefix: delete them yourself"
            );
        }
        for suffix in self.suffixes() {
            self.delete(&self.name_of(segment, suffix)).await?;
        }
        Ok(())
    }

    /// Deletes the manifest last, so that the segment's offsets are still known after a failure.
    pub(crate) async fn delete_listed(
        &self,
        segment: &ListedSegment,
        _: RemovalPermit,
    ) -> Result<(), RemoteError> {
        for suffix in self.suffixes().iter().rev() {
            self.delete(&format!("{}{suffix}", segment.stem)).await?;
        }
        Ok(())
    }

    /// Returns the suffixes of a segment's objects, in the order of their deletion.
    fn suffixes(&self) -> Vec<&'static str> {
        let first: &[&str] =
            if self.layout == ObjectLayout::Manifests { &[MANIFEST, INDEXES] } else { &FILES };
        [first, &[LOG]].concat()
    }

    /// Lists the segments of a partition, also incomplete ones, except for those that `is_known`.
    pub(crate) async fn list_segments(
        &self,
        topic: &str,
        partition: TopicIdPartition,
        is_known: impl Fn(Uuid) -> bool,
    ) -> Result<Vec<ListedSegment>, RemoteError> {
        let directory = self.directory_of(topic, partition);
        let mut listed = BTreeMap::new();
        for (name, written_ms) in self.list_written(&directory).await? {
            let Some((start, id, suffix)) = parse_name(&name) else { continue };
            let stem = stem_in(&directory, start, id);
            if is_known(id) || name != format!("{stem}{suffix}") || !self.suffixes().contains(&suffix) {
                continue;
            }
            let entry = listed.entry(stem.clone()).or_insert(ListedSegment {
                id,
                stem,
                start,
                manifest: None,
                written_ms,
            });
            entry.written_ms = entry.written_ms.max(written_ms);
            if suffix == MANIFEST {
                entry.manifest = match self.read_manifest(&name).await {
                    Err(error) if error.is_damage => None,
                    segment => segment?.map(|(segment, _)| segment),
                };
            }
        }
        Ok(listed.into_values().collect())
    }

    /// Finds the segments of a partition by their manifests, except for those that `is_known`.
    ///
    /// # Errors
    /// A request fails, or a manifest is invalid.
    pub async fn find_segments(
        &self,
        topic: &str,
        partition: TopicIdPartition,
        is_known: impl Fn(Uuid) -> bool,
    ) -> Result<Vec<FoundSegment>, RemoteError> {
        self.segments_in(&self.directory_of(topic, partition), is_known).await
    }

    /// Finds the segments of all partitions, or only of the `known` ones if a foreign key prevents that.
    ///
    /// # Errors
    /// A request fails, or a manifest is invalid.
    pub async fn all_segments(
        &self,
        partitions: &[(&str, TopicIdPartition)],
    ) -> Result<Vec<FoundSegment>, RemoteError> {
        let directories = self.topic_directories().await?.unwrap_or_else(|| {
            partitions.iter().map(|(topic, partition)| self.directory_of(topic, *partition)).collect()
        });
        let listings: Vec<_> = directories.iter().map(|name| self.segments_in(name, |_| false)).collect();
        stream::iter(listings).buffered(LISTINGS).try_concat().await
    }

    /// Lists the directories that are named after a topic and its id. Others may be unreadable, or have invalid names in them.
    /// `None` if `object_store` rejects the listing for a key such as `PREFIX//a`.
    pub(crate) async fn topic_directories(&self) -> Result<Option<BTreeSet<String>>, RemoteError> {
        // The prefix of Aiven's plugin may end within a name.
        let parent =
            self.path(&format!("/{}", self.prefix.rsplit_once('/').map_or("", |(parent, _)| parent)))?;
        let listing = async {
            match self.store.list_with_delimiter(Some(&parent)).await {
                Err(object_store::Error::InvalidPath { .. }) => Ok(None),
                listed => listed.map(Some),
            }
        };
        let Some(listed) = self.timed(listing).await? else { return Ok(None) };
        // A store that ignores the delimiter must not seem empty.
        let paths = listed.common_prefixes.iter().chain(listed.objects.iter().map(|object| &object.location));
        let names = paths.filter_map(|path| path.as_ref().strip_prefix(&self.prefix)?.split('/').next());
        let has_id =
            |name: &&str| name.match_indices('-').any(|(at, _)| parse_kafka_id(&name[at + 1..]).is_some());
        Ok(Some(names.filter(has_id).map(str::to_owned).collect()))
    }

    async fn segments_in(
        &self,
        directory: &str,
        is_known: impl Fn(Uuid) -> bool,
    ) -> Result<Vec<FoundSegment>, RemoteError> {
        let objects = self.list(directory).await?;
        let is_needed = |name: &&String| {
            // Deeper objects belong to a cluster with a longer prefix.
            name.matches('/').count() == 2
                && parse_name(name).is_some_and(|(_, id, suffix)| suffix == MANIFEST && !is_known(id))
        };
        let downloads: Vec<_> =
            objects.keys().filter(is_needed).map(|name| self.read_manifest(name)).collect();
        let segments: Vec<_> = stream::iter(downloads).buffered(DOWNLOADS).try_collect().await?;
        let found = |(segment, index_bytes): (RemoteSegment, usize)| FoundSegment {
            has_batches: objects.get(&self.name_of(&segment, LOG)) == Some(&segment.bytes),
            // Only klamm appends a checksum.
            has_indexes: objects
                .get(&self.name_of(&segment, INDEXES))
                .and_then(|bytes| bytes.checked_sub(index_bytes as u64))
                .is_some_and(|rest| rest == 0 || rest == size_of::<u32>() as u64),
            segment,
        };
        Ok(segments.into_iter().flatten().map(found).collect())
    }

    /// Returns a segment and the size of its index files; `None` if it was deleted since the listing.
    async fn read_manifest(&self, name: &str) -> Result<Option<(RemoteSegment, usize)>, RemoteError> {
        let Some(text) = RemoteError::optional(self.get(name).await)? else { return Ok(None) };
        let segment = SegmentManifest::parse(&text).and_then(|manifest| {
            let index_bytes = manifest.index_bytes();
            let segment = manifest.segment()?;
            if self.name_of(&segment, MANIFEST) != name {
                return Err("it describes another segment".to_owned());
            }
            Ok((segment, index_bytes))
        });

        let fix = "Put back an intact copy, or move it out of the bucket to continue without that segment";
        segment.map(Some).map_err(|problem| self.damaged(name, format_args!("{problem}. {fix}")))
    }
}

/// Segment with a manifest. Its other objects are missing or incomplete only after damage to the bucket.
#[derive(Debug)]
pub struct FoundSegment {
    pub segment: RemoteSegment,
    pub has_batches: bool,
    pub has_indexes: bool,
}

impl FoundSegment {
    pub fn is_intact(&self) -> bool {
        self.has_batches && self.has_indexes
    }

    /// Drops the damaged segments of a log that overlap another or a `known` one. Reads could choose them, though the
    /// other is intact, or is repaired first.
    pub(crate) fn drop_damaged_duplicates(
        found: &mut Vec<Self>,
        announced: impl Iterator<Item = Range<Offset>>,
    ) {
        let all = found.iter().map(|listed| listed.segment.start..listed.segment.end).chain(announced);
        let (mut starts, mut ends): (Vec<_>, Vec<_>) = all.map(|range| (range.start, range.end)).unzip();
        starts.sort_unstable();
        ends.sort_unstable();
        found.retain(|listed @ Self { segment, .. }| {
            let begun = starts.partition_point(|start| *start < segment.end);
            listed.is_intact() || begun - ends.partition_point(|end| *end <= segment.start) == 1
        });
    }
}

/// Segment of which a listing has some objects.
pub(crate) struct ListedSegment {
    pub id: Uuid,
    /// Names of its objects without their suffixes.
    stem: String,
    pub start: Offset,
    /// `None` without a valid one.
    pub manifest: Option<RemoteSegment>,
    pub written_ms: TimestampMs,
}

/// Upload of a large object, such as a segment's batches. One part is sent while the next is collected.
pub struct Upload<'a> {
    bucket: &'a Bucket,
    name: String,
    /// Begun with the first full part. A smaller object takes a single request.
    multipart: Option<Box<dyn MultipartUpload>>,
    sending: Option<AbortOnDropHandle<object_store::Result<()>>>,
    part: Vec<Bytes>,
    part_bytes: usize,
}

impl<'a> Upload<'a> {
    pub fn new(bucket: &'a Bucket, segment: &RemoteSegment) -> Self {
        Self::named(bucket, bucket.name_of(segment, LOG))
    }

    pub fn named(bucket: &'a Bucket, name: String) -> Self {
        Self { bucket, name, multipart: None, sending: None, part: Vec::new(), part_bytes: 0 }
    }

    pub async fn write(&mut self, mut bytes: Bytes) -> Result<(), RemoteError> {
        while !bytes.is_empty() {
            if self.part_bytes == PART_BYTES {
                self.send_part().await?;
            }
            let piece = bytes.split_to(bytes.len().min(PART_BYTES - self.part_bytes));
            self.part_bytes += piece.len();
            self.part.push(piece);
        }
        Ok(())
    }

    fn take_part(&mut self) -> PutPayload {
        self.part_bytes = 0;
        self.part.drain(..).collect()
    }

    async fn wait_for_part(&mut self) -> Result<(), RemoteError> {
        let Some(sending) = self.sending.take() else { return Ok(()) };
        self.bucket.timed(async { sending.await? }).await
    }

    async fn send_part(&mut self) -> Result<(), RemoteError> {
        self.wait_for_part().await?;

        let bucket = self.bucket;
        let part = self.take_part();
        let multipart = match self.multipart.take() {
            Some(multipart) => multipart,
            None => bucket.timed(bucket.store.put_multipart(&bucket.path(&self.name)?)).await?,
        };
        let sending = self.multipart.insert(multipart).put_part(part);
        self.sending = Some(AbortOnDropHandle::new(tokio::spawn(sending)));
        Ok(())
    }

    pub async fn finish(&mut self) -> Result<(), RemoteError> {
        if self.multipart.is_none() {
            let whole = self.take_part();
            return self.bucket.put(&self.name, whole).await;
        }
        self.send_part().await?;
        self.wait_for_part().await?;
        if let Some(multipart) = &mut self.multipart {
            self.bucket.timed(multipart.complete()).await?;
        }
        self.multipart = None;
        Ok(())
    }

    /// Discards the parts of an unfinished upload, which the store would keep and bill.
    pub async fn abort(mut self) {
        self.sending = None;
        if let Some(multipart) = &mut self.multipart
            && let Err(error) = self.bucket.timed(multipart.abort()).await
        {
            tracing::debug!(object = self.name, %error, "cannot abort a multipart upload");
        }
    }
}
