//! Validates, decodes and encodes records.

mod decode;
mod encode;
pub mod indexes;
mod layout;
mod opaque;
mod plain;
mod pool;
mod wire;

use std::collections::HashMap;

use klamm_base::text::clipped;
use klamm_schema::RecordError;
use klamm_schema::value::{Notation, Shape};
pub use layout::PoolLayout;
pub use pool::check_imports;
use prost::Message;
use prost_reflect::{DescriptorPool, EnumDescriptor, MessageDescriptor};

use crate::limits::RECORD_DEPTH;
use crate::symbols::Symbols;

const ANY: &str = "google.protobuf.Any";

/// The full name in the type URL of an `Any`.
fn any_name(url: &str) -> &str {
    url.rsplit('/').next().unwrap_or_default()
}

/// An error whose path grows on the way out.
#[derive(Debug)]
pub struct RecordFault {
    /// The innermost step is first.
    steps: Vec<String>,
    description: String,
    /// True if the record exceeds a limit, which concerns all of it.
    is_limit: bool,
}

/// Text from a record, on one line and of limited length.
fn excerpt(text: &str, characters: usize) -> String {
    clipped(text, characters).replace(char::is_control, "\u{fffd}")
}

impl RecordFault {
    pub fn new(description: impl AsRef<str>) -> Self {
        Self { steps: Vec::new(), description: excerpt(description.as_ref(), 1_000), is_limit: false }
    }

    fn limit(description: &str) -> Self {
        Self { is_limit: true, ..Self::new(description) }
    }

    fn no_message(name: &str) -> Self {
        Self::new(format!("`{name}` is not a valid name for a message"))
    }

    fn too_deep() -> Self {
        Self::limit(&format!("messages are nested more than {RECORD_DEPTH} levels deep; flatten the record"))
    }

    fn in_field(mut self, name: &str) -> Self {
        self.steps.push(format!(".{}", excerpt(name, 100)));
        self
    }

    fn at(mut self, index: usize) -> Self {
        self.steps.push(format!("[{index}]"));
        self
    }

    pub fn into_error(self) -> RecordError {
        let path = ["$".to_owned()].into_iter().chain(self.steps.into_iter().rev()).collect();
        RecordError { path, description: self.description }
    }
}

/// All that validation needs: the layout of the schema's own messages and of the imported ones that they use.
pub fn own_layout(symbols: &Symbols<'_>) -> crate::Result<PoolLayout> {
    let own = symbols.root_index().to_string();
    Ok(PoolLayout::new(
        pool::build(symbols)?.all_messages().filter(|message| message.parent_file().name() == own),
    ))
}

/// A schema's record codec. A message is given by its full name, and its bytes are without indexes.
#[derive(Debug)]
pub struct ProtobufCodec {
    pool: DescriptorPool,
    layout: PoolLayout,
    /// The first name of each number of each enum. prost-reflect would return any of its aliases.
    constants: HashMap<String, HashMap<i32, String>>,
}

impl ProtobufCodec {
    pub fn new(symbols: &Symbols<'_>) -> crate::Result<Self> {
        let pool = pool::build(symbols)?;
        let first_names = |declared: EnumDescriptor| {
            let values = declared.enum_descriptor_proto().value.iter().rev();
            (
                declared.full_name().to_owned(),
                values.map(|value| (value.number(), value.name().to_owned())).collect(),
            )
        };
        let constants = pool.all_enums().map(first_names).collect();
        Ok(Self { layout: PoolLayout::new(pool.all_messages()), constants, pool })
    }

    pub fn descriptor(&self, name: &str) -> Result<MessageDescriptor, RecordFault> {
        // The lookup drops one leading dot, which can be part of the package.
        let found = self
            .pool
            .get_message_by_name(name)
            .or_else(|| self.pool.get_message_by_name(&format!(".{name}")));
        found.ok_or_else(|| RecordFault::no_message(name))
    }

    /// Estimated bytes. Descriptors take about twelve times as many as their layout.
    pub fn memory(&self) -> usize {
        13 * self.layout.memory
    }

    pub fn shape(&self, name: &str) -> Result<Shape, RecordFault> {
        Ok(plain::shape(&self.descriptor(name)?, &mut Default::default()))
    }

    pub fn decode(
        &self,
        name: &str,
        bytes: &[u8],
        notation: Notation,
        is_strict: bool,
    ) -> Result<(String, Option<String>), RecordFault> {
        decode::to_json(self, self.descriptor(name)?, bytes, notation, is_strict)
    }

    pub fn encode(&self, name: &str, json: &str, notation: Notation) -> Result<Vec<u8>, RecordFault> {
        let mut bytes = encode::from_json(self.descriptor(name)?, json, notation)?.encode_to_vec();
        self.layout.validate(name, &bytes)?;
        self.layout.sort_maps(name, &mut bytes);
        Ok(bytes)
    }
}
