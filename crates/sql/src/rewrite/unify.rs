//! One type for the alternatives of a value: the arms of a compound `SELECT`, or the results of `CASE` and `coalesce`.

use super::term::is_time;
use super::{Rewriter, Term, Type};
use klamm_schema::value::Shape;
use klamm_schema::value::connect::Envelope;
use klamm_schema::value::time::Kind;

impl<'a> Rewriter<'a, '_> {
    /// Converts the terms, and returns their type.
    pub(super) fn unify(&self, terms: &mut [Term<'a>]) -> Type<'a> {
        self.unify_with(terms, "klamm_try_time(")
    }

    /// Like [`Self::unify`], for the arms of a set operation, in which a value that is no time would silently match nothing.
    pub(super) fn unify_compared(&self, terms: &mut [Term<'a>]) -> Type<'a> {
        self.unify_with(terms, "klamm_time(")
    }

    fn unify_with(&self, terms: &mut [Term<'a>], to_time: &str) -> Type<'a> {
        self.merge_shapes(terms);
        let time = terms.iter().filter_map(|term| term.kind.time()).min_by_key(|time| time.tick());
        // A date is compared as its text.
        if let Some(time) = time.filter(|time| time.kind != Kind::Date)
            && terms.iter().any(|term| self.may_be_time(term))
            && terms
                .iter()
                .all(|term| term.kind == Type::Null || is_time(term, time.kind) || self.may_be_time(term))
        {
            let kind = Type::Time { time, has_ticks: false };
            for term in terms.iter_mut().filter(|term| term.kind != Type::Null) {
                if self.may_be_time(term) {
                    *term = term.wrap(to_time, &format!(", {}, 0)", time.kind as u8), kind);
                } else if term.kind.time().is_none() {
                    *term = term.time(time.kind, None);
                }
                term.kind = kind;
            }
        }
        unify_scalars(terms)
    }

    /// Gives all JSON values, or all keys, one shape, so that paths into them keep their types.
    fn merge_shapes(&self, terms: &mut [Term<'a>]) {
        let shapes: Vec<_> = terms.iter().filter_map(|term| term.kind.shape()).collect();
        let Some(topic) = self.topics.first().filter(|_| shapes.iter().any(|shape| *shape != shapes[0]))
        else {
            return;
        };
        let mut payloads: Vec<_> = shapes.iter().copied().filter_map(Envelope::payload_in).collect();
        // Among other values, an envelope also has the fields of its payload.
        if payloads.len() == shapes.len() {
            payloads.clear();
        }
        let merged = shapes.into_iter().chain(payloads).cloned().reduce(Shape::merge);
        let merged = &*topic.merged_shapes.alloc(merged.unwrap_or_default());
        for term in terms {
            if let Type::Json(shape) | Type::Key(shape) = &mut term.kind {
                *shape = merged;
            }
        }
    }
}

fn unify_scalars<'a>(terms: &mut [Term<'a>]) -> Type<'a> {
    let mut known: Vec<_> = terms.iter_mut().filter(|term| term.kind != Type::Null).collect();
    let Some(first) = known.first().map(|term| term.kind) else { return Type::Null };
    if known.iter().all(|term| term.kind == first) {
        return first;
    }
    let is_number = |kind| {
        matches!(kind, Type::Number | Type::Decimal(_) | Type::Epoch(_) | Type::Time { has_ticks: true, .. })
    };
    let finest = known.iter().filter_map(|term| term.kind.time()).min_by_key(|time| time.tick());
    if let Some(time) = finest
        && known.iter().all(|term| is_time(term, time.kind))
    {
        let has_clock = |term: &&mut Term<'_>| {
            term.kind.time().is_none() && term.literal.as_ref().is_none_or(|text| time.parse(text).is_err())
        };
        // A date would hide the time of day of another alternative.
        if time.kind != Kind::Date || !known.iter().any(has_clock) {
            let has_ticks = known.iter().all(|term| {
                term.kind == Type::Epoch(time) || term.kind == Type::Time { time, has_ticks: true }
            });
            known.iter_mut().for_each(|term| **term = term.time(time.kind, None));
            return Type::Time { time, has_ticks };
        }
    }
    if known.iter().all(|term| is_number(term.kind)) {
        known
            .iter_mut()
            .for_each(|term| **term = term.kind.time().map_or_else(|| term.clone(), |time| term.ticks(time)));
        if known.iter().any(|term| term.kind.is_packed()) {
            known.iter_mut().for_each(|term| **term = term.decimal());
        }
        return known.iter().filter_map(|term| term.kind.scale()).max().map_or(Type::Number, Type::Decimal);
    }
    let are_dates = known.iter().all(|term| is_time(term, Kind::Utc) && !matches!(term.kind, Type::Epoch(_)));
    let json = known.iter().find(|term| matches!(term.kind, Type::Json(_))).map(|term| term.kind);
    known.iter_mut().for_each(|term| **term = term.native());
    let fallback = if are_dates { Type::DateText } else { Type::Unknown };
    json.filter(|json| known.iter().all(|term| term.kind == *json || term.literal.is_some()))
        .unwrap_or(fallback)
}
