//! A cluster's rule set, which picks the fault for each request. Deterministic: the caller supplies the time and seed.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::rule::{FaultAction, FaultRequest, FaultRule, FaultTarget, RuleLimit};

/// Rules in insertion order. The first one that applies wins.
#[derive(Debug)]
pub struct FaultRules {
    entries: Vec<ActiveRule>,
    last_id: u64,
    chance: StdRng,
}

/// A rule in the set, with its progress.
#[derive(Debug)]
struct ActiveRule {
    id: u64,
    rule: FaultRule,
    added_ms: u64,
    /// Number of matching requests, including those that the rule let through.
    matched: u64,
    hits: u64,
    is_released: bool,
    /// Number of triggered events that have finished, successfully or not.
    events_ended: u64,
    failure: Option<String>,
}

/// Rule that applies to a request.
#[derive(Clone, Debug)]
pub struct FaultDecision {
    pub id: u64,
    pub rule: FaultRule,
    pub action: FaultAction,
}

/// A rule with the number of requests that it affected.
#[derive(Clone, Debug)]
pub struct RuleHits {
    pub id: u64,
    pub text: String,
    pub hits: u64,
    /// True once the rule is exhausted or released.
    pub is_over: bool,
    /// Error of the last event that failed.
    pub failure: Option<String>,
}

impl ActiveRule {
    /// True if the rule has reached its limit. Without `now_ms`, a time limit never counts as reached.
    fn is_over(&self, now_ms: Option<u64>) -> bool {
        match self.rule.limit {
            RuleLimit::Times(times) => self.hits >= times,
            RuleLimit::Always => false,
            RuleLimit::For(time) => {
                let ends_ms =
                    self.added_ms.saturating_add(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
                now_ms.is_some_and(|now_ms| now_ms >= ends_ms)
            }
        }
    }
}

impl FaultRules {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { entries: Vec::new(), last_id: 0, chance: StdRng::seed_from_u64(seed) }
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Appends a rule and returns its id.
    pub fn add(&mut self, rule: FaultRule, now_ms: u64) -> u64 {
        self.last_id += 1;
        let id = self.last_id;
        self.entries.push(ActiveRule {
            id,
            rule,
            added_ms: now_ms,
            matched: 0,
            hits: 0,
            is_released: false,
            events_ended: 0,
            failure: None,
        });
        id
    }

    /// Removes one rule, or all for `None`. Returns false if there is no such rule.
    pub fn remove(&mut self, id: Option<u64>) -> bool {
        let Some(id) = id else {
            self.entries.clear();
            return true;
        };

        let count_before = self.entries.len();
        self.entries.retain(|entry| entry.id != id);
        self.entries.len() < count_before
    }

    /// Releases the rules that hold requests under this name. Returns false if there is none.
    pub fn release(&mut self, name: &str) -> bool {
        let hold = FaultAction::Hold(name.to_owned());
        let mut is_found = false;
        for entry in self.entries.iter_mut().filter(|entry| entry.rule.action == hold) {
            entry.is_released = true;
            is_found = true;
        }
        is_found
    }

    /// Records the error of a failed event.
    pub fn failed(&mut self, id: u64, reason: String) {
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.id == id) {
            entry.failure = Some(reason);
        }
    }

    pub(super) fn end_event(&mut self, id: u64) {
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.id == id) {
            entry.events_ended += 1;
        }
    }

    /// True until the events of a rule's first `hits` hits have all finished.
    pub(super) fn awaits_events(&self, id: u64, hits: u64) -> bool {
        let has_event = |entry: &ActiveRule| matches!(entry.rule.action, FaultAction::Event(_));
        self.entries.iter().any(|entry| entry.id == id && has_event(entry) && entry.events_ended < hits)
    }

    /// True if a rule may still corrupt records.
    pub(super) fn corrupts(&self, now_ms: u64) -> bool {
        self.entries
            .iter()
            .any(|entry| entry.rule.action == FaultAction::Corrupt && !entry.is_over(Some(now_ms)))
    }

    pub fn has(&self, id: u64) -> bool {
        self.entries.iter().any(|entry| entry.id == id)
    }

    /// True while the rule holds requests under this name.
    pub fn holds(&self, id: u64, name: &str) -> bool {
        let entry = self.entries.iter().find(|entry| entry.id == id);
        entry.is_some_and(|entry| {
            !entry.is_released && entry.rule.action == FaultAction::Hold(name.to_owned())
        })
    }

    pub fn names_topics_of(&self, api: &str) -> bool {
        // Injecting an error also needs a fetch's partitions, because it replaces their results.
        let needs_topics = |entry: &ActiveRule| {
            entry.rule.names_topics()
                || (matches!(entry.rule.action, FaultAction::Error(_)) && !entry.is_over(None))
        };
        self.entries.iter().any(|entry| entry.rule.is_about(api) && needs_topics(entry))
    }

    /// Returns an earlier rule that takes all requests of this one until it is removed. A hold ends with its release.
    pub(super) fn shadow_of(&self, id: u64) -> Option<u64> {
        let index = self.entries.iter().position(|entry| entry.id == id)?;
        let later = &self.entries[index];
        if later.is_over(None) {
            return None;
        }

        let shadow = self.entries[..index].iter().find(|ActiveRule { rule, matched, .. }| {
            rule.limit == RuleLimit::Always
                && *matched >= rule.skip
                && rule.share.is_none_or(|share| share >= 1.0)
                && !matches!(rule.action, FaultAction::Hold(_))
                && rule.covers(&later.rule)
        })?;
        Some(shadow.id)
    }

    pub fn list(&self) -> Vec<RuleHits> {
        let hits = self.entries.iter().map(|entry| RuleHits {
            id: entry.id,
            text: entry.rule.text.clone(),
            hits: entry.hits,
            is_over: entry.is_released || entry.is_over(None),
            failure: entry.failure.clone(),
        });
        hits.collect()
    }

    /// Finds the first rule that affects this request. `observe` rules count a hit wherever they are.
    pub fn decide(
        &mut self,
        call: &FaultRequest<'_>,
        targets: &[FaultTarget],
        now_ms: u64,
    ) -> Option<FaultDecision> {
        self.decide_among(|_| true, call, targets, now_ms)
    }

    /// Like [`Self::decide`], but only considers rules whose action satisfies `is_considered`.
    pub(super) fn decide_among(
        &mut self,
        is_considered: fn(&FaultAction) -> bool,
        call: &FaultRequest<'_>,
        targets: &[FaultTarget],
        now_ms: u64,
    ) -> Option<FaultDecision> {
        let mut decision = None;
        for entry in self.entries.iter_mut().filter(|entry| is_considered(&entry.rule.action)) {
            if decision.is_some() && entry.rule.action != FaultAction::Observe {
                continue;
            }
            if entry.is_released || entry.is_over(Some(now_ms)) || !entry.rule.fits(call, targets) {
                continue;
            }

            entry.matched += 1;
            let is_chosen = entry.rule.share.is_none_or(|share| self.chance.random_bool(share));
            if entry.matched <= entry.rule.skip || !is_chosen {
                continue;
            }

            entry.hits += 1;
            if entry.rule.action != FaultAction::Observe {
                decision = Some(FaultDecision {
                    id: entry.id,
                    action: entry.rule.action.clone(),
                    rule: entry.rule.clone(),
                });
            }
        }
        decision
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(texts: &[&str]) -> FaultRules {
        let mut rules = FaultRules::new(7);
        for text in texts {
            rules.add(FaultRule::parse(text).unwrap_or_else(|error| panic!("{text}: {error}")), 0);
        }
        rules
    }

    fn ask(rules: &mut FaultRules, api: &str, topic: &str, now_ms: u64) -> Option<FaultAction> {
        let call = FaultRequest { api, client: "a", user: "ANONYMOUS", node: 1 };
        let target =
            FaultTarget { topic: Some(topic.to_owned()), partition: Some(0), ..FaultTarget::default() };
        rules.decide(&call, &[target], now_ms).map(|decision| decision.action)
    }

    #[test]
    fn a_rule_counts_what_it_lets_through_and_ends() {
        let mut rules = rules(&["Produce topic=o skip=2 times=2 cut", "Produce always observe"]);
        let outcomes: Vec<_> = (0..6).map(|_| ask(&mut rules, "Produce", "o", 0).is_some()).collect();
        assert_eq!(outcomes, [false, false, true, true, false, false]);
        assert_eq!(ask(&mut rules, "Produce", "other", 0), None);
        let hits: Vec<_> = rules.list().iter().map(|rule| (rule.hits, rule.is_over)).collect();
        assert_eq!(hits, [(2, true), (7, false)]);
    }

    #[test]
    fn a_rule_is_shadowed_only_if_no_request_can_reach_it() {
        for (first, second, is_shadowed) in [
            ("Produce always delay=1ms", "Produce topic=orders cut", true),
            ("* client=* always hang", "Produce,Fetch cut", true),
            ("Produce topic=o* share=1 cut", "Produce topic=or*s partition=1 hang", true),
            ("Produce always error=NOT_ENOUGH_REPLICAS", "Produce cut", true),
            ("Fetch always corrupt", "Fetch corrupt", true),
            ("Produce topic=or* always cut", "Produce topic=o* cut", false),
            ("Produce client=a always cut", "Produce topic=a cut", false),
            ("Produce always cut", "Produce,Fetch cut", false),
            ("Produce always cut", "* cut", false),
            ("Produce times=9 cut", "Produce cut", false),
            ("Produce always skip=1 cut", "Produce cut", false),
            ("Produce share=0.5 cut", "Produce cut", false),
            ("Produce always hold=gate", "Produce cut", false),
            ("Produce always observe", "Produce cut", false),
            ("Produce always cut", "Produce observe", false),
            ("Fetch always delay=1ms", "Fetch corrupt", false),
            ("Metadata always error=LEADER_NOT_AVAILABLE", "Metadata cut", false),
        ] {
            let rules = rules(&[first, second]);
            assert_eq!(
                [1, 2].map(|id| rules.shadow_of(id)),
                [None, is_shadowed.then_some(1)],
                "{first}; {second}"
            );
        }
    }

    #[test]
    fn a_rule_for_a_time_ends_with_it() {
        let mut rules = rules(&["* client=a for=1s cut"]);
        assert_eq!(ask(&mut rules, "Fetch", "o", 999), Some(FaultAction::Cut));
        assert_eq!(ask(&mut rules, "Fetch", "o", 1_000), None);
    }

    #[test]
    fn a_share_of_requests_is_the_same_for_the_same_seed() {
        let played = || {
            let mut rules = rules(&["Fetch share=0.3 cut"]);
            (0..1_000).filter(|_| ask(&mut rules, "Fetch", "o", 0).is_some()).count()
        };
        assert!((250..350).contains(&played()), "{}", played());
        assert_eq!(played(), played());
    }

    #[test]
    fn a_request_without_targets_does_not_use_up_an_error() {
        let mut rules = rules(&["Metadata error=LEADER_NOT_AVAILABLE"]);
        let call = FaultRequest { api: "Metadata", client: "a", user: "ANONYMOUS", node: 1 };
        assert!(rules.decide(&call, &[], 0).is_none());
        assert!(ask(&mut rules, "Metadata", "o", 0).is_some());
    }

    #[test]
    fn released_requests_are_held_no_more() {
        let mut rules = rules(&["Produce always hold=gate"]);
        assert!(ask(&mut rules, "Produce", "o", 0).is_some() && rules.holds(1, "gate"));
        assert!(!rules.release("other") && rules.release("gate"));
        assert!(!rules.holds(1, "gate"));
        assert_eq!(ask(&mut rules, "Produce", "o", 0), None);
        assert!(rules.remove(Some(1)) && !rules.remove(Some(1)) && rules.remove(None));
    }
}
