//! Errors that collect the path of their field while they propagate.

use klamm_schema::{RecordError, SchemaError};

/// Characters of a name in a message.
const NAME_LENGTH: usize = 200;

pub type Result<T> = std::result::Result<T, Box<AvroFault>>;

#[derive(Debug)]
pub struct AvroFault {
    /// Innermost first.
    path: Vec<String>,
    description: String,
    exceeds_limit: bool,
}

impl AvroFault {
    pub fn new(description: impl Into<String>) -> Box<Self> {
        Box::new(Self { path: Vec::new(), description: description.into(), exceeds_limit: false })
    }

    pub fn limit(description: String) -> Box<Self> {
        Box::new(Self { path: Vec::new(), description, exceeds_limit: true })
    }

    pub fn exceeds_limit(&self) -> bool {
        self.exceeds_limit
    }

    pub fn in_field(mut self: Box<Self>, name: &str) -> Box<Self> {
        self.path.push(format!(".{}", clipped(name)));
        self
    }

    pub fn in_item(mut self: Box<Self>, index: usize) -> Box<Self> {
        self.path.push(format!("[{index}]"));
        self
    }

    pub fn in_entry(mut self: Box<Self>, key: &str) -> Box<Self> {
        self.path.push(format!("[\"{}\"]", clipped(key)));
        self
    }

    fn path(&self) -> String {
        self.path.iter().rev().fold("$".to_owned(), |path, step| path + step)
    }
}

impl From<Box<AvroFault>> for RecordError {
    fn from(fault: Box<AvroFault>) -> Self {
        Self { path: fault.path(), description: fault.description }
    }
}

impl From<Box<AvroFault>> for SchemaError {
    fn from(fault: Box<AvroFault>) -> Self {
        let place = if fault.path.is_empty() { String::new() } else { format!("{}: ", fault.path()) };
        let message = place + &fault.description;
        if fault.exceeds_limit { Self::TooLarge(message) } else { Self::Invalid(message) }
    }
}

/// The user's text for a message: on one line and of bounded length.
pub fn clipped(text: &str) -> String {
    klamm_base::text::clipped(text, NAME_LENGTH).escape_debug().to_string()
}

pub fn quoted(text: &str) -> String {
    format!("`{}`", clipped(text))
}

/// The first few of `names`.
pub fn listed<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let mut items: Vec<_> = names.by_ref().take(10).map(quoted).collect();
    items.extend(names.next().map(|_| "…".to_owned()));
    items.join(", ")
}
