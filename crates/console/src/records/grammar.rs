//! Parser of the field filter.
//!
//! ```text
//! any     = all { "or" all }
//! all     = one { "and" one }
//! one     = "not" one | "(" any ")" | path operator value
//! path    = ( "$" | name ) { "." name | "[" ( index | quoted | "*" ) "]" }
//! ```

use nom::branch::alt;
use nom::bytes::complete::{is_not, tag, tag_no_case, take_while1};
use nom::character::complete::{anychar, char, digit1, multispace0, one_of};
use nom::combinator::{all_consuming, cut, fail, map, map_res, not, peek, recognize, value, verify};
use nom::multi::{many0, many0_count, separated_list1};
use nom::sequence::{delimited, pair, preceded, terminated};
use nom::{Finish as _, IResult, Parser};

use super::condition::{FieldComparison, FieldCondition, Operator};
use crate::error::{Error, Result};
use crate::ui::format::clipped;

/// Levels of parentheses and negations, and steps of a path.
const DEPTH_MAX: usize = 16;
/// Characters that end a name without quotes.
const MARKS: &str = "=!<>~[]()\"'";

type Parsed<'a, T> = IResult<&'a str, T>;

pub(super) fn parse(text: &str) -> Result<FieldCondition> {
    let parsed = all_consuming(terminated(|text| any(text, 0), multispace0)).parse(text).finish();
    parsed.map(|(_, condition)| condition).or_else(|error| {
        verbatim(text).ok_or_else(|| {
            let place = match error.input.trim() {
                "" => "the filter is incomplete".to_owned(),
                rest => format!("cannot read the filter at {:?}", clipped(rest, 30)),
            };
            Error::invalid(format!(
                "field: {place}. Write comparisons with =, !=, <, <=, >, >= or ~ (contains), and combine them with \
                 and, or, not and parentheses, as in: items[0].price >= 10 and city = \"New York\". Quote names and \
                 values that have spaces or punctuation."
            ))
        })
    })
}

/// A single `PATH=VALUE` needs no quotes, unless it looks like a mistake in a longer filter.
fn verbatim(text: &str) -> Option<FieldCondition> {
    let (path, value) = text.split_once('=')?;
    let steps: Vec<String> = path.trim().split('.').map(str::to_owned).collect();
    let is_connective = |word: &str| ["and", "or", "&&", "||"].contains(&&*word.to_ascii_lowercase());
    let words = || value.split_whitespace().skip(1);
    let is_mistake = path.contains(|mark| MARKS.contains(mark))
        || path.ends_with(' ')
        || steps.iter().any(String::is_empty)
        || steps.len() > DEPTH_MAX
        || value.starts_with([' ', '"', '=', '>'])
        || words().last().is_some_and(is_connective)
        || words().any(is_connective) && value.contains(['=', '<', '>', '~']);
    (!is_mistake).then(|| FieldCondition::Compare(FieldComparison::verbatim(steps, value).into()))
}

fn keyword<'a>(
    word: &'static str,
    symbol: &'static str,
) -> impl Parser<&'a str, Output = &'a str, Error = nom::error::Error<&'a str>> {
    preceded(multispace0, alt((terminated(tag_no_case(word), peek(one_of(" \t\n("))), tag(symbol))))
}

fn any(text: &str, depth: usize) -> Parsed<'_, FieldCondition> {
    let all =
        map(separated_list1(keyword("and", "&&"), cut(|text| operand(text, depth))), FieldCondition::All);
    map(separated_list1(keyword("or", "||"), all), FieldCondition::Any).parse(text)
}

fn operand(text: &str, depth: usize) -> Parsed<'_, FieldCondition> {
    if depth == DEPTH_MAX {
        return cut(fail()).parse(text);
    }
    let negation = preceded(keyword("not", "!"), |text| operand(text, depth + 1));
    let group = delimited(char('('), |text| any(text, depth + 1), cut(pair(multispace0, char(')'))));
    let comparison = (path, delimited(multispace0, operator, multispace0), literal);
    alt((
        map(negation, |inner| FieldCondition::Not(inner.into())),
        group,
        map(comparison, |(path, operator, (text, is_quoted))| {
            FieldCondition::Compare(FieldComparison::new(path, operator, text, is_quoted).into())
        }),
    ))
    .parse(text.trim_start())
}

/// A string of JSON, or one of SQL.
fn quoted(text: &str) -> Parsed<'_, String> {
    let characters = many0_count(alt((is_not("\"\\"), recognize(pair(char('\\'), anychar)))));
    let json =
        map_res(recognize(delimited(char('"'), characters, char('"'))), serde_json::from_str::<String>);
    let sql = delimited(char('\''), many0(alt((is_not("'"), value("'", tag("''"))))), char('\''));
    alt((json, map(sql, |parts: Vec<&str>| parts.concat()))).parse(text)
}

fn bare_name(text: &str) -> Parsed<'_, &str> {
    take_while1(|character: char| {
        !character.is_whitespace() && character != '.' && !MARKS.contains(character)
    })
    .parse(text)
}

fn name(text: &str) -> Parsed<'_, Option<String>> {
    map(alt((quoted, map(bare_name, str::to_owned))), Some).parse(text)
}

/// `[*]` is no step, as a path without an index means any element.
fn index(text: &str) -> Parsed<'_, Option<String>> {
    let step = map(alt((quoted, map(digit1, str::to_owned))), Some);
    delimited(char('['), alt((step, value(None, char('*')))), char(']')).parse(text)
}

fn path(text: &str) -> Parsed<'_, Vec<String>> {
    let root = value(None, pair(char('$'), not(bare_name)));
    let steps = pair(alt((root, name, index)), many0(alt((preceded(char('.'), name), index))));
    let steps =
        map(steps, |(first, rest)| first.into_iter().chain(rest.into_iter().flatten()).collect::<Vec<_>>());
    verify(steps, |steps: &[String]| steps.len() <= DEPTH_MAX).parse(text)
}

fn operator(text: &str) -> Parsed<'_, Operator> {
    alt((
        value(Operator::Equal, alt((tag("=="), tag("=")))),
        value(Operator::Unequal, alt((tag("!="), tag("<>")))),
        value(Operator::AtMost, tag("<=")),
        value(Operator::AtLeast, tag(">=")),
        value(Operator::Less, tag("<")),
        value(Operator::Greater, tag(">")),
        value(Operator::Contains, tag("~")),
    ))
    .parse(text)
}

/// The text, and whether it has quotes.
fn literal(text: &str) -> Parsed<'_, (String, bool)> {
    let word = take_while1(|character: char| {
        !character.is_whitespace() && !MARKS.contains(character) && !"&|,;{*%".contains(character)
    });
    alt((map(quoted, |text| (text, true)), map(word, |word: &str| (word.to_owned(), false)))).parse(text)
}
