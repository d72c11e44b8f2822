//! Resets a group's offsets in two steps: a preview, and a request that sets exactly the previewed offsets.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;
use serde_json::json;

use super::delete::{stored_offsets, target};
use super::{absent, commits_of, find};
use crate::confirmation;
use crate::error::{Error, Result};
use crate::form::{FormData, group_path};
use crate::query::groups::{GroupInfo, GroupPosition, Logs};
use crate::query::topics;
use crate::ui::format::{clipped, count, number, optional};
use crate::ui::layout::{DoneNotice, NavSection};
use crate::ui::{self, Tone};
use crate::visit::Visit;
use klamm_base::error::ErrorCode;
use klamm_base::types::{Offset, TimestampMs, TopicPartition};
use klamm_client::groups::share::alter_offsets;
use klamm_client::groups::{CommittedPosition, Committer, commit};
use klamm_security::acl::Operation;

const TARGETS: [(&str, &str); 5] = [
    ("earliest", "Earliest"),
    ("latest", "Latest"),
    ("time", "A time or age"),
    ("offset", "An offset"),
    ("shift", "Shift by a number"),
];
const ROWS_SHOWN: usize = 200;

#[derive(Clone, Copy, Debug)]
enum OffsetResetTarget {
    Earliest,
    Latest,
    Time(TimestampMs),
    Offset(Offset),
    Shift(i64),
}

impl OffsetResetTarget {
    fn parse(form: &FormData, now_ms: TimestampMs) -> Result<Self> {
        let to = form.choice("to", &TARGETS.map(|(name, _)| name))?;
        let has_value = form.get("value").is_some();

        let target = match to {
            "earliest" => (!has_value).then_some(Self::Earliest),
            "latest" => (!has_value).then_some(Self::Latest),
            "time" => form.time("value", now_ms)?.map(Self::Time),
            "offset" => form.number("value")?.map(Self::Offset),
            _ => form.number("value")?.map(Self::Shift),
        };
        target.ok_or_else(|| {
            Error::invalid(format!(
                "value: a reset to {to} {} one.",
                if has_value { "does not take" } else { "needs" }
            ))
        })
    }

    /// `at_time` is the result of ListOffsets for the time.
    fn change(self, position: GroupPosition, at_time: Option<Offset>) -> Result<OffsetChange> {
        let unavailable = || Error::unavailable(format!("{} has no leader that responds.", position.key()));
        let (start, end) = position.start_offset.zip(position.end_offset).ok_or_else(unavailable)?;
        let end = end.max(start);
        let requested_offset = match self {
            Self::Earliest => start,
            Self::Latest => end,
            Self::Time(_) => {
                Some(at_time.ok_or_else(unavailable)?).filter(|offset| *offset >= 0).unwrap_or(end)
            }
            Self::Offset(offset) => offset,
            Self::Shift(by) => (position.committed_offset)
                .ok_or_else(|| {
                    Error::invalid(format!("{} has no committed offset to shift.", position.key()))
                })?
                .saturating_add(by),
        };
        let new_offset = requested_offset.clamp(start, end);
        let moved = position.committed_offset.map(|offset| new_offset - offset.clamp(start, end));
        Ok(OffsetChange { position, new_offset, moved })
    }
}

#[derive(Debug, Serialize)]
struct OffsetChange {
    #[serde(flatten)]
    position: GroupPosition,
    new_offset: Offset,
    /// Records that are skipped, or read again if it is negative; `None` without a commit.
    moved: Option<i64>,
}

#[derive(Default, Serialize)]
struct Preview {
    changes: Vec<OffsetChange>,
    /// The parameter of the request that applies the changes.
    offsets: String,
    /// The parameter that makes this request fail if the group's offsets have moved meanwhile.
    seen: String,
}

/// Writes offsets as `orders:0=5,1=7 payments:0=3`.
fn write_offsets(changes: &[OffsetChange]) -> String {
    let topics = changes.chunk_by(|left, right| left.position.topic == right.position.topic).map(|changes| {
        let offsets =
            changes.iter().map(|change| format!("{}={}", change.position.partition, change.new_offset));
        format!("{}:{}", changes[0].position.topic, offsets.collect::<Vec<_>>().join(","))
    });
    topics.collect::<Vec<_>>().join(" ")
}

fn parse_offsets(text: &str) -> Option<BTreeMap<TopicPartition, CommittedPosition>> {
    let mut plan = BTreeMap::new();
    for (topic, offsets) in
        text.split_whitespace().map(|part| part.split_once(':')).collect::<Option<Vec<_>>>()?
    {
        let topic: std::sync::Arc<str> = topic.into();
        for (partition, offset) in
            offsets.split(',').map(|pair| pair.split_once('=')).collect::<Option<Vec<_>>>()?
        {
            let key =
                TopicPartition { topic: std::sync::Arc::clone(&topic), partition: partition.parse().ok()? };
            let offset = offset.parse().ok().filter(|offset| *offset >= 0)?;
            plan.insert(key, CommittedPosition { offset, leader_epoch: None }).is_none().then_some(())?;
        }
    }
    (!plan.is_empty()).then_some(plan)
}

async fn plan(visit: &Visit, group: &GroupInfo) -> Result<Preview> {
    let form = &visit.form;
    let target = OffsetResetTarget::parse(form, visit.now_ms())?;
    let partition = form.number::<i32>("partition")?;
    let commits = commits_of(visit, Some(group))
        .await
        .ok_or_else(|| Error::unavailable("Cannot get the group's offsets. Try again."))?;

    let mut keys: Vec<TopicPartition> = match form.get("topic") {
        Some(name) => {
            let topic = topics::by_name(visit, name).await?;
            topic.partitions.iter().map(|partition| topic.key(partition.partition)).collect()
        }
        None => commits.keys().cloned().collect(),
    };
    keys.retain(|key| partition.is_none_or(|partition| key.partition == partition));
    if keys.is_empty() {
        return Err(Error::invalid(
            "No partition is selected. Name a topic, and one of its partitions or none.",
        ));
    }

    let logs = Logs::of(visit, keys.iter().map(|key| &*key.topic).collect()).await;
    let at_time = if let OffsetResetTarget::Time(at_ms) = target {
        topics::offsets_at(visit, &logs.0, at_ms, false).await
    } else {
        Default::default()
    };
    let changes = keys.iter().map(|key| {
        target.change(GroupPosition::new(key, commits.get(key), &logs), at_time.get(key).copied())
    });
    let changes = changes.collect::<Result<Vec<_>>>()?;

    let mut old = BTreeMap::new();
    let mut new = BTreeMap::new();
    for OffsetChange { position, new_offset, .. } in &changes {
        old.extend(position.committed_offset.map(|offset| (position.key(), offset)));
        new.insert(position.key(), CommittedPosition { offset: *new_offset, leader_epoch: None });
    }
    let seen = effect_of(visit, group, &old, &new).fingerprint();
    Ok(Preview { offsets: write_offsets(&changes), changes, seen })
}

fn effect_of(
    visit: &Visit,
    group: &GroupInfo,
    old: &BTreeMap<TopicPartition, Offset>,
    new: &BTreeMap<TopicPartition, CommittedPosition>,
) -> confirmation::PreviewedChange {
    let mut change = confirmation::PreviewedChange::new("Reset offsets", target(&group.id));
    change.needs(visit, Operation::Read, group.resource());
    for (key, committed) in new {
        let old = old.get(key).map_or("none".to_owned(), Offset::to_string);
        change.add(&format!("Offset in {key}"), &old, &committed.offset.to_string());
    }

    if group.state != "Empty" {
        change.add_note(HAS_MEMBERS.to_owned());
    }
    change
}

async fn resettable(visit: &Visit, id: &str) -> Result<GroupInfo> {
    let group = find(visit, id).await?.ok_or_else(|| absent(id))?;
    if group.consumes() {
        Ok(group)
    } else {
        Err(Error::invalid("This is not a group of consumers, so it has no offsets."))
    }
}

pub(crate) async fn preview(visit: &Visit, id: &str) -> Result<Response> {
    visit.form.only(&["topic", "partition", "to", "value"])?;
    let group = resettable(visit, id).await?;
    let preview = if visit.form.get("to").is_some() || visit.wants_json {
        plan(visit, &group).await
    } else {
        Ok(Preview::default())
    };
    match preview {
        Ok(preview) => Ok(visit
            .page(NavSection::Groups, "Reset offsets", &preview, || render(visit, &group, &preview, None))),
        Err(error) if visit.wants_json => Err(error),
        Err(error) => {
            let content = render(visit, &group, &Preview::default(), Some(&error.message));
            Ok(visit.html(error.status, NavSection::Groups, "Reset offsets", &content))
        }
    }
}

const HAS_MEMBERS: &str =
    "Offsets can be reset only while the group has no members. Stop its consumers first.";

pub(crate) async fn apply(visit: &Visit, id: &str) -> Result<Response> {
    confirmation::only(&visit.form, &["offsets"])?;
    let plan = parse_offsets(visit.form.text("offsets")).ok_or_else(|| {
        Error::invalid("offsets: expected the value from the preview, such as orders:0=5,1=7.")
    })?;

    let group = resettable(visit, id).await?;
    let old = stored_offsets(visit, &group).await?;
    if let Some(response) = effect_of(visit, &group, &old, &plan).review(visit)? {
        return Ok(response);
    }

    let applied = if group.is_share() {
        alter_offsets(&visit.cluster, id, &plan).await
    } else {
        commit(&visit.cluster, id, &Committer::without_member(), &plan).await
    };
    let Err(failure) = applied else {
        let summary = json!({"id": id, "partitions": plan.len()});
        return Ok(visit.finish(DoneNotice::OFFSETS_RESET, &group_path(id), summary));
    };

    let active_group_errors = [
        ErrorCode::UnknownMemberId,
        ErrorCode::IllegalGeneration,
        ErrorCode::RebalanceInProgress,
        ErrorCode::NonEmptyGroup,
    ];
    if failure.code().is_some_and(|code| active_group_errors.contains(&code)) {
        return Err(Error::new(StatusCode::CONFLICT, HAS_MEMBERS));
    }

    let error = Error::from(failure);
    let message =
        format!("{} Other partitions may have been reset: check the group's offsets.", error.message);
    Err(Error { message, ..error })
}

fn effect(moved: Option<i64>) -> String {
    match moved {
        None => "First offset".to_owned(),
        Some(0) => "Unchanged".to_owned(),
        Some(skipped @ 1..) => format!("{} skipped", number(skipped)),
        Some(again) => format!("{} again", number(-again)),
    }
}

fn render(
    visit: &Visit,
    group: &GroupInfo,
    Preview { changes, offsets, seen }: &Preview,
    failure: Option<&str>,
) -> Html {
    let path = group_path(&group.id);
    let records_moved = |sign: i64| {
        changes.iter().filter_map(|change| change.moved).map(|moved| (moved * sign).max(0)).sum::<i64>()
    };

    let rows = html! {
        @for OffsetChange { position, new_offset, moved } in changes.iter().take(ROWS_SHOWN) {
            tr {
                td.name { (position.topic) }
                td.number { (position.partition) }
                td.number { (optional(position.committed_offset, |offset| offset.to_string())) }
                td.number { b { (new_offset) } }
                td.number { (effect(*moved)) }
            }
        }
    };

    html! {
        (ui::heading(&[("/groups", "Groups"), (&path, &clipped(&group.id, 100))], "Reset offsets", &html! {}))
        @if group.state != "Empty" { (ui::callout(Tone::Warning, "The group has members", &html! { (HAS_MEMBERS) })) }
        form.card action={ (path) "/reset" } {
            div.body {
                (ui::failure(failure))
                div.toolbar {
                    (ui::field(&visit.form, "topic", "Topic", "All with offsets"))
                    (ui::field(&visit.form, "partition", "Partition", "All"))
                    (ui::select(&visit.form, "to", "Reset to", &TARGETS))
                    (ui::field(&visit.form, "value", "Time, offset or shift", "2h, 2026-01-31, -100"))
                    button { "Preview" }
                }
                small { "Times are in UTC unless they end in an offset, such as +01:00." }
            }
        }
        @if !changes.is_empty() {
            (ui::card("Preview", &html! {
                (ui::table("Preview", &["Topic", "#Partition", "#Current offset", "#New offset", "#Records"], &rows))
                form.pager method="post" action={ (path) "/reset" } {
                    span {
                        "In " (count(changes.len(), "partition")) ", "
                        @match (records_moved(-1), records_moved(1)) {
                            (0, 0) => "no record would be read again or skipped.",
                            (again, 0) => { "up to " (count(again, "record")) " would be read again." }
                            (0, skipped) => { "up to " (count(skipped, "record")) " would be skipped." }
                            (again, skipped) => { "up to " (count(again, "record")) " would be read again and " (number(skipped)) " skipped." }
                        }
                    }
                    (ui::hidden("offsets", offsets))
                    (ui::hidden("seen", seen))
                    @if !visit.console.is_read_only { button.primary { "Reset offsets" } }
                }
            }))
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    fn position(topic: &str, partition: i32) -> GroupPosition {
        GroupPosition {
            topic: topic.to_owned(),
            partition,
            committed_offset: Some(15),
            start_offset: Some(10),
            end_offset: Some(20),
            ..GroupPosition::default()
        }
    }

    #[test]
    fn new_offsets_stay_within_the_log() {
        let moved = |target: OffsetResetTarget, at_time| {
            target.change(position("a", 0), at_time).map(|change| (change.new_offset, change.moved)).ok()
        };
        assert_eq!(moved(OffsetResetTarget::Earliest, None), Some((10, Some(-5))));
        assert_eq!(moved(OffsetResetTarget::Offset(0), None), Some((10, Some(-5))));
        assert_eq!(moved(OffsetResetTarget::Shift(i64::MAX), None), Some((20, Some(5))));
        assert_eq!(moved(OffsetResetTarget::Time(1), Some(12)), Some((12, Some(-3))));
        assert_eq!(moved(OffsetResetTarget::Time(1), Some(-1)), Some((20, Some(5))));
        assert_eq!(moved(OffsetResetTarget::Time(1), None), None, "an unknown offset is not the end");
    }

    #[test]
    fn the_request_has_the_previewed_offsets() {
        let changes = [("a", 0), ("a", 1), ("b.c", 0)]
            .map(|(topic, id)| OffsetResetTarget::Latest.change(position(topic, id), None).unwrap());
        let text = write_offsets(&changes);
        assert_eq!(text, "a:0=20,1=20 b.c:0=20");
        let parsed = parse_offsets(&text).unwrap();
        assert!(
            parsed
                .iter()
                .map(|(key, new)| (key.clone(), new.offset))
                .eq(changes.iter().map(|change| (change.position.key(), 20)))
        );
        for wrong in ["", "a", "a:0", "a:0=-1", "a:0=1,0=2"] {
            assert!(parse_offsets(wrong).is_none(), "{wrong}");
        }
    }
}
