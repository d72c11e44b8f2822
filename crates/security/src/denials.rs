//! Refused actions, counted, each with the ACL that would have allowed it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use super::acl::{Acl, Operation, ResourceType, WILDCARD};
use super::authorizer::DecisionReason;
use super::principal::Principal;
use klamm_base::process::shell::ShellCommand;
use klamm_base::text::clipped_to_bytes;

/// Number of distinct denials that are kept. The principal with the most loses its oldest, so it cannot displace the others.
const REMEMBERED_MAX: usize = 1_000;
/// A repeated denial is logged once in this time.
const LOG_INTERVAL_MS: i64 = 60_000;
/// Number of log lines for one principal in that time.
const LINES_MAX: u32 = 100;
/// Length after which a resource name or client id is truncated. No topic name is longer.
pub const NAME_BYTES_MAX: usize = 255;

/// Action that was refused.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeniedAction {
    pub principal: Principal,
    pub operation: Operation,
    pub resource_type: ResourceType,
    pub resource: Arc<str>,
}

/// Refusals of one action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    pub count: u64,
    /// Time of the last one, in ms since 1970.
    pub last_ms: i64,
    /// Address, client id and API of the last one.
    pub host: String,
    pub client_id: String,
    pub api: &'static str,
    /// The ACL that denies it; `None` if none allows it.
    pub by: Option<Arc<Acl>>,
}

impl DeniedAction {
    pub fn new(principal: &Principal, operation: Operation, resource: (ResourceType, &str)) -> Self {
        let (resource_type, name) = resource;
        let resource = clipped_to_bytes(name, NAME_BYTES_MAX).into();
        Self { principal: principal.clone(), operation, resource_type, resource }
    }

    /// Advice for the administrator: the ACL that denies the action, or the `kafka-acls` command that allows it.
    #[must_use]
    pub fn fix(&self, by: Option<&Acl>) -> String {
        if let Some(acl) = by {
            return format!("denied by {}", acl.to_string().escape_debug());
        }

        let names = [&*self.resource, self.principal.name()];
        // `kafka-acls` trims its arguments as Java does.
        let trimmed = names.map(|name| name.trim_matches(|character: char| character <= ' '));
        if trimmed.contains(&WILDCARD) {
            return "no command: an ACL for the name * would apply to all names".to_owned();
        }
        if trimmed != names {
            return "no command: kafka-acls removes the white space around a name, and would allow another one".to_owned();
        }

        let option = match self.resource_type {
            ResourceType::Topic => "--topic",
            ResourceType::Group => "--group",
            ResourceType::Cluster => "--cluster",
            ResourceType::TransactionalId => "--transactional-id",
            ResourceType::DelegationToken => "--delegation-token",
            ResourceType::User => "--user-principal",
        };
        let mut command = ShellCommand::new("kafka-acls --add")
            .option("--allow-principal", self.principal.as_str())
            .option("--operation", self.operation);
        command = if self.resource_type == ResourceType::Cluster {
            command.literal(option)
        } else {
            command.option(option, &self.resource)
        };
        // A producer is denied this before it names its topic.
        if self.operation == Operation::IdempotentWrite {
            command = command.literal("# or WRITE on its topics, which a producer needs in any case");
        }
        command.to_string()
    }
}

impl fmt::Display for DeniedAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { principal, operation, resource_type, resource } = self;
        write!(f, "{principal} may not {operation} {resource_type}:{resource}")
    }
}

/// Refusals since the start.
#[derive(Debug, Default)]
pub struct Denials {
    principals: BTreeMap<Principal, PrincipalDenials>,
    count: usize,
}

#[derive(Debug, Default)]
struct PrincipalDenials {
    actions: BTreeMap<DeniedAction, LoggedDenial>,
    by_age: BTreeSet<(i64, DeniedAction)>,
    /// End of the current log interval, and the lines in it.
    interval_ends_ms: i64,
    lines: u32,
    /// Number of lines that the rate limit dropped since the last one.
    unlogged: u64,
}

impl PrincipalDenials {
    fn may_log(&mut self, now_ms: i64) -> bool {
        if now_ms >= self.interval_ends_ms {
            self.interval_ends_ms = now_ms.saturating_add(LOG_INTERVAL_MS);
            self.lines = 0;
        }
        let is_below_limit = self.lines < LINES_MAX;
        self.lines += u32::from(is_below_limit);
        self.unlogged += u64::from(!is_below_limit);
        is_below_limit
    }
}

/// Denial, and when it was last logged.
#[derive(Debug)]
struct LoggedDenial {
    denial: Denial,
    logged_ms: i64,
}

/// Circumstances of a refusal.
#[derive(Clone, Copy, Debug)]
pub struct Circumstances<'a> {
    pub host: &'a str,
    pub client_id: &'a str,
    pub api: &'static str,
    pub now_ms: i64,
}

impl Denials {
    /// Counts a refusal. Returns the number of refusals to log, or `None` if the action was logged a moment ago or its
    /// principal is over the rate limit.
    pub fn add(
        &mut self,
        action: &DeniedAction,
        rule: &DecisionReason,
        at: Circumstances<'_>,
    ) -> Option<u64> {
        let is_new = self
            .principals
            .get(&action.principal)
            .is_none_or(|denials| !denials.actions.contains_key(action));
        if is_new {
            if self.count >= REMEMBERED_MAX {
                self.evict();
            }
            self.count += 1;
        }

        let denials = self.principals.entry(action.principal.clone()).or_default();
        let mut count = 1;
        let mut logged_ms = i64::MIN;
        if let Some(previous) = denials.actions.get(action) {
            denials.by_age.remove(&(previous.denial.last_ms, action.clone()));
            count += previous.denial.count;
            logged_ms = previous.logged_ms;
        }

        let is_logged = at.now_ms >= logged_ms.saturating_add(LOG_INTERVAL_MS) && denials.may_log(at.now_ms);
        if is_logged {
            logged_ms = at.now_ms;
        }

        let denial = Denial {
            count,
            last_ms: at.now_ms,
            host: at.host.to_owned(),
            client_id: clipped_to_bytes(at.client_id, NAME_BYTES_MAX),
            api: at.api,
            by: if let DecisionReason::Acl(acl) = rule { Some(Arc::clone(acl)) } else { None },
        };
        denials.actions.insert(action.clone(), LoggedDenial { denial, logged_ms });
        denials.by_age.insert((at.now_ms, action.clone()));
        is_logged.then_some(count)
    }

    /// Returns the number of a principal's lines that the rate limit dropped since the last call.
    pub fn take_unlogged(&mut self, principal: &Principal) -> u64 {
        self.principals.get_mut(principal).map_or(0, |own| std::mem::take(&mut own.unlogged))
    }

    fn evict(&mut self) {
        let oldest_ms =
            |own: &PrincipalDenials| std::cmp::Reverse(own.by_age.first().map(|(last_ms, _)| *last_ms));
        let largest = self.principals.values_mut().max_by_key(|own| (own.actions.len(), oldest_ms(own)));
        let Some(own) = largest else { return };
        let Some((_, action)) = own.by_age.pop_first() else { return };
        own.actions.remove(&action);
        self.count -= 1;
        if own.actions.is_empty() {
            self.principals.remove(&action.principal);
        }
    }

    /// All refusals, the latest first.
    #[must_use]
    pub fn list(&self) -> Vec<(DeniedAction, Denial)> {
        let actions = self.principals.values().flat_map(|own| &own.actions);
        let mut all: Vec<_> =
            actions.map(|(action, logged)| (action.clone(), logged.denial.clone())).collect();
        all.sort_by_key(|(_, denial)| std::cmp::Reverse(denial.last_ms));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn action(topic: &str) -> DeniedAction {
        DeniedAction {
            principal: Principal::user("alice"),
            operation: Operation::Write,
            resource_type: ResourceType::Topic,
            resource: topic.into(),
        }
    }

    fn at(now_ms: i64) -> Circumstances<'static> {
        Circumstances { host: "10.0.0.7", client_id: "app", api: "Produce", now_ms }
    }

    #[test]
    fn repeated_refusals_are_counted_and_logged_once_a_minute() {
        let mut denials = Denials::default();
        assert_eq!(denials.add(&action("orders"), &DecisionReason::DefaultDeny, at(0)), Some(1));
        assert_eq!(denials.add(&action("orders"), &DecisionReason::DefaultDeny, at(10)), None);
        assert_eq!(denials.add(&action("orders"), &DecisionReason::DefaultDeny, at(60_000)), Some(3));
        assert_eq!(denials.add(&action("pay ments"), &DecisionReason::DefaultDeny, at(60_001)), Some(1));
        let list = denials.list();
        assert_eq!(list[1].1.count, 3);
        let (action, denial) = &list[0];
        assert_eq!(action.to_string(), "User:alice may not WRITE TOPIC:pay ments");
        assert_eq!(
            action.fix(denial.by.as_deref()),
            "kafka-acls --add --allow-principal User:alice --operation WRITE --topic 'pay ments'"
        );
    }

    #[test]
    fn a_flood_of_one_principal_is_rate_limited_and_hides_no_other() {
        let mut denials = Denials::default();
        let of_bob = |topic| DeniedAction { principal: Principal::user("bob"), ..action(topic) };
        assert_eq!(denials.add(&of_bob("first"), &DecisionReason::DefaultDeny, at(0)), Some(1));
        let flood = (0..20_000).filter_map(|number| {
            denials.add(&action(&number.to_string()), &DecisionReason::DefaultDeny, at(1))
        });
        assert_eq!(flood.count(), 100);
        assert_eq!(denials.add(&of_bob("second"), &DecisionReason::DefaultDeny, at(2)), Some(1));
        assert!(denials.list().iter().any(|(action, _)| *action == of_bob("first")));
        assert_eq!(denials.add(&action("later"), &DecisionReason::DefaultDeny, at(60_001)), Some(1));
        let alice = Principal::user("alice");
        assert_eq!([denials.take_unlogged(&alice), denials.take_unlogged(&alice)], [19_900, 0]);
    }

    #[test]
    fn names_are_truncated_and_cannot_control_a_terminal() {
        let new = |name: &str| {
            DeniedAction::new(&Principal::user("a"), Operation::Read, (ResourceType::Group, name))
        };
        assert_eq!(*new(&"ä".repeat(1_000)).resource, format!("{}…", "ä".repeat(127)));
        assert!(new("a\n\x1b[0m'").fix(None).ends_with(r"--group $'a\x0a\x1b[0m\''"));
    }

    #[test]
    fn a_client_cannot_make_the_command_a_wildcard() {
        let of_star = DeniedAction { principal: Principal::user("*"), ..action("orders") };
        for action in [action("*"), action(" *\n"), of_star] {
            assert!(action.fix(None).starts_with("no command"), "{action}");
        }
        assert!(action("orders*").fix(None).ends_with("--topic 'orders*'"));
    }

    #[test]
    fn the_number_of_refusals_has_a_limit() {
        let mut denials = Denials::default();
        for number in 0..2_000 {
            denials.add(&action(&number.to_string()), &DecisionReason::DefaultDeny, at(number));
        }
        let list = denials.list();
        assert_eq!(list.len(), REMEMBERED_MAX);
        assert_eq!(&*list[0].0.resource, "1999");
    }
}
