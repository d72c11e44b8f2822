//! Schema support shared by the console producer and consumer: the names of Confluent's tools and
//! classes, and the properties of its serializers.

use std::io::{self, Write as _};

use klamm_base::process::streams;
use klamm_client::client_config::{Properties, lenient_flag};
use klamm_client::failure::Failure;
use klamm_registry::{RecordPart, Strategy};
use klamm_registry_client::{SchemaFormat, part_name};

/// Properties that change no result here: they concern Java classes, of which Confluent's console tools have none.
const NEUTRAL: [&str; 13] = [
    "avro.reflection.allow.null",
    "avro.remove.java.properties",
    "avro.use.logical.type.converters",
    "json.default.property.inclusion",
    "json.fail.unknown.properties",
    "json.oneof.for.nullables",
    "json.schema.scan.packages",
    "json.schema.spec.version",
    "json.write.dates.iso8601",
    "reference.lookup.only",
    "rule.service.loader.enable",
    "skip.known.types",
    "type.property",
];

const NO_CLASSES: &str = "klamm cannot load Java classes";
const NO_RULES: &str = "klamm does not execute rules";

/// Properties with the only value that is supported, if any, and the reason.
const FIXED: &[(&str, &str, &str)] = &[
    ("avro.fail.on.trailing.data", "true", "bytes after an Avro value are always an error"),
    ("context.name.strategy", "NullContextNameStrategy", "end schema.registry.url with /contexts/.NAME"),
    ("derive.type", "false", NO_CLASSES),
    ("json.indent.output", "false", "JSON is written without whitespace"),
    ("json.key.type", "Object", NO_CLASSES),
    ("json.value.type", "Object", NO_CLASSES),
    ("key.rule.set", "", NO_RULES),
    ("preserve.json.field.name", "false", "Protobuf fields are printed with their JSON names"),
    ("propagate.schema.tags", "false", "write the tags into the schema"),
    (
        "reference.subject.name.strategy",
        "DefaultReferenceSubjectNameStrategy",
        "name the subjects in value.refs",
    ),
    ("rule.actions", "", NO_RULES),
    ("rule.executors", "", NO_RULES),
    ("schema.format", "", "schemas are registered as text"),
    ("schema.reflection", "false", NO_CLASSES),
    ("specific.avro.key.type", "", NO_CLASSES),
    ("specific.avro.reader", "false", NO_CLASSES),
    ("specific.avro.value.type", "", NO_CLASSES),
    ("specific.protobuf.key.type", "Object", NO_CLASSES),
    ("specific.protobuf.value.type", "Object", NO_CLASSES),
    (
        "use.latest.with.metadata",
        "",
        "a producer takes use.schema.id, and a consumer each record's own schema",
    ),
    ("value.rule.set", "", NO_RULES),
];

/// The start of the names of Confluent's reader and formatter for a format.
pub(crate) fn class_prefix(format: SchemaFormat) -> &'static str {
    match format {
        SchemaFormat::Avro => "io.confluent.kafka.formatter.Avro",
        SchemaFormat::Protobuf => "io.confluent.kafka.formatter.protobuf.Protobuf",
        SchemaFormat::Json => "io.confluent.kafka.formatter.json.JsonSchema",
    }
}

/// The format of a class whose name ends with `kind`, with or without its package.
pub(crate) fn format_of(class: &str, kind: &str) -> Option<SchemaFormat> {
    let prefix = class.strip_suffix(kind)?;
    SchemaFormat::ALL
        .into_iter()
        .find(|format| [class_prefix(*format), simple_name(class_prefix(*format))].contains(&prefix))
}

fn simple_name(class: &str) -> &str {
    class.rsplit('.').next().unwrap_or(class)
}

/// Removes a boolean property.
pub(crate) fn take_flag(properties: &mut Properties, name: &str, default: bool) -> Result<bool, Failure> {
    let flag = lenient_flag(properties, name, default)?;
    properties.remove(name);
    Ok(flag)
}

/// Removes a property that names one of two classes. Returns true for `other`.
pub(crate) fn take_class(
    properties: &mut Properties,
    name: &str,
    default: &str,
    other: &str,
) -> Result<bool, Failure> {
    let Some(class) = properties.remove(name) else { return Ok(false) };
    match class.trim().trim_start_matches("io.confluent.kafka.serializers.schema.id.") {
        class if class == default || class == other => Ok(class == other),
        _ => Err(Failure::Usage(format!("{name}={class}: {NO_CLASSES}; it has {default} and {other}"))),
    }
}

pub(crate) fn take_strategy(properties: &mut Properties, part: RecordPart) -> Result<Strategy, Failure> {
    let name = format!("{}.subject.name.strategy", part_name(part));
    let Some(class) = properties.remove(&name) else { return Ok(Strategy::default()) };
    class.trim().parse().map_err(|problem| Failure::Usage(format!("{name}: {problem}")))
}

/// Removes the properties that change nothing, and refuses those that klamm cannot honour.
pub(crate) fn take_others(properties: &mut Properties) -> Result<(), Failure> {
    properties.retain(|name, _| !NEUTRAL.contains(&name.as_str()));
    for (name, only, reason) in FIXED {
        let Some(value) = properties.remove(*name) else { continue };
        let value = if only.is_empty() { value.trim() } else { simple_name(value.trim()) };
        if !value.eq_ignore_ascii_case(only) {
            let supported = if only.is_empty() {
                "not supported".to_owned()
            } else {
                format!("only supported as {only}")
            };
            return Err(Failure::Usage(format!("{name} is {supported}: {reason}")));
        }
    }
    Ok(())
}

/// Removes properties that Confluent's tools ignore in this case, with a warning that says when they apply.
pub(crate) fn take_idle(properties: &mut Properties, names: &[&str], case: &str) -> io::Result<()> {
    for name in names.iter().filter(|name| properties.remove(**name).is_some()) {
        writeln!(streams::stderr(), "Warning: {name} has no effect {case}")?;
    }
    Ok(())
}
