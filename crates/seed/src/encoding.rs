//! `key_encoding` and `value_encoding` of a topic. Without them, records are written as typed.

use std::sync::Arc;

use super::document::TopicSeed;
use super::record::Record;
use super::schemas::Subject;
use klamm_client::failure::Failure;
use klamm_registry::{Part, SchemaId};
use klamm_registry_client::{Client, Encoder, Prepared, Scalar, Selection, Wanted, part_name};

const PARTS: [Part; 2] = [Part::Key, Part::Value];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Scalar(Scalar),
    Schema,
}

pub(super) enum Serializer {
    /// With the subject that the file has for these keys or values.
    AsTyped(Option<String>),
    Scalar(Scalar),
    Schema(Box<Prepared>),
}

/// Of keys and of values.
pub(super) struct Serializers(pub [Serializer; 2]);

pub(super) static AS_TYPED: Serializers = Serializers([Serializer::AsTyped(None), Serializer::AsTyped(None)]);

async fn prepare(
    client: &Arc<Client>,
    topic: &str,
    part: Part,
    name: Option<&str>,
) -> Result<Prepared, Failure> {
    let (wanted, side) = (Wanted { name: name.map(str::to_owned), strategy: None }, part_name(part));
    // The topic's records have no say, as each run must give the same bytes.
    match Box::pin(client.select(topic, part, &wanted, Box::pin(async { Vec::new() }))).await? {
        Selection { doubt: Some(doubt), .. } => {
            Err(Failure::Failed(format!("{doubt}: name one in {side}_type")))
        }
        Selection { found: None, .. } => Err(Failure::Failed(format!(
            "there is no subject {topic}-{side}: add it to schemas, or name a record type in {side}_type"
        ))),
        Selection { found: Some((target, _)), .. } => {
            Ok(Encoder::new(Arc::clone(client), target, None)?.prepare().await?)
        }
    }
}

impl Serializers {
    pub(super) async fn new(
        seed: &TopicSeed<'_>,
        subjects: &[Subject<'_>],
        registry: &Arc<Client>,
    ) -> Result<Self, Failure> {
        let mut both = [Serializer::AsTyped(None), Serializer::AsTyped(None)];
        for (side, part) in PARTS.into_iter().enumerate() {
            both[side] = match seed.encodings[side] {
                None => {
                    let own = seed.source.as_ref().map(|_| format!("{}-{}", seed.name, part_name(part)));
                    Serializer::AsTyped(own.filter(|own| subjects.iter().any(|subject| subject.name == own)))
                }
                Some(Encoding::Scalar(scalar)) => Serializer::Scalar(scalar),
                Some(Encoding::Schema) => {
                    let prepared = Box::pin(prepare(registry, seed.name, part, seed.types[side])).await;
                    let located = |failure: Failure| Failure::Failed(seed.node.at(failure.to_string()));
                    Serializer::Schema(Box::new(prepared.map_err(located)?))
                }
            };
        }
        Ok(Self(both))
    }

    pub(super) fn ids(&self) -> [Option<SchemaId>; 2] {
        self.0
            .each_ref()
            .map(|one| if let Serializer::Schema(prepared) = one { Some(prepared.id) } else { None })
    }

    /// A warning if the file has a schema for the key (0) or the value (1), and the record does not use any.
    pub(super) fn unused_schema(&self, side: usize, record: &Record) -> Option<String> {
        let (Serializer::AsTyped(Some(subject)), part) = (&self.0[side], PARTS[side]) else { return None };
        let has_id = SchemaId::is_at_start([&record.key, &record.value][side].as_ref()?)
            || record.headers.iter().any(|(name, _)| name == part.header());
        let name = part_name(part);
        (!has_id).then(|| {
            format!(
                "the {name} is not encoded with the schema {subject}, so consumers that use the registry cannot read it: \
                 add {name}_encoding: schema to the topic, or {name}_encoding: text to keep it"
            )
        })
    }
}
