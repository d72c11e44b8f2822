//! Compatibility of a schema with a subject's versions.

use klamm_base::text::clipped_to_bytes;
use klamm_schema::{CompatibilityPolicy, Incompatibility, SchemaOrigin};
use serde_json::json;

use super::Decider;
use super::body::Submission;
use super::lookup::CandidateSchema;
use crate::config::{Config, Level};
use crate::contract::Metadata;
use crate::definition::LATEST;
use crate::error::{Code, Result};
use crate::json::to_text;
use crate::limits::RESERVED_FIELDS;
use crate::state::SubjectVersion;

/// Incompatibilities that are listed for one direction.
const LISTED: usize = 100;
/// Bytes of the old schema in a message.
const QUOTED_BYTES: usize = 10 << 10;

impl Decider<'_> {
    pub(super) fn compatibility(
        &self,
        subject: &str,
        schema: &Submission,
        number: Option<i32>,
        verbose: bool,
    ) -> Result<String> {
        let versions: Vec<&SubjectVersion> = match number {
            None => self.registry.listed(subject, false).map(AsRef::as_ref).collect(),
            Some(number) => match self.registry.version(subject, number, false) {
                None if number != LATEST => return Err(self.version_not_found(subject, number)),
                version => version.into_iter().map(AsRef::as_ref).collect(),
            },
        };
        let config = self.registry.config(subject);
        let origin =
            if config.validate_new_schemas == Some(false) { SchemaOrigin::Stored } else { SchemaOrigin::New };
        let candidate = self.candidate(subject, &schema.definition, schema.normalize, &config, origin);
        let messages =
            match candidate.and_then(|candidate| self.incompatibilities(&config, &candidate, versions)) {
                Err(error) if verbose && error.code == Code::InvalidSchema => vec![error.message],
                other => other?,
            };
        let is_compatible = messages.is_empty();
        Ok(to_text(&if verbose {
            json!({"is_compatible": is_compatible, "messages": messages})
        } else {
            json!({"is_compatible": is_compatible})
        }))
    }

    /// Why `candidate` cannot follow `versions`, which are oldest first. Tools parse the names in these messages, so
    /// they are Confluent's.
    pub(super) fn incompatibilities(
        &self,
        config: &Config,
        candidate: &CandidateSchema,
        mut versions: Vec<&SubjectVersion>,
    ) -> Result<Vec<String>> {
        let level = config.level(self.registry.settings.level)?;
        let policy = config.policy()?;
        let validate_fields = config.validate_fields == Some(true);
        let mut messages = if validate_fields {
            reserved_field_faults(candidate, versions.last().copied())?
        } else {
            Vec::new()
        };

        if let Some(group) = &config.compatibility_group {
            versions
                .retain(|version| version.definition.property(group) == candidate.definition.property(group));
        }
        let checked_count = match level {
            Level::None => 0,
            Level::Backward | Level::Forward | Level::Full => 1,
            Level::BackwardTransitive | Level::ForwardTransitive | Level::FullTransitive => usize::MAX,
        };
        for version in versions.into_iter().rev().take(checked_count) {
            let mut faults = self.compare(candidate, version, level, policy)?;
            if validate_fields {
                faults.extend(self.rescaled(candidate, version));
            }
            if !faults.is_empty() {
                let quoted = clipped_to_bytes(&version.definition.text, QUOTED_BYTES);
                messages.extend(faults);
                messages.push(format!("{{oldSchemaVersion: {}}}", version.number));
                messages.push(format!("{{oldSchema: '{quoted}'}}"));
                break;
            }
        }

        if !messages.is_empty() {
            messages
                .push(format!("{{validateFields: '{validate_fields}', compatibility: '{}'}}", level.name()));
        }
        Ok(messages)
    }

    /// A change that Confluent's rules accept, as it harms only consumers with a schema of their own.
    pub(super) fn rescaled(&self, candidate: &CandidateSchema, version: &SubjectVersion) -> Option<String> {
        let path = candidate.parsed.rescaled(&*self.registry.parsed(version).ok()?)?;
        Some(format!(
            "${} has another scale or time unit than in version {}, so consumers with generated classes will misread it. Add a new field instead.",
            path.escape_debug(),
            version.number
        ))
    }

    fn compare(
        &self,
        candidate: &CandidateSchema,
        version: &SubjectVersion,
        level: Level,
        policy: CompatibilityPolicy,
    ) -> Result<Vec<String>> {
        let new = &candidate.parsed;
        let old = self.registry.parsed(version)?;

        let mut messages = Vec::new();
        for (applies, reader, writer, direction) in [
            (level.is_forward(), &old, new, "The old schema cannot read records of the new one"),
            (level.is_backward(), new, &old, "The new schema cannot read records of the old one"),
        ] {
            if !applies {
                continue;
            }

            let Some(faults) = reader.can_read(writer, policy) else {
                let new = &candidate.definition.schema_type;
                let old = &version.definition.schema_type;
                return Ok(vec![format!(
                    "schemaType: the new schema is {new} and the old one is {old}. Use {old}, or another \
                     subject."
                )]);
            };
            self.registry.cache.settle(&old);

            for Incompatibility { kind, path, description } in faults?.into_iter().take(LISTED) {
                messages.push(format!(
                    "{{errorType:'{kind}', description:'{direction}: {description}', \
                     additionalInfo:'{path}'}}"
                ));
            }
        }
        Ok(messages)
    }
}

fn reserved_field_faults(
    candidate: &CandidateSchema,
    latest: Option<&SubjectVersion>,
) -> Result<Vec<String>> {
    let reserved = candidate.definition.metadata.as_ref().map(Metadata::reserved_fields).unwrap_or_default();
    let before = latest
        .and_then(|latest| latest.definition.metadata.as_ref())
        .map(Metadata::reserved_fields)
        .unwrap_or_default();
    if reserved.len() > RESERVED_FIELDS {
        return Err(Code::TooLarge
            .because(format!("metadata: confluent:reserved lists more than {RESERVED_FIELDS} fields.")));
    }
    let released = before.difference(&reserved).map(|name| {
        format!("metadata: field {name:?} is no longer listed in confluent:reserved. Add it again.")
    });
    let used = candidate
        .parsed
        .fields_among(&reserved)
        .into_iter()
        .map(|name| format!("schema: field {name:?} is listed in confluent:reserved. Rename the field."));
    Ok(released.chain(used).take(LISTED).collect())
}
