//! Ways to write bytes as text. Pages show bytes with them, and filters and forms read that text back.

use std::fmt::Write as _;

use uuid::Uuid;

use crate::error::Result;
use crate::form::Form;
use klamm_registry::Part;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Encoding {
    #[default]
    Automatic,
    Text,
    /// Text with `\\`, `\n`, `\r` and `\xNN`.
    Escaped,
    Hex,
    /// The plain notation. New records get the latest schema.
    Schema,
    /// The plain notation, with the schema of the record that is copied.
    Original,
    Confluent,
    Int16,
    Int32,
    Int64,
    Float,
    Double,
    Uuid,
    Null,
}

use Encoding::*;

/// Value of a parameter, and its label.
const NAMES: [(Encoding, &str, &str); 14] = [
    (Automatic, "", "Automatic"),
    (Text, "text", "Text"),
    (Original, "original", "JSON, with the record's own schema"),
    (Schema, "schema", "JSON, with the latest schema"),
    (Confluent, "confluent", "JSON of Confluent's tools"),
    (Escaped, "escaped", r"Text with \\, \n, \r and \xNN"),
    (Hex, "hex", "Hex"),
    (Int16, "int16", "Short (16 bits)"),
    (Int32, "int32", "Integer (32 bits)"),
    (Int64, "int64", "Long (64 bits)"),
    (Float, "float", "Float"),
    (Double, "double", "Double"),
    (Encoding::Uuid, "uuid", "UUID (16 bytes)"),
    (Null, "null", "Null"),
];

pub(crate) const PARTS: [Part; 2] = [Part::Key, Part::Value];
/// The parameters with the encodings of the key and of the value.
pub(crate) const PARAMETERS: [&str; 2] = ["key_encoding", "value_encoding"];

/// The encodings that a parameter takes. The first is its default.
#[derive(Clone, Copy)]
pub(crate) struct Choice(fn(Encoding) -> bool);

impl Choice {
    pub(crate) const READ: Self = Self(|one| !matches!(one, Schema | Original | Escaped | Null));
    pub(crate) const WRITE: Self = Self(|one| !matches!(one, Automatic | Original));
    pub(crate) const COPY: Self = Self(|one| one != Automatic);
    pub(crate) const HEADERS: Self = Self(|one| matches!(one, Text | Escaped));

    pub(crate) fn options(self) -> Vec<(&'static str, &'static str)> {
        NAMES.into_iter().filter(|(one, ..)| self.0(*one)).map(|(_, name, label)| (name, label)).collect()
    }

    pub(crate) fn parse(self, form: &Form, parameter: &str) -> Result<Encoding> {
        let names: Vec<_> = self.options().into_iter().map(|(name, _)| name).collect();
        let chosen = form.choice(parameter, &names)?;
        Ok(NAMES.iter().find(|(_, name, _)| *name == chosen).map_or(Automatic, |(one, ..)| *one))
    }
}

/// The encodings in which a request wants to see keys and values.
pub(crate) fn chosen(form: &Form) -> Result<[Encoding; 2]> {
    let [key, value] = PARAMETERS.map(|parameter| Choice::READ.parse(form, parameter));
    Ok([key?, value?])
}

/// True if a page or a form would lose the character. A key is typed into one line.
fn is_lost(character: char, part: Part) -> bool {
    character.is_control() && character != '\t' && (character != '\n' || part == Part::Key)
}

impl Encoding {
    pub(crate) fn name(self) -> &'static str {
        NAMES.iter().find(|(one, ..)| *one == self).map_or("", |(_, name, _)| name)
    }

    /// The most readable encoding that loses nothing.
    pub(crate) fn guess(bytes: &[u8], part: Part) -> Self {
        let Ok(text) = str::from_utf8(bytes) else { return Hex };
        let lost = || text.chars().filter(|character| is_lost(*character, part));
        if lost().next().is_none() {
            Text
        } else if text.contains('\0')
            || 4 * lost().filter(|one| !matches!(one, '\n' | '\r')).count() > text.len()
        {
            Hex
        } else {
            Escaped
        }
    }

    /// `None` if the bytes have no such text, or if it takes a schema.
    pub(crate) fn show(self, bytes: &[u8], part: Part) -> Option<String> {
        let text = match self {
            Text => return str::from_utf8(bytes).ok().map(str::to_owned),
            Escaped => return Some(escape(bytes, |character| is_lost(character, part))),
            Hex => return Some(hex::encode(bytes)),
            Int16 => i16::from_be_bytes(bytes.try_into().ok()?).to_string(),
            Int32 => i32::from_be_bytes(bytes.try_into().ok()?).to_string(),
            Int64 => i64::from_be_bytes(bytes.try_into().ok()?).to_string(),
            Float => format!("{:?}", f32::from_be_bytes(bytes.try_into().ok()?)),
            Double => format!("{:?}", f64::from_be_bytes(bytes.try_into().ok()?)),
            Self::Uuid => Uuid::from_slice(bytes).ok()?.to_string(),
            Automatic | Schema | Original | Confluent | Null => return None,
        };
        // There are many NaNs.
        (self.read(&text).ok()? == bytes).then_some(text)
    }

    /// The inverse of [`Self::show`]. The error says what was expected.
    pub(crate) fn read(self, text: &str) -> std::result::Result<Vec<u8>, &'static str> {
        let word = text.trim();
        // A number that is too large would become infinite.
        let fits = |is_finite: bool| is_finite || !word.contains(|one: char| one.is_ascii_digit());
        match self {
            Text => Ok(text.into()),
            Escaped => unescape(text).ok_or(r"expected \\, \n, \r or \xNN at each backslash"),
            Hex => hex::decode(text.replace(char::is_whitespace, "")).or(Err("expected pairs of hex digits")),
            Int16 => {
                word.parse().map(|one: i16| one.to_be_bytes().into()).or(Err("expected a 16-bit integer"))
            }
            Int32 => {
                word.parse().map(|one: i32| one.to_be_bytes().into()).or(Err("expected a 32-bit integer"))
            }
            Int64 => {
                word.parse().map(|one: i64| one.to_be_bytes().into()).or(Err("expected a 64-bit integer"))
            }
            Float => (word.parse::<f32>().ok().filter(|one| fits(one.is_finite())))
                .map(|one| one.to_be_bytes().into())
                .ok_or("expected a number in the range of a float"),
            Double => (word.parse::<f64>().ok().filter(|one| fits(one.is_finite())))
                .map(|one| one.to_be_bytes().into())
                .ok_or("expected a number in the range of a double"),
            Self::Uuid => Uuid::try_parse(word).map(|id| id.into_bytes().into()).or(Err("expected a UUID")),
            Automatic | Schema | Original | Confluent | Null => Err("expected an encoding without a schema"),
        }
    }
}

/// Escapes backslashes, bytes that are not UTF-8, and the special characters.
pub(crate) fn escape(bytes: &[u8], is_special: impl Fn(char) -> bool) -> String {
    let mut text = String::with_capacity(bytes.len());
    let in_hex =
        |text: &mut String, bytes: &[u8]| bytes.iter().for_each(|byte| _ = write!(text, r"\x{byte:02x}"));
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\\' => text += r"\\",
                _ if !is_special(character) => text.push(character),
                '\n' => text += r"\n",
                '\r' => text += r"\r",
                _ => in_hex(&mut text, character.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        in_hex(&mut text, chunk.invalid());
    }
    text
}

fn unescape(text: &str) -> Option<Vec<u8>> {
    let (mut bytes, mut rest) = (Vec::with_capacity(text.len()), text.bytes());
    while let Some(byte) = rest.next() {
        bytes.push(match if byte == b'\\' { Some(rest.next()?) } else { None } {
            None | Some(b'\\') => byte,
            Some(b'n') => b'\n',
            Some(b'r') => b'\r',
            Some(b'x') => hex::decode([rest.next()?, rest.next()?]).ok()?.pop()?,
            Some(_) => return None,
        });
    }
    Some(bytes)
}
