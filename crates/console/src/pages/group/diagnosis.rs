//! Why a group's consumers are idle. It decides from facts alone.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::query::groups::{GroupInfo, GroupPosition, MemberRow, total_lag};
use crate::query::transactions::TransactionRow;
use crate::ui::Tone;
use crate::ui::format::{count, duration, some};
use klamm_activity::positions::STUCK_SUSPICION_MS;
use klamm_activity::{Client, GroupEvent, Refusal};
use klamm_base::types::{Offset, TimestampMs, TopicPartition};

/// Age up to which a refusal or a throttle explains the present.
const CURRENT_MS: i64 = 60_000;
/// Departures and returns that are a loop, and the time for them: several times the default `max.poll.interval.ms`.
const LOOP_ROUNDS: usize = 3;
const LOOP_MS: i64 = 30 * 60_000;
/// Findings of one kind.
const FINDINGS_MAX: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct GroupFinding {
    pub(super) kind: &'static str,
    pub(super) severity: Tone,
    pub(super) title: String,
    pub(super) cause: String,
    pub(super) fix: String,
}

/// A subscribed topic that does not exist or has never had a record.
#[derive(Clone, Debug, Default)]
pub(super) struct SuspectTopic {
    pub(super) topic: String,
    pub(super) exists: bool,
    /// A topic with a similar name.
    pub(super) meant: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct DiagnosisInputs<'a> {
    pub(super) now_ms: TimestampMs,
    /// `None` if there is no such group.
    pub(super) group: Option<&'a GroupInfo>,
    pub(super) members: &'a [MemberRow],
    pub(super) positions: &'a [GroupPosition],
    /// Last stable offsets that are below the high watermark.
    pub(super) stable: BTreeMap<TopicPartition, Offset>,
    /// The oldest first.
    pub(super) events: &'a [GroupEvent],
    pub(super) transactions: Vec<TransactionRow>,
    pub(super) suspect_topics: Vec<SuspectTopic>,
    pub(super) clients: Vec<&'a Client>,
    /// Those of this group or of its members, the latest first.
    pub(super) refusals: Vec<&'a Refusal>,
}

fn finding(kind: &'static str, severity: Tone, title: &str, cause: String, fix: &str) -> GroupFinding {
    GroupFinding { kind, severity, title: title.to_owned(), cause, fix: fix.to_owned() }
}

fn partitions<'a>(positions: impl IntoIterator<Item = &'a GroupPosition>) -> String {
    some(positions.into_iter().map(GroupPosition::key), 4)
}

impl DiagnosisInputs<'_> {
    /// The most severe first.
    pub(super) fn findings(&self) -> Vec<GroupFinding> {
        let mut findings: Vec<_> = self.refused().take(FINDINGS_MAX).collect();
        findings.extend(self.misspelled().take(FINDINGS_MAX).chain(self.throttled().take(FINDINGS_MAX)));
        findings.extend(self.rebalance_loop());
        if let Some(group) = self.group.filter(|group| group.consumes()) {
            findings.extend(self.blocked().take(FINDINGS_MAX).chain(self.of_logs()));
            let is_explained = !findings.is_empty();
            findings.extend(self.stuck());
            findings.extend(self.of_members(group).into_iter().chain(self.of_progress(is_explained)));
        } else if self.group.is_none() {
            findings.extend(self.stuck());
        }
        findings.sort_by_key(|finding| finding.severity);
        findings
    }

    fn rebalance_loop(&self) -> Option<GroupFinding> {
        // A round is a departure that a join follows.
        let mut rounds = Vec::new();
        let mut departure = None;
        for event in self.events.iter().filter(|event| self.now_ms - event.at_ms < LOOP_MS) {
            match event.event.as_str() {
                "Member left" | "Member expelled" => departure = Some(event),
                "Member joined" => rounds.extend(departure.take()),
                _ => {}
            }
        }

        // In a rolling restart, each member leaves once, and in good order.
        let failures = rounds
            .iter()
            .filter(|event| event.event == "Member expelled" || event.cause.starts_with("it did not poll"));
        if rounds.len() < LOOP_ROUNDS
            || rounds.len() <= self.members.len() + 1 && failures.count() < LOOP_ROUNDS
        {
            return None;
        }

        let first = rounds.first()?;
        let last = departure.or(rounds.last().copied())?;
        let period_ms = (last.at_ms - first.at_ms) / i64::try_from(rounds.len() - 1).ok()?;
        if self.now_ms - last.at_ms > CURRENT_MS.max(2 * period_ms) {
            return None;
        }

        // A client chooses its reason, which must not appear as a command.
        let last_reason = if last.cause.is_empty() {
            String::new()
        } else {
            format!(" The last reason: {:?}.", last.cause.replace('`', "'"))
        };
        let cause = format!(
            "Members have left and joined {} in {}. Each rebalance interrupts the work, and uncommitted records are delivered again.{last_reason}",
            count(rounds.len(), "time"),
            duration(self.now_ms - first.at_ms),
        );
        let fix = "If the records of one poll take longer than `max.poll.interval.ms`, raise that or poll fewer records. \
                   Otherwise look for crashes, restarts and pauses beyond `session.timeout.ms` in the consumers' logs.";
        Some(finding("rebalance_loop", Tone::Warning, "Rebalancing repeatedly", cause, fix))
    }

    fn stuck(&self) -> Option<GroupFinding> {
        let mut places = Vec::new();
        for position in self.positions {
            let Some(row) = position.row.filter(|row| row.is_stuck(STUCK_SUSPICION_MS)) else { continue };
            places.push(match row.lag {
                Some(0) => {
                    format!(
                        "{} (records keep getting skipped or deleted, up to offset {})",
                        position.key(),
                        row.next
                    )
                }
                Some(lag) => {
                    format!("{} (up to {} from offset {})", position.key(), count(lag, "record"), row.next)
                }
                None => format!("{} (at offset {} or before)", position.key(), row.next),
            });
        }
        if places.is_empty() {
            return None;
        }

        let attempt = if self.members.is_empty() {
            "it has a consumer, which keeps restarting, or has dropped out of the group without disconnecting"
        } else {
            "a member is assigned"
        };
        let cause = format!("The group makes no progress in {}, although {attempt}.", some(places, 4));
        let fix = "Open the next record under Offsets, and look in the member's log: it may fail on that record, have paused \
                   the partition, or commit rarely or never. If you reset the offset past a record, the group \
                   never processes it.";
        Some(finding("stuck_partition", Tone::Warning, "A partition may be stuck", cause, fix))
    }

    fn refused(&self) -> impl Iterator<Item = GroupFinding> {
        let mut seen = BTreeSet::new();
        let is_of_missing_topic = |refusal: &Refusal| {
            self.suspect_topics
                .iter()
                .any(|suspect| Some(&suspect.topic) == refusal.topic.as_ref() && !suspect.exists)
        };
        let current = self.refusals.iter().filter(move |refusal| {
            let is_denied = refusal.error.ends_with("AUTHORIZATION_FAILED");
            // A client that is denied often gives up, so the denial stays the explanation for longer.
            let age_max_ms = if is_denied { 5 * CURRENT_MS } else { CURRENT_MS };
            self.now_ms - refusal.last_ms < age_max_ms
                && (is_denied || !is_of_missing_topic(refusal))
                && seen.insert((&refusal.error, &refusal.topic))
        });
        current.map(|refusal| {
            let (kind, title) = if refusal.error.ends_with("AUTHORIZATION_FAILED") {
                ("denied", "Denied by the ACLs".to_owned())
            } else {
                ("refused", format!("Refused with {}", refusal.error))
            };
            let cause = format!(
                "{} Last time: {} ago.",
                refusal.cause,
                duration((self.now_ms - refusal.last_ms).max(0))
            );
            finding(kind, Tone::Bad, &title, cause, &refusal.fix)
        })
    }

    fn misspelled(&self) -> impl Iterator<Item = GroupFinding> {
        self.suspect_topics.iter().filter_map(|SuspectTopic { topic, exists, meant }| {
            let (severity, title, state) = match (exists, meant) {
                (true, None) => return None,
                (true, Some(_)) => (
                    Tone::Warning,
                    "Topic may be misspelled",
                    "has never had a record, and may have been created by a consumer",
                ),
                (false, _) => (Tone::Bad, "Topic does not exist", "does not exist"),
            };
            let fix = match meant {
                Some(meant) => format!("Did you mean `{meant}`? Correct the subscription."),
                None => "Create the topic, or correct the subscription.".to_owned(),
            };
            Some(finding(
                "unknown_topic",
                severity,
                title,
                format!("The group subscribes to `{topic}`, which {state}."),
                &fix,
            ))
        })
    }

    fn throttled(&self) -> impl Iterator<Item = GroupFinding> {
        let members: BTreeSet<_> =
            self.members.iter().map(|member| (&member.client_id, &member.host)).collect();
        let own =
            self.clients.iter().filter(move |client| members.contains(&(&client.client_id, &client.host)));
        own.filter_map(|client| {
            let throttle = client
                .throttle
                .as_ref()
                .filter(|last| self.now_ms - last.at_ms < i64::from(last.time_ms) + CURRENT_MS / 4)?;
            let cause = format!(
                "Client `{}` at {} exceeds its quota `{}`, and was last delayed by {}.",
                client.client_id,
                client.host,
                throttle.quota,
                duration(throttle.time_ms.into())
            );
            let fix = "Raise or remove the quota of its user or client id with `klamm configs --alter`.";
            Some(finding("throttled", Tone::Warning, "Throttled by a quota", cause, fix))
        })
    }

    fn blocked(&self) -> impl Iterator<Item = GroupFinding> {
        self.positions.iter().filter_map(|position| {
            let (key, stable) = self.stable.get_key_value(&position.key())?;
            // The group has records left before the offset, or has passed it as it reads uncommitted records.
            let has_reached = match position.row {
                Some(row) => row.is_blocked && row.committed <= Some(*stable),
                None => position.committed_offset.is_none_or(|committed| committed == *stable),
            };
            if !has_reached {
                return None;
            }
            let holder = self.transactions.iter().find(|open| open.partitions.contains(&(position.topic.clone(), key.partition)));
            let age_ms = holder.map(|open| self.now_ms - open.started_ms);
            // Busy transactional producers nearly always have one open.
            if age_ms.is_some_and(|age_ms| (0..2_000).contains(&age_ms)) {
                return None;
            }
            let whose = holder.map_or(String::new(), |open| {
                format!(" It belongs to `{}`, and times out after {}.", open.transactional_id, duration(open.timeout_ms.into()))
            });
            let cause = format!(
                "Consumers with isolation.level=read_committed cannot read {key} beyond offset {}, where a transaction is open.{whose}",
                stable
            );
            let fix = "Let the producer commit or abort, or wait for the timeout. `klamm transactions` finds hanging transactions. Aborting one discards its records for these consumers.";
            Some(finding("open_transaction", Tone::Warning, "Blocked by an open transaction", cause, fix))
        })
    }

    fn of_logs(&self) -> Vec<GroupFinding> {
        let mut findings = Vec::new();

        let offline = partitions(self.positions.iter().filter(|position| position.end_offset.is_none()));
        if !offline.is_empty() {
            let cause = format!("No leader responds for {offline}.");
            let fix = "Start a node that has an in-sync replica.";
            findings.push(finding("no_leader", Tone::Bad, "Partitions are unavailable", cause, fix));
        }

        let out_of_range = partitions(self.positions.iter().filter(|position| {
            match (position.committed_offset, position.start_offset, position.end_offset) {
                (Some(committed), Some(start), Some(end)) => committed < start || committed > end,
                _ => false,
            }
        }));
        if !out_of_range.is_empty() {
            let cause = format!(
                "The committed offsets of {out_of_range} are outside of the log. A consumer that starts there uses auto.offset.reset."
            );
            let fix = "Reset the offsets to choose where it continues. The preview shows what would be skipped or processed again.";
            findings.push(finding("out_of_range", Tone::Warning, "Offsets are out of range", cause, fix));
        }
        findings
    }

    fn of_members(&self, group: &GroupInfo) -> Option<GroupFinding> {
        if self.members.is_empty() {
            let cause = "No consumer is a member of this group.".to_owned();
            return Some(finding("no_members", Tone::Info, "No members", cause, ""));
        }
        if group.state != "Stable" {
            let cause = format!(
                "The group is in state {}. Members may get no records until it is stable.",
                group.state
            );
            let fix =
                "If this lasts, look in the timeline for a member that keeps leaving or does not rejoin.";
            return Some(finding("rebalancing", Tone::Warning, "Rebalancing", cause, fix));
        }

        let idle: Vec<_> = self.members.iter().filter(|member| member.assignment.is_empty()).collect();
        let assigned: BTreeSet<_> = self.members.iter().flat_map(MemberRow::partitions).collect();
        if idle.is_empty() || assigned.is_empty() && self.suspect_topics.iter().any(|topic| !topic.exists) {
            return None;
        }

        let cause = format!(
            "{} share {}, which leaves none for {}.",
            count(self.members.len(), "member"),
            count(assigned.len(), "partition"),
            some(idle.iter().map(|member| format!("`{}`", member.client_id)), 4)
        );
        let fix = if assigned.len() < self.members.len() && !assigned.is_empty() {
            "Run fewer consumers, or keep the idle ones as standbys. Adding partitions cannot be undone, and moves keys to other partitions, which breaks their order."
        } else {
            "Check that their subscriptions match existing topics, and the group's assignor."
        };
        Some(finding("no_partition", Tone::Warning, "No partition left", cause, fix))
    }

    fn of_progress(&self, is_explained: bool) -> Option<GroupFinding> {
        if self.positions.is_empty() || self.members.is_empty() || is_explained {
            return None;
        }

        let is_read = |position: &GroupPosition| {
            position.lag == Some(0) && position.committed_offset.is_some()
                || position.end_offset.is_some() && position.start_offset == position.end_offset
        };
        let unread: Vec<_> = self.positions.iter().filter(|position| !is_read(position)).collect();
        let is_share = self.group.is_some_and(GroupInfo::is_share);

        if unread.is_empty() {
            // It has got to the end by skipping records.
            if self.stuck().is_some() {
                return None;
            }

            let ends_with_markers = self.positions.iter().any(|position| {
                position.start_offset < position.end_offset && position.committed_offset < position.end_offset
            });
            let markers = if ends_with_markers && !is_share {
                " Kafka's tools count the transaction markers and aborted records that follow as lag."
            } else {
                ""
            };
            let cause = format!("The group has consumed every record, and waits for new ones.{markers}");
            return Some(finding("at_end", Tone::Good, "At the end", cause, ""));
        }

        if let Some(lag) = total_lag(unread.iter().copied())
            && lag > 0
        {
            let cause = format!(
                "{} in {} are not committed yet, and the brokers know of nothing that holds them back.",
                count(lag, "record"),
                partitions(unread.into_iter().filter(|position| position.lag > Some(0)))
            );
            let fix = "If the lag does not fall, check that the consumers poll, are not paused, and commit.";
            return Some(finding("behind", Tone::Info, "Records are waiting", cause, fix));
        }

        let cause = format!(
            "The group has no offset in {}. Its members have started at the end, which is the default, or have not committed their first record.",
            partitions(unread)
        );
        let key = if is_share { "the group's share.auto.offset.reset" } else { "auto.offset.reset" };
        let fix = format!(
            "If {key} is earliest, check that the members get past that record, and commit. Otherwise they skip the older records, unless you reset the offsets."
        );
        Some(finding("no_commit", Tone::Info, "Nothing committed yet", cause, &fix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_activity::Throttle;
    use klamm_activity::positions::PartitionLag;

    fn member(partitions: &[i32]) -> MemberRow {
        let assignment = (!partitions.is_empty())
            .then(|| ("orders".to_owned(), partitions.to_vec()))
            .into_iter()
            .collect();
        MemberRow {
            client_id: "app".to_owned(),
            host: "10.0.0.1".to_owned(),
            assignment,
            ..MemberRow::default()
        }
    }

    fn position(committed_offset: Option<Offset>) -> GroupPosition {
        let lag = committed_offset.map(|offset| 10 - offset.max(2));
        GroupPosition {
            topic: "orders".to_owned(),
            partition: 0,
            committed_offset,
            start_offset: Some(2),
            end_offset: Some(10),
            lag,
            ..GroupPosition::default()
        }
    }

    /// The findings for a partition that the coordinator has reported.
    fn kinds_of_row(row: PartitionLag, stable: Option<Offset>) -> Vec<&'static str> {
        let group =
            GroupInfo { kind: "consumer".to_owned(), state: "Stable".to_owned(), ..GroupInfo::default() };
        let positions = [GroupPosition { lag: row.lag, row: Some(row), ..position(row.committed) }];
        let facts = DiagnosisInputs {
            group: Some(&group),
            members: &[member(&[0])],
            positions: &positions,
            stable: stable.map(|offset| (positions[0].key(), offset)).into_iter().collect(),
            ..DiagnosisInputs::default()
        };
        facts.findings().into_iter().map(|finding| finding.kind).collect()
    }

    fn kinds(
        members: &[MemberRow],
        committed: Option<Offset>,
        change: impl for<'a> FnOnce(DiagnosisInputs<'a>) -> DiagnosisInputs<'a>,
    ) -> Vec<&'static str> {
        let group =
            GroupInfo { kind: "consumer".to_owned(), state: "Stable".to_owned(), ..GroupInfo::default() };
        let positions = [position(committed)];
        let facts = change(DiagnosisInputs {
            now_ms: 1_000_000,
            group: Some(&group),
            members,
            positions: &positions,
            ..DiagnosisInputs::default()
        });
        facts.findings().into_iter().map(|finding| finding.kind).collect()
    }

    #[test]
    fn members_and_offsets_explain_a_group() {
        let one = [member(&[0])];
        assert_eq!(kinds(&[], Some(5), |facts| facts), ["no_members"]);
        assert_eq!(kinds(&one, Some(10), |facts| facts), ["at_end"]);
        assert_eq!(kinds(&one, Some(9), |facts| facts), ["behind"]);
        assert_eq!(kinds(&one, None, |facts| facts), ["no_commit"]);
        assert_eq!(kinds(&one, Some(1), |facts| facts), ["out_of_range"]);
        assert_eq!(kinds(&[member(&[0]), member(&[])], Some(10), |facts| facts), ["no_partition", "at_end"]);
    }

    #[test]
    fn an_open_transaction_blocks_only_a_group_that_has_reached_it() {
        let blocked = |committed| {
            kinds(&[member(&[0])], committed, |facts| DiagnosisInputs {
                stable: [(position(None).key(), 6)].into(),
                ..facts
            })
        };
        assert_eq!([blocked(Some(6)), blocked(None)], [["open_transaction"]; 2]);
        for (committed, expected) in [(5, "open_transaction"), (7, "behind")] {
            let row = PartitionLag {
                committed: Some(committed),
                lag: Some(3),
                is_blocked: true,
                ..PartitionLag::default()
            };
            assert_eq!(kinds_of_row(row, Some(6)), [expected]);
        }
        assert_eq!([blocked(Some(4)), blocked(Some(10))], [["behind"], ["at_end"]]);
    }

    #[test]
    fn old_throttles_and_those_of_others_explain_nothing() {
        let throttled = |client_id: &str, at_ms| {
            let throttle = Some(Throttle { at_ms, time_ms: 500, quota: "consumer_byte_rate".to_owned() });
            let client = Client {
                client_id: client_id.to_owned(),
                host: "10.0.0.1".to_owned(),
                throttle,
                ..Client::default()
            };
            let members = [member(&[0])];
            DiagnosisInputs {
                now_ms: 1_000_000,
                members: &members,
                clients: vec![&client],
                ..DiagnosisInputs::default()
            }
            .findings()
            .len()
        };
        assert_eq!(
            [throttled("app", 999_000), throttled("app", 900_000), throttled("other", 999_000)],
            [1, 0, 0]
        );
    }

    #[test]
    fn a_missing_topic_is_not_reported_as_a_lack_of_partitions() {
        let doubts =
            vec![SuspectTopic { topic: "oders".to_owned(), exists: false, meant: Some("orders".to_owned()) }];
        assert_eq!(
            kinds(&[member(&[])], None, |facts| DiagnosisInputs {
                suspect_topics: doubts,
                positions: &[],
                ..facts
            }),
            ["unknown_topic"]
        );
    }

    #[test]
    fn a_loop_is_neither_a_rolling_restart_nor_long_over() {
        let loops = |departure: &str, rounds: i64, members: usize, quiet_ms: i64| {
            let events = (1..=rounds).flat_map(|round| {
                [departure, "Member joined"].map(|name| GroupEvent {
                    at_ms: round * 300_000,
                    event: name.to_owned(),
                    ..GroupEvent::default()
                })
            });
            let (events, members) = (Vec::from_iter(events), vec![member(&[0]); members]);
            let facts = DiagnosisInputs {
                now_ms: rounds * 300_000 + quiet_ms,
                members: &members,
                events: &events,
                ..DiagnosisInputs::default()
            };
            facts.findings().iter().any(|finding| finding.kind == "rebalance_loop")
        };
        assert!(
            loops("Member left", 3, 1, 290_000)
                && loops("Member left", 3, 0, 0)
                && loops("Member expelled", 3, 9, 0)
        );
        assert!(
            !loops("Member left", 2, 1, 0)
                && !loops("Member left", 5, 5, 0)
                && !loops("Member left", 3, 1, 700_000)
        );
    }

    #[test]
    fn the_table_of_positions_decides_between_done_behind_and_stuck() {
        for (committed, lag, waited_ms, expected) in [
            (Some(9), 0, None, vec!["at_end"]),
            (Some(9), 0, Some(60_000), vec!["stuck_partition"]),
            (None, 0, None, vec!["no_commit"]),
            (None, 5, Some(59_999), vec!["behind"]),
            (None, 5, Some(60_000), vec!["stuck_partition", "behind"]),
            (Some(5), 5, Some(60_000), vec!["stuck_partition", "behind"]),
            (Some(1), 8, Some(60_000), vec!["out_of_range", "stuck_partition"]),
        ] {
            let row = PartitionLag { committed, lag: Some(lag), waited_ms, ..PartitionLag::default() };
            assert_eq!(kinds_of_row(row, None), expected, "{row:?}");
        }
    }
}
