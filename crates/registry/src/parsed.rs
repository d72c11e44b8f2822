//! Schemas of any format, parsed on demand with their references.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use klamm_schema::json::{Dialect, Json};
use klamm_schema::limits::{DEPENDENCIES, TOTAL_BYTES};
use klamm_schema::{Dependency, Incompatibility, Origin, Policy, RecordError, Schema, SchemaError};
use klamm_schema_avro::AvroSchema;
use klamm_schema_json::JsonSchema;
use klamm_schema_protobuf::ProtobufSchema;
use parking_lot::Mutex;
use uuid::Uuid;

use crate::definition::{AVRO, Definition, JSON, LATEST, PROTOBUF, Reference};
use crate::error::{Code, Error, Result};
use crate::limits::{CACHED_BYTES, CACHED_PATTERN_BYTES, REFERENCE_DEPTH};
use crate::state::{Registry, Version};
use crate::subject;

/// The cache's overhead for a schema beyond its text.
const ENTRY_BYTES: usize = 512;

/// A parsed schema of any format.
pub enum AnySchema {
    Avro(Box<AvroSchema>),
    Json(Box<JsonSchema>),
    Protobuf(Box<ProtobufSchema>),
}

impl AnySchema {
    /// The schema as JSON, unless it is Protobuf.
    fn tree(&self) -> Option<Json> {
        match self {
            Self::Avro(schema) => Json::parse(&schema.resolved().ok()?, Dialect::Avro).ok(),
            Self::Json(schema) => Json::parse(schema.canonical(), Dialect::JsonSchema).ok(),
            Self::Protobuf(_) => None,
        }
    }

    /// The full name of the Avro record or of the first Protobuf message, or the title of the JSON Schema.
    pub fn name(&self) -> Option<String> {
        if let Self::Protobuf(schema) = self {
            return schema.message_name(&[0]).ok();
        }
        let tree = self.tree()?;
        let text = |key| tree.get(key).and_then(Json::as_str);
        if let Self::Json(_) = self {
            return text("title").map(str::to_owned);
        }
        let name = text("name").filter(|_| matches!(text("type"), Some("record" | "error")))?;
        Some(text("namespace").map_or_else(|| name.to_owned(), |namespace| format!("{namespace}.{name}")))
    }
}

macro_rules! any_format {
    ($parsed:expr, $schema:ident => $result:expr) => {
        match &$parsed.format {
            AnySchema::Avro($schema) => $result,
            AnySchema::Json($schema) => $result,
            AnySchema::Protobuf($schema) => $result,
        }
    };
}

pub struct Parsed {
    pub format: AnySchema,
    meaning: OnceLock<Option<String>>,
    name: OnceLock<Option<String>>,
    /// True once the cache has counted the compiled patterns.
    is_charged: AtomicBool,
}

impl Parsed {
    pub fn new(definition: &Definition, dependencies: &[Dependency<'_>], origin: Origin) -> Result<Self> {
        let text = &definition.text;
        let format = match definition.schema_type.as_str() {
            AVRO => AnySchema::Avro(Box::new(Schema::parse(text, dependencies, origin)?)),
            JSON => AnySchema::Json(Box::new(Schema::parse(text, dependencies, origin)?)),
            PROTOBUF => AnySchema::Protobuf(Box::new(Schema::parse(text, dependencies, origin)?)),
            other => {
                return Err(Code::InvalidSchema.because(format!(
                    "schemaType: {other:?} is unknown. Use {AVRO}, {JSON} or {PROTOBUF}."
                )));
            }
        };
        Ok(Self {
            format,
            meaning: OnceLock::new(),
            name: OnceLock::new(),
            is_charged: AtomicBool::new(false),
        })
    }

    pub fn canonical(&self) -> &str {
        any_format!(self, schema => schema.canonical())
    }

    pub fn normalized(&self) -> Result<String> {
        Ok(any_format!(self, schema => schema.normalized())?)
    }

    pub fn validate(&self, payload: &[u8]) -> std::result::Result<(), RecordError> {
        any_format!(self, schema => schema.validate(payload))
    }

    /// `None` if the formats differ.
    pub fn can_read(
        &self,
        writer: &Self,
        policy: Policy,
    ) -> Option<std::result::Result<Vec<Incompatibility>, SchemaError>> {
        match (&self.format, &writer.format) {
            (AnySchema::Avro(reader), AnySchema::Avro(writer)) => Some(reader.can_read(writer, policy)),
            (AnySchema::Json(reader), AnySchema::Json(writer)) => Some(reader.can_read(writer, policy)),
            (AnySchema::Protobuf(reader), AnySchema::Protobuf(writer)) => {
                Some(reader.can_read(writer, policy))
            }
            _ => None,
        }
    }

    /// For Avro, a text that is the same for all ways to write this schema, with or without references.
    pub fn meaning(&self) -> Option<&str> {
        let AnySchema::Avro(schema) = &self.format else { return None };
        self.meaning.get_or_init(|| schema.meaning().ok()).as_deref()
    }

    /// Those of `names` that are fields of the top-level record, object or messages.
    pub fn fields_among<'a>(&self, names: &BTreeSet<&'a str>) -> Vec<&'a str> {
        let tree = self.format.tree();
        let member = |key| tree.as_ref()?.get(key);
        let all = names.iter().copied();
        match &self.format {
            AnySchema::Avro(_) => {
                let fields = member("fields").and_then(Json::as_array).unwrap_or_default();
                fields.iter().filter_map(|field| names.get(field.get("name")?.as_str()?).copied()).collect()
            }
            AnySchema::Json(_) => all
                .filter(|name| member("properties").is_some_and(|fields| fields.get(name).is_some()))
                .collect(),
            AnySchema::Protobuf(schema) => all.filter(|name| schema.has_top_level_field(name)).collect(),
        }
    }

    /// A top-level property of a JSON Schema whose name `validateFields` forbids.
    pub fn forbidden_property(&self) -> Option<String> {
        let AnySchema::Json(_) = self.format else { return None };
        let tree = self.format.tree()?;
        let mut names = tree.get("properties")?.as_object()?.iter().map(|(name, _)| name);
        names.find(|name| name.starts_with("$$")).map(str::to_owned)
    }

    /// [`AnySchema::name`], computed once.
    pub fn name(&self) -> Option<&str> {
        self.name.get_or_init(|| self.format.name()).as_deref()
    }
}

/// The direct and indirect references of a schema.
pub struct Dependencies<'a> {
    registry: &'a Registry,
    /// Whether soft-deleted versions can be referred to.
    deleted: bool,
    /// As in Confluent's registry, the first use of a name decides what it means. This also ends cycles.
    names: HashSet<&'a str>,
    bytes: usize,
    /// Each after those that it refers to.
    found: Vec<(&'a str, &'a Version)>,
}

impl<'a> Dependencies<'a> {
    pub fn of(
        registry: &'a Registry,
        subject: &str,
        references: &'a [Reference],
        deleted: bool,
    ) -> Result<Self> {
        let mut all = Self { registry, deleted, names: HashSet::new(), bytes: 0, found: Vec::new() };
        all.add(subject, references, 0)?;
        Ok(all)
    }

    fn add(&mut self, home: &str, references: &'a [Reference], depth: usize) -> Result<()> {
        for reference in references {
            let version = self.registry.referenced(home, reference, self.deleted)?;
            if !self.names.insert(&reference.name) {
                continue;
            }
            self.bytes += version.definition.text.len();
            for (count, limit, what) in [
                (depth + 1, REFERENCE_DEPTH, "levels of references"),
                (self.names.len(), DEPENDENCIES, "direct and indirect references"),
                (self.bytes, TOTAL_BYTES, "bytes in referenced schemas"),
            ] {
                if count > limit {
                    return Err(Code::TooLarge.because(format!(
                        "references: the schema has more than {limit} {what}. Refer to fewer schemas."
                    )));
                }
            }
            self.add(&version.subject, &version.definition.references, depth + 1)?;
            self.found.push((&reference.name, version));
        }
        Ok(())
    }

    pub fn subjects(&self) -> impl Iterator<Item = &'a str> {
        self.found.iter().map(|(_, version)| version.subject.as_str())
    }

    pub fn texts(&self) -> Vec<Dependency<'a>> {
        self.found
            .iter()
            .map(|&(name, version)| Dependency { name, text: &version.definition.text })
            .collect()
    }
}

/// Parsed schemas by their content, so the cache never changes a result and all snapshots can share it.
#[derive(Default)]
pub struct Cache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    /// By the type and GUID of a schema, after the names and GUIDs of its dependencies.
    parsed: HashMap<Vec<(String, Uuid)>, Result<Arc<Parsed>>>,
    bytes: usize,
    pattern_bytes: usize,
}

impl Cache {
    /// Counts the patterns that a schema compiles for its first record, and evicts all schemas if they take too much.
    pub(crate) fn charge_patterns(&self, parsed: &Parsed) {
        if let AnySchema::Json(schema) = &parsed.format
            && !parsed.is_charged.load(Ordering::Relaxed)
            && let Some(bytes) = schema.pattern_bytes()
            && !parsed.is_charged.swap(true, Ordering::Relaxed)
        {
            let mut entries = self.0.lock();
            entries.pattern_bytes += bytes;
            let evicted =
                (entries.pattern_bytes > CACHED_PATTERN_BYTES).then(|| std::mem::take(&mut *entries));
            drop(entries);
            drop(evicted);
        }
    }
}

impl Registry {
    /// The version that a reference of subject `home` means.
    pub(crate) fn referenced(&self, home: &str, reference: &Reference, deleted: bool) -> Result<&Version> {
        let Reference { name, version: number, .. } = reference;
        let subject = subject::relative_to(home, &reference.subject);
        self.version(&subject, *number, deleted).map(Arc::as_ref).ok_or_else(|| {
            let version =
                if *number == LATEST { "the latest version".to_owned() } else { format!("version {number}") };
            let state = if self.version(&subject, *number, true).is_some() {
                "is soft-deleted"
            } else if self.is_referred_to(&subject, *number) {
                "was permanently deleted; its number is not given again while a soft-deleted schema refers to it"
            } else {
                "does not exist"
            };
            Code::InvalidSchema.because(format!(
                "references: {name:?} is {version} of subject {subject:?}, which {state}. Register it \
                 first, or refer to another version."
            ))
        })
    }

    pub(crate) fn parsed(&self, version: &Version) -> Result<Arc<Parsed>> {
        self.parse_cached(version).map_err(|Error { code, message }| {
            code.because(format!(
                "Version {} of subject {:?} cannot be parsed: {message}",
                version.number, version.subject
            ))
        })
    }

    fn parse_cached(&self, version: &Version) -> Result<Arc<Parsed>> {
        let definition = &version.definition;
        let dependencies = Dependencies::of(self, &version.subject, &definition.references, true)?;
        let parts = dependencies.found.iter().copied().chain([(definition.schema_type.as_str(), version)]);
        let key: Vec<_> = parts.map(|(name, version)| (name.to_owned(), version.guid)).collect();
        if let Some(parsed) = self.cache.0.lock().parsed.get(&key) {
            return parsed.clone();
        }
        let parsed = Parsed::new(definition, &dependencies.texts(), Origin::Stored).map(Arc::new);
        let bytes = ENTRY_BYTES + definition.text.len() + dependencies.bytes;
        let mut entries = self.cache.0.lock();
        let evicted = (entries.bytes + bytes > CACHED_BYTES).then(|| std::mem::take(&mut *entries));
        entries.bytes += bytes;
        entries.parsed.insert(key, parsed.clone());
        // Freeing takes long, and must not hold up other threads.
        drop(entries);
        drop(evicted);
        parsed
    }
}
