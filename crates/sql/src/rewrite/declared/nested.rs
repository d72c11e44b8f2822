//! Arrays, maps and structs: their constructors, and the selection of their parts.

use std::collections::BTreeSet;

use sqlite3_parser::ast::Expr;

use super::TypeChecker;
use super::expression::name_advice;
use super::operand::{Operand, OperandType, type_argument};
use crate::continuous::types::{SqlType, TypedColumn};
use crate::database::string;
use crate::functions::declared::member_path;
use crate::rewrite::{Result, refuse};
use crate::syntax::{Construct, TYPE_DEPTH_MAX, parse_type, spelled};

impl TypeChecker<'_, '_> {
    pub(super) fn construct<'e>(
        &mut self,
        construct: Construct,
        arguments: &'e [Expr<'e>],
    ) -> Result<Operand> {
        let operands = self.operands(arguments)?;
        match (construct, &operands[..]) {
            (Construct::Member, [value, name]) => member(value, name.quoted().unwrap_or_default()),
            (Construct::Subscript, [value, index]) => self.subscript(value, index),
            (Construct::Cast, [value, name]) => {
                self.cast(value.clone(), &parse_type(name.quoted().unwrap_or_default())?)
            }
            (Construct::Array, _) => self.array(operands),
            (Construct::Map, _) => self.map(&operands),
            (Construct::Struct, _) => structure(&operands),
            _ => refuse("square brackets take one index or key, as in tags[1] or prices['tea']"),
        }
    }

    fn subscript(&self, value: &Operand, index: &Operand) -> Result<Operand> {
        let (mut path, part_type) = match value.required_type()? {
            SqlType::Array(element_type) => {
                let position = self.assign(index.clone(), &SqlType::BigInt)?;
                (format!("klamm_element_path({})", position.sql), element_type)
            }
            SqlType::Map { key, value } => {
                let lookup_key = self.assign(index.clone(), key)?;
                (format!("klamm_key_path({}, {})", lookup_key.sql, type_argument(key)), value)
            }
            other => {
                return refuse(format!(
                    "only arrays and maps take square brackets, but the value is of type {other}: select a struct's \
                     member with value->name"
                ));
            }
        };

        if index.constant.is_some() {
            path = self.fold(Operand::new(path, SqlType::String))?.sql;
        }
        Ok(part(value, &path, part_type))
    }

    fn array(&self, mut elements: Vec<Operand>) -> Result<Operand> {
        let OperandType::Declared(element_type) = self.unify(&mut elements, "ARRAY[…]")? else {
            return refuse("an array needs an element with a type, as in ARRAY[CAST(NULL AS INT)]");
        };
        constructed(SqlType::Array(element_type.into()), elements.iter())
    }

    fn map(&self, operands: &[Operand]) -> Result<Operand> {
        let mut keys: Vec<_> = operands.iter().step_by(2).cloned().collect();
        let mut values: Vec<_> = operands.iter().skip(1).step_by(2).cloned().collect();
        let key_type = self.unify(&mut keys, "MAP(…)")?;
        let value_type = self.unify(&mut values, "MAP(…)")?;

        let (OperandType::Declared(key), OperandType::Declared(value)) = (key_type, value_type) else {
            return refuse("a map needs a key and a value with a type, as in MAP('a' := CAST(NULL AS INT))");
        };
        let entries = keys.iter().zip(&values).flat_map(<[_; 2]>::from);
        constructed(SqlType::Map { key: key.into(), value: value.into() }, entries)
    }
}

fn member(value: &Operand, name: &str) -> Result<Operand> {
    let value_type = value.required_type()?;
    let SqlType::Struct(members) = value_type else {
        return refuse(format!(
            "only structs have members, but the value before ->{} is of type {value_type}: use value['name'] for a \
             map, and extractjsonfield(value, '$.name') for a JSON string",
            spelled(name)
        ));
    };
    let Some(member_type) = value_type.member(name) else {
        let advice = name_advice(name, members.iter().map(|member| member.name.as_str()));
        return refuse(format!("no such member: {}. {advice}", spelled(name)));
    };
    Ok(part(value, &string(&member_path(name)), member_type))
}

/// The part of a value at a JSON path.
fn part(value: &Operand, path: &str, part_type: &SqlType) -> Operand {
    let sql = match part_type {
        // SQLite would lose digits of the numbers, and does not know Base64.
        SqlType::Double | SqlType::Decimal { .. } | SqlType::Bytes => {
            format!("klamm_from_json({} -> {path}, {})", value.sql, type_argument(part_type))
        }
        _ => format!("({} ->> {path})", value.sql),
    };
    Operand::new(sql, part_type.clone())
}

/// Takes names and values in turn.
fn structure(operands: &[Operand]) -> Result<Operand> {
    let mut members = Vec::new();
    let mut names = BTreeSet::new();
    for [name, value] in operands.as_chunks().0 {
        let name = name.quoted().unwrap_or_default();
        if !names.insert(name) {
            return refuse(format!("a struct has two members named {}: rename one", spelled(name)));
        }
        members.push(TypedColumn { name: name.to_owned(), sql_type: value.required_type()?.clone() });
    }
    constructed(SqlType::Struct(members), operands.iter().skip(1).step_by(2))
}

fn constructed<'o>(sql_type: SqlType, parts: impl Iterator<Item = &'o Operand>) -> Result<Operand> {
    if depth(&sql_type) > TYPE_DEPTH_MAX {
        return refuse(format!("a value has more than {TYPE_DEPTH_MAX} levels: flatten it"));
    }

    let mut sql = format!("klamm_construct({}", type_argument(&sql_type));
    for part in parts {
        sql.push_str(", ");
        sql.push_str(&part.sql);
    }
    Ok(Operand::new(sql + ")", sql_type))
}

fn depth(sql_type: &SqlType) -> usize {
    match sql_type {
        SqlType::Array(element) => 1 + depth(element),
        SqlType::Map { key, value } => 1 + depth(key).max(depth(value)),
        SqlType::Struct(members) => {
            1 + members.iter().map(|member| depth(&member.sql_type)).max().unwrap_or(0)
        }
        _ => 0,
    }
}
