//! Adds newer schemas to `_schemas`, and reserves the ids that the lost cluster may have given to others.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::sync::Arc;

use serde_json::{Value, json};

use super::{Entry, Logs, Repairs, replay};
use klamm_base::error::StorageError;
use klamm_base::types::TimestampMs;
use klamm_log::LogManager;
use klamm_metadata::Image;
use klamm_protocol::batch::RecordView;
use klamm_registry::{TOPIC, UsedIds};

/// Number of ids to skip after the highest known one, besides one for each second of the source's age.
const IDS_SKIPPED: i32 = 100_000;
/// New ids are also above the seconds since then, 2026-01-01, so that restores of two backups give different ones.
const FIRST_SECOND: i64 = 1_767_225_600;

/// The latest value of each key. They are copies, as slices would keep the whole log in memory.
type State = HashMap<Vec<u8>, Vec<u8>>;

fn update(state: &mut State, key: &[u8], value: Option<&[u8]>) {
    match value {
        Some(value) => state.insert(key.to_vec(), value.to_vec()),
        None => state.remove(key),
    };
}

/// Returns the value of a record that is a version of a subject.
fn version(value: &[u8]) -> Option<Value> {
    serde_json::from_slice(value).ok().filter(|value: &Value| value["schema"].is_string())
}

/// Finds the subjects that were permanently deleted and registered again, and new names for them. Records may have the ids
/// of both, so neither replaces the other.
fn conflicts(older: &State, newer: &State) -> BTreeMap<String, String> {
    let conflict = |(key, value): (&Vec<u8>, &Vec<u8>)| {
        let (old, new) = (version(older.get(key).filter(|old| *old != value)?)?, version(value)?);
        (old["id"] != new["id"]).then_some((new["subject"].as_str()?.to_owned(), new["id"].as_i64()?))
    };
    let mut found: Vec<_> = newer.iter().filter_map(conflict).collect();
    found.sort_unstable();
    found.into_iter().map(|(subject, id)| (subject.clone(), format!("{subject}.restored-{id}"))).collect()
}

/// Renames the subject of a version, and those that it refers to.
fn rename((key, value): (Vec<u8>, Vec<u8>), names: &BTreeMap<String, String>) -> (Vec<u8>, Vec<u8>) {
    let Some(mut fields) = Some(&value).filter(|_| !names.is_empty()).and_then(|value| version(value)) else {
        return (key, value);
    };
    let change = |holder: &mut Value| {
        if let Some(name) = holder["subject"].as_str().and_then(|subject| names.get(subject)) {
            holder["subject"] = json!(name);
        }
    };
    let member = |fields: &Value| format!(r#""subject":{}"#, fields["subject"]);
    let before = member(&fields);
    change(&mut fields);
    fields.get_mut("references").and_then(Value::as_array_mut).into_iter().flatten().for_each(change);
    // Compaction compares the bytes of keys, so the order of their members stays.
    let key = String::from_utf8_lossy(&key).replace(&before, &member(&fields));
    (key.into_bytes(), fields.to_string().into_bytes())
}

impl Repairs {
    /// Adds those of the `newer` records whose keys the log lacks. Creates a missing log in `own`.
    pub(crate) fn add_schemas(
        &mut self,
        image: &Image,
        logs: &mut Logs,
        own: &LogManager,
        newer: &[RecordView],
        (source_ms, now_ms): (TimestampMs, TimestampMs),
    ) -> Result<(), StorageError> {
        // The registry does not use a topic with more partitions.
        let Some(topic) = image.topics.get(TOPIC).filter(|topic| topic.partition_count() == 1) else {
            return Ok(());
        };
        let log = match logs.get(&(topic.id, 0)) {
            Some(log) => Arc::clone(log),
            None => own.create(TOPIC, topic.id, 0, Arc::default())?,
        };
        let (mut older, mut added, mut used) = (State::new(), State::new(), UsedIds::default());
        replay(&log, |entry| {
            if let Entry::Record { key, value, .. } = entry {
                used.add(&key, value.as_deref());
                update(&mut older, &key, value.as_deref());
            }
            Ok::<_, Infallible>(())
        })?;
        logs.insert((topic.id, 0), log);
        for (key, value) in
            newer.iter().filter_map(|record| Some((record.key.as_deref()?, record.value.as_deref())))
        {
            used.add(key, value);
            update(&mut added, key, value);
        }
        self.renamed_subjects = conflicts(&older, &added);
        let records = self.records.entry((topic.id, 0)).or_default();
        // In the order of the log, as a deletion applies only to earlier versions.
        let keys = newer.iter().rev().filter_map(|record| record.key.as_deref());
        let latest: Vec<_> = keys.filter_map(|key| added.remove_entry(key)).collect();
        for (key, value) in latest.into_iter().rev().map(|record| rename(record, &self.renamed_subjects)) {
            if !older.contains_key(&key) {
                records.push((key.into(), Some(value.into())));
            }
        }
        let least = i32::try_from((now_ms / 1_000 - FIRST_SECOND).max(0)).unwrap_or(i32::MAX / 2);
        let age = i32::try_from((now_ms.saturating_sub(source_ms) / 1_000).max(0)).unwrap_or(0);
        let (id, reservations) = used.reserve(IDS_SKIPPED.saturating_add(age), least);
        records
            .extend(reservations.into_iter().map(|record| (record.key.into(), record.value.map(Into::into))));
        self.schema_id = Some(id);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(subject: &str, id: i32, referred: &str) -> (Vec<u8>, Vec<u8>) {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
        let value = json!({"subject": subject, "version": 1, "id": id, "schema": "", "references": [{"subject": referred}]});
        (key.into_bytes(), value.to_string().into_bytes())
    }

    #[test]
    fn a_subject_that_was_registered_again_gets_another_name_also_in_references() {
        let older = State::from([record("a", 1, "x"), record("b", 2, "x")]);
        let newer = [record("a", 3, "x"), record("b", 2, "x"), record("c", 4, "a")];
        let names = conflicts(&older, &State::from(newer.clone()));
        let expected = [record("a.restored-3", 3, "x"), record("b", 2, "x"), record("c", 4, "a.restored-3")];
        assert_eq!(newer.map(|record| rename(record, &names)), expected);
    }
}
