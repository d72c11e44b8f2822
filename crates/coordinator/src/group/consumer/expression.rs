//! Subscriptions by regular expression. The syntax is that of RE2/J. An expression must match the whole topic name.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use klamm_base::{debug, error};

use super::consumer_record::{Body, Extra, ResolvedExpression};
use super::heartbeat::SubscriptionChange;
use super::update::ConsumerUpdate;
use crate::group::core::Timer;
use crate::group::epoch_group::update::refused;
use crate::timers::age_ms;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_protocol::pattern::{Alphabet, Pattern};

/// Minimum time between two resolutions (`REGEX_BATCH_REFRESH_MIN_INTERVAL_MS`).
const RESOLUTION_INTERVAL_MS: i64 = 10_000;

/// Topics that a client may see. Regular expressions match no others.
#[derive(Clone, Default)]
pub struct VisibleTopics(Option<Arc<IsVisible>>);

type IsVisible = dyn Fn(&str) -> bool + Send + Sync;

impl VisibleTopics {
    /// Topics for which this is true.
    pub fn those(is_visible: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(is_visible)))
    }

    fn contains(&self, topic: &str) -> bool {
        self.0.as_ref().is_none_or(|is_visible| is_visible(topic))
    }
}

impl fmt::Debug for VisibleTopics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "some" } else { "all" })
    }
}

/// Groups are compared by their state, to which the client does not belong.
impl PartialEq for VisibleTopics {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for VisibleTopics {}

impl ConsumerUpdate<'_> {
    /// Applies a member's regular expression after the member was written (`maybeUpdateRegularExpressions`).
    pub(super) fn subscribe_to_expression(
        &mut self,
        old: Option<Arc<str>>,
        new: Option<Arc<str>>,
    ) -> Result<SubscriptionChange, ApiError> {
        let mut subscription = SubscriptionChange { changed: old != new, new_epoch: false };
        let mut is_new = false;
        if subscription.changed {
            let (old, new) = (old.filter(|text| !text.is_empty()), new.filter(|text| !text.is_empty()));
            if let Some(old) = old.as_ref().filter(|old| self.group.subscribers_of(old) == 0) {
                self.record(Body::Extra(Extra::Expression { expression: old.clone(), value: None }));
            }
            match &new {
                Some(new) if self.group.subscribers_of(new) == 1 => {
                    check(new)?;
                    is_new = true;
                }
                Some(new) => subscription.new_epoch = self.group.expressions.contains_key(new),
                None => subscription.new_epoch = old.is_some(),
            }
        }
        self.plan_resolution(is_new);
        Ok(subscription)
    }

    /// Schedules a resolution if an expression is new, a topic was created, or the refresh interval is over.
    fn plan_resolution(&mut self, is_new: bool) {
        let subscribed = self.group.subscribed_expressions().count();
        if subscribed == 0 || self.group.resolution_planned {
            return;
        }
        let last = self.group.expressions.values().next().map(|last| (last.resolved_at_ms, last.version));
        let is_due = last.is_none_or(|(at_ms, version)| {
            let age_ms = age_ms(at_ms, self.now_ms);
            age_ms > RESOLUTION_INTERVAL_MS
                && (is_new
                    || version < self.cluster.new_topics_version
                    || age_ms > self.settings.expression_refresh_interval_ms
                    || subscribed != self.group.expressions.len())
        });
        if is_due {
            self.group.resolution_planned = true;
            self.arm(Timer::Expressions { group_id: self.group.group_id.clone() }, 0);
        }
    }

    /// Resolves the regular expressions to topics.
    pub(super) fn resolve_expressions(&mut self) {
        self.group.resolution_planned = false;
        let mut changed = false;
        let expressions: Vec<Arc<str>> = self.group.subscribed_expressions().cloned().collect();
        if expressions.is_empty() {
            return;
        }
        for expression in expressions {
            let topics = self.matching_topics(&expression);
            let before = self.group.expressions.get(&expression);
            // A new expression without matches changes nothing.
            changed |= before.map_or(!topics.is_empty(), |before| *before.topics != topics);
            debug!(
                group = %self.group.group_id,
                expression = &*expression,
                topics = topics.len(),
                "regular expression resolved"
            );
            let value = ResolvedExpression {
                topics: Arc::new(topics),
                version: self.cluster.version,
                resolved_at_ms: self.now_ms,
            };
            self.record(Body::Extra(Extra::Expression { expression, value: Some(value) }));
        }
        let metadata_hash = self.cluster.hash_of(self.group.subscribed_topics());
        if changed || metadata_hash != self.group.metadata_hash {
            self.refresh_topics(true);
        }
    }

    fn matching_topics(&self, expression: &str) -> BTreeSet<Arc<str>> {
        match Pattern::new(expression, Alphabet::Ascii) {
            Ok(pattern) => {
                let names = self.cluster.topics().map(|topic| &topic.name);
                names
                    .filter(|name| pattern.matches(name) && self.group.visible.contains(name))
                    .cloned()
                    .collect()
            }
            Err(reason) => {
                // Expressions are validated when a member subscribes, but another broker may accept more.
                error!(group = %self.group.group_id, expression, reason, "invalid regular expression, ignored");
                BTreeSet::new()
            }
        }
    }
}

fn check(expression: &str) -> Result<(), ApiError> {
    Pattern::new(expression, Alphabet::Ascii).map(drop).or_else(|reason| {
        let text =
            format!("SubscribedTopicRegex `{expression}` is not a valid regular expression: {reason}.");
        refused(ErrorCode::InvalidRegularExpression, text)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_expression_is_refused_with_the_text_of_kafka() {
        assert_eq!(check(r"[\w-.]{1,249}"), Ok(()));
        let text = "SubscribedTopicRegex `[` is not a valid regular expression: missing closing ].";
        assert_eq!(check("["), Err(ApiError::with(ErrorCode::InvalidRegularExpression, text)));
    }
}
