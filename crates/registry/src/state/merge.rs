//! Repairs a registry that is restored from a backup: adds what a newer copy of its log has, and reserves ids.

use std::collections::BTreeMap;

use super::{Registry, Settings, Version};
use crate::config::Level;
use crate::definition::Definition;
use crate::json;
use crate::record::{self, IdValue, Key, ModeValue, Record};
use crate::subject::{self, ANY_CONTEXT, DEFAULT_CONTEXT};

/// Two copies of `_schemas`.
pub struct Merge {
    restored: Registry,
    newer: Registry,
    /// Newer records of features that the state does not hold.
    foreign: Vec<Record>,
}

/// What to append to the restored log.
#[derive(Debug)]
pub struct Merged {
    pub records: Vec<Record>,
    /// New names of the subjects that were permanently deleted and registered again. Records may have the ids of both, so
    /// neither replaces the other.
    pub renamed: BTreeMap<String, String>,
    /// Highest reserved id of the default context.
    pub reserved_id: i32,
}

impl Default for Merge {
    fn default() -> Self {
        let (cluster_id, version, commit_id) = Default::default();
        let settings = Settings { cluster_id, version, commit_id, level: Level::Backward, record_bytes: 0 };
        let restored = Registry::new(settings);
        Self { newer: restored.clone(), restored, foreign: Vec::new() }
    }
}

/// An unreadable record has no effect, but for reserving its id.
fn replay(registry: &mut Registry, key: &[u8], value: Option<&[u8]>) {
    drop(registry.apply(Some(key), value, registry.next_offset, 0));
}

fn put(key: &Key, value: Vec<u8>) -> Record {
    Record { key: key.encode(), value: Some(value) }
}

impl Merge {
    /// Takes the next record of the restored log.
    pub fn add_restored(&mut self, key: &[u8], value: Option<&[u8]>) {
        replay(&mut self.restored, key, value);
    }

    /// Takes the next record of the newer log.
    pub fn add_newer(&mut self, key: &[u8], value: Option<&[u8]>) {
        replay(&mut self.newer, key, value);
        if Key::decode(key) == Ok(Key::Association) {
            self.foreign.push(Record { key: key.to_vec(), value: value.map(<[u8]>::to_vec) });
        }
    }

    /// Adds the newer versions, soft deletions, contexts and settings, and removes nothing. Afterwards each context skips
    /// `skipped` ids, and gives only ids above `least`.
    pub fn finish(self, skipped: i32, least: i32) -> Merged {
        let Self { restored, newer, foreign: mut records } = self;
        let is_replaced =
            |new: &Version| restored.stored(&new.subject, new.number).is_some_and(|old| old.id != new.id);
        let renamed: BTreeMap<_, _> = (newer.subjects.iter())
            .filter_map(|(name, versions)| Some((name, versions.iter().find(|new| is_replaced(new))?.id)))
            .map(|(name, id)| (name.clone(), format!("{name}.restored-{id}")))
            .collect();
        let name_of = |scope: &String| renamed.get(scope).unwrap_or(scope).clone();

        let contexts =
            newer.contexts.iter().map(|name| (Key::Context(name.clone()), record::context_value(name)));
        let configs = (newer.configs.iter()).map(|(scope, config)| {
            (Key::Config(name_of(scope)), record::scoped_value(&name_of(scope), &**config))
        });
        let modes = newer.modes.iter().map(|(scope, mode)| {
            (
                Key::Mode(name_of(scope)),
                record::scoped_value(&name_of(scope), &ModeValue { mode: mode.clone() }),
            )
        });
        let settings = contexts.chain(configs).chain(modes).filter(|(key, _)| !restored.has_value(key));
        records.extend(settings.map(|(key, value)| put(&key, value)));

        // In the order of the log, so that a reference precedes its users.
        let mut versions: Vec<_> = newer.subjects.values().flatten().collect();
        versions.sort_by_key(|version| version.offset);
        for new in versions {
            let name = name_of(&new.subject);
            let version = match restored.stored(&name, new.number) {
                None => moved(new, name, &renamed),
                Some(old) if new.deleted && !old.deleted => Version { deleted: true, ..Version::clone(old) },
                Some(_) => continue,
            };
            records.push(put(&Key::Schema(version.subject.clone(), version.number), version.value()));
        }

        let mut highest = BTreeMap::from([(ANY_CONTEXT.to_owned(), 0)]);
        for (context, ids) in restored.ids.iter().chain(&newer.ids) {
            highest.insert(context.clone(), ids.highest.max(restored.highest_id(context)));
        }
        highest.values_mut().for_each(|id| *id = id.saturating_add(skipped).max(least));
        let reserved_id = highest[ANY_CONTEXT].max(highest.get(DEFAULT_CONTEXT).copied().unwrap_or(0));
        let reserve =
            |(context, id)| put(&Key::HighestId(context), json::to_text(&IdValue { id }).into_bytes());
        records.extend(highest.into_iter().map(reserve));
        Merged { records, renamed, reserved_id }
    }
}

/// Returns a version under this subject, with references to the new names.
fn moved(version: &Version, subject: String, renamed: &BTreeMap<String, String>) -> Version {
    let mut definition = Definition::clone(&version.definition);
    for reference in &mut definition.references {
        if let Some(name) = renamed.get(&subject::relative_to(&version.subject, &reference.subject)) {
            // Without a context, it would be in that of the referring subject.
            let is_relative = subject::relative_to(&subject, name) == *name;
            reference.subject = if is_relative { name.clone() } else { format!(":{DEFAULT_CONTEXT}:{name}") };
        }
    }
    let is_unchanged = subject == version.subject && definition == *version.definition;
    let original = version.original.clone().filter(|_| is_unchanged);
    Version { subject, definition: definition.into(), original, ..version.clone() }
}
