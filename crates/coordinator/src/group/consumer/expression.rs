//! Subscriptions by regular expression. The syntax is that of RE2/J. An expression must match the whole topic name.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use tracing::{debug, error};

use super::consumer_record::{ConsumerExtraRecord, ConsumerRecordBody, ResolvedExpression};
use super::heartbeat::SubscriptionChange;
use super::update::ConsumerUpdate;
use crate::group::core::GroupTimer;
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
        if old == new {
            self.plan_resolution(false);
            return Ok(SubscriptionChange { changed: false, new_epoch: false });
        }

        let old = old.filter(|expression| !expression.is_empty());
        let new = new.filter(|expression| !expression.is_empty());
        if let Some(old) = &old
            && self.group.subscribers_of(old) == 0
        {
            self.record(ConsumerRecordBody::Extra(ConsumerExtraRecord::Expression {
                expression: old.clone(),
                value: None,
            }));
        }

        // An expression that is new to the group bumps the epoch later, when it is resolved.
        let is_new_to_group = new.as_ref().is_some_and(|new| self.group.subscribers_of(new) == 1);
        let new_epoch = match &new {
            Some(new) if is_new_to_group => {
                check_syntax(new)?;
                false
            }
            Some(new) => self.group.expressions.contains_key(new),
            None => old.is_some(),
        };

        self.plan_resolution(is_new_to_group);
        Ok(SubscriptionChange { changed: true, new_epoch })
    }

    /// Schedules a resolution if an expression is new, a topic was created, or the refresh interval is over.
    fn plan_resolution(&mut self, is_new: bool) {
        let subscribed = self.group.subscribed_expressions().count();
        if subscribed == 0 || self.group.resolution_planned {
            return;
        }

        let is_due = self.group.expressions.values().next().is_none_or(|last| {
            let age_ms = age_ms(last.resolved_at_ms, self.now_ms);
            age_ms > RESOLUTION_INTERVAL_MS
                && (is_new
                    || last.version < self.cluster.new_topics_version
                    || age_ms > self.settings.expression_refresh_interval_ms
                    || subscribed != self.group.expressions.len())
        });
        if is_due {
            self.group.resolution_planned = true;
            self.arm(GroupTimer::Expressions { group_id: self.group.group_id.clone() }, 0);
        }
    }

    /// Resolves the regular expressions to topics.
    pub(super) fn resolve_expressions(&mut self) {
        self.group.resolution_planned = false;
        let expressions: Vec<Arc<str>> = self.group.subscribed_expressions().cloned().collect();
        if expressions.is_empty() {
            return;
        }

        let mut has_changed = false;
        for expression in expressions {
            let topics = self.matching_topics(&expression);
            let before = self.group.expressions.get(&expression);
            // A new expression without matches changes nothing.
            has_changed |= before.map_or(!topics.is_empty(), |before| *before.topics != topics);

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
            self.record(ConsumerRecordBody::Extra(ConsumerExtraRecord::Expression {
                expression,
                value: Some(value),
            }));
        }

        let metadata_hash = self.cluster.hash_of(self.group.subscribed_topics());
        if has_changed || metadata_hash != self.group.metadata_hash {
            self.refresh_topics(true);
        }
    }

    fn matching_topics(&self, expression: &str) -> BTreeSet<Arc<str>> {
        let pattern = match Pattern::new(expression, Alphabet::Ascii) {
            Ok(pattern) => pattern,
            Err(reason) => {
                // Expressions are validated when a member subscribes, but another broker may accept more.
                error!(group = %self.group.group_id, expression, reason, "invalid regular expression, ignored");
                return BTreeSet::new();
            }
        };

        let names = self.cluster.topics().map(|topic| &topic.name);
        names.filter(|name| pattern.matches(name) && self.group.visible.contains(name)).cloned().collect()
    }
}

fn check_syntax(expression: &str) -> Result<(), ApiError> {
    let Err(reason) = Pattern::new(expression, Alphabet::Ascii) else { return Ok(()) };
    let text = format!("SubscribedTopicRegex `{expression}` is not a valid regular expression: {reason}.");
    refused(ErrorCode::InvalidRegularExpression, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_expression_is_refused_with_the_text_of_kafka() {
        assert_eq!(check_syntax(r"[\w-.]{1,249}"), Ok(()));
        let text = "SubscribedTopicRegex `[` is not a valid regular expression: missing closing ].";
        assert_eq!(check_syntax("["), Err(ApiError::with(ErrorCode::InvalidRegularExpression, text)));
    }
}
