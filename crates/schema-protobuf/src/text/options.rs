//! Reads options and their values.

use super::reader::Reader;
use crate::Result;
use crate::tree::{Entries, Setting, Value};

/// The statement after the keyword `option`.
pub fn statement(reader: &mut Reader<'_>) -> Result<Setting> {
    let option = assignment(reader, b'=')?;
    reader.require(b';')?;
    Ok(option)
}

/// Options in square brackets, if there are any.
pub fn bracketed(reader: &mut Reader<'_>) -> Result<Vec<Setting>> {
    let mut options = Vec::new();
    if reader.take(b'[')? {
        options.push(assignment(reader, b'=')?);
        while reader.take(b',')? {
            options.push(assignment(reader, b'=')?);
        }
        reader.require(b']')?;
    }
    Ok(options)
}

/// A name, and whether it is in parentheses. Square brackets remain part of it.
fn name(reader: &mut Reader<'_>) -> Result<(String, bool)> {
    if reader.take(b'(')? {
        let word = reader.word()?;
        reader.require(b')')?;
        Ok((word.to_owned(), true))
    } else if reader.take(b'[')? {
        let word = reader.word()?;
        reader.require(b']')?;
        Ok((format!("[{word}]"), false))
    } else {
        Ok((reader.word()?.to_owned(), false))
    }
}

fn assignment(reader: &mut Reader<'_>, separator: u8) -> Result<Setting> {
    let (first, is_custom) = name(reader)?;
    let mut members = Vec::new();
    while reader.take(b'.')? {
        match name(reader)? {
            (path, false) => members.extend(path.split('.').map(|part| (part.to_owned(), false))),
            custom => members.push(custom),
        }
        reader.nested(members.len(), Reader::count)?;
    }
    // The text format needs no colon before a message or a list.
    if separator != b':' || !matches!(reader.peek()?, Some(b'{' | b'<' | b'[')) {
        reader.require(separator)?;
    }
    let mut value = reader.nested(members.len(), value)?;
    for (name, is_custom) in members.into_iter().rev() {
        reader.count()?;
        value = Value::Member(Box::new(Setting { name, is_custom, value }));
    }
    Ok(Setting { name: first, is_custom, value })
}

fn value(reader: &mut Reader<'_>) -> Result<Value> {
    reader.count()?;
    match reader.peek()? {
        Some(b'{' | b'<') => reader.nested(1, aggregate),
        Some(b'[') => reader.nested(1, list),
        Some(b'"' | b'\'') => reader.string().map(Value::Text),
        Some(b'0'..=b'9' | b'-') => Ok(Value::Number(reader.word()?.to_owned())),
        _ => Ok(Value::Word(reader.word()?.to_owned())),
    }
}

fn list(reader: &mut Reader<'_>) -> Result<Value> {
    reader.require(b'[')?;
    let mut items = Vec::new();
    while !reader.take(b']')? {
        items.push(value(reader)?);
        if !reader.take(b',')? && reader.peek()? != Some(b']') {
            return Err(reader.expected("`,` or `]`"));
        }
    }
    Ok(Value::List(items))
}

fn aggregate(reader: &mut Reader<'_>) -> Result<Value> {
    let end = if reader.take(b'<')? { b'>' } else { reader.require(b'{').map(|()| b'}')? };
    let mut entries = Entries::default();
    while !reader.take(end)? {
        let Setting { name, value, .. } = assignment(reader, b':')?;
        entries.update(name, |old| combined(old, value));
        if !reader.take(b',')? {
            reader.take(b';')?;
        }
    }
    Ok(Value::Aggregate(entries))
}

/// A field that occurs again in an aggregate becomes a list.
fn combined(old: Option<Value>, new: Value) -> Value {
    if let Value::Member(member) = new {
        let mut entries =
            if let Some(Value::Aggregate(entries)) = old { entries } else { Entries::default() };
        // Confluent puts quotes around any scalar that is set as `[a].b: 1`.
        let Setting { name, value, .. } = *member;
        let quoted = value.as_scalar().map(|text| Value::Text(text.to_owned()));
        entries.update(name, |_| quoted.unwrap_or(value));
        return Value::Aggregate(entries);
    }
    let Some(old) = old else { return new };
    let mut items = old.into_items();
    items.extend(new.into_items());
    Value::List(items)
}
