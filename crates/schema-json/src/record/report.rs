//! Picks the most specific of `boon`'s errors, and names its field.

use std::cmp::Reverse;

use boon::{ErrorKind, InstanceToken, ValidationError};
use klamm_schema::RecordError;
use klamm_schema::json::write_string;

use super::document::Patterns;
use crate::excerpt;

/// One step from a value to one in it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step<'a> {
    Property(&'a str),
    Item(usize),
}

/// A path such as `$.lines[0]["unit price"]`.
pub fn path(steps: &[Step<'_>]) -> String {
    let mut out = "$".to_owned();
    for step in steps {
        match step {
            Step::Item(index) => out.push_str(&format!("[{index}]")),
            Step::Property(name)
                if !name.is_empty() && name.chars().all(|each| each.is_alphanumeric() || each == '_') =>
            {
                out.push('.');
                out.push_str(&excerpt(name));
            }
            Step::Property(name) => {
                out.push('[');
                write_string(&excerpt(name), &mut out);
                out.push(']');
            }
        }
    }
    out
}

pub fn describe(error: &ValidationError<'_, '_>, patterns: &Patterns) -> RecordError {
    let Fault { mut steps, kind, types, .. } = fault(error, &[]);
    let description = if let ErrorKind::Required { want } = kind {
        steps.extend(want.first().map(|name| Step::Property(name)));
        "the property is required, but missing".to_owned()
    } else if let ErrorKind::AdditionalProperties { got } = kind {
        steps.extend(got.first().map(|name| Step::Property(name)));
        "the schema does not list this property, and its `additionalProperties` is false".to_owned()
    } else if let ErrorKind::PropertyName { prop } = kind {
        steps.push(Step::Property(prop));
        "`propertyNames` does not allow this name".to_owned()
    } else if let ErrorKind::Type { got, .. } = kind {
        format!("expected {}, but found {got}", types.join(" or "))
    } else if let ErrorKind::Pattern { want, .. } = kind {
        let source = patterns
            .iter()
            .find(|(_, pattern)| pattern.as_ref().is_ok_and(|pattern| pattern.translated == *want));
        format!(
            "the string does not match the pattern `{}`",
            excerpt(source.map_or(*want, |(source, _)| source))
        )
    } else if let ErrorKind::Format { want, err, .. } = kind {
        format!("the value is not a valid {want}: {}", excerpt(&err.to_string()))
    } else if let ErrorKind::FalseSchema = kind {
        "the schema allows no value here".to_owned()
    } else if let ErrorKind::Not = kind {
        "the value matches the schema of `not`".to_owned()
    } else {
        excerpt(&kind.to_string())
    };
    RecordError { path: path(&steps), description }
}

struct Fault<'a> {
    steps: Vec<Step<'a>>,
    kind: &'a ErrorKind<'a, 'a>,
    /// The expected types, if the value has none of them.
    types: Vec<String>,
    /// How many faults it stands for.
    count: usize,
}

/// The fault to report for `error`, whose parent is at `outer`.
fn fault<'a>(error: &'a ValidationError<'a, 'a>, outer: &'a [InstanceToken<'a>]) -> Fault<'a> {
    let own = error.instance_location.tokens.as_slice();
    let location = if own.len() < outer.len() { outer } else { own };
    let kind = &error.kind;
    let is_choice = matches!(kind, ErrorKind::AnyOf | ErrorKind::OneOf(None));
    let mut best: Option<Fault<'a>> = None;
    if is_choice
        || matches!(
            kind,
            ErrorKind::Group | ErrorKind::Schema { .. } | ErrorKind::Reference { .. } | ErrorKind::AllOf
        )
    {
        for cause in &error.causes {
            let next = fault(cause, location);
            best = Some(match best {
                None => next,
                Some(best) if is_choice => closer(best, next, location.len()),
                Some(best) => first(best, next, location.len()),
            });
        }
    }
    best.unwrap_or_else(|| leaf(kind, location))
}

fn leaf<'a>(kind: &'a ErrorKind<'a, 'a>, location: &'a [InstanceToken<'a>]) -> Fault<'a> {
    let steps = location.iter().map(|token| match token {
        InstanceToken::Prop(name) => Step::Property(name),
        InstanceToken::Item(index) => Step::Item(*index),
    });
    let types = if let ErrorKind::Type { want, .. } = kind {
        want.iter().map(|each| each.to_string()).collect()
    } else {
        Vec::new()
    };
    Fault { steps: steps.collect(), kind, types, count: 1 }
}

/// Of two faults of the value at `depth` that both count. `boon` finds some in a random order.
fn first<'a>(a: Fault<'a>, b: Fault<'a>, depth: usize) -> Fault<'a> {
    let count = a.count + b.count;
    Fault { count, ..if b.steps[depth..] < a.steps[depth..] { b } else { a } }
}

/// Of the faults of two alternatives for the value at `depth`, that of the one which was probably meant.
fn closer<'a>(mut a: Fault<'a>, b: Fault<'a>, depth: usize) -> Fault<'a> {
    let is_other_type = |fault: &Fault<'_>| fault.steps.len() == depth && !fault.types.is_empty();
    if is_other_type(&a) && is_other_type(&b) {
        let more: Vec<_> = b.types.into_iter().filter(|each| !a.types.contains(each)).collect();
        a.types.extend(more);
        return a;
    }
    let rank = |fault: &Fault<'_>| {
        // A wrong constant is usually the tag of another alternative.
        let is_tag = matches!(fault.kind, ErrorKind::Const { .. })
            || matches!(fault.kind, ErrorKind::Enum { want } if want.len() == 1);
        (is_other_type(fault), is_tag, fault.count, Reverse(fault.steps.len()))
    };
    if rank(&b) < rank(&a) { b } else { a }
}
