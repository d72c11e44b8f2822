//! A rewritten expression with its type, and its conversions.

use std::collections::BTreeSet;

use super::{Result, refuse};
use klamm_schema::value::Shape;
use klamm_schema::value::time::{Kind, Temporal};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Type<'a> {
    /// Any native value, such as a field without a schema.
    #[default]
    Unknown,
    Null,
    Number,
    Text,
    Blob,
    /// Packed, with the decimal places to show at least.
    Decimal(u8),
    /// Packed. One that `has_ticks` is also the number that is stored, as released versions gave it for a JSON path.
    Time {
        time: Temporal,
        has_ticks: bool,
    },
    /// A result of `date` or `datetime`.
    DateText,
    /// A result of `time`.
    TimeText,
    /// A number of ticks since 1970.
    Epoch(Temporal),
    Json(&'a Shape),
    /// Text, which may be JSON.
    Key(&'a Shape),
}

impl<'a> Type<'a> {
    pub const MILLISECONDS: Self = Self::Epoch(Kind::Utc.with_digits(3));
    pub const SECONDS: Self = Self::Epoch(Kind::Utc.with_digits(0));

    pub fn is_packed(self) -> bool {
        matches!(self, Self::Decimal(_) | Self::Time { .. })
    }

    pub fn shape(self) -> Option<&'a Shape> {
        if let Self::Json(shape) | Self::Key(shape) = self { Some(shape) } else { None }
    }

    pub fn scale(self) -> Option<u8> {
        if let Self::Decimal(scale) = self { Some(scale) } else { None }
    }

    pub fn time(self) -> Option<Temporal> {
        if let Self::Time { time, .. } = self { Some(time) } else { None }
    }

    /// True for a record, a union of several types, an array or a map.
    pub fn is_structure(self) -> bool {
        matches!(self, Self::Json(shape) if matches!(shape.non_null(), Shape::Record(_) | Shape::Array(_) | Shape::Map(_)))
    }
}

/// An expression on the columns of one topic's table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    pub topic: usize,
    pub schema: &'static str,
    pub sql: String,
}

#[derive(Clone, Debug, Default)]
pub struct Term<'a> {
    pub sql: String,
    pub kind: Type<'a>,
    /// The text of a string or a number in the statement.
    pub literal: Option<String>,
    pub origin: Option<Origin>,
    /// The labels of the Avro union that it was taken from.
    pub labels: &'a [String],
    /// All values of an enum.
    pub constants: Option<&'a BTreeSet<String>>,
    /// The text that a time was packed from, which may have another zone.
    pub unpacked: Option<Box<Self>>,
    /// The same arithmetic on decimals, in case that the result meets one.
    pub exact: Option<Box<Self>>,
    /// The position of a compound `SELECT`'s column that has numbers, and times or texts that look like numbers.
    pub mixed_column: Option<usize>,
}

impl<'a> Term<'a> {
    pub fn new(sql: String, kind: Type<'a>) -> Self {
        Self { sql, kind, ..Self::default() }
    }

    /// Refuses a mixed column, which an outer query could group or join.
    pub fn usable(&self) -> Result<&Self> {
        let Some(position) = self.mixed_column else { return Ok(self) };
        refuse(format!(
            "column {position} is a number in one SELECT and a text or a time in another, and those are never equal: convert one \
             with CAST, or a time with unixepoch"
        ))
    }

    /// The same value, as a column or a subquery.
    pub fn named(&self, sql: String) -> Self {
        Self {
            origin: self.origin.clone(),
            labels: self.labels,
            constants: self.constants,
            ..Self::new(sql, self.kind)
        }
    }

    pub fn wrap(&self, before: &str, after: &str, kind: Type<'a>) -> Self {
        let origin = self
            .origin
            .as_ref()
            .map(|origin| Origin { sql: format!("{before}{}{after}", origin.sql), ..*origin });
        Self { origin, ..Self::new(format!("{before}{}{after}", self.sql), kind) }
    }

    /// The value at a path in this JSON, which has that shape there.
    pub fn extract(&self, path: &str, shape: &'a Shape, has_ticks: bool) -> Self {
        let value = |kind| self.wrap("", &format!(" ->> {path}"), kind);
        let time = |time: Temporal, tick: i128, has_ticks| {
            let text = value(Type::Text);
            let packed = text.wrap(
                "klamm_try_time(",
                &format!(", {}, {tick})", time.kind as u8),
                Type::Time { time, has_ticks },
            );
            Self { unpacked: (tick == 0).then(|| text.into()), ..packed }
        };
        match shape {
            Shape::Nullable(labels, inner) if !Type::Json(shape).is_structure() => {
                Self { labels, ..self.extract(path, inner, has_ticks) }
            }
            Shape::Any => value(Type::Unknown),
            Shape::Boolean | Shape::Integer => value(Type::Number),
            // JSON has infinity only as a string.
            Shape::Float => value(Type::Unknown).wrap("klamm_try_number(", ")", Type::Number),
            Shape::Text { constants, .. } => {
                Self { constants: Some(constants).filter(|all| !all.is_empty()), ..value(Type::Text) }
            }
            Shape::Decimal(scale) => self.wrap(
                "klamm_decimal(",
                &format!(" -> {path})"),
                Type::Decimal(scale.and_then(|scale| scale.try_into().ok()).unwrap_or(0)),
            ),
            Shape::Ticks(stored) => time(*stored, stored.tick(), has_ticks),
            Shape::Time(stored) => time(*stored, 0, false),
            Shape::Nullable(..) | Shape::Array(_) | Shape::Map(_) | Shape::Record(_) => {
                value(Type::Json(shape))
            }
        }
    }

    /// A value that SQLite understands: a decimal as a double, and a time as its text.
    pub fn native(&self) -> Self {
        match (self.kind.time(), &self.unpacked) {
            (Some(_), Some(text)) => Self::clone(text),
            (Some(time), None) => {
                self.wrap("klamm_iso(", &format!(", {}, {})", time.kind as u8, time.digits), Type::Text)
            }
            (None, _) if self.kind.is_packed() => self.wrap("klamm_real(", ")", Type::Number),
            (None, _) => self.clone(),
        }
    }

    /// For an operation on text, in which a decimal has all its digits.
    pub fn text(&self) -> Self {
        self.kind.scale().map_or_else(
            || self.native(),
            |scale| self.wrap("klamm_digits(", &format!(", {scale})"), Type::Text),
        )
    }

    pub fn ticks(&self, time: Temporal) -> Self {
        self.wrap("klamm_ticks(", &format!(", {})", time.tick()), Type::Epoch(time))
    }

    /// The number behind a time at a JSON path; any other value as it is.
    pub fn stored(self) -> Self {
        if let Type::Time { time, has_ticks: true } = self.kind { self.ticks(time) } else { self }
    }

    /// For arithmetic, in which SQLite would take the year of a date, and 0 for an object. A decimal stays packed.
    pub fn numeric(&self) -> Result<Self> {
        if let Type::Time { time, has_ticks: true } = self.kind {
            return Ok(self.ticks(time));
        }
        if matches!(self.kind, Type::Time { .. } | Type::DateText | Type::TimeText) {
            return refuse(
                "a date or time is not a number: compare it with a text such as '2026-01-31', or use unixepoch(…), julianday(…) or date(…, '+1 day')",
            );
        }
        self.scalar().cloned()
    }

    /// The number in a field without a schema, or `otherwise` for a word such as `n/a`, which gets a warning.
    pub fn number_or(&self, otherwise: &str) -> Self {
        let topic = self.origin.as_ref().map_or(0, |origin| origin.topic);
        self.wrap("klamm_number(", &format!(", {otherwise}, {topic})"), Type::Number)
    }

    pub fn scalar(&self) -> Result<&Self> {
        let (Type::Json(shape), true) = (self.kind, self.kind.is_structure()) else { return Ok(self) };
        let member = shape.fields().first().map_or("…", |field| &field.name);
        refuse(format!("{0} is an object or an array: select a member, as in {0}->>'{member}'", self.sql))
    }

    pub fn decimal(&self) -> Self {
        if self.kind.scale().is_some() {
            return self.clone();
        }
        if let Some(exact) = &self.exact {
            return Self::clone(exact);
        }
        // SQLite would round a long literal to a double.
        let Some(exact) = self.literal.as_deref().and_then(klamm_schema::value::decimal::parse) else {
            return self.wrap("klamm_decimal(", ")", Type::Decimal(0));
        };
        Self::new(
            format!("klamm_decimal('{exact}')"),
            Type::Decimal(exact.fractional_digit_count().try_into().unwrap_or(0)),
        )
    }

    /// Fails for the text of a field that is no valid time, which would sort before all others.
    pub fn checked(&self) -> Self {
        self.kind.time().map_or_else(
            || self.clone(),
            |time| self.wrap("klamm_time(", &format!(", {}, 0)", time.kind as u8), self.kind),
        )
    }

    /// A packed time. Numbers count in their own unit, or else in `unit`.
    pub fn time(&self, kind: Kind, unit: Option<Temporal>) -> Self {
        if self.kind.time().is_some() {
            return self.checked();
        }
        let unit = if let Type::Epoch(own) = self.kind { Some(own) } else { unit };
        let arguments = format!(", {}, {})", kind as u8, unit.map_or(0, Temporal::tick));
        self.native().wrap(
            "klamm_time(",
            &arguments,
            Type::Time { time: kind.with_digits(0), has_ticks: false },
        )
    }
}

/// True for a time that is comparable with this kind.
pub fn is_time(term: &Term<'_>, kind: Kind) -> bool {
    let own = if let Type::Epoch(time) | Type::Time { time, .. } = term.kind {
        Some(time.kind)
    } else if term.kind == Type::TimeText {
        Some(Kind::TimeOfDay)
    } else {
        (term.kind == Type::DateText).then_some(Kind::Utc)
    };
    own.is_some_and(|own| (own == Kind::TimeOfDay) == (kind == Kind::TimeOfDay))
        || term.literal.as_ref().is_some_and(|text| kind.parse(text).is_some())
}
