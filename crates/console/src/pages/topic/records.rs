//! The records of a topic: browsing, searching with progress, and the live tail.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;
use serde_json::json;

use super::parts::{RecordsView, outcome_badge};
use super::{frame, load, stats};
use crate::error::{Error, Result};
use crate::form::topic_path;
use crate::query::topics::{self, TopicDetails, TopicOverview};
use crate::records::field::{FieldFormat, RecordRow};
use crate::records::progress::{Coverage, Ranges, SearchProgress, write_ranges};
use crate::records::search::{Scanner, SearchParameters, unavailable_text, undecoded_text};
use crate::ui::format::{clipped, count, number, size, time};
use crate::ui::layout::NavSection;
use crate::ui::{self, Tone};
use crate::visit::{Events, Visit, to_json};
use klamm_client::reader::TransactionOutcome;
use klamm_registry::RecordPart;
use klamm_security::acl::Operation;

/// Records on a page.
const LIMIT: usize = 50;
/// Time after which a search shows its progress.
const SLICE: Duration = Duration::from_millis(300);
/// Time after which a search stops and offers to continue.
const SEARCH_TIME: Duration = Duration::from_secs(60);
/// Time in which the partition of a key is looked for.
const KEY_SEARCH_TIME: Duration = Duration::from_secs(2);
/// Pause between the updates of a tail, and the time for the search of each.
const TAIL_PAUSE: Duration = Duration::from_millis(500);
const TAIL_SEARCH_TIME: Duration = Duration::from_secs(2);
/// A tail reconnects after this time at the latest, which authenticates the user again.
const TAIL_LIFETIME: Duration = Duration::from_secs(120);

struct TopicSearch {
    scanner: Scanner,
    progress: SearchProgress,
    unavailable: Ranges,
}

#[derive(Serialize)]
struct Results {
    topic: TopicOverview,
    records: Vec<RecordRow>,
    /// For each partition, the offsets that were searched and those that are left. `end` is exclusive.
    coverage: Vec<Coverage>,
    bytes_searched: usize,
    /// True if no other record matches.
    is_complete: bool,
    /// True if the search stopped before it had filled the page.
    is_interrupted: bool,
    /// Address that searches what is left.
    next: Option<String>,
    unavailable_partitions: Vec<i32>,
    /// Values with an unknown or wrong schema, whose bytes were searched instead.
    undecoded: u64,
    /// Why the field filter may not say what was meant.
    hints: Vec<String>,
    error: Option<String>,
}

impl TopicSearch {
    async fn begin(visit: &Visit, topic: &TopicDetails, selection: &SearchParameters) -> Self {
        let (ranges, unavailable) = selection.ranges(visit, topic).await;
        let scanner = Scanner::new(visit, topic, selection);
        Self { scanner, progress: SearchProgress::new(ranges, selection.is_newest_first, LIMIT), unavailable }
    }

    /// Continues for some time, in slices between which others get their turn. The inner result is true once the page is
    /// complete.
    async fn run(mut self, visit: &Visit, time: Duration) -> Result<(Self, Result<bool>)> {
        let began = Instant::now();
        loop {
            self.scanner.pause().await;
            let slice = async move {
                let is_done = self.scanner.advance(&mut self.progress, SLICE).await;
                Ok((self, is_done))
            };
            let (advanced, is_done) = visit.scan(slice).await?;
            self = advanced;
            if is_done != Ok(false) || began.elapsed() + self.scanner.throttle >= time {
                return Ok((self, is_done));
            }
        }
    }

    /// The results so far, with the address of the rest.
    fn page(&self, visit: &Visit, topic: &TopicDetails, is_done: &Result<bool>) -> Results {
        let results = self.results(topic, is_done);
        let next = results.coverage.iter().any(|entry| !entry.left.is_empty()).then(|| {
            let left = results.coverage.iter().map(|entry| (entry.partition, &entry.left));
            let unavailable = self.unavailable.iter().map(|(partition, range)| (*partition, range));
            let left = visit.console.ranges.shorten(write_ranges(left.chain(unavailable)));
            visit.form.url(&topic_path(&topic.name), &[("ranges", &left), ("live", "")])
        });
        Results { next, ..results }
    }

    fn results(&self, topic: &TopicDetails, is_done: &Result<bool>) -> Results {
        let coverage = self.progress.coverage();
        let has_more = coverage.iter().any(|entry| !entry.left.is_empty());
        Results {
            topic: topic.summary(),
            records: self.progress.rows().cloned().collect(),
            coverage,
            bytes_searched: self.progress.bytes,
            is_complete: !has_more && self.unavailable.is_empty(),
            is_interrupted: *is_done != Ok(true),
            next: None,
            unavailable_partitions: self.unavailable.keys().copied().collect(),
            undecoded: self.scanner.undecoded,
            hints: self.scanner.warnings(),
            error: is_done.as_ref().err().map(|error| error.message.clone()),
        }
    }
}

/// The partitions in which the last record of a key has a value; `None` if a short search cannot tell.
pub(super) async fn partitions_of_key(visit: &Visit, topic: &TopicDetails, key: &[u8]) -> Option<Vec<i32>> {
    if !visit.session.may(Operation::Read, topic.resource()) {
        return None;
    }

    let mut topic = topic.clone();
    topics::add_offsets(visit, std::slice::from_mut(&mut topic)).await;
    let search = TopicSearch::begin(visit, &topic, &SearchParameters::of_key(key)).await;
    let (search, is_done) = search.run(visit, KEY_SEARCH_TIME).await.ok()?;
    let results = search.results(&topic, &is_done);

    // The newest records come first.
    let mut seen = BTreeSet::new();
    let mut partitions = Vec::new();
    for row in results.records.iter().filter(|row| row.transaction != Some(TransactionOutcome::Aborted)) {
        let is_last_of_partition = seen.insert(row.partition);
        if is_last_of_partition && row.value.format != FieldFormat::Null {
            partitions.push(row.partition);
        }
    }
    (results.is_complete || !partitions.is_empty()).then_some(partitions)
}

pub(crate) async fn page(visit: &Visit, name: &str) -> Result<Response> {
    let topic = load(visit, name).await?;
    if !visit.wants_json && !visit.session.may(Operation::Read, topic.resource()) {
        let text = "You need the permission READ on this topic to see its records.";
        let content =
            html! { (frame(visit, &topic, "")) div.card { (ui::empty("No permission to read", text)) } };
        return Ok(visit.html(axum::http::StatusCode::OK, NavSection::Topics, name, &content));
    }

    let view = RecordsView { visit, topic: name };
    let selection = match SearchParameters::parse(visit, &topic, &["live"]) {
        Err(error) if !visit.wants_json => {
            let content = html! { (frame(visit, &topic, "Records")) (form(view, false, false)) (ui::failure(Some(&error.message))) };
            return Ok(visit.html(error.status, NavSection::Topics, name, &content));
        }
        selection => selection?,
    };
    let is_live = visit.form.choice("live", &["false", "true"])? == "true";
    if is_live && (visit.wants_json || !selection.has_open_end()) {
        return Err(no_tail());
    }

    let search = TopicSearch::begin(visit, &topic, &selection).await;
    let (search, is_done) = search.run(visit, if visit.wants_json { SEARCH_TIME } else { SLICE }).await?;
    if visit.wants_json
        && let Err(error) = &is_done
    {
        return Err(error.clone());
    }

    let results = search.page(visit, &topic, &is_done);
    let path = topic_path(name);
    let is_running = is_done == Ok(false) && !is_live;
    Ok(visit.page(NavSection::Topics, name, &results, || {
        let stream = visit.form.url(&format!("{path}/{}", if is_live { "tail" } else { "search" }), &[("live", "")]);
        html! {
            (frame(visit, &topic, "Records"))
            (form(view, selection.has_open_end(), is_live))
            div #results { (render(view, &results, if is_running { SearchState::Running } else { SearchState::Ended })) }
            @if is_live || is_running {
                div #stream hx-sse:connect=(stream) hx-sse:close="end" hx-target="#results" hx-swap="innerMorph" data-tail[is_live] {}
            }
        }
    }))
}

fn no_tail() -> Error {
    Error::invalid(
        "A live tail shows the newest records: leave out order, offset and until. Its events are at /topics/NAME/tail.",
    )
}

async fn send(visit: &Visit, events: &Events, results: &Results, state: SearchState) {
    if visit.wants_json {
        return events.send(&to_json(results).to_string()).await;
    }
    let summary = html! { @if state == SearchState::Live { div #summary hx-swap-oob="true" { (stats(&results.topic)) } } };
    let content =
        html! { (render(RecordsView { visit, topic: &results.topic.name }, results, state)) (summary) };
    events.send(&visit.root.for_parent().render(content)).await;
}

async fn send_error(visit: &Visit, events: &Events, error: &Error) {
    let data = if visit.wants_json {
        json!({"error": error.message}).to_string()
    } else {
        ui::failure(Some(&error.message)).into_string()
    };
    events.send(&data).await;
}

/// Sends the results again and again while the search runs.
pub(crate) async fn search_events(visit: &Arc<Visit>, name: &str) -> Result<Response> {
    let topic = load(visit, name).await?;
    let mut search = TopicSearch::begin(visit, &topic, &SearchParameters::parse(visit, &topic, &[])?).await;
    let visit = Arc::clone(visit);
    let began = Instant::now();

    Ok(Events::respond(|events| async move {
        loop {
            let (advanced, is_done) = match search.run(&visit, SLICE).await {
                Ok(outcome) => outcome,
                Err(error) => break send_error(&visit, &events, &error).await,
            };
            search = advanced;

            let state = if is_done == Ok(false) && began.elapsed() < SEARCH_TIME {
                SearchState::Running
            } else {
                SearchState::Ended
            };
            send(&visit, &events, &search.page(&visit, &topic, &is_done), state).await;
            if state == SearchState::Ended {
                break;
            }
        }
        events.end().await;
    }))
}

/// Sends the newest matching records whenever there are new ones.
pub(crate) async fn tail_events(visit: &Arc<Visit>, name: &str) -> Result<Response> {
    let topic = load(visit, name).await?;
    let selection = SearchParameters::parse(visit, &topic, &[])?;
    if !selection.has_open_end() {
        return Err(no_tail());
    }
    let visit = Arc::clone(visit);
    Ok(Events::respond(|events| async move {
        if let Err(error) = Box::pin(tail(&visit, topic, &selection, &events)).await {
            send_error(&visit, &events, &error).await;
        }
    }))
}

async fn tail(
    visit: &Visit,
    mut topic: TopicDetails,
    selection: &SearchParameters,
    events: &Events,
) -> Result<()> {
    let began = Instant::now();
    let topic_id = topic.id;
    let mut scanner = Scanner::new(visit, &topic, selection);
    let mut searched = Ranges::new();
    let mut displayed = None::<Results>;
    let lifetime = visit.session.lifetime().map_or(TAIL_LIFETIME, |login| login.min(TAIL_LIFETIME));

    while topic.id == topic_id && (displayed.is_none() || began.elapsed() < lifetime) {
        let (mut ranges, unavailable) = selection.ranges(visit, &topic).await;

        // A shown record has been deleted, or a marker may have ended its transaction.
        let is_stale = |row: &RecordRow| {
            ranges.get(&row.partition).is_some_and(|range| {
                let has_grown = searched.get(&row.partition).is_some_and(|searched| searched.end < range.end);
                row.offset < range.start || has_grown && row.transaction == Some(TransactionOutcome::Pending)
            })
        };
        if displayed.as_ref().is_some_and(|displayed| displayed.records.iter().any(is_stale)) {
            displayed = None;
            searched.clear();
        }

        // Only the offsets that have been added since the last round are searched.
        for (partition, range) in &mut ranges {
            let searched = searched.entry(*partition).or_insert(range.start..range.start);
            range.start = range.start.max(searched.end);
            searched.end = range.end.max(searched.end);
        }

        let has_new_offsets = ranges.values().any(|range| !range.is_empty());
        let has_same_outages = displayed
            .as_ref()
            .is_some_and(|displayed| displayed.unavailable_partitions.iter().eq(unavailable.keys()));
        if has_new_offsets || !has_same_outages {
            scanner.window = None;
            let search =
                TopicSearch { scanner, progress: SearchProgress::new(ranges, true, LIMIT), unavailable };
            let (search, is_done) = search.run(visit, TAIL_SEARCH_TIME).await?;
            let mut results = search.results(&topic, &Ok(is_done?));
            if let Some(earlier) = displayed {
                results.records.extend(earlier.records);
                results.records.truncate(LIMIT);
                results.is_interrupted |= earlier.is_interrupted && results.records.len() < LIMIT;
            }
            send(visit, events, &results, SearchState::Live).await;
            scanner = search.scanner;
            displayed = Some(results);
        }

        tokio::time::sleep(TAIL_PAUSE).await;
        topic = topics::by_name(visit, &topic.name).await?;
        topics::add_offsets(visit, std::slice::from_mut(&mut topic)).await;
        topics::add_sizes(visit, std::slice::from_mut(&mut topic)).await;
    }
    Ok(())
}

fn form(view: RecordsView<'_>, has_open_end: bool, is_live: bool) -> Html {
    let form = &view.visit.form;
    let path = topic_path(view.topic);
    let more = [
        ("key", "Key equals", ""),
        ("header", "Header", "name or name=value"),
        ("since", "Since", "15m or 2026-01-31"),
        ("until", "Until", "2026-01-31 10:00"),
    ];
    let folded =
        ["key", "header", "since", "until", "partition", "offset", "order", "key_encoding", "value_encoding"];

    html! {
        form.card.search action=(path) {
            div.toolbar {
                label { "Text in key, value or headers" input type="search" name="q" value=(form.text("q")) autocomplete="off"; }
                label.grow {
                    "Fields of the value"
                    input name="field" value=(form.text("field")) placeholder="total >= 100 and customer.country != DE" autocomplete="off" spellcheck="false";
                }
                div.actions {
                    button.primary { "Search" }
                    @if is_live {
                        a.button href=(view.visit.url(&[("live", "")])) { "Stop tail" }
                    } @else if has_open_end {
                        button name="live" value="true" { "Live tail" }
                    }
                    button formaction={ (path) "/download" } { "Download" }
                }
            }
            details {
                summary {
                    "More filters and deserializers"
                    @for name in folded { @if let Some(text) = form.get(name) { " " span.badge.info { (name.replace('_', " ")) ": " (clipped(text, 30)) } } }
                }
                div.toolbar { @for (name, label, example) in more { (ui::field(form, name, label, example)) } }
                div.toolbar {
                    (ui::field(form, "partition", "Partition", "All"))
                    (ui::field(form, "offset", "From offset", ""))
                    (ui::select(form, "order", "Order", &[("", "Newest first"), ("oldest", "Oldest first")]))
                    (view.deserializers())
                }
                small { "Times are in UTC unless they end in an offset, such as +01:00." }
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SearchState {
    Running,
    Ended,
    Live,
}

fn searched_text(results: &Results) -> (String, i64, i64) {
    let sum = |part: fn(&Coverage) -> i64| results.coverage.iter().map(part).sum::<i64>();
    let searched = sum(|entry| entry.searched.end - entry.searched.start);
    let total = searched + sum(|entry| entry.left.end - entry.left.start);
    let range = match &results.coverage[..] {
        [Coverage { partition, searched, .. }] if !searched.is_empty() => {
            format!("offsets {} to {} of partition {partition}", searched.start, searched.end - 1)
        }
        all => {
            format!("{} of {} in {}", number(searched), count(total, "offset"), count(all.len(), "partition"))
        }
    };
    (
        format!(
            "{} · searched {range} ({})",
            count(results.records.len(), "record"),
            size(results.bytes_searched)
        ),
        searched,
        total,
    )
}

fn status(results: &Results, state: SearchState) -> Html {
    let (text, searched, total) = searched_text(results);

    html! {
        div.pager {
            @if state == SearchState::Live {
                span {
                    (ui::badge(Tone::Good, "Live")) " The newest " (count(results.records.len(), "record"))
                    @if results.is_interrupted { ". Some offsets were skipped to keep up: use Search for a complete result." }
                }
            } @else {
                span #coverage {
                    (text)
                    @if results.is_complete { " · complete" } @else if state == SearchState::Ended && results.is_interrupted { " · stopped early" }
                }
                @if state == SearchState::Running {
                    span.running.actions {
                        progress value=(searched) max=(total) aria-label="Offsets searched" {}
                        button.small type="button" data-stop { "Stop" }
                    }
                }
                @if let Some(next) = &results.next {
                    a.button.small.continue href=(next) { @if results.is_interrupted { "Continue the search" } @else { "More records" } }
                }
            }
        }
    }
}

fn render(view: RecordsView<'_>, results: &Results, state: SearchState) -> Html {
    let rows = html! {
        @for row in &results.records {
            tr id={ "r" (row.partition) "-" (row.offset) } {
                td.nowrap {
                    button.expand type="button" aria-expanded="false" aria-label="Details" {}
                    a href=(view.url(&format!("/{}/{}", row.partition, row.offset), &[])) { (time(row.timestamp)) }
                    (outcome_badge(row.transaction, false))
                }
                td.number { (row.partition) }
                td.number { (row.offset) }
                td.key { div.line { (view.preview(&row.key, RecordPart::Key)) } }
                td.wide { div.line {
                    @if let Some(matched) = &row.matched { mark.badge.info { (matched) } }
                    (view.preview(&row.value, RecordPart::Value))
                    @if row.header_count > 0 { span.badge { (count(row.header_count, "header")) } }
                } }
            }
        }
    };

    html! {
        (ui::failure(results.error.as_deref()))
        @if !results.unavailable_partitions.is_empty() {
            (ui::callout(Tone::Warning, "Incomplete result", &html! { (unavailable_text(results.unavailable_partitions.iter().copied())) }))
        }
        @if results.undecoded > 0 {
            (ui::callout(Tone::Warning, "Not decoded", &html! { (undecoded_text(results.undecoded)) }))
        }
        @for hint in &results.hints { (ui::callout(Tone::Warning, "Check the filter", &html! { (hint) })) }
        div.card {
            (status(results, state))
            @if !results.records.is_empty() {
                (ui::table("Records", &["Timestamp", "#Partition", "#Offset", "Key", "Value"], &rows))
            } @else if results.topic.records == Some(0) {
                (ui::empty("This topic has no records", "Produce one, or start a live tail to see them arrive."))
            } @else if results.is_complete || state == SearchState::Live {
                (ui::empty("No record matches", "Text ignores case. Keys, headers and fields do not, except with `~`."))
            } @else {
                (ui::empty("No match so far", "Not all offsets have been searched."))
            }
        }
    }
}
