//! The schema versions among the Connect envelopes of one topic's keys or values.

use std::collections::{BTreeSet, HashMap};

use super::connect::{Envelope, to_plain};
use super::{Evolution, Field, Reading, Shape};

/// Bytes of the schemas that are cached.
const SCHEMA_BYTES_MAX: usize = 4 << 20;

#[derive(Default)]
pub struct Envelopes {
    /// By the text of the schema.
    known: HashMap<String, (Shape, Option<Evolution>)>,
    newest: Option<Shape>,
    /// Covers all envelopes so far, and those since [`Self::resolve_as`].
    all: Option<Shape>,
    resolved: Option<Shape>,
    retyped: BTreeSet<String>,
    /// Paths of the fields that have a default in any schema, and of those that all envelopes have or get.
    defaulted: BTreeSet<Path>,
    common: Option<BTreeSet<Path>>,
}

type Path = Vec<String>;

/// Returns the paths of a type's fields, or only of those with a default.
fn paths(shape: &Shape, needs_default: bool) -> Vec<Path> {
    if let Shape::Array(item) | Shape::Map(item) = shape {
        return paths(item, needs_default);
    }
    let of_field = |field: &Field| {
        let is_wanted = !needs_default || field.default.as_ref().is_some_and(|default| default != "null");
        let mut found = paths(&field.shape, needs_default);
        found.extend(is_wanted.then(Path::new));
        found.iter_mut().for_each(|path| path.insert(0, field.name.clone()));
        found
    };
    shape.fields().iter().flat_map(of_field).collect()
}

fn payload_name(envelope: &Shape) -> Option<&str> {
    envelope.fields().last()?.shape.name()
}

impl Envelopes {
    /// From now on, envelopes of this one's type also get the defaults of the fields that they lack.
    pub fn resolve_as(&mut self, newest: &Envelope<'_>) {
        *self = Self { newest: Some(newest.shape()), all: self.all.take(), ..Self::default() };
    }

    /// Returns the envelope in the plain notation, and in terms of the newest schema if that differs.
    ///
    /// # Errors
    /// The payload does not match its schema.
    pub fn read(&mut self, envelope: &Envelope<'_>) -> Result<(String, Option<String>), String> {
        if !self.known.contains_key(envelope.schema()) {
            self.learn(envelope);
        }
        let (shape, evolution) = &self.known[envelope.schema()];
        let plain = envelope.convert(shape, to_plain).map_err(|error| error.to_string())?;
        let resolved = evolution.as_ref().map(|evolution| evolution.apply(&plain)).transpose()?.flatten();
        Ok((plain, resolved))
    }

    fn learn(&mut self, envelope: &Envelope<'_>) {
        if self.known.len() * envelope.schema().len() > SCHEMA_BYTES_MAX {
            self.known.clear();
        }
        let written = envelope.shape();
        let newest = self.newest.as_ref().filter(|newest| payload_name(newest) == payload_name(&written));
        let evolution = newest.map(|newest| Evolution::between(&written, newest, Reading::AsNewest));
        let shape = evolution.as_ref().map_or(&written, |evolution| &evolution.shape);
        self.retyped.extend(evolution.iter().flat_map(|evolution| &evolution.differing).cloned());
        if let Some(earlier) = &self.resolved {
            self.retyped.append(&mut Evolution::between(earlier, shape, Reading::AsNewest).differing);
        }
        let filled = newest.into_iter().flat_map(|newest| paths(newest, true));
        let own: BTreeSet<_> = paths(&written, false).into_iter().chain(filled).collect();
        self.common.get_or_insert_with(|| own.clone()).retain(|path| own.contains(path));
        self.defaulted.extend(paths(&written, true));
        for merged in [&mut self.all, &mut self.resolved] {
            *merged = merged.take().into_iter().chain([shape.clone()]).reduce(Shape::merge);
        }
        self.known.insert(envelope.schema().to_owned(), (written, evolution));
    }

    /// Covers all envelopes so far.
    pub fn shape(&self) -> Option<&Shape> {
        self.all.as_ref()
    }

    /// Names whose meaning depends on the version, among the envelopes so far.
    pub fn differing(&self) -> BTreeSet<String> {
        let lacking = self.common.iter().flat_map(|common| self.defaulted.difference(common));
        lacking.filter_map(|path| path.last()).chain(&self.retyped).cloned().collect()
    }
}
