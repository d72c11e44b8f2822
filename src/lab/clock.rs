//! The clock of a cluster: it stands still, goes on or is set forward, and says what happened on the way.

use std::collections::BTreeMap;

use super::cluster::VirtualCluster;
use crate::coordinator::group::any_group::GroupFilter;
use crate::coordinator::transaction::core::TransactionFilter;
use crate::types::TimestampMs;
use crate::types::datetime::{format_iso, parse_date_time, parse_duration_ms};

/// Change of a clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockChange {
    Stop,
    Go,
    /// Members of groups keep their places unless their sessions expire, too.
    Forward {
        by_ms: i64,
        sessions_expire: bool,
    },
    To {
        at_ms: TimestampMs,
        sessions_expire: bool,
    },
}

/// Facts that a jump can change.
#[derive(Default)]
struct Facts {
    /// First offsets of all partitions, added up for each topic.
    starts: BTreeMap<String, i64>,
    /// Members of groups.
    groups: BTreeMap<String, usize>,
    /// Open transactions.
    transactions: Vec<String>,
}

impl ClockChange {
    /// Reads a change such as `forward 7d`.
    ///
    /// # Errors
    /// A sentence that lists those that exist.
    pub fn parse(text: &str) -> Result<Self, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let (words, sessions_expire) = match words.as_slice() {
            [words @ .., "sessions=expire"] => (words, true),
            words => (words, false),
        };
        match *words {
            ["stop"] if !sessions_expire => Ok(Self::Stop),
            ["go"] if !sessions_expire => Ok(Self::Go),
            ["forward", by] => Ok(Self::Forward { by_ms: parse_duration_ms(by)?, sessions_expire }),
            ["to", at] => {
                let at_ms = parse_date_time(at)
                    .ok_or_else(|| format!("{at} is no time: write it as 2027-01-31T12:00:00Z"))?;
                Ok(Self::To { at_ms, sessions_expire })
            }
            _ => Err(format!(
                "{text:?} does nothing to a clock: write 'stop', 'go', 'forward 7d' or 'to 2027-01-31T12:00:00Z', the last two also with \
                 'sessions=expire'"
            )),
        }
    }
}

impl VirtualCluster {
    /// Present time in the notation of ISO 8601 and as milliseconds since the Unix epoch.
    pub(super) fn now(&self) -> (String, TimestampMs) {
        let now_ms = self.clock.now_ms();
        (format_iso(now_ms), now_ms)
    }

    /// Changes the clock, and returns what happened by that.
    pub(super) async fn change_clock(&self, change: ClockChange) -> Result<Vec<String>, String> {
        let (by_ms, sessions_expire) = match change {
            ClockChange::Stop | ClockChange::Go => {
                self.clock.set_running(change == ClockChange::Go);
                return Ok(Vec::new());
            }
            ClockChange::Forward { by_ms, sessions_expire } => (by_ms, sessions_expire),
            ClockChange::To { at_ms, sessions_expire } => (at_ms - self.clock.now_ms(), sessions_expire),
        };
        if by_ms < 0 {
            return Err(format!("it is {} already, and a clock does not go back: use reset", self.now().0));
        }
        let before = self.facts().await;
        self.clock.forward(by_ms, !sessions_expire).await;
        Ok(before.changes(&self.facts().await))
    }

    async fn facts(&self) -> Facts {
        let mut facts = Facts::default();
        for broker in self.running().await {
            for partition in broker.logs.all().iter().filter(|partition| partition.is_leader()) {
                *facts.starts.entry(partition.topic().to_string()).or_default() +=
                    partition.offsets().log_start;
            }
            let groups = broker.groups.list(GroupFilter::default()).await.unwrap_or_default();
            facts.groups.extend(groups.into_iter().map(|group| (group.group_id.to_string(), group.members)));
            let open =
                TransactionFilter { states: vec!["Ongoing".to_owned()], ..TransactionFilter::default() };
            let open = broker.transactions.list(open).await.unwrap_or_default();
            facts.transactions.extend(open.into_iter().map(|open| open.transactional_id.to_string()));
        }
        facts
    }
}

fn counted(count: i64, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

impl Facts {
    fn changes(&self, after: &Self) -> Vec<String> {
        let removed = self.starts.iter().filter_map(|(topic, start)| {
            let count = after.starts.get(topic).map_or(0, |now| now - start);
            (count > 0).then(|| format!("{} removed from topic {topic}", counted(count, "record")))
        });
        let left = self.groups.iter().filter_map(|(group, members)| match after.groups.get(group) {
            None => Some(format!("group {group} removed with its offsets")),
            Some(now) if now < members => {
                let gone = i64::try_from(members - now).unwrap_or(i64::MAX);
                Some(format!("{} removed from group {group}", counted(gone, "member")))
            }
            Some(_) => None,
        });
        let ended = self.transactions.iter().filter(|id| !after.transactions.contains(id));
        removed.chain(left).chain(ended.map(|id| format!("transaction {id} aborted"))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_read_or_explained() {
        let week = ClockChange::Forward { by_ms: 604_800_000, sessions_expire: false };
        assert_eq!(ClockChange::parse(" forward  7d"), Ok(week));
        let later = ClockChange::To { at_ms: 86_400_000, sessions_expire: true };
        assert_eq!(ClockChange::parse("to 1970-01-02T00:00:00Z sessions=expire"), Ok(later));
        for text in ["", "forward", "forward 7", "back 1d", "to tomorrow", "stop sessions=expire"] {
            assert!(ClockChange::parse(text).is_err(), "{text}");
        }
    }
}
