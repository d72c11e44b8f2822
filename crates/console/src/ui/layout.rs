//! The frame of every page.

use maud::{DOCTYPE, Html, html};

use super::{Tone, callout, prose};
use crate::assets;
use klamm_base::types::NodeId;

/// htmx would inject a style sheet, which the content security policy forbids, and replace live parts with error pages.
const HTMX_CONFIG: &str = r#"{"includeIndicatorCSS":false,"history":false,"noSwap":[204,304,"4xx","5xx"],"sse":{"reconnectMaxDelay":5000}}"#;

/// Entry of the navigation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NavSection {
    Overview,
    Topics,
    Groups,
    Clients,
    Requests,
    Refused,
    Schemas,
    Sql,
    Cluster,
    Lab,
    /// A page without an entry.
    Other,
}

/// Section, path, label and the SVG path of its icon.
const SECTIONS: [(NavSection, &str, &str, &str); 10] = [
    (NavSection::Overview, "/", "Overview", "M2 11h4l2.5-7 3.5 12 2.5-7H18"),
    (NavSection::Topics, "/topics", "Topics", "M3 5h14M3 10h14M3 15h9"),
    (
        NavSection::Groups,
        "/groups",
        "Groups",
        "M7.5 9a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5M2.5 16a5 4.5 0 0 1 10 0M13 4.2a2.5 2.5 0 0 1 0 4.6M15 12a5 4.5 0 0 1 2.5 4",
    ),
    (NavSection::Clients, "/clients", "Clients", "M3 4h14v9H3zM7 16.5h6M10 13v3.5"),
    (NavSection::Requests, "/requests", "Requests", "M3 7h14l-3.5-3.5M17 13H3l3.5 3.5"),
    (NavSection::Refused, "/refused", "Refused", "M10 17a7 7 0 1 0 0-14 7 7 0 0 0 0 14M5 5l10 10"),
    (
        NavSection::Schemas,
        "/schemas",
        "Schemas",
        "M7 3.5c-3 0-1 6-4 6.5 3 .5 1 6.5 4 6.5M13 3.5c3 0 1 6 4 6.5-3 .5-1 6.5-4 6.5",
    ),
    (NavSection::Sql, "/sql", "SQL", "M3 4h14v12H3zM3 8h14M8 8v8"),
    (NavSection::Cluster, "/cluster", "Cluster", "M3 3.5h14v5H3zM3 11.5h14v5H3zM6 6h1M6 14h1"),
    (NavSection::Lab, "/lab", "Lab", "M7 3h6M8 3v5l-4.5 8.5h13L12 8V3M6 12.5h8"),
];

impl NavSection {
    pub(crate) fn of_path(path: &str) -> Self {
        let found = SECTIONS
            .iter()
            .find(|(_, start, ..)| *start == path || (*start != "/" && path.starts_with(start)));
        found.map_or(Self::Other, |(section, ..)| *section)
    }
}

/// Confirmation of an action. Addresses have only its name, so that no link can put words on a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DoneNotice(&'static str, &'static str);

impl DoneNotice {
    pub(crate) const TOPIC_CREATED: Self = Self("topic-created", "The topic was created.");
    pub(crate) const SETTING_CHANGED: Self = Self("topic-configured", "The setting was changed.");
    pub(crate) const PARTITIONS_ADDED: Self = Self("partitions-added", "The partitions were added.");
    pub(crate) const RECORDS_DELETED: Self = Self("topic-emptied", "The records were deleted.");
    pub(crate) const TOPIC_DELETED: Self = Self("topic-deleted", "The topic was deleted.");
    pub(crate) const PRODUCED: Self = Self("produced", "The record was produced.");
    pub(crate) const OFFSETS_RESET: Self = Self("offsets-reset", "The offsets were reset.");
    pub(crate) const GROUP_DELETED: Self = Self("group-deleted", "The group was deleted.");
    pub(crate) const OFFSETS_DELETED: Self = Self("offsets-deleted", "The offsets were deleted.");
    pub(crate) const SCHEMA_REGISTERED: Self = Self("schema-registered", "The schema was registered.");
    pub(crate) const SCHEMA_DELETED: Self = Self("schema-deleted", "The schemas were deleted.");
    pub(crate) const COMPATIBILITY_SET: Self = Self("compatibility-set", "The compatibility was set.");
    pub(crate) const ACLS_CREATED: Self = Self("acls-created", "The ACLs were created.");
    pub(crate) const ACL_DELETED: Self = Self("acl-deleted", "The ACL was deleted.");
    pub(crate) const LAB_CHANGED: Self = Self("lab-changed", "The lab was changed.");

    pub(crate) fn named(name: &str) -> Option<Self> {
        let all = [
            Self::TOPIC_CREATED,
            Self::SETTING_CHANGED,
            Self::PARTITIONS_ADDED,
            Self::RECORDS_DELETED,
            Self::TOPIC_DELETED,
            Self::PRODUCED,
            Self::OFFSETS_RESET,
            Self::GROUP_DELETED,
            Self::OFFSETS_DELETED,
            Self::SCHEMA_REGISTERED,
            Self::SCHEMA_DELETED,
            Self::COMPATIBILITY_SET,
            Self::ACLS_CREATED,
            Self::ACL_DELETED,
            Self::LAB_CHANGED,
        ];
        all.into_iter().find(|done| done.0 == name)
    }

    pub(crate) fn name(self) -> &'static str {
        self.0
    }
}

pub(crate) struct PageFrame<'a> {
    pub(crate) section: NavSection,
    pub(crate) title: &'a str,
    pub(crate) node: NodeId,
    pub(crate) user: Option<&'a str>,
    pub(crate) is_read_only: bool,
    pub(crate) has_lab: bool,
    pub(crate) done: Option<DoneNotice>,
    pub(crate) warnings: Vec<String>,
}

fn sidebar(frame: &PageFrame<'_>) -> Html {
    html! {
        aside.sidebar aria-label="Console" {
            a.brand href="/" { img src=(assets::url("icon.svg")) alt="" width="26" height="26"; "klamm" }
            nav aria-label="Sections" {
                @for (section, path, label, icon) in SECTIONS {
                    @if section != NavSection::Lab || frame.has_lab {
                        a href=(path) aria-current=[(section == frame.section).then_some("page")] {
                            svg viewBox="0 0 20 20" aria-hidden="true" { path d=(icon) {} }
                            (label)
                        }
                    }
                }
            }
            p.about {
                "Node " (frame.node) " · " (env!("CARGO_PKG_VERSION")) br;
                a href="/metrics" { "metrics" } " · " a href="/healthz" { "healthz" } " · " a href="/readyz" { "readyz" }
            }
        }
    }
}

pub(crate) fn page(frame: &PageFrame<'_>, content: &Html) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="htmx-config" content=(HTMX_CONFIG);
                title { (frame.title) " · klamm" }
                link rel="icon" href=(assets::url("icon.svg"));
                link rel="stylesheet" href=(assets::url("console.css"));
                @for script in ["console.js", "htmx.js"] {
                    script defer src=(assets::url(script)) {}
                }
            }
            body {
                a.skip href="#main" { "Skip to content" }
                (sidebar(frame))
                header.topbar {
                    form role="search" action="/search" {
                        input #find type="search" name="q" aria-label="Find a topic, group or subject"
                            placeholder="Find a topic, group or subject" aria-keyshortcuts="/";
                    }
                    span #offline .badge.bad role="status" hidden { "Not updating" }
                    button #pause .small type="button" hidden { "Pause updates" }
                    @if frame.is_read_only { span.badge { "Read-only" } }
                    @if let Some(user) = frame.user { span.user title="Logged in" { (user) } }
                }
                main #main {
                    @if let Some(done) = frame.done { p.done role="status" { (done.1) } }
                    div #warnings {
                        @for warning in &frame.warnings {
                            (callout(Tone::Warning, "Incomplete data", &prose(warning)))
                        }
                    }
                    (content)
                }
            }
        }
    }
}

pub(crate) fn error(frame: &PageFrame<'_>, message: &str) -> Html {
    let back = SECTIONS.iter().find(|(section, ..)| *section == frame.section).unwrap_or(&SECTIONS[0]);
    page(
        frame,
        &html! {
            div.card.empty {
                h1 { (frame.title) }
                p role="alert" { (message) }
                a.button href=(back.1) { "Go to " (back.2) }
            }
        },
    )
}
