//! JSON paths: the type at their end, and their form in the plain notation if they were written for Confluent's.

use super::{Result, Rewriter, Term, Type, refuse};
use crate::database::string;
use klamm_schema::value::Shape;
use klamm_schema::value::connect::Envelope;

/// The fields of `google.type.Date` and `TimeOfDay`, with their places in the text.
const TIME_PARTS: [(&str, &str); 6] = [
    ("year", "1, 4"),
    ("month", "6, 2"),
    ("day", "9, 2"),
    ("hours", "1, 2"),
    ("minutes", "4, 2"),
    ("seconds", "7, 2"),
];

enum Step {
    Name(String),
    /// With its brackets.
    Index(String),
}

pub struct Target<'a> {
    pub path: Term<'a>,
    pub shape: &'a Shape,
    /// True if the path ended with the label of an Avro union.
    is_labelled: bool,
    /// The part of a time that it ended with.
    part: Option<&'static str>,
}

/// `None` unless the path is a valid constant.
fn steps(path: &Term<'_>) -> Option<Vec<Step>> {
    let text = path.literal.as_deref()?;
    let Some(mut rest) = text.strip_prefix('$').or(text.starts_with('[').then_some(text)) else {
        let end = if text.starts_with('-') { "#" } else { "" };
        return Some(vec![if path.kind == Type::Number {
            Step::Index(format!("[{end}{text}]"))
        } else {
            Step::Name(text.to_owned())
        }]);
    };
    let mut steps = Vec::new();
    while !rest.is_empty() {
        let (step, length) = match rest.strip_prefix('.') {
            Some(name) if name.starts_with('"') => {
                let mut strings = serde_json::Deserializer::from_str(name).into_iter();
                (Step::Name(strings.next()?.ok()?), strings.byte_offset())
            }
            Some(name) => {
                name.split(['.', '[']).next().map(|name| (Step::Name(name.to_owned()), name.len()))?
            }
            None => rest.find(']').map(|end| (Step::Index(rest[..=end].to_owned()), end))?,
        };
        steps.push(step);
        rest = &rest[length + 1..];
    }
    Some(steps)
}

impl<'a> Rewriter<'a, '_> {
    /// A value without a shape, such as a column of a compound `SELECT`, may be from any topic.
    fn may_be_envelope(&self, shape: Option<&Shape>) -> bool {
        let has_members = |shape: &Shape| {
            Envelope::MEMBERS.iter().all(|name| shape.fields().iter().any(|field| field.name == *name))
        };
        let mut all = self.topics.iter().flat_map(|topic| [&topic.shapes.key, &topic.shapes.value]);
        shape.map_or_else(|| all.any(has_members), has_members)
    }

    pub(super) fn follow(&mut self, json: &Term<'a>, path: &Term<'a>) -> Result<Target<'a>> {
        let (declared, steps) = (json.kind.shape(), steps(path));
        let is_of_payload = match steps.as_deref() {
            Some([Step::Name(first), ..]) => !Envelope::MEMBERS.contains(&first.as_str()),
            other => other.is_none(),
        };
        let payload = declared.and_then(Envelope::payload_in).filter(|_| is_of_payload);
        let is_uniform = self.topics.iter().all(|topic| topic.shapes.is_partly_enveloped == [false; 2]);
        let is_wrapped = payload.is_some() && is_uniform && steps.is_some();
        let mut target = Target { path: path.native(), shape: &Shape::Any, is_labelled: false, part: None };
        if let Some((shape, steps)) = payload.or(declared).zip(steps) {
            target = self.walk(json, Target { shape, ..target }, steps, is_wrapped)?;
        }
        if is_of_payload && !is_wrapped && self.may_be_envelope(declared) {
            // Only each row can tell.
            target.path =
                Term::new(format!("klamm_path({}, {})", json.native().sql, target.path.sql), Type::Text);
        }
        Ok(target)
    }

    /// Moves the target from its shape along the steps. With `is_wrapped`, that shape is the payload of an envelope.
    fn walk(
        &mut self,
        json: &Term<'a>,
        mut target: Target<'a>,
        steps: Vec<Step>,
        is_wrapped: bool,
    ) -> Result<Target<'a>> {
        let mut is_changed = is_wrapped;
        let mut plain = String::from(if is_wrapped { "$.payload" } else { "$" });
        for step in steps {
            let (shape, fields) = (target.shape, target.shape.fields());
            target.is_labelled = false;
            let name = match &step {
                Step::Name(name) => name,
                Step::Index(index) => {
                    plain += index;
                    target.shape = if let Shape::Array(item) = shape.non_null() { item } else { &Shape::Any };
                    continue;
                }
            };
            let field = fields
                .iter()
                .find(|field| field.name == *name)
                .or_else(|| fields.iter().find(|field| field.json_name.as_ref() == Some(name)));
            target.is_labelled =
                field.is_none() && matches!(shape, Shape::Nullable(labels, _) if labels.contains(name));
            target.part = TIME_PARTS
                .iter()
                .find(|(part, _)| part == name && matches!(shape, Shape::Time(_)))
                .map(|(_, place)| *place);
            if target.is_labelled || target.part.is_some() {
                (target.shape, is_changed) = (shape.non_null(), true);
                continue;
            }
            let declared = field.map_or(name, |field| &field.name);
            is_changed |= declared != name;

            plain += &format!(".{}", serde_json::Value::from(declared.as_str()));
            target.shape = match (field, shape.non_null()) {
                (Some(field), _) => &field.shape,
                (None, Shape::Map(item)) => item,
                (None, Shape::Any) => &Shape::Any,
                (None, Shape::Decimal(_) | Shape::Time(_)) => {
                    return refuse(format!(
                        "the path {} leads into a decimal or a time: remove '{name}'",
                        target.path.sql
                    ));
                }
                (None, _) => {
                    let names: Vec<_> = fields.iter().take(10).map(|field| field.name.as_str()).collect();
                    let warning = format!(
                        "the records' schemas have no field '{name}' at the path {}, but {names:?}",
                        target.path.sql
                    );
                    self.done
                        .warnings
                        .insert((json.origin.as_ref().map_or(0, |origin| origin.topic), warning));
                    &Shape::Any
                }
            };
        }
        if is_changed {
            target.path.sql = string(&plain);
        }
        Ok(target)
    }

    /// The result of `->`, or of `->>`, which gives an SQL value.
    pub(super) fn member(&mut self, json: &Term<'a>, path: &Term<'a>, is_value: bool) -> Result<Term<'a>> {
        if matches!(steps(path).as_deref(), Some([Step::Name(name)]) if json.labels.contains(name)) {
            return Ok(json.clone().stored());
        }
        if json.kind.is_packed() {
            return refuse(format!("a decimal or a time has no member {}: remove it", path.sql));
        }
        let Target { path, shape, is_labelled, part } = self.follow(json, path)?;
        let json = Term { origin: json.origin.clone().filter(|_| path.literal.is_some()), ..json.clone() };
        Ok(match (part, is_value, is_labelled) {
            (Some(place), ..) => {
                json.wrap("CAST(substr(", &format!(" ->> {}, {place}) AS INTEGER)", path.sql), Type::Number)
            }
            (None, true, true) => json.extract(&path.sql, shape, true).stored(),
            // No released version could run a statement that has fields as columns.
            (None, true, false) => {
                json.extract(&path.sql, shape, self.topics.iter().all(|topic| topic.named.is_none()))
            }
            (None, false, true) => {
                json.wrap("nullif(", &format!(" -> {}, 'null')", path.sql), Type::Json(shape))
            }
            (None, false, false) => json.wrap("", &format!(" -> {}", path.sql), Type::Json(shape)),
        })
    }

    /// `json_extract` as `->>`, from which it differs only for objects and arrays.
    pub(super) fn typed_scalar(&mut self, json: &Term<'a>, path: &Term<'a>) -> Result<Option<Term<'a>>> {
        let term =
            self.member(&Term { labels: json.labels, ..json.wrap("(", ")", json.kind) }, path, true)?;
        Ok((!matches!(term.kind, Type::Unknown | Type::Json(_)))
            .then(|| Term { labels: term.labels, ..term.wrap("(", ")", term.kind) }))
    }
}
