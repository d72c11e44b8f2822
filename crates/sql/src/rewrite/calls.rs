//! Calls of functions, and their windows.

use sqlite3_parser::ast::{
    Distinctness, Expr, FrameBound, FrameMode, FunctionCallOrder, FunctionTail, Id, Over, SortedColumn,
    Window,
};

use super::compare::Test;
use super::{Result, Rewriter, Term, Type, folded, listed, optional, refuse};
use klamm_schema::value::Shape;
use klamm_schema::value::time::Kind;

const AGGREGATES: &str = "avg count group_concat json_group_array json_group_object jsonb_group_array jsonb_group_object max median min \
    percentile percentile_cont percentile_disc stddev stddev_pop stddev_samp string_agg sum total";
/// Functions from text to text, from numbers to a number, and from anything to a number.
const OF_TEXT: &str =
    "concat concat_ws group_concat lower ltrim replace rtrim string_agg substr substring trim upper";
const OF_NUMBERS: &str = "abs ceil floor median round sign total";
const COUNTS: &str = "dense_rank glob instr length like ntile rank regexp row_number";

/// Functions that return one of their first argument's values.
const PICKING: &str = "first_value lag last_value lead max min nth_value";

fn is_among(names: &str, name: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

/// The index of the first modifier among the arguments of a date function.
fn first_modifier(name: &str) -> Option<usize> {
    is_among("date datetime julianday strftime time unixepoch", name)
        .then(|| usize::from(name == "strftime") + 1)
}

impl<'a> Rewriter<'a, '_> {
    pub(super) fn call(
        &mut self,
        name: &Id<'_>,
        distinct: Option<Distinctness>,
        arguments: &[Expr<'_>],
        order: Option<&FunctionCallOrder<'_>>,
        tail: Option<&FunctionTail<'_>>,
    ) -> Result<Term<'a>> {
        let (mut name, mut terms, outer) = (folded(name.0), Vec::new(), self.is_in_modifier);
        for (index, argument) in arguments.iter().enumerate() {
            self.is_in_modifier = first_modifier(&name).is_some_and(|first| index >= first);
            terms.push(if name.starts_with("json") { self.document(argument) } else { self.term(argument) }?);
        }
        self.is_in_modifier = outer;
        let is_aggregate = tail.is_some() || is_among(AGGREGATES, &name);
        self.has_aggregate |= is_aggregate;
        if let ("json_extract", [json, path]) = (&*name, &terms[..])
            && let Some(scalar) = self.typed_scalar(json, path)?
        {
            return Ok(scalar);
        }
        let kind = self.convert_arguments(&mut name, &mut terms)?;
        let alternatives = match &*name {
            "coalesce" | "ifnull" => &terms[..],
            "iif" | "if" => terms.get(1..).unwrap_or_default(),
            name => &terms[..terms.len().min(is_among(PICKING, name).into())],
        };
        let origin = (kind == Type::Unknown).then(|| self.sampled_origin(alternatives)).flatten();
        let name = crate::database::quoted(&name);
        if !is_aggregate
            && let [first, rest @ ..] = &terms[..]
            && rest.iter().all(|term| term.literal.is_some())
        {
            let rest: String = rest.iter().map(|term| format!(", {}", term.sql)).collect();
            return Ok(first.wrap(&format!("{name}("), &format!("{rest})"), kind));
        }
        let order = self.order(order.map(|FunctionCallOrder::SortList(columns)| *columns), Self::term)?;
        let mut sql = format!("{name}({} {}{order})", optional(distinct.as_ref()), listed(&terms));
        if let Some(filter) = tail.and_then(|tail| tail.filter_clause) {
            sql += &format!(" FILTER ({})", self.clause("WHERE", Some(filter))?);
        }
        match tail.and_then(|tail| tail.over_clause) {
            Some(Over::Name(name)) => sql += &format!(" OVER {name}"),
            Some(Over::Window(window)) => sql += &format!(" OVER {}", self.window(window)?),
            None => {}
        }
        Ok(Term { origin, ..Term::new(sql, kind) })
    }

    /// Returns the type of the result. The function may be replaced by an exact one.
    fn convert_arguments(&mut self, name: &mut String, terms: &mut Vec<Term<'a>>) -> Result<Type<'a>> {
        let first = terms.first().map(|term| term.kind).unwrap_or_default();
        let each = |terms: &mut [Term<'a>], convert: fn(&Term<'a>) -> Term<'a>| {
            terms.iter_mut().for_each(|term| *term = convert(term))
        };
        Ok(match (name.as_str(), &mut terms[..]) {
            ("count", _) => Type::Number,
            ("sum" | "avg" | "stddev" | "stddev_pop" | "stddev_samp", [term]) => {
                *term = summand(term)?;
                let kind = if name == "sum" && first.scale().is_some() { first } else { Type::Number };
                if !name.starts_with("stddev") {
                    name.insert_str(0, "klamm_");
                }
                kind
            }
            ("median", [term]) if first == Type::Unknown => {
                *term = term.number_or("NULL");
                Type::Number
            }
            ("abs", _) if first.scale().is_some() => {
                name.insert_str(0, "klamm_");
                first
            }
            ("floor" | "ceil", _) if first.scale().is_some() => Type::Decimal(0),
            // The shortest form of a quotient is exact if it ends in a half.
            ("round", [value, ..]) if first.scale().is_some() || value.sql.contains("klamm_divide(") => {
                name.insert_str(0, "klamm_");
                terms.resize(2, Term::new("0".to_owned(), Type::Number));
                Type::Decimal(terms[1].sql.parse().unwrap_or(0))
            }
            ("min" | "max", all) => {
                each(all, ordered);
                self.unify(all)?
            }
            ("coalesce" | "ifnull" | "first_value" | "last_value", all) => self.unify(all)?,
            ("nullif", all)
                if all.iter().any(|term| term.kind.is_packed())
                    && all.iter().all(|term| term.literal.as_deref() != Some("")) =>
            {
                self.compare(all, Test::Equality)?;
                all[0].kind
            }
            ("nullif", all @ [_, _]) => {
                each(all, Term::native);
                all[0].kind
            }
            ("iif" | "if" | "lag" | "lead" | "nth_value", all) => {
                let (count, has_tests) = (all.len(), name.starts_with('i'));
                let is_result = |index: &usize| {
                    if has_tests { index % 2 == 1 || index + 1 == count } else { *index != 1 }
                };
                let mut results: Vec<_> =
                    (0..count).filter(is_result).map(|index| all[index].clone()).collect();
                let kind = self.unify(&mut results)?;
                each(all, Term::native);
                (0..count).filter(is_result).zip(results).for_each(|(index, result)| all[index] = result);
                kind
            }
            ("strftime", [_, time, ..]) if time.literal.as_ref().is_some_and(|text| text.contains('%')) => {
                return refuse("the format comes first, as in strftime('%Y', timestamp)");
            }
            (name, all) if name == "timediff" || first_modifier(name).is_some() => {
                self.check_modifiers(
                    first_modifier(name).and_then(|first| all.get(first..)).unwrap_or_default(),
                )?;
                date_arguments(name, all)
            }
            (
                "json_extract" | "json_type" | "json_array_length" | "json_remove" | "jsonb_extract",
                [json, paths @ ..],
            ) => {
                *json = json.native();
                let mut kind = Type::Unknown;
                for path in &mut *paths {
                    let target = self.follow(json, path)?;
                    (*path, kind) = (target.path, Type::Json(target.shape));
                }
                if name == "json_extract" && paths.len() == 1 && kind.is_structure() {
                    kind
                } else {
                    Type::Unknown
                }
            }
            (name, all) if is_among(OF_NUMBERS, name) => {
                for term in all {
                    *term = term.numeric()?.native();
                }
                Type::Number
            }
            (name, all) if is_among(COUNTS, name) => {
                each(all, Term::text);
                Type::Number
            }
            (name, all) if is_among(OF_TEXT, name) => {
                each(all, Term::text);
                Type::Text
            }
            (_, all) => {
                each(all, Term::native);
                Type::Unknown
            }
        })
    }

    /// SQLite gives NULL for a modifier that it does not know.
    fn check_modifiers(&self, modifiers: &[Term<'a>]) -> Result<()> {
        for text in modifiers.iter().filter_map(|term| term.literal.as_ref()) {
            if self.database.query_row("SELECT date(2461000, ?) IS NULL", [text], |row| row.get(0))? {
                return refuse(format!(
                    "'{text}' is no date modifier: use one such as '+7 days' or 'start of month'"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn order(
        &mut self,
        columns: Option<&[SortedColumn<'_>]>,
        mut term: impl FnMut(&mut Self, &Expr<'_>) -> Result<Term<'a>>,
    ) -> Result<String> {
        let mut sql = String::new();
        for SortedColumn { expr, order, nulls } in columns.unwrap_or_default() {
            let lead = if sql.is_empty() { " ORDER BY" } else { "," };
            sql += &format!(
                "{lead} {}{}{}",
                term(self, expr)?.sql,
                optional(order.as_ref()),
                optional(nulls.as_ref())
            );
        }
        Ok(sql)
    }

    pub(super) fn window(&mut self, window: &Window<'_>) -> Result<String> {
        let has_distance = window
            .frame_clause
            .iter()
            .filter(|frame| frame.mode == FrameMode::Range)
            .flat_map(|frame| frame.end.iter().chain([&frame.start]))
            .any(|bound| matches!(bound, FrameBound::Preceding(_) | FrameBound::Following(_)));
        if has_distance && window.order_by.is_none() && self.has_packed_window {
            return refuse("put the ORDER BY of a RANGE into the same window definition");
        }
        let partitions = self.terms(window.partition_by.unwrap_or_default())?;
        let partitions = if partitions.is_empty() {
            String::new()
        } else {
            format!(" PARTITION BY {}", listed(&partitions))
        };
        let order = self.order(window.order_by, |this, value| {
            let term = this.term(value)?;
            this.has_packed_window |= term.kind.is_packed();
            Ok(if has_distance { term.numeric()?.native() } else { term })
        })?;
        Ok(format!(
            "({}{partitions}{order}{})",
            optional(window.base.as_ref()),
            optional(window.frame_clause.as_ref())
        ))
    }
}

/// An argument of `min` or `max`. JSON would be compared as text.
fn ordered<'a>(term: &Term<'a>) -> Term<'a> {
    if let Type::Json(shape) = term.kind
        && *shape != Shape::Any
    {
        term.wrap("(", ")", term.kind).extract("'$'", shape, false).checked()
    } else {
        term.checked()
    }
}

/// SQLite takes a number for a Julian day, or with the modifier `unixepoch` for seconds.
fn date_arguments<'a>(name: &str, terms: &mut [Term<'a>]) -> Type<'a> {
    let has = |word: &str| {
        terms.iter().any(|term| term.literal.as_ref().is_some_and(|text| text.eq_ignore_ascii_case(word)))
    };
    let (wants_seconds, has_unit) = (has("unixepoch"), has("unixepoch") || has("auto") || has("julianday"));
    let kind = match name {
        "date" | "datetime" => Type::DateText,
        "time" => Type::TimeText,
        "unixepoch" => Type::SECONDS,
        "strftime" if terms.first().is_some_and(|format| format.literal.as_deref() == Some("%s")) => {
            Type::SECONDS
        }
        "julianday" => Type::Number,
        _ => Type::Text,
    };
    let first = usize::from(name == "strftime");
    for (index, term) in terms.iter_mut().enumerate() {
        *term = match term.kind {
            Type::Epoch(_) | Type::Time { .. } if wants_seconds => {
                term.time(Kind::Utc, None).ticks(Kind::Utc.with_digits(3)).wrap("", " / 1000.0", Type::Number)
            }
            Type::Epoch(_) => term.time(Kind::Utc, None).native(),
            Type::Number | Type::Unknown | Type::Decimal(_) if index == first && !has_unit => {
                term.native().wrap("klamm_julian(", ")", term.kind)
            }
            Type::Unknown
            | Type::Null
            | Type::Number
            | Type::Text
            | Type::Blob
            | Type::Decimal(_)
            | Type::Time { .. }
            | Type::DateText
            | Type::TimeText
            | Type::Json(_)
            | Type::Key(_) => term.native(),
        };
    }
    kind
}

/// Converts the argument of an aggregate of numbers.
fn summand<'a>(term: &Term<'a>) -> Result<Term<'a>> {
    if matches!(term.kind, Type::Key(_) | Type::Blob) {
        Ok(term.wrap("klamm_number(", ")", Type::Number))
    } else if term.kind == Type::Unknown {
        Ok(term.number_or("NULL"))
    } else {
        term.numeric()
    }
}
