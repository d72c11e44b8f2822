//! The gate for changes. An action describes its effect as a [`PreviewedChange`], and acts only if
//! [`PreviewedChange::review`] lets it.
//!
//! Each such action takes three more parameters:
//!
//! - `preview=true` changes nothing, and shows the old and the new values.
//! - `seen` comes from a preview. The action is refused if its effect is no longer the same.
//! - `confirm` is the name of what is changed. It is required if something can be lost, but see
//!   [`PreviewedChange::exempt_scripts`].

use axum::http::StatusCode;
use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;
use serde_json::json;

use crate::error::{Error, Result};
use crate::form::FormData;
use crate::ui::format::{clipped, number};
use crate::ui::layout::NavSection;
use crate::ui::{self, Tone};
use crate::visit::Visit;
use klamm_security::acl::{Operation, ResourceType};

const PARAMETERS: [&str; 3] = ["preview", "seen", "confirm"];
const ROWS_SHOWN: usize = 200;
const CELL_CHARACTERS_MAX: usize = 500;

/// Refuses parameters other than these and those of the confirmation.
pub(crate) fn only(form: &FormData, names: &[&str]) -> Result<()> {
    form.only(&[names, &PARAMETERS].concat())
}

/// The field that makes a form lead to the preview.
pub(crate) fn preview_field() -> Html {
    ui::hidden("preview", "true")
}

/// The field that makes a form lead to the preview only if something can be lost.
pub(crate) fn preview_of_loss_field() -> Html {
    ui::hidden("confirm", "")
}

/// What a change is about.
pub(crate) struct ChangeTarget {
    /// For example `topic`.
    pub(crate) kind: &'static str,
    /// The text that confirms a loss.
    pub(crate) name: String,
    /// The page to go back to.
    pub(crate) path: String,
}

#[derive(Serialize)]
struct Difference {
    what: String,
    old: String,
    new: String,
}

/// The effect of an action.
pub(crate) struct PreviewedChange {
    /// Heading of the preview, and label of its button.
    title: &'static str,
    target: ChangeTarget,
    differences: Vec<Difference>,
    losses: Vec<String>,
    possible_losses: Vec<String>,
    warnings: Vec<String>,
    notes: Vec<String>,
    details: Html,
    /// Parameters that the preview has resolved, so that the confirmation does what it has shown.
    pinned: Vec<(&'static str, String)>,
    /// Checksum of what must not change between preview and confirmation.
    basis: u32,
    denial: Option<Error>,
    are_scripts_exempt: bool,
}

/// What the gate does with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConfirmationState {
    Apply,
    Preview,
    Outdated,
    Unconfirmed,
}

impl PreviewedChange {
    pub(crate) fn new(title: &'static str, target: ChangeTarget) -> Self {
        Self {
            title,
            target,
            differences: Vec::new(),
            losses: Vec::new(),
            possible_losses: Vec::new(),
            warnings: Vec::new(),
            notes: Vec::new(),
            details: Html::default(),
            pinned: Vec::new(),
            basis: 0,
            denial: None,
            are_scripts_exempt: false,
        }
    }

    /// Withholds the preview from a user without this permission. The broker still decides about the change itself.
    pub(crate) fn needs(&mut self, visit: &Visit, operation: Operation, resource: (ResourceType, &str)) {
        if let Err(denial) = visit.require(operation, resource) {
            self.denial.get_or_insert(denial);
        }
    }

    /// For an action that the manual lets scripts take without a name. A request with none of the confirmation's parameters
    /// still goes ahead, and gets the losses as warnings. So each form for the action must have one of them.
    pub(crate) fn exempt_scripts(&mut self) {
        self.are_scripts_exempt = true;
    }

    /// Makes a preview outdated once this fact is different.
    pub(crate) fn depends_on(&mut self, fact: &str) {
        self.basis = crc32c::crc32c_append(self.basis, &fact.len().to_be_bytes());
        self.basis = crc32c::crc32c_append(self.basis, fact.as_bytes());
    }

    pub(crate) fn add(&mut self, what: &str, old: &str, new: &str) {
        for fact in [what, old, new] {
            self.depends_on(fact);
        }
        self.add_moving(what, old, new);
    }

    /// Adds values that move all the time, such as a number of records. They do not make a preview outdated.
    pub(crate) fn add_moving(&mut self, what: &str, old: &str, new: &str) {
        self.differences.push(Difference { what: what.to_owned(), old: old.to_owned(), new: new.to_owned() });
    }

    /// Says what is lost, which makes the name necessary.
    pub(crate) fn add_loss(&mut self, sentence: String) {
        if !self.losses.contains(&sentence) {
            self.depends_on(&sentence);
            self.losses.push(sentence);
        }
    }

    /// Says why a loss cannot be ruled out. After a preview it counts as one. A script without a preview gets a warning,
    /// as its change may well be harmless.
    pub(crate) fn add_possible_loss(&mut self, sentence: String) {
        self.depends_on(&sentence);
        self.possible_losses.push(sentence);
    }

    /// Says why the change is probably a mistake, in the preview and in the response.
    pub(crate) fn add_warning(&mut self, sentence: String) {
        self.warnings.push(sentence);
    }

    pub(crate) fn add_note(&mut self, sentence: String) {
        self.notes.push(sentence);
    }

    pub(crate) fn set_details(&mut self, details: Html) {
        self.details = details;
    }

    pub(crate) fn pin(&mut self, parameter: &'static str, value: String) {
        self.pinned.push((parameter, value));
    }

    /// The value of `seen` for this effect.
    pub(crate) fn fingerprint(&self) -> String {
        format!("{:08x}", self.basis)
    }

    fn can_lose(&self) -> bool {
        !self.losses.is_empty() || !self.possible_losses.is_empty()
    }

    fn is_exempt(&self, form: &FormData) -> bool {
        self.are_scripts_exempt && form.iter().all(|(name, _)| !PARAMETERS.contains(&name))
    }

    fn verdict(&self, form: &FormData) -> Result<ConfirmationState> {
        if form.choice("preview", &["false", "true"])? == "true" {
            return Ok(ConfirmationState::Preview);
        }

        let needs_name = match form.get("seen") {
            Some(seen) if seen != self.fingerprint() => return Ok(ConfirmationState::Outdated),
            Some(_) => self.can_lose(),
            None => !self.losses.is_empty() && !self.is_exempt(form),
        };
        if needs_name && form.text("confirm") != self.target.name {
            return Ok(ConfirmationState::Unconfirmed);
        }
        Ok(ConfirmationState::Apply)
    }

    /// Returns `None` if the action may go ahead, and otherwise its response.
    pub(crate) fn review(self, visit: &Visit) -> Result<Option<Response>> {
        let ChangeTarget { kind, name, .. } = &self.target;
        let refusal = match self.verdict(&visit.form)? {
            ConfirmationState::Apply => {
                if self.is_exempt(&visit.form) {
                    for sentence in &self.losses {
                        visit.warn(sentence.clone());
                    }
                }
                for sentence in self.possible_losses.iter().chain(&self.warnings) {
                    visit.warn(sentence.clone());
                }
                return Ok(None);
            }
            ConfirmationState::Preview => None,
            ConfirmationState::Outdated => Some(Error::new(
                StatusCode::CONFLICT,
                "The values have changed since the preview. Nothing was changed: review the new preview.",
            )),
            ConfirmationState::Unconfirmed => Some(Error::invalid(format!(
                "confirm: type the name of the {kind}, {name}. Nothing was deleted or changed."
            ))),
        };

        if let Some(denial) = self.denial {
            return Err(denial);
        }

        let section = NavSection::of_path(&visit.path);
        match refusal {
            None => Ok(Some(visit.page(section, self.title, &self.data(), || self.render(visit, None)))),
            Some(refusal) if visit.wants_json => {
                let mut sentences = vec![refusal.message];
                sentences.extend(self.losses);
                Err(Error::new(refusal.status, sentences.join(" ")))
            }
            Some(refusal) => {
                // A form that skips the preview arrives here before its user was asked for anything.
                let was_previewed = visit.form.get("seen").is_some() || visit.form.get("confirm").is_some();
                let content = self.render(visit, was_previewed.then_some(refusal.message.as_str()));
                Ok(Some(visit.html(refusal.status, section, self.title, &content)))
            }
        }
    }

    fn all_losses(&self) -> impl Iterator<Item = &String> {
        self.losses.iter().chain(&self.possible_losses)
    }

    fn data(&self) -> serde_json::Value {
        let mut data = json!({
            "changes": self.differences,
            "losses": self.all_losses().collect::<Vec<_>>(),
            "notes": self.warnings.iter().chain(&self.notes).collect::<Vec<_>>(),
            "seen": self.fingerprint(),
            "confirm": self.can_lose().then_some(&self.target.name),
        });
        for (parameter, value) in &self.pinned {
            data[*parameter] = json!(value);
        }
        data
    }

    /// The request again, as hidden fields.
    fn fields(&self, form: &FormData) -> Html {
        html! {
            @for (name, value) in form.iter() {
                @if !PARAMETERS.contains(&name) && self.pinned.iter().all(|(pinned, _)| *pinned != name) {
                    (ui::hidden(name, value))
                }
            }
            @for (name, value) in &self.pinned { (ui::hidden(name, value)) }
            (ui::hidden("seen", &self.fingerprint()))
        }
    }

    fn render(&self, visit: &Visit, failure: Option<&str>) -> Html {
        let ChangeTarget { kind, name, path } = &self.target;
        let rows = html! {
            @for Difference { what, old, new } in self.differences.iter().take(ROWS_SHOWN) {
                tr {
                    td.name { (clipped(what, CELL_CHARACTERS_MAX)) }
                    td.name { (clipped(old, CELL_CHARACTERS_MAX)) }
                    td.name { b { (clipped(new, CELL_CHARACTERS_MAX)) } }
                }
            }
        };
        let losses = html! { @for sentence in self.all_losses() { p { (sentence) } } };

        html! {
            (ui::heading(&[(path, "Back")], self.title, &html! {}))
            div.stack.narrow {
                (ui::failure(failure))
                section.card {
                    h2.name { "Preview" @if !name.is_empty() { " for " (kind) " " (clipped(name, 300)) } }
                    (ui::table("Preview", &["What", "Now", "After the change"], &rows))
                    @if self.differences.len() > ROWS_SHOWN {
                        div.pager { span { "And " (number(self.differences.len() - ROWS_SHOWN)) " more." } }
                    }
                    form.body.confirmation method="post" action=(visit.path) {
                        (self.details)
                        @for warning in &self.warnings { (ui::callout(Tone::Warning, "Check this", &html! { (warning) })) }
                        @for note in &self.notes { p.muted { (note) } }
                        (self.fields(&visit.form))
                        @if self.can_lose() {
                            (ui::callout(Tone::Bad, "What can be lost", &losses))
                            label {
                                span { "To confirm, type the name of the " (kind) ": " code { (name) } }
                                input name="confirm" required[!name.is_empty()] autocomplete="off" autocapitalize="off";
                            }
                        }
                        div.actions {
                            button.danger[self.can_lose()].primary[!self.can_lose()] { (self.title) }
                            a.button href=(path) { "Cancel" }
                        }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    fn change(old: &str, records: &str) -> PreviewedChange {
        let target = ChangeTarget { kind: "topic", name: "orders".to_owned(), path: "/".to_owned() };
        let mut change = PreviewedChange::new("Change", target);
        change.add("retention.ms", old, "5");
        change.add_moving("Records", records, "0");
        change
    }

    fn verdict(change: &PreviewedChange, query: &str) -> ConfirmationState {
        let query = query.replace("SEEN", &format!("seen={}", change.fingerprint()));
        change.verdict(&FormData::parse(query.as_bytes()).unwrap()).unwrap()
    }

    #[test]
    fn the_name_is_required_according_to_the_effect() {
        use ConfirmationState::{Apply, Outdated, Preview, Unconfirmed};

        let harmless = change("1", "7");
        let mut doubtful = change("1", "7");
        doubtful.add_possible_loss("Node 3 is down.".to_owned());
        let mut deleting = change("9", "7");
        deleting.add_loss("Records are deleted.".to_owned());

        for (query, expected) in [
            ("", [Apply, Apply, Unconfirmed]),
            ("confirm=order", [Apply, Apply, Unconfirmed]),
            ("confirm=orders", [Apply, Apply, Apply]),
            ("SEEN", [Apply, Unconfirmed, Unconfirmed]),
            ("SEEN&confirm=orders", [Apply, Apply, Apply]),
            ("seen=0&confirm=orders", [Outdated, Outdated, Outdated]),
            ("preview=true&SEEN&confirm=orders", [Preview, Preview, Preview]),
        ] {
            assert_eq!(
                [&harmless, &doubtful, &deleting].map(|change| verdict(change, query)),
                expected,
                "{query}"
            );
        }
    }

    #[test]
    fn only_a_request_without_any_parameter_of_the_confirmation_is_exempt() {
        let mut deleting = change("9", "7");
        deleting.add_loss("Records are deleted.".to_owned());
        deleting.exempt_scripts();

        for (query, expected) in [
            ("name=retention.ms&value=5", ConfirmationState::Apply),
            ("confirm=", ConfirmationState::Unconfirmed),
            ("confirm=order", ConfirmationState::Unconfirmed),
            ("SEEN", ConfirmationState::Unconfirmed),
            ("SEEN&confirm=orders", ConfirmationState::Apply),
            ("preview=true", ConfirmationState::Preview),
        ] {
            assert_eq!(verdict(&deleting, query), expected, "{query}");
        }
    }

    #[test]
    fn a_preview_is_outdated_by_another_old_value_or_a_new_loss() {
        let seen = change("1", "7").fingerprint();
        assert_eq!(change("1", "8").fingerprint(), seen);
        assert_ne!(change("2", "7").fingerprint(), seen);

        let mut deleting = change("1", "7");
        deleting.add_loss("Records are deleted.".to_owned());
        assert_ne!(deleting.fingerprint(), seen);
    }
}
