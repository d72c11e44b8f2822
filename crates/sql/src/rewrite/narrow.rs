//! The records that a statement needs.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use sqlite3_parser::ast::{Expr, Literal, OneSelect, Operator, Select, SelectTable};

use super::names::reference;
use crate::plan::Source;

/// A condition with more alternatives reads more than it needs.
const AREAS_MAX: usize = 1_000;
const ANY: RangeInclusive<i64> = 0..=i64::MAX;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Area {
    pub partitions: RangeInclusive<i64>,
    pub offsets: RangeInclusive<i64>,
}

impl Area {
    pub const ALL: Self = Self { partitions: ANY, offsets: ANY };

    fn overlap(&self, other: &Self) -> Option<Self> {
        let common = |one: &RangeInclusive<i64>, other: &RangeInclusive<i64>| {
            Some(*one.start().max(other.start())..=*one.end().min(other.end()))
                .filter(|common| !common.is_empty())
        };
        Some(Self {
            partitions: common(&self.partitions, &other.partitions)?,
            offsets: common(&self.offsets, &other.offsets)?,
        })
    }
}

/// The offsets to read of a partition, in their order. A short gap is read too, as a fetch would bring it anyway.
pub fn offsets(areas: &[Area], partition: i32) -> Vec<RangeInclusive<i64>> {
    const GAP_MAX: i64 = 10_000;
    let mut ranges: Vec<_> = areas
        .iter()
        .filter(|area| area.partitions.contains(&partition.into()))
        .map(|area| area.offsets.clone())
        .collect();
    ranges.sort_unstable_by_key(|range| *range.start());
    ranges.dedup_by(|next, range| {
        let is_near = *next.start() <= range.end().saturating_add(GAP_MAX);
        if is_near {
            *range = *range.start()..=*range.end().max(next.end());
        }
        is_near
    });
    ranges
}

pub fn integer(value: &Expr<'_>) -> Option<i64> {
    if let Expr::Literal(Literal::Numeric(digits)) = value {
        digits.replace('_', "").parse().ok()
    } else {
        None
    }
}

/// Areas outside of which the condition is not true. `is_own` recognizes the table by the qualifier of a column.
pub fn areas(condition: &Expr<'_>, is_own: &dyn Fn(Option<&str>) -> bool) -> Vec<Area> {
    let within = |column: &Expr<'_>, range| match reference(column)
        .filter(|(table, _)| is_own(table.as_deref()))?
        .1
        .to_ascii_lowercase()
        .as_str()
    {
        "partition" => Some(Area { partitions: range, offsets: ANY }),
        "offset" => Some(Area { partitions: ANY, offsets: range }),
        _ => None,
    };
    let bound = |column, operator, value, is_swapped| {
        let value = integer(value)?;
        within(
            column,
            match (operator, is_swapped) {
                (Operator::Equals | Operator::Is, _) => value..=value,
                (Operator::Less, false) | (Operator::Greater, true) => 0..=value - 1,
                (Operator::LessEquals, false) | (Operator::GreaterEquals, true) => 0..=value,
                (Operator::Greater, false) | (Operator::Less, true) => value.saturating_add(1)..=i64::MAX,
                (Operator::GreaterEquals, false) | (Operator::LessEquals, true) => value..=i64::MAX,
                _ => return None,
            },
        )
    };
    let found = match condition {
        Expr::Parenthesized(items) if items.len() == 1 => Some(areas(&items[0], is_own)),
        Expr::Binary(one, Operator::Or, other) => Some([areas(one, is_own), areas(other, is_own)].concat()),
        Expr::Binary(one, Operator::And, other) => {
            let others = areas(other, is_own);
            Some(
                areas(one, is_own)
                    .iter()
                    .flat_map(|one| others.iter().filter_map(|other| one.overlap(other)))
                    .take(AREAS_MAX + 1)
                    .collect(),
            )
        }
        Expr::Binary(left, operator, right) => bound(left, *operator, right, false)
            .or_else(|| bound(right, *operator, left, true))
            .map(|area| vec![area]),
        Expr::Between { lhs, not: false, start, end } => {
            integer(start).zip(integer(end)).and_then(|(start, end)| Some(vec![within(lhs, start..=end)?]))
        }
        Expr::InList { lhs, not: false, rhs: Some(values) } => {
            values.iter().map(|value| bound(lhs, Operator::Equals, value, false)).collect()
        }
        _ => None,
    };
    found.filter(|areas| areas.len() <= AREAS_MAX).map_or_else(
        || vec![Area::ALL],
        |areas| areas.iter().filter_map(|area| area.overlap(&Area::ALL)).collect(),
    )
}

/// The `LIMIT` of a statement that takes the records of a topic in their order. The caller rules out aggregates.
pub fn enough(select: &Select<'_>, sources: &[Source]) -> Option<u32> {
    let OneSelect::Select { from: Some(from), group_by: None, .. } = &select.body.select else { return None };
    let is_scan = matches!((from.select, sources), (Some(SelectTable::Table(..)), [only]) if !only.has_latest)
        && from.joins.is_none();
    let is_simple = select.with.is_none() && select.body.compounds.is_none() && select.order_by.is_none();
    integer(&select.limit.filter(|_| is_scan && is_simple)?.expr)?.try_into().ok()
}
