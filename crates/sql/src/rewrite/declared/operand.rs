//! A part of an expression with its declared type, and its form for the rest of the rewrite.

use std::fmt;

use rusqlite::types::Value;

use super::TypeChecker;
use crate::continuous::plan::CompiledExpression;
use crate::continuous::types::SqlType;
use crate::database::string;
use crate::rewrite::{Result, Term, TermType, refuse};

pub const EPOCH_IS_NO_TIME: &str =
    "ROWTIME and a window's bounds are numbers: convert them with from_unixtime(…)";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperandType {
    /// The literal `NULL`, which takes the type of its surroundings.
    Null,
    Declared(SqlType),
    /// No column can have this type.
    Interval(TermType),
}

impl fmt::Display for OperandType {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => formatter.write_str("NULL"),
            Self::Declared(sql_type) => sql_type.fmt(formatter),
            Self::Interval(_) => formatter.write_str("INTERVAL"),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Operand {
    /// Needs no parentheses as an operand.
    pub sql: String,
    pub operand_type: OperandType,
    pub constant: Option<Value>,
    /// A shorter form for places where SQLite short-circuits `AND` and `OR`.
    pub condition: Option<String>,
    /// True for `ROWTIME` and a window's bounds, which can be compared with a date in quotes.
    pub is_epoch: bool,
}

impl Operand {
    pub fn new(sql: String, sql_type: SqlType) -> Self {
        Self::of(sql, OperandType::Declared(sql_type))
    }

    pub fn of(sql: String, operand_type: OperandType) -> Self {
        Self { sql, operand_type, constant: None, condition: None, is_epoch: false }
    }

    pub fn null() -> Self {
        Self { constant: Some(Value::Null), ..Self::of("NULL".to_owned(), OperandType::Null) }
    }

    pub fn sql_type(&self) -> Option<&SqlType> {
        match &self.operand_type {
            OperandType::Declared(sql_type) => Some(sql_type),
            OperandType::Null | OperandType::Interval(_) => None,
        }
    }

    pub fn is(&self, sql_type: &SqlType) -> bool {
        self.sql_type() == Some(sql_type)
    }

    pub fn is_null(&self) -> bool {
        self.operand_type == OperandType::Null
    }

    /// The type of a value that is stored or returned.
    pub fn required_type(&self) -> Result<&SqlType> {
        match &self.operand_type {
            OperandType::Declared(sql_type) => Ok(sql_type),
            OperandType::Null => refuse("NULL needs a type here: write it as in CAST(NULL AS STRING)"),
            OperandType::Interval(_) => {
                refuse("an interval is no value of its own: add it to a date or a time")
            }
        }
    }

    pub fn compiled(self) -> Result<CompiledExpression> {
        let sql_type = self.required_type()?.clone();
        Ok(CompiledExpression { sql: self.sql, sql_type })
    }

    /// The content of a constant string.
    pub fn quoted(&self) -> Option<&str> {
        match &self.constant {
            Some(Value::Text(text)) if self.is(&SqlType::String) => Some(text),
            _ => None,
        }
    }

    pub fn term<'a>(&self) -> Term<'a> {
        let kind = match &self.operand_type {
            OperandType::Null => TermType::Null,
            OperandType::Declared(sql_type) => rewrite_type(sql_type),
            OperandType::Interval(kind) => *kind,
        };
        let literal = match (&self.constant, kind) {
            (Some(Value::Integer(number)), TermType::Integer) => Some(number.to_string()),
            (Some(Value::Text(text)), TermType::Text | TermType::Time(_)) => Some(text.clone()),
            _ => None,
        };
        Term { literal, ..Term::new(self.sql.clone(), kind) }
    }
}

fn rewrite_type(sql_type: &SqlType) -> TermType {
    match sql_type {
        SqlType::Boolean => TermType::Boolean,
        SqlType::Int | SqlType::BigInt => TermType::Integer,
        SqlType::Double => TermType::Real,
        SqlType::Decimal { scale, .. } => TermType::Decimal(*scale),
        SqlType::String => TermType::Text,
        SqlType::Bytes => TermType::Blob,
        _ => sql_type.temporal().map_or(TermType::Json, TermType::Time),
    }
}

/// A type as the argument of a [function](crate::functions::declared).
pub fn type_argument(sql_type: &SqlType) -> String {
    string(&sql_type.to_string())
}

/// For a message, as in `INT and STRING`.
pub fn listed_types(operands: &[Operand]) -> String {
    let names: Vec<_> = operands.iter().map(|operand| operand.operand_type.to_string()).collect();
    match names.split_last() {
        None => "nothing".to_owned(),
        Some((only, [])) => only.clone(),
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
    }
}

impl TypeChecker<'_, '_> {
    pub(super) fn constant(&self, value: Value, operand_type: OperandType) -> Result<Operand> {
        let sql = match &value {
            Value::Null => "NULL".to_owned(),
            Value::Integer(number @ 0..) => number.to_string(),
            Value::Integer(number) => format!("({number})"),
            Value::Real(number) => self.double_literal(*number)?,
            Value::Text(text) => string(text),
            Value::Blob(bytes) => format!("x'{}'", hex::encode(bytes)),
        };
        Ok(Operand { constant: Some(value), ..Operand::of(sql, operand_type) })
    }

    /// SQLite does not always read a number as the nearest double.
    fn double_literal(&self, number: f64) -> Result<String> {
        let literal = format!("({number:?})");
        if number.is_finite() && self.compute(&literal)? == Value::Real(number) {
            return Ok(literal);
        }
        Ok(format!("klamm_from_json('{number:?}', 'DOUBLE')"))
    }

    /// Computes an operand that has no parameters, so that it fails before any record is read.
    pub(super) fn fold(&self, operand: Operand) -> Result<Operand> {
        if operand.constant.is_some() {
            return Ok(operand);
        }
        self.constant(self.compute(&operand.sql)?, operand.operand_type)
    }

    fn compute(&self, sql: &str) -> Result<Value> {
        Ok(self.rewriter.database.query_row(&format!("SELECT {sql}"), [], |row| row.get(0))?)
    }

    /// Applies one of the rewrite's [operators or functions](crate::rewrite::signatures).
    pub(super) fn apply(&mut self, name: &str, operands: &[Operand]) -> Result<AppliedCall> {
        let terms: Vec<_> = operands.iter().map(Operand::term).collect();
        let Term { sql, kind, .. } = self.rewriter.apply(name, &terms)?;
        Ok(AppliedCall { sql, kind })
    }
}

/// A result of the rewrite, which may not yet be held as its declared type says.
pub struct AppliedCall {
    pub sql: String,
    pub kind: TermType,
}

impl AppliedCall {
    /// For a result that may be too large for its type, which makes it fail.
    pub fn checked(self, sql_type: SqlType) -> Operand {
        let name = type_argument(&sql_type);
        let sql = match (&sql_type, self.kind) {
            (SqlType::Int, TermType::Integer) => format!("klamm_int({})", self.sql),
            (SqlType::BigInt, TermType::Integer) => format!("klamm_bigint({})", self.sql),
            (SqlType::Decimal { .. }, _) => format!("klamm_cast({}, {name}, {name})", self.sql),
            _ => return self.typed(sql_type),
        };
        Operand::new(sql, sql_type)
    }

    pub fn typed(self, sql_type: SqlType) -> Operand {
        let name = type_argument(&sql_type);
        let sql = match (&sql_type, self.kind) {
            (SqlType::Double, TermType::Decimal(_))
            | (SqlType::Int | SqlType::BigInt, TermType::Real | TermType::Number | TermType::Decimal(_))
            | (SqlType::Decimal { .. }, TermType::Integer | TermType::Real | TermType::Number)
            | (SqlType::Date | SqlType::Time | SqlType::Timestamp, _) => {
                format!("klamm_cast({}, {name}, {name})", self.sql)
            }
            // The rewrite may hold a whole double as an integer.
            (SqlType::Double, _) => format!("CAST({} AS REAL)", self.sql),
            _ => self.sql,
        };
        Operand::new(sql, sql_type)
    }
}
