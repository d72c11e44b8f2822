//! Tables of the manual about the APIs: their versions in Apache Kafka 4.4.0 and klamm, and their permissions.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use klamm_config::listener::ListenerKind;
use klamm_protocol::removed::Translation;
use klamm_server::api::advertised;

/// Versions on one listener; `None` if it does not serve the API.
type Versions = Option<RangeInclusive<i16>>;

/// Versions of an API on broker and controller listeners.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Ranges {
    name: String,
    broker: Versions,
    controller: Versions,
}

/// Reads the recording of Apache Kafka: lines with key, name, broker's versions, and controller's versions.
fn recorded(text: &str) -> BTreeMap<i16, Ranges> {
    let versions = |word: &str| {
        let (min, max) = word.split_once('-')?;
        Some(min.parse().ok()?..=max.parse().ok()?)
    };
    let lines = text.lines().filter(|line| !line.starts_with('#')).map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [key, name, broker, controller] = words[..] else { panic!("four words, not: {line}") };
        let ranges =
            Ranges { name: name.to_owned(), broker: versions(broker), controller: versions(controller) };
        (key.parse().expect("a key"), ranges)
    });
    lines.collect()
}

fn klamm() -> BTreeMap<i16, Ranges> {
    let ranges = |listener: ListenerKind, api: &klamm_server::api::ApiEntry| {
        listener.serves(api.listeners).then_some(api.min..=api.max)
    };
    let apis = advertised().iter().map(|api| {
        let broker = ranges(ListenerKind::Broker, api);
        let controller = ranges(ListenerKind::Controller, api);
        (api.key, Ranges { name: api.name.to_owned(), broker, controller })
    });
    apis.collect()
}

/// Reason for a difference.
fn reason(key: i16) -> &'static str {
    match key {
        71 | 72 => "Kafka: only where a plugin receives metrics; klamm receives them itself",
        _ if Translation::of(key, 0).is_some() => "[older clients](../start/clients.md#older-clients)",
        _ => "not yet",
    }
}

fn cell(versions: &Versions) -> String {
    versions.as_ref().map_or_else(String::new, |versions| format!("{}–{}", versions.start(), versions.end()))
}

/// Renders the table in Markdown from the recording of Apache Kafka.
pub(super) fn table_markdown(kafka: &str) -> String {
    let (kafka, klamm) = (recorded(kafka), klamm());
    let mut keys: Vec<i16> = kafka.keys().chain(klamm.keys()).copied().collect();
    keys.sort_unstable();
    keys.dedup();
    let mut table =
        "| key | API | Kafka: brokers | klamm: brokers | Kafka: controllers | klamm: controllers \
                     | reason |\n|---:|---|---|---|---|---|---|\n"
            .to_owned();
    let nothing = Ranges::default();
    for key in keys {
        let (theirs, own) = (kafka.get(&key).unwrap_or(&nothing), klamm.get(&key).unwrap_or(&nothing));
        let name = if own.name.is_empty() { &theirs.name } else { &own.name };
        let differ = (&theirs.broker, &theirs.controller) != (&own.broker, &own.controller);
        let cells = [&theirs.broker, &own.broker, &theirs.controller, &own.controller].map(cell);
        let why = if differ { reason(key) } else { "" };
        table += &format!("| {key} | {name} | {} | {why} |\n", cells.join(" | "));
    }
    table
}

#[test]
fn differences_have_a_reason() {
    let table = table_markdown("# a comment\n0 Produce 0-13 -\n71 GetTelemetrySubscriptions - -\n");
    assert!(table.contains("| 0 | Produce | 0–13 | 0–13 |  |  |  |\n"), "{table}");
    let why = "Kafka: only where a plugin receives metrics; klamm receives them itself";
    let telemetry = format!("| 71 | GetTelemetrySubscriptions |  | 0–0 |  |  | {why} |\n");
    assert!(table.contains(&telemetry), "{table}");
    assert!(table.contains("| 1 | Fetch |  | 4–18 |  | 4–18 | not yet |\n"), "{table}");
}

/// Renders the permissions of each API and kind of caller.
pub(super) fn permissions_markdown() -> String {
    let mut table = "| API | caller or request | permissions |\n|---|---|---|\n".to_owned();
    for api in advertised() {
        for branch in api.branches {
            let all: Vec<_> = branch.requirements.iter().map(ToString::to_string).collect();
            let all = if all.is_empty() { "none".to_owned() } else { all.join("; ") };
            table += &format!("| {} | {} | {all} |\n", api.name, branch.caller);
        }
    }
    table
}
