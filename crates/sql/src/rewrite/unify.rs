//! One type for the alternatives of a value: the arms of a compound `SELECT`, or the results of `CASE` and `coalesce`.

use super::term::is_time;
use super::{Origin, Result, Rewriter, Term, Type, refuse};
use crate::database::string;
use klamm_schema::value::connect::Envelope;
use klamm_schema::value::time::Kind;
use klamm_schema::value::{Evolution, Field, Reading, Shape};

impl<'a> Rewriter<'a, '_> {
    /// Converts the results of `CASE` or a function, and returns their type.
    pub(super) fn unify(&mut self, terms: &mut [Term<'a>]) -> Result<Type<'a>> {
        if self.mixes_times_and_numbers(&Vec::from_iter(&*terms)) {
            return refuse(
                "a value is either a time or a number: convert one, with unixepoch(…) or datetime(seconds, 'unixepoch')",
            );
        }
        Ok(self.unify_arms(terms, false))
    }

    /// The origin by which alternatives without a schema are sampled. The first may be NULL in all rows.
    pub(super) fn sampled_origin(&self, terms: &[Term<'a>]) -> Option<Origin> {
        terms.iter().find(|term| self.has_numbers(term).is_some()).or(terms.first())?.origin.clone()
    }

    /// Converts the terms, and returns their type. If they are compared, one that is no time fails, as it would match nothing.
    pub(super) fn unify_arms(&mut self, terms: &mut [Term<'a>], are_compared: bool) -> Type<'a> {
        self.alternatives.extend(terms.iter().filter_map(|term| term.literal.clone()));
        self.merge_shapes(terms);
        self.unify_times(terms, are_compared);
        unify_scalars(terms)
    }

    /// Where one alternative is a time, makes times of the texts. As text, one instant would have several spellings.
    fn unify_times(&mut self, terms: &mut [Term<'a>], are_compared: bool) {
        let unit =
            terms.iter().find_map(|term| if let Type::Epoch(unit) = term.kind { Some(unit) } else { None });
        let packed = terms.iter().filter_map(|term| term.kind.time()).min_by_key(|time| time.tick());
        // The record's timestamp is a number, unless it meets a date or a text that is a time.
        let is_date = |term: &Term<'_>| {
            !matches!(term.kind, Type::Epoch(_)) && is_time(term, Kind::Utc)
                || self.may_be_time(term) && self.has_times(term, Kind::Utc)
        };
        let unit =
            unit.filter(|_| packed.is_none_or(|time| time.kind == Kind::Date) && terms.iter().any(is_date));
        let Some(time) = unit.or(packed) else { return };
        if time.kind == Kind::Date {
            // A date is compared as its text, and equals its midnight.
            for term in terms.iter_mut().filter(|term| self.may_be_time(term)) {
                *term = term.wrap("klamm_midnight(", ")", term.kind);
            }
            return;
        }
        let is_constant = |term: &Term<'_>| term.kind == Type::Text && term.literal.is_some();
        let mut others =
            terms.iter().filter(|term| term.kind != Type::Null && !is_time(term, time.kind)).peekable();
        let is_prose =
            |term: &Term<'_>| !are_compared && term.origin.is_some() && !self.has_times(term, time.kind);
        if unit.is_none() && others.peek().is_none()
            || !others.all(|term| is_constant(term) || self.may_be_time(term) && !is_prose(term))
        {
            return;
        }
        let kind = Type::Time { time, has_ticks: false };
        let to_time = if are_compared { "klamm_time(" } else { "klamm_try_time(" };
        for term in terms.iter_mut().filter(|term| term.kind != Type::Null) {
            if self.may_be_time(term) || is_constant(term) {
                *term = term.wrap(to_time, &format!(", {}, 0)", time.kind as u8), kind);
            } else if term.kind.time().is_none() {
                *term = term.time(time.kind, None);
            }
            term.kind = kind;
        }
    }

    /// Gives all JSON values, or all keys, one shape, so that paths into them keep their types.
    fn merge_shapes(&mut self, terms: &mut [Term<'a>]) {
        let shapes: Vec<_> = terms.iter().filter_map(|term| term.kind.shape()).collect();
        let Some(topic) = self.topics.first().filter(|_| shapes.iter().any(|shape| *shape != shapes[0]))
        else {
            return;
        };
        let contents: Vec<_> =
            shapes.iter().map(|shape| Envelope::payload_in(shape).unwrap_or(shape)).collect();
        let mut declared =
            contents.iter().filter(|shape| ***shape != Shape::Any).map(|shape| Shape::clone(shape));
        if let Some(mut earlier) = declared.next() {
            for shape in declared {
                self.conflicts.append(&mut Evolution::between(&earlier, &shape, Reading::AsNewest).differing);
                earlier = earlier.merge(shape);
            }
        }
        let has_untyped = contents.contains(&&Shape::Any);
        let mut payloads: Vec<_> = shapes.iter().copied().filter_map(Envelope::payload_in).collect();
        // Among other values, an envelope also has the fields of its payload.
        if payloads.len() == shapes.len() {
            payloads.clear();
        }
        let mut merged = shapes.into_iter().chain(payloads).cloned().reduce(Shape::merge).unwrap_or_default();
        if has_untyped {
            for path in forget_units(&mut merged, "$") {
                let has_numbers = |term: &Term<'_>| {
                    self.has_numbers(&term.extract(&string(&path), &Shape::Any, false)) == Some(true)
                };
                if terms.iter().any(|term| term.kind.shape() == Some(&Shape::Any) && has_numbers(term)) {
                    self.conflicts.extend(path.rsplit('"').nth(1).map(str::to_owned));
                }
            }
        }
        let merged = &*topic.merged_shapes.alloc(merged);
        for term in terms {
            if let Type::Json(shape) | Type::Key(shape) = &mut term.kind {
                *shape = merged;
            }
        }
    }
}

/// Keeps numbers without a schema from counting in the unit of another topic's times. Returns the paths of those.
fn forget_units(shape: &mut Shape, path: &str) -> Vec<String> {
    if let Shape::Ticks(time) | Shape::Time(time) = *shape {
        *shape = Shape::Time(time);
        vec![path.to_owned()]
    } else if let Shape::Nullable(_, inner) | Shape::Map(inner) = shape {
        forget_units(inner, path)
    } else if let Shape::Array(item) = shape {
        forget_units(item, &format!("{path}[0]"))
    } else if let Shape::Record(record) = shape {
        let within = |field: &mut Field| {
            forget_units(&mut field.shape, &format!("{path}.{}", serde_json::Value::from(&*field.name)))
        };
        record.fields.iter_mut().flat_map(within).collect()
    } else {
        Vec::new()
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
