//! Rule syntax: one line of text, or JSON with the same keywords.
//!
//! | part | keywords |
//! |---|---|
//! | which | APIs (comma-separated, or `*`); `topic` `partition` `group` `txn` `client` `user` `node` (`*` globs) |
//! | when | `skip=N`, `times=N` or `always` or `for=5s`, `share=0.1`; once by default, always with `share` |
//! | where | `after` the request is processed; by default before |
//! | what | `error=NAME` `cut` `hang` `delay=2s` `throttle=2s` `hold=NAME` `corrupt` `observe` `event="…"` |

use std::time::Duration;

use serde_json::Value;

use super::{errors, json, scope};
use klamm_base::error::ErrorCode;
use klamm_base::text::matches_wildcard;
use klamm_security::caller::Caller;

/// Request as rules see it.
#[derive(Clone, Copy, Debug)]
pub struct FaultRequest<'a> {
    pub api: &'a str,
    pub client: &'a str,
    pub user: &'a str,
    pub node: i32,
}

/// Resource that a request addresses. A request for several partitions has one target for each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultTarget {
    pub topic: Option<String>,
    pub partition: Option<i32>,
    pub group: Option<String>,
    pub transaction: Option<String>,
}

/// Keyword that filters requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RuleSelector {
    Topic,
    Partition,
    Group,
    Transaction,
    Client,
    User,
    Node,
}

const SELECTORS: [(&str, RuleSelector); 7] = [
    ("topic", RuleSelector::Topic),
    ("partition", RuleSelector::Partition),
    ("group", RuleSelector::Group),
    ("txn", RuleSelector::Transaction),
    ("client", RuleSelector::Client),
    ("user", RuleSelector::User),
    ("node", RuleSelector::Node),
];

impl RuleSelector {
    /// True if it selects by the sender or the receiving node, not by the content of the request.
    fn is_about_connection(self) -> bool {
        matches!(self, Self::Client | Self::User | Self::Node)
    }

    fn name(self) -> &'static str {
        SELECTORS.iter().find(|(_, selector)| *selector == self).map_or("", |(name, _)| name)
    }
}

/// All other keywords.
const WORDS: [&str; 15] = [
    "skip", "times", "always", "for", "share", "after", "error", "cut", "hang", "delay", "throttle", "hold",
    "corrupt", "observe", "event",
];

/// Those of [`WORDS`] that take a value.
const WORDS_WITH_VALUE: [&str; 9] =
    ["skip", "times", "for", "share", "error", "delay", "throttle", "hold", "event"];

/// Number of requests, or time, for which a rule applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleLimit {
    Times(u64),
    Always,
    For(Duration),
}

/// Fault to inject into a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultAction {
    Error(ErrorCode),
    /// Closes the connection without a response.
    Cut,
    /// Never responds.
    Hang,
    Delay(Duration),
    /// Reports a throttle time to the client, and stops reading from the connection for that long.
    Throttle(Duration),
    /// Waits until the name is released.
    Hold(String),
    /// Corrupts the records in the response.
    Corrupt,
    /// Only counts matching requests.
    Observe,
    /// Triggers a cluster event first.
    Event(ClusterEvent),
}

/// Cluster event: a name with arguments, such as `delete-records topic=orders before=100`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterEvent {
    pub name: &'static str,
    values: Vec<(String, String)>,
    /// Identity that the event runs as: the caller that requested it or added its rule.
    pub caller: Caller,
}

/// Each event with its required and its optional arguments.
const EVENTS: [(&str, &[&str], &[&str]); 13] = [
    ("compact", &["topic"], &["partition"]),
    ("create-topic", &["topic"], &["partitions"]),
    ("delete-records", &["topic", "before"], &["partition"]),
    ("disk-full", &["for"], &["node"]),
    ("expire-member", &["group"], &["client"]),
    ("fence", &["txn"], &[]),
    ("forget-offsets", &["group"], &[]),
    ("move-coordinator", &[], &["group", "txn"]),
    ("move-leader", &["topic"], &["partition"]),
    ("rebalance", &["group"], &[]),
    ("recreate-topic", &["topic"], &[]),
    ("start-node", &["node"], &[]),
    ("stop-node", &["node"], &[]),
];

impl ClusterEvent {
    /// Parses an event.
    ///
    /// # Errors
    /// A message that describes the expected syntax.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut words = words(text)?.into_iter();
        let name = words.next().map(|(name, _)| name).unwrap_or_default();
        let Some((name, required, optional)) = EVENTS.iter().find(|(event, ..)| *event == name) else {
            let names: Vec<_> = EVENTS.iter().map(|(event, ..)| *event).collect();
            return Err(format!("unknown event {name}: expected {}", names.join(", ")));
        };

        let mut values = Vec::new();
        for (key, value) in words {
            if !required.contains(&&*key) && !optional.contains(&&*key) {
                let parameters = [*required, *optional].concat().join(", ");
                return Err(format!("{name} has no parameter {key}: expected {parameters}"));
            }
            if values.iter().any(|(given, _)| *given == key) {
                return Err(format!("{name} has {key} twice: use two events"));
            }
            let Some(value) = value.filter(|value| !value.is_empty()) else {
                return Err(format!("{name}: {key} needs a value: expected {key}=…"));
            };
            values.push((key, value));
        }
        if let Some(missing) = required.iter().find(|key| !values.iter().any(|(given, _)| given == *key)) {
            return Err(format!("{name} needs {missing}: expected {name} {missing}=…"));
        }

        let event = Self { name, values, caller: Caller::Node };
        event.check()?;
        Ok(event)
    }

    /// Rejects arguments with which the event could have no effect.
    fn check(&self) -> Result<(), String> {
        let name = self.name;
        for (key, value) in &self.values {
            let fix = match &**key {
                "topic" if value.contains('*') => "expected one topic, as events do not support patterns",
                "topic" => {
                    scope::check_pattern(key, value)?;
                    continue;
                }
                "node" | "partition" if self.number::<i32>(key)? < Some(0) => {
                    "expected a non-negative integer"
                }
                "partitions" if self.number::<i32>(key)? < Some(1) => "expected a positive integer",
                "before" if self.number::<i64>(key)?.is_some_and(|before| before < 1 && before != -1) => {
                    "expected a positive offset, or -1 for all records"
                }
                "for" if duration(value)?.is_zero() => "expected a positive duration",
                _ => continue,
            };
            return Err(format!("{name} has no effect with {key}={value}: {fix}"));
        }

        if name == "move-coordinator" && self.values.len() != 1 {
            return Err("move-coordinator needs either group= or txn=".to_owned());
        }
        Ok(())
    }

    /// True if the event deletes records or committed offsets.
    #[must_use]
    pub fn deletes(&self) -> bool {
        matches!(self.name, "compact" | "delete-records" | "forget-offsets" | "recreate-topic")
    }

    /// Returns an argument's value; empty if it was not given.
    #[must_use]
    pub fn value(&self, key: &str) -> &str {
        self.values.iter().find(|(name, _)| name == key).map_or("", |(_, value)| value)
    }

    /// Parses a numeric argument; `None` if it was not given.
    ///
    /// # Errors
    /// If the value is not a number.
    pub fn number<T: std::str::FromStr>(&self, key: &str) -> Result<Option<T>, String> {
        let value = self.value(key);
        if value.is_empty() {
            return Ok(None);
        }
        value.parse().map(Some).map_err(|_| format!("{}: {key}={value} is not a number", self.name))
    }
}

/// A fault injection rule.
#[derive(Clone, Debug)]
pub struct FaultRule {
    /// The rule as it was given.
    pub text: String,
    /// Names of APIs; empty for all.
    apis: Vec<String>,
    selectors: Vec<(RuleSelector, String)>,
    pub skip: u64,
    pub limit: RuleLimit,
    /// Fraction of the matching requests to affect, from 0 to 1.
    pub share: Option<f64>,
    /// True if the fault is injected after the request is processed.
    pub after: bool,
    pub action: FaultAction,
}

/// A keyword with its optional value.
pub(super) type RuleKeyword = (String, Option<String>);

/// Splits a line at whitespace. Quotes preserve whitespace in a value, as in a shell.
fn words(text: &str) -> Result<Vec<RuleKeyword>, String> {
    let mut words = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (word, after_word) = split_word(rest)?;
        words.push(match word.split_once('=') {
            Some((key, value)) => (key.to_owned(), Some(value.to_owned())),
            None => (word, None),
        });
        rest = after_word.trim_start();
    }
    Ok(words)
}

/// Returns the first word without its quotes, and the text after it.
fn split_word(text: &str) -> Result<(String, &str), String> {
    let mut word = String::new();
    let mut open_quote = None;
    for (position, character) in text.char_indices() {
        match open_quote {
            Some(quote) if character == quote => open_quote = None,
            None if matches!(character, '"' | '\'') => open_quote = Some(character),
            None if character.is_whitespace() => return Ok((word, &text[position..])),
            _ => word.push(character),
        }
    }

    if open_quote.is_some() {
        return Err("unterminated quote".to_owned());
    }
    Ok((word, ""))
}

/// Parses `250ms`, `1.5s`, `5m`, `1h30m` or `7d`.
///
/// # Errors
/// If the string is not a duration.
pub fn duration(text: &str) -> Result<Duration, String> {
    klamm_base::types::datetime::parse_duration_ms(text).map(|ms| Duration::from_millis(ms.unsigned_abs()))
}

/// True if some string matches both patterns.
fn overlap(first: &str, second: &str) -> bool {
    let Some((first_prefix, first_suffix)) = fixed_ends(first) else {
        return matches_wildcard(second, first);
    };
    let Some((second_prefix, second_suffix)) = fixed_ends(second) else {
        return matches_wildcard(first, second);
    };

    (first_prefix.starts_with(second_prefix) || second_prefix.starts_with(first_prefix))
        && (first_suffix.ends_with(second_suffix) || second_suffix.ends_with(first_suffix))
}

/// The text before the first `*` and after the last one; `None` if the pattern has none.
fn fixed_ends(pattern: &str) -> Option<(&str, &str)> {
    let (prefix, _) = pattern.split_once('*')?;
    let (_, suffix) = pattern.rsplit_once('*')?;
    Some((prefix, suffix))
}

/// Kafka's names of these APIs; empty for `*`.
fn api_names<'a>(apis: impl IntoIterator<Item = &'a str>) -> Result<Vec<String>, String> {
    let apis: Vec<_> = apis.into_iter().map(str::trim).collect();
    if apis.len() > 1 && apis.contains(&"*") {
        return Err("* matches all APIs and cannot be combined with others".to_owned());
    }
    apis.into_iter().filter(|api| *api != "*").map(|api| errors::api(api).map(str::to_owned)).collect()
}

/// Collects the keywords of a rule, before they are checked against each other.
#[derive(Default)]
struct RuleBuilder {
    apis: Vec<String>,
    /// All keywords so far.
    words: Vec<RuleKeyword>,
    selectors: Vec<(RuleSelector, String)>,
    skip: u64,
    limits: Vec<RuleLimit>,
    share: Option<f64>,
    after: bool,
    actions: Vec<FaultAction>,
}

impl RuleBuilder {
    fn add(&mut self, key: &str, value: Option<String>) -> Result<(), String> {
        let selector = SELECTORS.iter().find(|(name, _)| *name == key).map(|(_, selector)| *selector);
        if self.contradicts(key, value.as_deref().unwrap_or_default(), selector.is_some()) {
            return Err(format!("the rule has {key} twice: remove one, or use two rules"));
        }
        self.words.push((key.to_owned(), value.clone()));

        let needs_value = selector.is_some() || WORDS_WITH_VALUE.contains(&key);
        if needs_value && value.is_none() {
            return Err(format!("{key} needs a value: expected {key}=…"));
        }
        if !needs_value && value.is_some() && WORDS.contains(&key) {
            return Err(format!("{key} takes no value: use only {key}"));
        }

        let value = value.unwrap_or_default();
        let Some(selector) = selector else { return self.add_setting(key, value) };
        scope::check_pattern(key, &value)?;
        self.selectors.push((selector, value));
        Ok(())
    }

    /// True if the keyword was given before, with a value that excludes this one.
    fn contradicts(&self, key: &str, value: &str, is_pattern: bool) -> bool {
        let mut earlier_values =
            self.words.iter().filter(|(name, _)| name == key).filter_map(|(_, earlier)| earlier.as_deref());
        earlier_values.any(|earlier| if is_pattern { !overlap(earlier, value) } else { earlier != value })
    }

    /// Adds a keyword that is no selector.
    fn add_setting(&mut self, key: &str, value: String) -> Result<(), String> {
        let number = || value.parse().map_err(|_| format!("{key}={value} is not a number"));
        match key {
            "skip" => self.skip = number()?,
            "times" => self.limits.push(RuleLimit::Times(number()?)),
            "always" => self.limits.push(RuleLimit::Always),
            "for" => self.limits.push(RuleLimit::For(duration(&value)?)),
            "share" => match value.parse() {
                Ok(share) if (0.0..=1.0).contains(&share) => self.share = Some(share),
                _ => return Err(format!("share={value} is not between 0 and 1")),
            },
            "after" => self.after = true,
            "error" => self.actions.push(FaultAction::Error(errors::error(&value, &self.apis)?)),
            "cut" => self.actions.push(FaultAction::Cut),
            "hang" => self.actions.push(FaultAction::Hang),
            "delay" => self.actions.push(FaultAction::Delay(duration(&value)?)),
            "throttle" => self.actions.push(FaultAction::Throttle(duration(&value)?)),
            "hold" => self.actions.push(FaultAction::Hold(value)),
            "corrupt" => self.actions.push(FaultAction::Corrupt),
            "observe" => self.actions.push(FaultAction::Observe),
            "event" => self.actions.push(FaultAction::Event(ClusterEvent::parse(&value)?)),
            _ => {
                let keywords: Vec<_> = SELECTORS.iter().map(|(name, _)| *name).chain(WORDS).collect();
                return Err(format!("unknown keyword {key}: expected {}", keywords.join(", ")));
            }
        }
        Ok(())
    }

    /// Completes the rule, which needs exactly one action and at most one limit.
    fn build(mut self, text: String) -> Result<FaultRule, String> {
        let Some(action) = self.actions.pop() else {
            return Err("the rule has no action: add cut, hang, error=NAME, delay=2s, …".to_owned());
        };
        if !self.actions.is_empty() {
            return Err("the rule has more than one action: use two rules".to_owned());
        }

        let limit = match self.limits.as_slice() {
            [] if self.share.is_some() => RuleLimit::Always,
            [] => RuleLimit::Times(1),
            [limit] => *limit,
            _ => return Err("times, always and for are mutually exclusive".to_owned()),
        };

        let Self { apis, selectors, skip, share, after, .. } = self;
        Ok(FaultRule { text, apis, selectors, skip, limit, share, after, action })
    }
}

impl FaultRule {
    /// Parses the one-line form of a rule.
    ///
    /// # Errors
    /// A message that describes the expected syntax.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut words = words(text)?.into_iter();
        let Some((apis, None)) = words.next() else {
            return Err("a rule begins with an API, as in Produce topic=orders cut, or with *".to_owned());
        };
        Self::new(text.trim().to_owned(), apis.split(','), words)
    }

    /// Parses the JSON form of a rule: `{"api": ["Produce"], "topic": "orders", "after": true, "cut": true}`.
    ///
    /// # Errors
    /// A message that describes the expected syntax.
    pub fn from_json(value: &Value) -> Result<Self, String> {
        if let Value::String(text) = value {
            return Self::parse(text);
        }
        if !value.is_object() {
            return Err("a rule must be a string or an object".to_owned());
        }
        let (apis, words) = json::parse(value)?;
        Self::new(value.to_string(), apis.iter().map(String::as_str), words)
    }

    fn new<'a>(
        text: String,
        apis: impl IntoIterator<Item = &'a str>,
        words: impl IntoIterator<Item = RuleKeyword>,
    ) -> Result<Self, String> {
        let mut builder = RuleBuilder { apis: api_names(apis)?, ..RuleBuilder::default() };
        for (key, value) in words {
            builder.add(&key, value)?;
        }

        let rule = builder.build(text)?;
        rule.check()?;
        Ok(rule)
    }

    /// Rejects a rule that can never match or would have no effect.
    fn check(&self) -> Result<(), String> {
        // It is enough that one of the APIs supports the filters. Otherwise the last one's error is reported.
        let filters: Vec<_> = self.selectors.iter().map(|(selector, _)| selector.name()).collect();
        let results = self.apis.iter().map(|api| scope::check_filters(api, &filters));
        results.reduce(Result::or).unwrap_or(Ok(()))?;

        if self.action == FaultAction::Corrupt && self.apis != ["Fetch"] {
            return Err("corrupt applies only to Fetch".to_owned());
        }

        let zero = [
            ("times", self.limit == RuleLimit::Times(0)),
            ("for", self.limit == RuleLimit::For(Duration::ZERO)),
            ("share", self.share.is_some_and(|share| share <= 0.0)),
            ("delay", self.action == FaultAction::Delay(Duration::ZERO)),
            ("throttle", self.action == FaultAction::Throttle(Duration::ZERO)),
        ];
        if let Some((word, _)) = zero.iter().find(|(_, is_zero)| *is_zero) {
            return Err(format!("the rule has no effect with {word}=0: expected a positive value"));
        }

        if self.action == FaultAction::Hold(String::new()) {
            return Err("hold needs a name: expected hold=NAME".to_owned());
        }
        Ok(())
    }

    /// True unless the rule has this filter and the value does not match it.
    pub fn accepts(&self, filter: &str, value: &str) -> bool {
        self.selectors
            .iter()
            .all(|(selector, pattern)| selector.name() != filter || matches_wildcard(pattern, value))
    }

    /// True if the rule applies to this API.
    #[must_use]
    pub fn is_about(&self, api: &str) -> bool {
        self.apis.is_empty() || self.apis.iter().any(|name| name == api)
    }

    /// True if the rule filters by topic or partition.
    #[must_use]
    pub fn names_topics(&self) -> bool {
        self.selectors
            .iter()
            .any(|(selector, _)| matches!(selector, RuleSelector::Topic | RuleSelector::Partition))
    }

    /// True if the rule matches the request.
    #[must_use]
    pub fn fits(&self, call: &FaultRequest<'_>, targets: &[FaultTarget]) -> bool {
        if !self.is_about(call.api) {
            return false;
        }

        let matches_connection = self.selectors.iter().all(|(selector, pattern)| match selector {
            RuleSelector::Client => matches_wildcard(pattern, call.client),
            RuleSelector::User => matches_wildcard(pattern, call.user),
            RuleSelector::Node => matches_wildcard(pattern, &call.node.to_string()),
            RuleSelector::Topic
            | RuleSelector::Partition
            | RuleSelector::Group
            | RuleSelector::Transaction => true,
        });
        if !matches_connection {
            return false;
        }

        if targets.is_empty() { !self.needs_target() } else { targets.iter().any(|target| self.hits(target)) }
    }

    /// True if this rule matches every request that the other one does, and the two compete for it.
    pub(super) fn covers(&self, other: &Self) -> bool {
        let actions = [&self.action, &other.action];
        // `corrupt` rules are chosen in a pass of their own.
        let competes = !actions.contains(&&FaultAction::Observe)
            && (self.action == FaultAction::Corrupt) == (other.action == FaultAction::Corrupt);
        let has_apis = self.apis.is_empty()
            || (!other.apis.is_empty() && other.apis.iter().all(|api| self.is_about(api)));
        let has_wider_selectors =
            self.selectors.iter().all(|(selector, pattern)| other.stays_within(*selector, pattern));

        // Clients send these without topics too, and such a request cannot get an error.
        let may_lack_targets = other.is_about("Metadata") && !other.needs_target();
        competes && has_apis && has_wider_selectors && !(self.needs_target() && may_lack_targets)
    }

    /// True if every request that this rule matches also matches the pattern of another rule.
    fn stays_within(&self, selector: RuleSelector, pattern: &str) -> bool {
        if pattern == "*" && selector.is_about_connection() {
            return true;
        }
        // Only a `*` matches the `*` in this rule's text, so a match proves that `pattern` is the wider one.
        self.selectors.iter().any(|(own_selector, own_pattern)| {
            *own_selector == selector && matches_wildcard(pattern, own_pattern)
        })
    }

    /// Errors are injected per target, so a request without targets cannot get one.
    fn needs_target(&self) -> bool {
        self.has_targets() || matches!(self.action, FaultAction::Error(_))
    }

    fn has_targets(&self) -> bool {
        self.selectors.iter().any(|(selector, _)| !selector.is_about_connection())
    }

    /// True if the rule matches this target of a request.
    #[must_use]
    pub fn hits(&self, target: &FaultTarget) -> bool {
        let matches = |pattern: &str, name: &Option<String>| {
            name.as_ref().is_some_and(|name| matches_wildcard(pattern, name))
        };
        self.selectors.iter().all(|(selector, pattern)| match selector {
            RuleSelector::Topic => matches(pattern, &target.topic),
            RuleSelector::Partition => {
                matches(pattern, &target.partition.map(|partition| partition.to_string()))
            }
            RuleSelector::Group => matches(pattern, &target.group),
            RuleSelector::Transaction => matches(pattern, &target.transaction),
            RuleSelector::Client | RuleSelector::User | RuleSelector::Node => true,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn rule(text: &str) -> FaultRule {
        FaultRule::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    #[test]
    fn a_rule_reads_like_a_sentence() {
        let cut = rule("Produce topic=o* after cut");
        assert!(cut.after && cut.action == FaultAction::Cut && cut.limit == RuleLimit::Times(1));
        let event = rule("OffsetCommit,Heartbeat group=g for=5s event='rebalance group=\"a b\"'");
        let FaultAction::Event(event) = event.action else { panic!("an event") };
        assert_eq!((event.name, event.value("group"), event.value("topic")), ("rebalance", "a b", ""));
        let json = json!({"api": ["Produce"], "topic": "orders", "after": true, "error": "NOT_ENOUGH_REPLICAS", "times": 3});
        let json = FaultRule::from_json(&json).expect("a rule");
        assert!(
            json.after
                && json.action == FaultAction::Error(ErrorCode::NotEnoughReplicas)
                && json.limit == RuleLimit::Times(3)
        );
        assert_eq!(duration("7d"), Ok(Duration::from_secs(604_800)));
    }

    #[test]
    fn a_rule_fits_requests_by_all_its_words() {
        let call = FaultRequest { api: "Produce", client: "billing-1", user: "alice", node: 2 };
        let target = |topic: &str, partition| FaultTarget {
            topic: Some(topic.to_owned()),
            partition: Some(partition),
            ..FaultTarget::default()
        };
        let targets = [target("orders", 0), target("payments", 1)];
        for (text, fits) in [
            ("* cut", true),
            ("Produce client=billing-* user=alice node=2 cut", true),
            ("Fetch cut", false),
            ("* node=1 cut", false),
            ("* topic=orders partition=0 cut", true),
            ("* topic=orders partition=1 cut", false),
            ("* group=g cut", false),
        ] {
            assert_eq!(rule(text).fits(&call, &targets), fits, "{text}");
        }
        assert!(rule("* cut").fits(&call, &[]) && !rule("* topic=* cut").fits(&call, &[]));
    }

    #[test]
    fn a_question_mark_is_no_wildcard() {
        let rule = rule("JoinGroup group=a?* cut");
        let hits =
            |group: &str| rule.hits(&FaultTarget { group: Some(group.to_owned()), ..FaultTarget::default() });
        assert_eq!(["a?c", "abc"].map(hits), [true, false]);
    }

    #[test]
    fn a_rule_is_accepted_if_a_part_of_it_can_match() {
        let call = FaultRequest { api: "Produce", client: "a", user: "alice", node: 1 };
        let targets =
            [FaultTarget { topic: Some("orders".to_owned()), partition: Some(0), ..FaultTarget::default() }];
        for text in [
            "Produce,EndTxn topic=orders cut",
            "Metadata,Produce topic=orders partition=0 cut",
            "Produce topic=o* topic=*s topic=orders after after cut",
        ] {
            assert!(rule(text).fits(&call, &targets), "{text}");
        }
        let unset = FaultRule::from_json(&json!({"api": "Produce", "cut": true, "delay": false}));
        assert_eq!(unset.map(|rule| rule.action), Ok(FaultAction::Cut));
    }

    #[test]
    fn errors_say_what_to_write() {
        for (text, expected) in [
            ("", "a rule begins with an API"),
            ("topic=o cut", "a rule begins with an API"),
            ("Prodce cut", "unknown API Prodce"),
            ("Produce", "has no action"),
            ("Produce cut hang", "more than one action"),
            ("Produce topci=o cut", "unknown keyword topci"),
            ("Produce topic cut", "topic needs a value"),
            ("Produce cut=1", "cut takes no value"),
            ("Produce delay=2", "invalid duration"),
            ("Produce always times=2 cut", "mutually exclusive"),
            ("Produce share=2 cut", "between 0 and 1"),
            ("Produce error=NO_ERROR", "unknown error NO_ERROR"),
            ("Produce error=REBALANCE_IN_PROGRESS", "Produce never returns REBALANCE_IN_PROGRESS: expected "),
            ("Produce corrupt", "only to Fetch"),
            ("Produce event=explode", "unknown event explode"),
            ("Produce event='fence group=g'", "fence has no parameter group"),
            ("Produce event=fence", "fence needs txn"),
            ("Produce hold='a", "unterminated quote"),
            ("Fetch group=g cut", "cannot select Fetch by group: filter by topic, partition or client"),
            ("Fetch,Produce group=g cut", "cannot select Produce by group"),
            ("Heartbeat topic=o cut", "cannot select Heartbeat by topic"),
            ("FindCoordinator group=g txn=t cut", "by group and txn"),
            ("*,Produce cut", "cannot be combined"),
            ("Produce topic=a,b cut", "matches no request"),
            ("Produce topic= cut", "matches no request"),
            ("Produce topic=a topic=b cut", "topic twice"),
            ("Produce topic=a* topic=b* cut", "topic twice"),
            ("Produce topic=*a topic=b cut", "topic twice"),
            ("Produce skip=1 skip=2 cut", "skip twice"),
            ("Fetch client=broker-1-fetcher-0 cut", "requests between nodes"),
            ("Produce partition=x cut", "matches no request"),
            ("Produce partition=01 cut", "matches no request"),
            ("Produce node=-1 cut", "matches no request"),
            ("Produce user=User:alice cut", "omit the prefix User:"),
            ("Produce client=klamm-lab cut", "the lab's own requests"),
            ("Produce times=0 cut", "no effect with times=0"),
            ("Produce for=0s cut", "no effect with for=0"),
            ("Produce share=0 cut", "no effect with share=0"),
            ("Produce delay=0s", "no effect with delay=0"),
            ("Produce throttle=0s", "no effect with throttle=0"),
            ("Produce hold=", "hold needs a name"),
            ("Produce event='stop-node node=x'", "node=x is not a number"),
            ("Produce event='stop-node node='", "node needs a value"),
            ("Produce event='disk-full for=soon'", "invalid duration"),
            ("Produce event='delete-records topic=o before=0'", "no effect with before=0"),
            ("Produce event='compact topic=o*'", "do not support patterns"),
            ("Produce event='compact topic=a topic=b'", "topic twice"),
            ("Produce event='move-coordinator group=g txn=t'", "either group= or txn="),
        ] {
            let error = FaultRule::parse(text).map(|rule| rule.text).expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn fields_of_a_wrong_type_are_refused_by_name() {
        for (object, expected) in [
            (json!({"api": ["Produce", 1], "cut": true}), "api: expected a string or a list"),
            (json!({"api": [], "cut": true}), "api is empty"),
            (json!({"api": "Produce", "topic": true, "cut": true}), "topic needs a value"),
            (json!({"api": "Produce", "topic": null, "cut": true}), "topic: expected a string"),
            (json!({"api": "Produce", "cut": "yes"}), "cut: invalid type"),
            (json!({"api": "Produce", "cut": true, "afer": false}), "unknown field `afer`"),
        ] {
            let error = FaultRule::from_json(&object).map(|rule| rule.text).expect_err(expected);
            assert!(error.contains(expected), "{error}");
        }
        let timed = FaultRule::from_json(&json!({"api": "*", "for": "1s", "cut": true, "after": false}));
        assert_eq!(
            timed.map(|rule| (rule.limit, rule.after)),
            Ok((RuleLimit::For(Duration::from_secs(1)), false))
        );
    }

    proptest! {
        #![proptest_config(klamm_base::testing::properties(512))]

        #[test]
        fn no_text_panics(text in "(Produce|Fetch|\\*|[a-z= \"'0-9ü]|topic=|error=|event=|delay=){0,12}") {
            let _ = FaultRule::parse(&text);
        }
    }
}
