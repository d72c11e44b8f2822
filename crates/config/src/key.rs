//! Declaration of configuration keys: types, ranges, parsing, and the `config_keys!` macro.
//!
//! Each key is declared once. The declaration defines the typed field, its default, the checks of
//! `server.properties`, `--override` and AlterConfigs, the output of DescribeConfigs, and the row in the reference.

use std::collections::BTreeMap;
use std::fmt;

/// Reason why a configuration was rejected, in the form of Kafka's `ConfigException`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(pub String);

impl ConfigError {
    /// Creates the error for an invalid value of a key.
    pub fn value(name: &str, value: impl fmt::Display, problem: impl fmt::Display) -> Self {
        Self(format!("Invalid value {value} for configuration {name}: {problem}"))
    }
}

/// Type of a key's value (`org.apache.kafka.common.config.ConfigDef.Type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigType {
    Boolean,
    String,
    Int,
    Short,
    Long,
    Double,
    List,
    Class,
    Password,
}

impl ConfigType {
    /// Kafka's name of the type.
    pub fn name(self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::String => "STRING",
            Self::Int => "INT",
            Self::Short => "SHORT",
            Self::Long => "LONG",
            Self::Double => "DOUBLE",
            Self::List => "LIST",
            Self::Class => "CLASS",
            Self::Password => "PASSWORD",
        }
    }

    /// Number of the type in a DescribeConfigs response (`DescribeConfigsResponse.ConfigType`).
    pub fn wire_id(self) -> i8 {
        match self {
            Self::Boolean => 1,
            Self::String => 2,
            Self::Int => 3,
            Self::Short => 4,
            Self::Long => 5,
            Self::Double => 6,
            Self::List => 7,
            Self::Class => 8,
            Self::Password => 9,
        }
    }
}

/// Update mode of a key (KIP-226).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateMode {
    /// Read when the broker starts.
    ReadOnly,
    /// Can be changed at run time for a single broker.
    PerBroker,
    /// Can be changed at run time for a single broker or for all.
    ClusterWide,
    /// Key of another resource: a topic, a group, or a client metrics subscription.
    Resource,
}

impl UpdateMode {
    /// Kafka's name of the update mode.
    #[cfg(any(test, feature = "test-util"))]
    pub fn name(self) -> &'static str {
        match self {
            Self::ReadOnly => "read-only",
            Self::PerBroker => "per-broker",
            Self::ClusterWide => "cluster-wide",
            Self::Resource => "per-resource",
        }
    }
}

/// Check of a value beyond its type.
pub type Check = fn(&ParsedConfigValue) -> Result<(), String>;

/// Valid values of a key.
#[derive(Clone, Copy, Debug)]
pub enum Valid {
    /// All values of the type, including null.
    Any,
    /// Numbers from this minimum.
    AtLeast(i64),
    /// Numbers in this closed range.
    Between(i64, i64),
    /// One of these words, case-sensitive.
    OneOf(&'static [&'static str]),
    /// List of these words without empty items; duplicates are removed.
    ListOf(&'static [&'static str]),
    /// List without empty items; duplicates are removed.
    Distinct,
    /// List without empty items that has at least one; duplicates are removed.
    NonEmptyList,
    /// Values that the function accepts. The text describes them.
    Checked(Check, &'static str),
}

/// Parsed value of any type.
#[derive(Clone, Debug, PartialEq)]
pub enum ParsedConfigValue {
    Null,
    Boolean(bool),
    Integer(i64),
    Double(f64),
    Text(String),
    List(Vec<String>),
}

impl fmt::Display for ParsedConfigValue {
    /// Formats a parsed value as Kafka does (`ConfigDef.convertToString`).
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Boolean(value) => write!(f, "{value}"),
            Self::Integer(value) => write!(f, "{value}"),
            Self::Double(value) => f.write_str(klamm_base::text::java_double(*value).trim_matches('"')),
            Self::Text(value) => f.write_str(value),
            Self::List(items) => f.write_str(&items.join(",")),
        }
    }
}

/// Declaration of a key.
#[derive(Clone, Copy, Debug)]
pub struct ConfigKey {
    pub name: &'static str,
    pub kind: ConfigType,
    /// klamm's default; `None` for Kafka's null.
    pub default: Option<&'static str>,
    /// Kafka's default, and the reason why klamm's is different.
    pub differs: Option<(&'static str, &'static str)>,
    pub scope: UpdateMode,
    pub valid: Valid,
    /// Documentation for the reference and DescribeConfigs.
    pub documentation: &'static str,
    /// Reason why the key has no effect; `None` if klamm uses it.
    pub idle: Option<&'static str>,
}

impl ConfigKey {
    /// Parses a value as Kafka does (`ConfigDef.parseType`, then the validator).
    pub fn parse(&self, text: &str) -> Result<ParsedConfigValue, ConfigError> {
        let mut value = parse_type(self.name, self.kind, text)?;
        if let ParsedConfigValue::List(items) = &mut value
            && matches!(self.valid, Valid::ListOf(_) | Valid::Distinct | Valid::NonEmptyList)
        {
            // Kafka removes duplicates instead of rejecting them (KIP-1161).
            let mut seen = std::collections::BTreeSet::new();
            items.retain(|item| seen.insert(item.clone()));
        }
        self.check(&value)?;
        Ok(value)
    }

    /// Value of the key if it is not set.
    pub fn default_value(&self) -> ParsedConfigValue {
        self.default.map_or(ParsedConfigValue::Null, |text| {
            parse_type(self.name, self.kind, text).unwrap_or(ParsedConfigValue::Null)
        })
    }

    /// True if the text means the same as the default.
    pub fn is_default(&self, text: &str) -> bool {
        match (parse_type(self.name, self.kind, text), self.default) {
            (Ok(value), Some(_)) => value == self.default_value(),
            (Ok(_), None) => text.trim().is_empty(),
            (Err(_), _) => false,
        }
    }

    /// True if the value must not be shown.
    pub fn is_sensitive(&self) -> bool {
        self.kind == ConfigType::Password
    }

    /// Description of the valid values; empty if all values of the type are valid.
    #[cfg(any(test, feature = "test-util"))]
    pub fn valid_values(&self) -> String {
        match self.valid {
            Valid::Any | Valid::Distinct => String::new(),
            Valid::AtLeast(least) => format!("[{least},...]"),
            Valid::Between(least, most) => format!("[{least},...,{most}]"),
            Valid::OneOf(words) | Valid::ListOf(words) => format!("[{}]", words.join(", ")),
            Valid::NonEmptyList => "non-empty list".to_owned(),
            Valid::Checked(_, words) => words.to_owned(),
        }
    }

    fn check(&self, value: &ParsedConfigValue) -> Result<(), ConfigError> {
        let refuse = |problem: String| Err(ConfigError::value(self.name, java_text(value), problem));
        match self.valid {
            Valid::Any => Ok(()),
            Valid::AtLeast(least) if below(value, least) => refuse(format!("Value must be at least {least}")),
            Valid::Between(least, _) if below(value, least) => {
                refuse(format!("Value must be at least {least}"))
            }
            Valid::Between(_, most) if above(value, most) => {
                refuse(format!("Value must be no more than {most}"))
            }
            Valid::AtLeast(_) | Valid::Between(..) => Ok(()),
            Valid::OneOf(words) if !matches!(value, ParsedConfigValue::Text(text) if words.contains(&text.as_str())) => {
                refuse(format!("String must be one of: {}", words.join(", ")))
            }
            Valid::OneOf(_) => Ok(()),
            Valid::ListOf(words) => self.check_list(value, words, true),
            Valid::Distinct => self.check_list(value, &[], true),
            Valid::NonEmptyList => self.check_list(value, &[], false),
            Valid::Checked(check, _) => match check(value) {
                Ok(()) => Ok(()),
                Err(problem) => refuse(problem),
            },
        }
    }

    fn check_list(
        &self,
        value: &ParsedConfigValue,
        words: &[&str],
        empty_allowed: bool,
    ) -> Result<(), ConfigError> {
        let ParsedConfigValue::List(items) = value else { return Ok(()) };
        let name = self.name;
        if items.is_empty() && !empty_allowed {
            return Err(ConfigError(format!(
                "Configuration '{name}' must not be empty. Valid values include: any non-empty value"
            )));
        }
        for item in items {
            if item.is_empty() {
                return Err(ConfigError(format!("Configuration '{name}' values must not be empty.")));
            }
            if !words.is_empty() && !words.contains(&item.as_str()) {
                let problem = format!("String must be one of: {}", words.join(", "));
                return Err(ConfigError::value(name, item, problem));
            }
        }
        Ok(())
    }
}

/// Formats a value as Java does in messages: lists are in brackets.
fn java_text(value: &ParsedConfigValue) -> String {
    let ParsedConfigValue::List(items) = value else { return value.to_string() };
    format!("[{}]", items.join(", "))
}

fn below(value: &ParsedConfigValue, least: i64) -> bool {
    number(value).is_some_and(|number| number < f64_of(least))
}

fn above(value: &ParsedConfigValue, most: i64) -> bool {
    number(value).is_some_and(|number| number > f64_of(most))
}

/// Converts a number for a comparison with a bound. Kafka also compares doubles.
fn number(value: &ParsedConfigValue) -> Option<f64> {
    if let ParsedConfigValue::Integer(number) = value {
        return Some(f64_of(*number));
    }
    let ParsedConfigValue::Double(number) = value else { return None };
    Some(*number)
}

#[expect(clippy::cast_precision_loss, reason = "bounds are small numbers, which a double holds exactly")]
fn f64_of(number: i64) -> f64 {
    number as f64
}

/// Parses a text as a value of a type without a range check.
pub fn parse_type(name: &str, kind: ConfigType, text: &str) -> Result<ParsedConfigValue, ConfigError> {
    let trimmed = text.trim();
    let not_a_number = || ConfigError::value(name, text, format!("Not a number of type {}", kind.name()));
    let integer = |fits: fn(i64) -> bool| match trimmed.parse::<i64>() {
        Ok(number) if fits(number) => Ok(ParsedConfigValue::Integer(number)),
        _ => Err(not_a_number()),
    };
    match kind {
        ConfigType::Boolean if trimmed.eq_ignore_ascii_case("true") => Ok(ParsedConfigValue::Boolean(true)),
        ConfigType::Boolean if trimmed.eq_ignore_ascii_case("false") => Ok(ParsedConfigValue::Boolean(false)),
        ConfigType::Boolean => {
            Err(ConfigError::value(name, text, "Expected value to be either true or false"))
        }
        ConfigType::String | ConfigType::Class | ConfigType::Password => {
            Ok(ParsedConfigValue::Text(trimmed.to_owned()))
        }
        ConfigType::Int => integer(|number| i32::try_from(number).is_ok()),
        ConfigType::Short => integer(|number| i16::try_from(number).is_ok()),
        ConfigType::Long => integer(|_| true),
        ConfigType::Double => {
            trimmed.parse::<f64>().map(ParsedConfigValue::Double).map_err(|_| not_a_number())
        }
        ConfigType::List if trimmed.is_empty() => Ok(ParsedConfigValue::List(Vec::new())),
        ConfigType::List => {
            Ok(ParsedConfigValue::List(trimmed.split(',').map(|item| item.trim().to_owned()).collect()))
        }
    }
}

/// Rust type of a configuration field.
pub trait FieldType: Sized {
    /// Type of the key.
    const KIND: ConfigType;
    /// Converts a value; `None` for a value of another type. The parser excludes that, except for a missing value
    /// of a required key.
    fn from_value(value: ParsedConfigValue) -> Option<Self>;
}

macro_rules! integer_field {
    ($type:ty, $kind:ident) => {
        impl FieldType for $type {
            const KIND: ConfigType = ConfigType::$kind;
            fn from_value(value: ParsedConfigValue) -> Option<Self> {
                match value {
                    ParsedConfigValue::Integer(number) => Self::try_from(number).ok(),
                    _ => None,
                }
            }
        }
    };
}
integer_field!(i16, Short);
integer_field!(i32, Int);
integer_field!(i64, Long);

macro_rules! plain_field {
    ($type:ty, $kind:ident, $variant:ident) => {
        impl FieldType for $type {
            const KIND: ConfigType = ConfigType::$kind;
            fn from_value(value: ParsedConfigValue) -> Option<Self> {
                match value {
                    ParsedConfigValue::$variant(inner) => Some(inner),
                    _ => None,
                }
            }
        }
    };
}
plain_field!(bool, Boolean, Boolean);
plain_field!(f64, Double, Double);
plain_field!(String, String, Text);
plain_field!(Vec<String>, List, List);

/// Secret value. It appears in no log, error or description.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(String);

impl Password {
    /// The secret itself.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

impl FieldType for Password {
    const KIND: ConfigType = ConfigType::Password;
    fn from_value(value: ParsedConfigValue) -> Option<Self> {
        if let ParsedConfigValue::Text(text) = value { Some(Self(text)) } else { None }
    }
}

/// Name of a Java class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassName(pub String);

impl FieldType for ClassName {
    const KIND: ConfigType = ConfigType::Class;
    fn from_value(value: ParsedConfigValue) -> Option<Self> {
        if let ParsedConfigValue::Text(text) = value { Some(Self(text)) } else { None }
    }
}

impl<T: FieldType> FieldType for Option<T> {
    const KIND: ConfigType = T::KIND;
    fn from_value(value: ParsedConfigValue) -> Option<Self> {
        if value == ParsedConfigValue::Null { Some(None) } else { T::from_value(value).map(Some) }
    }
}

/// Reads the keys of a table in order, and keeps the first error. Used by the code that `config_keys!` generates.
pub(crate) struct ConfigFieldReader<'a> {
    keys: std::slice::Iter<'a, ConfigKey>,
    values: &'a BTreeMap<String, String>,
    error: Option<ConfigError>,
}

impl<'a> ConfigFieldReader<'a> {
    pub(crate) fn new(table: &'a [ConfigKey], values: &'a BTreeMap<String, String>) -> Self {
        Self { keys: table.iter(), values, error: None }
    }

    #[inline(never)]
    pub(crate) fn read<T: FieldType>(&mut self) -> Option<T> {
        read_field(self.keys.next()?, self.values).map_err(|error| self.error.get_or_insert(error)).ok()
    }

    pub(crate) fn into_error(self) -> ConfigError {
        self.error.unwrap_or_else(|| ConfigError("the key table is shorter than its struct".to_owned()))
    }
}

/// Parses and checks the value of one key.
pub(crate) fn read_field<T: FieldType>(
    key: &ConfigKey,
    values: &BTreeMap<String, String>,
) -> Result<T, ConfigError> {
    let value = match values.get(key.name) {
        Some(text) => key.parse(text)?,
        None => key.default_value(),
    };
    T::from_value(value).ok_or_else(|| {
        ConfigError(format!("Missing required configuration \"{}\" which has no default value.", key.name))
    })
}

/// Finds a key in a table that is sorted by name.
pub fn find(table: &'static [ConfigKey], name: &str) -> Option<&'static ConfigKey> {
    table.iter().find(|key| key.name == name)
}

/// Declares a configuration: a struct with one typed field per key, and the table of its keys.
///
/// Form of a key: `"log.retention.hours" log_retention_hours: i32 = "168", ReadOnly, Any, "Documentation.";`
/// The default is quoted as in a file, or `null`. Optional additions are `differs "3000" "reason"` (Kafka's
/// default, and the reason why klamm's is different) and `idle "reason"` (stored and reported, but without effect).
macro_rules! config_keys {
    (
        $(#[$meta:meta])*
        pub struct $struct:ident, table $table:ident;
        $(
            $name:literal $field:ident : $type:ty = $default:tt, $scope:ident,
            $valid:ident $(($($bound:expr),*))?, $documentation:literal
            $(differs $kafka:literal $why:literal)? $(idle $idle:expr)?;
        )*
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $struct {
            $(#[doc = concat!("`", $name, "`: ", $documentation)] pub $field: $type,)*
            /// Sources of the values.
            pub layers: std::sync::Arc<$crate::Layers>,
        }

        /// Keys of this configuration.
        pub static $table: &[$crate::key::ConfigKey] = &[$(
            $crate::key::ConfigKey {
                name: $name,
                kind: <$type as $crate::key::FieldType>::KIND,
                default: config_keys!(@default $default),
                differs: config_keys!(@pair $($kafka $why)?),
                scope: $crate::key::UpdateMode::$scope,
                valid: $crate::key::Valid::$valid $(($($bound),*))?,
                documentation: $documentation,
                idle: config_keys!(@option $($idle)?),
            },
        )*];

        impl $struct {
            /// Reads all fields from the given values, with defaults for missing ones. Unknown names are ignored.
            pub fn read(
                values: &std::collections::BTreeMap<String, String>,
                layers: std::sync::Arc<$crate::Layers>,
            ) -> Result<Self, $crate::key::ConfigError> {
                // One exit for all errors. With a `?` per field, each exit drops the earlier fields, and code size is quadratic.
                let mut fields = $crate::key::ConfigFieldReader::new($table, values);
                match ($(fields.read::<$type>(),)*) {
                    ($(Some($field),)*) => Ok(Self { $($field,)* layers }),
                    _ => Err(fields.into_error()),
                }
            }
        }
    };
    (@default null) => { None };
    (@default $default:literal) => { Some($default) };
    (@pair) => { None };
    (@pair $kafka:literal $why:literal) => { Some(($kafka, $why)) };
    (@option) => { None };
    (@option $idle:expr) => { Some($idle) };
}
pub(crate) use config_keys;
