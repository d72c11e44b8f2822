//! Converts the operands of a comparison to one type. In SQLite, every number is less than every text.

use super::term::is_time;
use super::{Origin, Result, Rewriter, Term, Type, refuse};
use crate::columns::is_json;
use crate::database::quoted;
use crate::functions::exact::is_placeholder;
use crate::functions::{parse_number, parse_time};
use klamm_schema::value::connect::Envelope;
use klamm_schema::value::time::Kind;

/// Values that tell whether a field without a schema has numbers.
const SAMPLE: usize = 1_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Test {
    /// Values without a schema may differ in type, and are then unequal.
    Equality,
    /// With the index of the operand that has to be the greatest.
    Order(usize),
}

/// Values of different classes are never equal without a conversion.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Class {
    Decimal,
    Time,
    Number,
    Text,
}

impl<'a> Rewriter<'a, '_> {
    /// The first term is compared with each of the others.
    pub(super) fn compare(&mut self, terms: &mut [Term<'a>], test: Test) -> Result<()> {
        if let (
            Test::Equality,
            Some((Term { origin: Some(origin), constants: Some(constants), .. }, others)),
        ) = (test, terms.split_first())
        {
            let unknown = others
                .iter()
                .filter(|term| term.kind == Type::Text)
                .filter_map(|term| term.literal.as_ref())
                .filter(|text| !constants.contains(*text));
            let warning = |text| {
                (
                    origin.topic,
                    format!("the records' schemas have no enum constant '{text}', but {constants:?}"),
                )
            };
            self.done.warnings.extend(unknown.map(warning));
        }
        self.question_envelope_keys(&Vec::from_iter(&*terms));
        self.admit_placeholders(terms, test);
        if test != Test::Equality {
            self.question_times(terms);
            if self.order_texts_as_times(terms) {
                return Ok(());
            }
        }
        let mut known: Vec<_> = terms.iter_mut().filter(|term| term.kind != Type::Null).collect();
        if known.len() > 1 {
            unquote(&mut known)?;
            if !compare_times(&mut known)? {
                self.compare_numbers(&mut known, test)?;
            }
        }
        Ok(())
    }

    /// Warns if the whole envelope of a key is compared with anything but an envelope of its schema.
    pub(super) fn question_envelope_keys(&mut self, terms: &[&Term<'_>]) {
        let is_envelope = |term: &&&Term<'_>| matches!(term.kind, Type::Key(shape) if Envelope::payload_in(shape).is_some());
        let Some(key) = terms.iter().find(is_envelope) else { return };
        let differs = |term: &&Term<'_>| {
            ![key.kind, Type::Null].contains(&term.kind)
                && term.literal.as_deref().and_then(Envelope::split).is_none()
        };
        if terms.iter().any(differs) {
            let warning = format!(
                "{0} is a whole Connect envelope: compare {0}->>'payload', or a field as in {0}->>'id'",
                key.sql
            );
            self.done.warnings.insert((key.origin.as_ref().map_or(0, |origin| origin.topic), warning));
        }
    }

    fn compare_numbers(&self, terms: &mut [&mut Term<'a>], test: Test) -> Result<()> {
        let has = |wanted: fn(Type<'_>) -> bool| terms.iter().any(|term| wanted(term.kind));
        let is_exact = has(|kind| kind.scale().is_some());
        let is_declared = is_exact || has(|kind| matches!(kind, Type::Number | Type::Epoch(_)));
        if test == Test::Equality && has(|kind| matches!(kind, Type::Key(_))) {
            // Keys are text, and need not all be numbers.
            for term in terms.iter_mut().filter(|term| {
                term.kind.is_packed()
                    || term.kind == Type::Number
                    || term.kind == Type::Unknown && term.origin.is_some()
            }) {
                **term = term.text().wrap("CAST(", " AS TEXT)", Type::Text);
            }
            return Ok(());
        }
        if !is_declared {
            let is_word =
                |term: &&mut Term<'_>| term.literal.as_ref().is_some_and(|text| parse_number(text).is_none());
            if test == Test::Equality && terms[1..].iter().all(is_word) {
                return Ok(());
            }
            let numeric = terms.iter().filter(|term| self.has_numbers(term) == Some(true)).count();
            if numeric == 0 || numeric == terms.len() {
                return Ok(());
            }
        }
        let is_lenient = test == Test::Equality && has(|kind| matches!(kind, Type::Unknown | Type::Json(_)));
        for (index, term) in terms.iter_mut().enumerate() {
            if let Some(text) = term
                .literal
                .as_ref()
                .filter(|text| !is_lenient && term.kind == Type::Text && parse_number(text).is_none())
            {
                return refuse(format!(
                    "a number is compared with the text '{text}': write a number, or convert the other side"
                ));
            }
            let number = term.numeric()?;
            **term = if is_exact {
                number.decimal()
            } else if [Type::Number, Type::MILLISECONDS].contains(&number.kind) {
                number
            } else if let (Test::Order(greatest), Type::Unknown) = (test, number.kind) {
                // The infinity that fails the test. NULL would fail its negation too.
                number.number_or(if index == greatest { "-9e999" } else { "9e999" })
            } else {
                number.wrap(if is_lenient { "klamm_try_number(" } else { "klamm_number(" }, ")", Type::Number)
            };
        }
        Ok(())
    }

    /// `None` if it is not known.
    pub(super) fn class(&self, term: &Term<'_>) -> Option<Class> {
        match term.kind {
            Type::Decimal(_) => Some(Class::Decimal),
            Type::Time { .. } => Some(Class::Time),
            Type::Number | Type::Epoch(_) => Some(Class::Number),
            Type::Text | Type::DateText | Type::TimeText | Type::Key(_) => Some(Class::Text),
            Type::Unknown | Type::Null | Type::Blob | Type::Json(_) => {
                self.has_numbers(term).map(|has| if has { Class::Number } else { Class::Text })
            }
        }
    }

    /// True if some terms are numbers, and others are times or texts that look like numbers.
    pub(super) fn are_mixed(&self, terms: &[&Term<'_>]) -> bool {
        let is_number = |term: &&Term<'_>| matches!(self.class(term), Some(Class::Number | Class::Decimal));
        let has_digits = |term: &&Term<'_>| match (&term.literal, &term.origin) {
            _ if self.class(term) != Some(Class::Text) => false,
            (Some(text), _) => parse_number(text).is_some(),
            (None, Some(_)) => {
                self.sample(term, "max(typeof(klamm_try_number(one)) IN ('integer', 'real'))") == Some(true)
            }
            (None, None) => matches!(term.kind, Type::Key(_)),
        };
        terms.iter().any(is_number) && terms.iter().any(has_digits) || self.mixes_times_and_numbers(terms)
    }

    pub(super) fn mixes_times_and_numbers(&self, terms: &[&Term<'_>]) -> bool {
        // A time at a JSON path is also its number.
        let has_ticks = terms.iter().all(|term| !matches!(term.kind, Type::Time { has_ticks: false, .. }));
        let is_plain_number = |term: &&Term<'_>| {
            let is_converted = matches!(term.kind, Type::Epoch(_)) || has_ticks && term.kind != Type::Unknown;
            !is_converted && matches!(self.class(term), Some(Class::Number | Class::Decimal))
        };
        terms.iter().any(|term| term.kind.time().is_some()) && terms.iter().any(is_plain_number)
    }

    /// True for a value whose type does not tell whether it is ISO 8601 text.
    pub(super) fn may_be_time(&self, term: &Term<'_>) -> bool {
        term.literal.is_none()
            && matches!(term.kind, Type::Unknown | Type::Text)
            && self.has_numbers(term) != Some(true)
    }

    /// Gives the times among texts one spelling. Any other text keeps its order.
    fn order_texts_as_times(&self, terms: &mut [Term<'a>]) -> bool {
        let is_text =
            |term: &Term<'_>| term.literal.is_some() && term.kind == Type::Text || self.may_be_time(term);
        let is_word = |term: &Term<'_>| {
            term.literal.as_ref().is_some_and(|text| !text.starts_with(|first: char| first.is_ascii_digit()))
        };
        let applies = terms.iter().all(is_text) && !terms[1..].iter().all(is_word);
        for term in terms.iter_mut().filter(|_| applies) {
            *term = term.wrap("klamm_sortable(", ")", Type::Text);
        }
        applies
    }

    /// Lets a time be compared with a placeholder that it can have. Warns of a comparison with texts that are no times.
    fn admit_placeholders(&mut self, terms: &mut [Term<'a>], test: Test) {
        let Some(time) = terms.iter().find_map(|term| term.kind.time()) else { return };
        let mut literals = terms.iter().filter_map(|term| term.literal.as_ref());
        let has_alternative = test == Test::Equality && literals.any(|text| self.alternatives.contains(text));
        for term in terms {
            let is_possible = |text: &String| text.is_empty() || has_alternative && is_placeholder(text);
            if term.literal.as_ref().is_some_and(is_possible) {
                *term = term.time(time.kind, None);
            } else if self.may_be_time(term)
                && self.sample_times(term, time.kind) == Some(false)
                && let Some(origin) = &term.origin
            {
                let warning =
                    format!("{} is compared with a time, but its first values are no times", term.sql);
                self.done.warnings.insert((origin.topic, warning));
            }
        }
    }

    /// True if there is a time among the first values of a term.
    pub(super) fn has_times(&self, term: &Term<'_>, kind: Kind) -> bool {
        self.sample_times(term, kind) == Some(true)
    }

    fn sample_times(&self, term: &Term<'_>, kind: Kind) -> Option<bool> {
        let is_time =
            format!("typeof(klamm_try_time(one, {}, 0)) = 'blob' AND one GLOB '*[0-9]*'", kind as u8);
        self.sample(&term.wrap("nullif(", ", '')", term.kind), &format!("max({is_time})"))
    }

    /// Warns if times are ordered against a text that looks like one, but is not.
    fn question_times(&mut self, terms: &[Term<'_>]) {
        let is_misspelled =
            |text: &&String| text.contains('-') && text.contains(':') && Kind::Utc.parse(text).is_none();
        let Some(text) = terms.iter().filter_map(|term| term.literal.as_ref()).find(is_misspelled) else {
            return;
        };
        let times = terms.iter().find(|term| self.may_be_time(term) && self.has_times(term, Kind::Utc));
        if let Some(origin) = times.and_then(|term| term.origin.as_ref()) {
            let warning =
                format!("'{text}' is no time such as '{}', and is compared as text", Kind::Utc.example());
            self.done.warnings.insert((origin.topic, warning));
        }
    }

    /// `None` if there are no values to look at.
    pub(super) fn has_numbers(&self, term: &Term<'_>) -> Option<bool> {
        let is_untyped = matches!(term.kind, Type::Unknown | Type::Json(_));
        is_untyped.then(|| self.sample(term, "min(typeof(one) IN ('integer', 'real'))"))?
    }

    /// Evaluates an aggregate of `one` over the first values of a term.
    fn sample(&self, term: &Term<'_>, aggregate: &str) -> Option<bool> {
        let Origin { topic, schema, sql } = term.origin.as_ref()?;
        let table = quoted(&self.topics[*topic].source.topic);
        let values =
            format!("SELECT {sql} AS one FROM {schema}.{table} WHERE ({sql}) NOT NULL LIMIT {SAMPLE}");
        // The expression may fail for rows that the statement excludes.
        self.database.query_row(&format!("SELECT {aggregate} FROM ({values})"), [], |row| row.get(0)).ok()
    }
}

/// Compares a JSON string with a text by its content.
fn unquote(terms: &mut [&mut Term<'_>]) -> Result<()> {
    let is_plain = |term: &&mut Term<'_>| {
        term.kind == Type::Text
            && term.literal.as_ref().is_some_and(|text| !text.is_empty() && !is_json(text))
    };
    if terms.iter().any(is_plain) {
        for term in terms {
            if let Type::Json(shape) = term.scalar()?.kind {
                **term = term.wrap("(", ")", term.kind).extract("'$'", shape, true);
            }
        }
    }
    Ok(())
}

/// A literal text with 0 for each digit.
fn pattern(term: &Term<'_>) -> Option<String> {
    let text = term.literal.as_ref().filter(|_| term.kind == Type::Text)?;
    Some(text.replace(|digit: char| digit.is_ascii_digit(), "0"))
}

/// Returns false if the terms are no times, or are comparable as they are.
fn compare_times(terms: &mut [&mut Term<'_>]) -> Result<bool> {
    let packed = terms.iter().find_map(|term| term.kind.time());

    let unit = terms.iter().find_map(|term| {
        if let Type::Epoch(time) | Type::Time { time, has_ticks: true } = term.kind {
            Some(time)
        } else {
            None
        }
    });
    let has_clock = terms.iter().any(|term| term.kind == Type::TimeText);
    let kind = packed.or(unit).map_or(if has_clock { Kind::TimeOfDay } else { Kind::Utc }, |time| time.kind);
    let is_number = |term: &Term<'_>| {
        matches!(term.kind, Type::Number | Type::Decimal(_))
            || term.literal.as_ref().is_some_and(|text| parse_number(text).is_some())
    };
    // Only a time that is stored as text has a literal for infinity.
    let is_text = packed.is_some_and(|time| time == Kind::Utc.with_digits(0));
    let is_wrong = |term: &Term<'_>| match is_number(term) {
        _ if is_text && term.literal.as_ref().is_some_and(|text| parse_time(text, kind).is_some()) => false,
        // 2026-01-31 without quotes is 1994.
        true => unit.is_none() || Kind::Date.parse(&term.sql.replace(' ', "")).is_some(),
        false => {
            !is_time(term, kind)
                && (term.literal.is_some() || is_time(term, Kind::Utc) || term.kind.is_packed())
        }
    };
    let wrong = terms.iter().find(|term| is_wrong(term));
    let is_needed = match unit {
        _ if packed.is_some() => true,
        Some(unit) => {
            wrong.is_some() || terms.iter().any(|term| term.kind != Type::Epoch(unit) && !is_number(term))
        }
        // A text such as '09' or '24:00' compares well as it is.
        None if has_clock => !wrong.is_some_and(|term| {
            pattern(term).is_some_and(|text| matches!(&*text, "" | "00") || text.starts_with("00:"))
        }),
        // A prefix such as '2026-01' compares well as text.
        None => {
            !wrong.is_some_and(|term| matches!(pattern(term).as_deref(), Some("" | "0000" | "0000-00")))
                && terms.iter().any(|term| term.kind == Type::DateText)
        }
    };
    if let Some(wrong) = wrong.filter(|_| is_needed) {
        return refuse(format!(
            "a date or time is compared with {}: write it as '{}', with the quotes",
            wrong.sql,
            kind.example()
        ));
    }
    terms.iter_mut().filter(|_| is_needed).for_each(|term| **term = term.time(kind, unit));
    Ok(is_needed)
}
