//! The key, value and headers of a record, in a row of a list and in full.

use maud::{Html, html};

use crate::form::{topic_path, url};
use crate::records::encoding::{Encoding, EncodingChoice, PARAMETERS};
use crate::records::field::{Excerpt, FieldFormat, RecordField, RecordRow, RowDetail};
use crate::ui::format::{clipped, count, size};
use crate::ui::{self, Tone, json};
use crate::visit::Visit;
use klamm_client::reader::TransactionOutcome;
use klamm_registry::RecordPart;
use klamm_registry_client::{part_name, topic_subject};

/// Characters of a key or value in a list.
const PREVIEW_MAX: usize = 200;

pub(super) fn outcome_badge(outcome: Option<TransactionOutcome>, shows_committed: bool) -> Html {
    html! {
        @match outcome {
            Some(TransactionOutcome::Aborted) => { " " (ui::badge(Tone::Bad, "Aborted")) }
            Some(TransactionOutcome::Pending) => { " " (ui::badge(Tone::Warning, "Pending")) }
            Some(TransactionOutcome::Committed) if shows_committed => (ui::badge(Tone::Good, "Committed")),
            Some(TransactionOutcome::Committed) | None => {}
        }
    }
}

fn encoding_badge(field: &RecordField) -> Html {
    html! {
        @if field.payload.is_some() {
            span.badge.info { "Connect" }
        } @else if field.encoding != Encoding::TEXT && field.encoding != Encoding::Original {
            span.badge.warning[field.problem.is_some()] { (field.encoding.name()) }
        } @else if field.problem.is_some() {
            span.badge.warning { "text" }
        } @else if field.bytes == 0 {
            span.badge { "empty" }
        }
    }
}

/// The records of a topic, with the deserializers of the request.
#[derive(Clone, Copy)]
pub(super) struct RecordsView<'a> {
    pub(super) visit: &'a Visit,
    pub(super) topic: &'a str,
}

impl RecordsView<'_> {
    /// An address below the topic's that keeps the deserializers.
    pub(super) fn url(self, below: &str, parameters: &[(&str, &str)]) -> String {
        let kept = PARAMETERS.map(|name| (name, self.visit.form.text(name)));
        url(&(topic_path(self.topic) + below), &[parameters, &kept].concat())
    }

    pub(super) fn deserializers(self) -> Html {
        html! {
            @for (name, label) in PARAMETERS.into_iter().zip(["Key deserializer", "Value deserializer"]) {
                (ui::select(&self.visit.form, name, label, &EncodingChoice::READ.options()))
            }
        }
    }

    fn badges(self, field: &RecordField, part: RecordPart) -> Html {
        html! {
            @if let Some(id) = &field.schema_id {
                @let subject = topic_subject(self.topic, part);
                @let page = self.visit.console.external_registry.is_none().then(|| url("/schemas", &[("id", id), ("subject", &subject)]));
                a.badge.info href=[page] { "schema " (clipped(id, 8)) }
            }
            (encoding_badge(field))
        }
    }

    /// The start of a key or value, in one line.
    pub(super) fn preview(self, field: &RecordField, part: RecordPart) -> Html {
        let Excerpt { text, is_truncated } = field.brief();
        let text = if field.is_json(part) { json::compact(&text) } else { text };
        let start = clipped(&text, PREVIEW_MAX);
        // A line break within a number would read as two numbers.
        let is_break = |piece: &str| piece.ends_with(',') || piece.ends_with("\":");
        let pieces = html! { @for piece in start.split_inclusive([',', ':']) { (piece) @if is_break(piece) { wbr; } } };
        html! { (self.badges(field, part)) code { (pieces) @if is_truncated && start == text { "…" } } }
    }

    fn rest(self, what: &str) -> Html {
        html! { p.muted { (what) " " a href=(self.visit.url(&[("whole", "true")])) { "Show the whole record" } } }
    }

    fn text(self, label: &str, Excerpt { text, is_truncated }: &Excerpt, is_json: bool) -> Html {
        let element = html! {
            // Highlighting multiplies the size.
            @if is_json && text.len() <= RowDetail::PAGE.value_bytes {
                pre.code.json { (json::highlighted(text)) }
            } @else {
                // A browser drops the first line break.
                pre.code { "\n" (text) }
            }
        };
        html! {
            @if *is_truncated { (self.rest("This is only the start.")) (element) } @else if !text.is_empty() { (ui::copyable(label, &element)) }
        }
    }

    pub(super) fn parts(self, row: &RecordRow) -> Html {
        html! {
            dl.parts {
                @for (title, part, field) in [("Key", RecordPart::Key, &row.key), ("Value", RecordPart::Value, &row.value)] {
                    @let name = part_name(part);
                    dt {
                        b { (title) } " " (self.badges(field, part))
                        @if field.format != FieldFormat::Null {
                            small { (size(field.bytes)) " · " a href={ (self.visit.path) "/" (name) } { "Download " (name) } }
                        }
                    }
                    dd {
                        @if let Some(problem) = &field.problem { (ui::callout(Tone::Warning, "Not decoded", &html! { (problem) })) }
                        @let whole = self.text(&format!("the {name}"), &field.display_text(), field.is_json(part));
                        @if let Some(payload) = &field.payload {
                            (self.text(&format!("the payload of the {name}"), payload, true))
                            details { summary { "With its schema" } (whole) }
                        } @else { (whole) }
                    }
                }
                @for header in &row.headers {
                    dt { code { (header.name) } " " (encoding_badge(&header.value)) small { "Header" } }
                    dd { (self.text(&format!("the header {}", clipped(&header.name, 100)), &header.value.display_text(), false)) }
                }
                @if row.header_count > row.headers.len() {
                    dt { "More headers" }
                    dd { (self.rest(&format!("The record has {}.", count(row.header_count, "header")))) }
                }
            }
        }
    }
}
