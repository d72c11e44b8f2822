//! Parts of pages. maud escapes all text, and nothing here inserts unescaped data.

pub(crate) mod chart;
pub(crate) mod format;
pub(crate) mod json;
pub(crate) mod layout;
pub(crate) mod sort;

use maud::{Html, html};
use serde::Serialize;

use crate::error::Result;
use crate::form::{FormData, group_path, topic_path};
use crate::visit::Visit;
use format::number;
use sort::Sort;

/// Rows of a table on one page.
const PAGE_ROWS: usize = 100;
/// Rows up to which a list refreshes itself, if its order takes the offsets or sizes of them all.
const MEASURED_ROWS_MAX: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Tone {
    #[serde(rename = "critical")]
    Bad,
    Warning,
    Info,
    #[serde(rename = "ok")]
    Good,
}

impl Tone {
    fn class(self) -> &'static str {
        match self {
            Self::Bad => "bad",
            Self::Warning => "warning",
            Self::Info => "info",
            Self::Good => "good",
        }
    }
}

pub(crate) fn badge(tone: Tone, text: &str) -> Html {
    html! { span class={ "badge " (tone.class()) } { (text) } }
}

pub(crate) fn callout(tone: Tone, title: &str, body: &Html) -> Html {
    html! { div class={ "callout " (tone.class()) } { strong { (title) } div { (body) } } }
}

/// Text in which backticks enclose code.
pub(crate) fn prose(text: &str) -> Html {
    html! {
        @for (index, part) in text.split('`').enumerate() {
            @if index % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

/// A cause with its fix.
pub(crate) fn explanation(cause: &str, fix: &str) -> Html {
    html! {
        p { (prose(cause)) }
        @if !fix.is_empty() { p.fix { b { "Fix: " } (prose(fix)) } }
    }
}

/// Title of a page below its parents, each a path and a label, with its actions.
pub(crate) fn heading(parents: &[(&str, &str)], title: &str, actions: &Html) -> Html {
    html! {
        div.heading {
            div {
                @if !parents.is_empty() {
                    nav.crumbs aria-label="Breadcrumbs" { @for (path, label) in parents { a href=(path) { (label) } } }
                }
                h1 { @if title.is_empty() { i { "(empty name)" } } @else { (title) } }
            }
            div.actions { (actions) }
        }
    }
}

pub(crate) fn tabs(current: &str, tabs: &[(String, &str)]) -> Html {
    html! {
        nav.tabs aria-label="Views" {
            @for (path, label) in tabs {
                a href=(path) aria-current=[(*label == current).then_some("page")] { (label) }
            }
        }
    }
}

pub(crate) fn card(title: &str, body: &Html) -> Html {
    html! { section.card { h2 { (title) } (body) } }
}

pub(crate) fn empty(title: &str, text: &str) -> Html {
    html! { div.empty { p.title { (title) } p { (prose(text)) } } }
}

pub(crate) fn stats(items: &[(&str, Html)]) -> Html {
    html! { dl.stats { @for (label, value) in items { div { dt { (label) } dd { (value) } } } } }
}

/// A [`grid`] whose rows become blocks on a narrow screen, with a label before each cell but the first. Each row must
/// have all its cells.
pub(crate) fn table(caption: &str, columns: &[&str], rows: &Html) -> Html {
    sorted_table(caption, columns, None, rows)
}

/// A [`table`] whose heads may change the order.
pub(crate) fn sorted_table(caption: &str, columns: &[&str], sort: Option<Sort<'_>>, rows: &Html) -> Html {
    let rows = rows.clone().into_string();
    // Text is escaped, so this finds only cells.
    let mut cells = rows.split("<td");
    let mut labeled = cells.next().unwrap_or_default().to_owned();
    for (cell, (index, column)) in cells.zip(columns.iter().enumerate().cycle()) {
        let label = html! { (column.trim_start_matches('#')) }.into_string();
        labeled +=
            &if index == 0 { format!("<td{cell}") } else { format!("<td data-label=\"{label}\"{cell}") };
    }
    html! { div.stacking { (grid(caption, columns, sort, &Html::from_already_escaped(labeled))) } }
}

/// A table that scrolls if it is too wide. A column whose name starts with `#` has numbers.
pub(crate) fn grid(caption: &str, columns: &[&str], sort: Option<Sort<'_>>, rows: &Html) -> Html {
    html! {
        div.scroll tabindex="0" role="group" aria-label=(caption) {
            table {
                caption { (caption) }
                thead { tr {
                    @for (index, column) in columns.iter().enumerate() {
                        @let label = column.trim_start_matches('#');
                        @let has_numbers = column.starts_with('#');
                        @match sort.and_then(|sort| sort.head(index, label, has_numbers)) {
                            Some(head) => (head),
                            None => th.number[has_numbers] scope="col" { (label) },
                        }
                    }
                } }
                tbody { (rows) }
            }
        }
    }
}

/// Text with a button that copies it.
pub(crate) fn snippet(label: &str, text: &str) -> Html {
    copyable(label, &html! { pre { (text) } })
}

/// One element with a button that copies its text.
pub(crate) fn copyable(label: &str, element: &Html) -> Html {
    html! {
        div.snippet {
            (element)
            button.small type="button" data-copy aria-label={ "Copy " (label) } { "Copy" }
        }
    }
}

/// Part of the page that refreshes itself. Forms must stay outside, as they would lose their input.
pub(crate) fn live(visit: &Visit, content: &Html) -> Html {
    html! {
        div #live hx-get=(visit.url(&[])) hx-trigger="every 3s" hx-select="#live" hx-select-oob="#warnings,#summary"
            hx-swap="outerMorph ignoreTitle:true" hx-sync="this:drop" { (content) }
    }
}

/// A list that refreshes itself, unless each refresh would measure too many rows.
pub(crate) fn live_list(visit: &Visit, measured_rows: usize, content: &Html) -> Html {
    if measured_rows <= MEASURED_ROWS_MAX {
        return live(visit, content);
    }
    html! { p.muted { "In this order, such a long list does not refresh itself." } (content) }
}

/// Form with a field that filters a list, and more controls.
pub(crate) fn filter(visit: &Visit, label: &str, more: &Html) -> Html {
    html! {
        form.toolbar action=(visit.path) {
            input type="search" name="q" value=(visit.form.text("q")) aria-label=(label) placeholder=(label);
            (more)
            @if let Some(sort) = visit.form.get("sort") { input type="hidden" name="sort" value=(sort); }
            button { "Filter" }
        }
    }
}

/// True if one of the texts contains the parameter `q`, ignoring case.
pub(crate) fn passes_filter(visit: &Visit, texts: &[&str]) -> bool {
    let Some(needle) = visit.form.get("q").map(|text| text.trim().to_lowercase()) else { return true };
    texts.iter().any(|text| text.to_lowercase().contains(&needle))
}

/// A text field that keeps the value of the form.
pub(crate) fn field(form: &FormData, name: &str, label: &str, placeholder: &str) -> Html {
    html! {
        label { (label) input name=(name) value=(form.text(name)) placeholder=(placeholder) autocomplete="off"; }
    }
}

pub(crate) fn hidden(name: &str, value: &str) -> Html {
    html! { input type="hidden" name=(name) value=(value); }
}

/// A choice among values with their labels, which keeps the value of the form.
pub(crate) fn select(form: &FormData, name: &str, label: &str, options: &[(&str, &str)]) -> Html {
    html! {
        label {
            (label)
            select name=(name) {
                @for (value, text) in options { option value=(value) selected[*value == form.text(name)] { (text) } }
            }
        }
    }
}

/// Why an action failed, above its form.
pub(crate) fn failure(message: Option<&str>) -> Html {
    html! { @if let Some(message) = message { div role="alert" { (callout(Tone::Bad, "That did not work", &html! { (message) })) } } }
}

pub(crate) fn topic_link(topic: &str) -> Html {
    html! { a href=(topic_path(topic)) { (topic) } }
}

pub(crate) fn group_link(group: &str) -> Html {
    html! { a href=(group_path(group)) { @if group.is_empty() { i { "(empty name)" } } @else { (format::clipped(group, 150)) } } }
}

/// Position of a page in a list.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Paging {
    page: usize,
    pages: usize,
    pub(crate) total: usize,
}

impl Paging {
    fn page(visit: &Visit) -> Result<usize> {
        Ok(visit.form.number::<std::num::NonZero<usize>>("page")?.map_or(1, usize::from))
    }

    /// The number of rows up to the end of the requested page.
    pub(crate) fn end(visit: &Visit) -> Result<usize> {
        Ok(Self::page(visit)?.saturating_mul(PAGE_ROWS))
    }

    /// Keeps the items of the page that the parameter `page` names.
    pub(crate) fn cut<T>(visit: &Visit, items: &mut Vec<T>) -> Result<Self> {
        let page = Self::page(visit)?;
        let total = items.len();
        items.drain(..(page - 1).saturating_mul(PAGE_ROWS).min(total));
        items.truncate(PAGE_ROWS);
        Ok(Self { page, pages: total.div_ceil(PAGE_ROWS).max(1), total })
    }

    pub(crate) fn links(self, visit: &Visit) -> Html {
        let url = |page: usize| visit.url(&[("page", &page.to_string())]);
        html! {
            @if self.pages > 1 || self.page > 1 {
                div.pager {
                    span { "Page " (number(self.page)) " of " (number(self.pages)) " · " (number(self.total)) " rows" }
                    @if self.page > 1 { a.button.small href=(url(self.pages.min(self.page - 1))) { "Previous" } }
                    @if self.page < self.pages { a.button.small href=(url(self.page + 1)) { "Next" } }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_labeled_with_their_columns() {
        let rows = html! { @for text in ["<td>", "b"] { tr { td { (text) } td.number { "1" } } } };
        let page = table("Groups", &["Id", "#\"Lag\""], &rows).into_string();
        let lag = r#"<td data-label="&quot;Lag&quot;" class="number">1</td>"#;
        assert!(
            page.contains(&format!("<tr><td>&lt;td&gt;</td>{lag}</tr><tr><td>b</td>{lag}</tr>")),
            "{page}"
        );
    }
}
