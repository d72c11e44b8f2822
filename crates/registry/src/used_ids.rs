//! Reserves schema ids in a registry that has lost its latest records.

use std::collections::BTreeMap;

use crate::json;
use crate::record::{self, IdValue, Key, Record};
use crate::subject::{self, ANY_CONTEXT, DEFAULT_CONTEXT};

/// The highest id of each context in the records of `_schemas`.
#[derive(Debug, Default)]
pub struct UsedIds(BTreeMap<String, i32>);

impl UsedIds {
    pub fn add(&mut self, key: &[u8], value: Option<&[u8]>) {
        let context = match Key::decode(key) {
            Ok(Key::Schema(subject, _)) => subject::context(&subject).to_owned(),
            Ok(Key::HighestId(context)) => context,
            Ok(_) | Err(_) => return,
        };
        if let Some(Ok(IdValue { id })) = value.map(|value| record::read("value", value)) {
            let highest = self.0.entry(context).or_default();
            *highest = id.max(*highest);
        }
    }

    /// Returns the records after which each context skips this many ids, and any context gives only ids above `least`, with the
    /// highest reserved id of the default context.
    pub fn reserve(mut self, skipped: i32, least: i32) -> (i32, Vec<Record>) {
        self.0.entry(ANY_CONTEXT.to_owned()).or_default();
        self.0.values_mut().for_each(|id| *id = id.saturating_add(skipped).max(least));
        let highest =
            [ANY_CONTEXT, DEFAULT_CONTEXT].iter().filter_map(|context| self.0.get(*context)).max().copied();
        let record = |(context, id)| Record {
            key: Key::HighestId(context).encode(),
            value: Some(json::to_text(&IdValue { id }).into_bytes()),
        };
        (highest.unwrap_or(least), self.0.into_iter().map(record).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_context_skips_ids_and_unknown_ones_begin_above_the_least() {
        let mut used = UsedIds::default();
        for (subject, id) in [("a", 7), ("b", 3), (":.imported:a", 5_000)] {
            let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
            used.add(key.as_bytes(), Some(format!(r#"{{"id":{id}}}"#).as_bytes()));
        }
        let (highest, records) = used.reserve(100, 105);
        let mut again = UsedIds::default();
        records.iter().for_each(|record| again.add(&record.key, record.value.as_deref()));
        let ids = Vec::from_iter(again.0.into_values());
        assert_eq!((highest, ids), (107, vec![105, 107, 5_100]));
    }
}
