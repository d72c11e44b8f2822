//! The mistaken deletion of topics, and their return with `klamm restore --topic`.

use std::collections::BTreeMap;

use integration::cluster::Cluster;
use integration::cluster::client::committed;
use integration::committed::{Text, read_all};

use super::client::insist;
use super::life::{Life, ORDERS, note, within};
use super::model::{Checked, Topic, ensure, group};

pub const PRESERVE: &str = "klamm.log.preserve.ms";

/// How the deleted topics are restored.
#[derive(Clone, Copy)]
pub struct Undo {
    /// The topics get other names, and are deleted again. Otherwise tiered storage would have successors of them.
    pub is_temporary: bool,
    /// Tiered storage may have erased records that retention has deleted since the backup.
    pub may_lack_segments: bool,
    /// Number of records of [`ORDERS`] that the backup must have.
    pub orders: u64,
}

impl Undo {
    fn name_of(self, topic: &str) -> String {
        if self.is_temporary { format!("restored-{topic}") } else { topic.to_owned() }
    }
}

fn read(cluster: &mut Cluster, topic: &str) -> Vec<Text> {
    within(cluster, topic, |cluster| Ok(read_all(&mut cluster.routes(), topic).ok_or("a failed read")?))
}

/// The keys and values of a partition. A restore changes the offsets.
fn entries(records: &[Text], partition: i32) -> Vec<(&str, &str)> {
    let records = records.iter().filter(|record| record.partition == partition);
    records.map(|record| (record.key.as_str(), record.value.as_str())).collect()
}

/// The last value of each key that has no tombstone.
fn latest<'a>(entries: &[(&'a str, &'a str)]) -> BTreeMap<&'a str, &'a str> {
    let mut values: BTreeMap<_, _> = entries.iter().copied().collect();
    values.retain(|_, value| !value.is_empty());
    values
}

/// Compares a topic of the model, which got no records after the backup. Retention and compaction went on.
fn compare(topic: &Topic, deleted: &[Text], restored: &[Text]) -> Checked {
    for (partition, records) in (0..).zip(&topic.partitions) {
        let before = entries(deleted, partition);
        let after = entries(restored, partition);
        if topic.is_compacted() {
            ensure(latest(&before) == latest(&after), || format!("partition {partition} has other values"))?;
            continue;
        }

        let first = deleted.iter().find(|record| record.partition == partition);
        let start = first.map_or(records.end(), |record| record.offset);
        let expired = usize::try_from(start - records.deleted_to).unwrap_or(0);
        ensure(after.ends_with(&before) && after.len() <= before.len() + expired, || {
            format!(
                "partition {partition} had {} records from {start} on, and has {}",
                before.len(),
                after.len()
            )
        })?;
    }
    Ok(())
}

impl Life {
    /// Deletes the topics after their last backup, and restores them. The model keeps them as they are in the backup.
    pub fn delete_by_mistake(&self, cluster: &mut Cluster, backup_id: &str, undo: Undo) {
        let bootstrap = self.bootstrap(cluster);
        let names: Vec<_> = self.model.topics.keys().map(String::as_str).chain([ORDERS]).collect();
        note("MistakenDeletion", names.join(", "));
        insist(&format!("configs --alter --broker-defaults --add-config {PRESERVE}=259200000"), &bootstrap);

        let mut deleted = BTreeMap::new();
        for name in names {
            if self.model.topics.get(name).is_none_or(|topic| !topic.is_lost) {
                deleted.insert(name, read(cluster, name));
            }
            insist(&format!("topics --delete --if-exists --topic {name}"), &bootstrap);
        }

        let saved = Vec::from_iter(deleted.keys().copied()).join(",");
        let targets = Vec::from_iter(deleted.keys().map(|name| undo.name_of(name))).join(",");
        // The other backup may have earlier topics of these names.
        let mut command = format!("restore backups --id {backup_id} --topic {saved}");
        if undo.is_temporary {
            command += &format!(" --as {targets}");
        }
        if undo.may_lack_segments {
            command += " --allow-incomplete";
        }
        note("RestoreTopics", &targets);
        insist(&command, &bootstrap);

        for (name, records) in &deleted {
            let target = undo.name_of(name);
            within(cluster, &format!("the restored topic {target}"), |cluster| {
                let restored = read_all(&mut cluster.routes(), &target).ok_or("a failed read")?;
                match self.model.topics.get(*name) {
                    Some(topic) => compare(topic, records, &restored),
                    None => self.compare_orders(cluster, undo, records, &restored),
                }
            });
        }
        if undo.is_temporary {
            insist(&format!("topics --delete --if-exists --topic {targets}"), &bootstrap);
        }
    }

    /// Compares the topic of the continuous load, which went on after the backup, and the positions of its groups.
    fn compare_orders(&self, cluster: &Cluster, undo: Undo, deleted: &[Text], restored: &[Text]) -> Checked {
        ensure(restored.len() as u64 >= undo.orders, || {
            format!("{} of {} records are back", restored.len(), undo.orders)
        })?;
        for partition in 0..=deleted.last().map_or(0, |record| record.partition) {
            ensure(entries(deleted, partition).starts_with(&entries(restored, partition)), || {
                format!("partition {partition} has other records")
            })?;
        }

        for (index, _) in (0..).zip(&self.model.groups) {
            let name = group(index);
            let found = committed(&mut cluster.routes().coordinator(&name)?, &name, &undo.name_of(ORDERS))?;
            let read_before = deleted.iter().filter(|record| record.partition == 0 && record.offset < index);
            let expected = (i64::try_from(read_before.count())?, index.to_string());
            ensure(found == Some(expected), || format!("{name} has committed {found:?}"))?;
        }
        Ok(())
    }
}
