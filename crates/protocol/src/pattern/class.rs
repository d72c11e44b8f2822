//! Sets of characters in a pattern: literals, escapes, and classes in brackets.

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, HirKind};

use super::parser::{eat, next};
use super::{Alphabet, Invalid, TOO_LARGE};

/// Limit for the work on the classes of one pattern, in ranges and in characters whose case is folded.
const WORK_MAX: usize = 2_000_000;
/// Work for a range that is stored, relative to a folded character.
const RANGE_WORK: usize = 10;
/// Last character that has another case.
const CASED_MAX: u32 = 0x1_e943;

const INVALID_RANGE: Invalid = "invalid character class range";
const INVALID_ESCAPE: Invalid = "invalid escape sequence";

/// General categories that RE2/J knows.
const CATEGORIES: &str = "\
    C Cc Cf Co Cs L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps S Sc Sk Sm So Z Zl Zp Zs";
/// Scripts that RE2/J knows: those of Unicode 6.0. Outside of ASCII, their members here are those of a newer version.
const SCRIPTS: &str = "\
    Arabic Armenian Avestan Balinese Bamum Batak Bengali Bopomofo Brahmi Braille Buginese Buhid \
    Canadian_Aboriginal Carian Cham Cherokee Common Coptic Cuneiform Cypriot Cyrillic Deseret Devanagari \
    Egyptian_Hieroglyphs Ethiopic Georgian Glagolitic Gothic Greek Gujarati Gurmukhi Han Hangul Hanunoo \
    Hebrew Hiragana Imperial_Aramaic Inherited Inscriptional_Pahlavi Inscriptional_Parthian Javanese \
    Kaithi Kannada Katakana Kayah_Li Kharoshthi Khmer Lao Latin Lepcha Limbu Linear_B Lisu Lycian Lydian \
    Malayalam Mandaic Meetei_Mayek Mongolian Myanmar New_Tai_Lue Nko Ogham Ol_Chiki Old_Italic \
    Old_Persian Old_South_Arabian Old_Turkic Oriya Osmanya Phags_Pa Phoenician Rejang Runic Samaritan \
    Saurashtra Shavian Sinhala Sundanese Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le Tai_Tham Tai_Viet \
    Tamil Telugu Thaana Thai Tibetan Tifinagh Ugaritic Unknown Vai Yi";

/// Classes like `[:alpha:]`, as pairs of first and last character.
const POSIX: [(&str, &[u8]); 14] = [
    ("alnum", b"09AZaz"),
    ("alpha", b"AZaz"),
    ("ascii", b"\0\x7f"),
    ("blank", b"\t\t  "),
    ("cntrl", b"\0\x1f\x7f\x7f"),
    ("digit", b"09"),
    ("graph", b"!~"),
    ("lower", b"az"),
    ("print", b" ~"),
    ("punct", b"!/:@[`{~"),
    ("space", b"\t\r  "),
    ("upper", b"AZ"),
    ("word", b"09AZ__az"),
    ("xdigit", b"09AFaf"),
];
/// Classes like `\d`, and their negations. They have only ASCII characters.
const PERL: [(&str, &str, &[u8]); 3] =
    [(r"\d", r"\D", b"09"), (r"\s", r"\S", b"\t\n\x0c\r  "), (r"\w", r"\W", b"09AZ__az")];

/// Builds the sets of one pattern.
pub(super) struct Classes {
    /// Characters of the texts.
    alphabet: ClassUnicode,
    /// The same with those that are equal to one of them if case is ignored.
    folded_alphabet: ClassUnicode,
    work: usize,
}

impl Classes {
    pub(super) fn new(alphabet: Alphabet) -> Self {
        let (last, is_ascii) = match alphabet {
            Alphabet::Ascii => (0x7f, true),
            Alphabet::Unicode => (char::MAX.into(), false),
        };

        let alphabet = range(0, last);
        let mut folded_alphabet = range(0, last);
        if is_ascii {
            folded_alphabet.case_fold_simple();
        }
        Self { alphabet, folded_alphabet, work: 0 }
    }

    pub(super) fn literal(&mut self, code: u32, ignores_case: bool) -> Result<ClassUnicode, Invalid> {
        self.finish(range(code, code), ignores_case, false)
    }

    pub(super) fn dot(&self, matches_newline: bool) -> ClassUnicode {
        let mut set = self.alphabet.clone();
        if !matches_newline {
            set.difference(&pairs(b"\n\n"));
        }
        set
    }

    /// Parses a class like `\d` or `\p{Greek}`, if one follows.
    pub(super) fn escaped(
        &mut self,
        rest: &mut &str,
        ignores_case: bool,
    ) -> Result<Option<ClassUnicode>, Invalid> {
        for (positive, negative, ranges) in PERL {
            let is_negated = eat(rest, negative);
            if is_negated || eat(rest, positive) {
                return self.finish(pairs(ranges), ignores_case, is_negated).map(Some);
            }
        }
        let is_negated = eat(rest, r"\P");
        if !is_negated && !eat(rest, r"\p") {
            return Ok(None);
        }
        let (mut name, after) = match rest.strip_prefix('{') {
            Some(braced) => braced.split_once('}'),
            None => rest.split_at_checked(1),
        }
        .ok_or(INVALID_RANGE)?;
        *rest = after;
        let is_negated = is_negated != eat(&mut name, "^");
        let set = property(name).ok_or(INVALID_RANGE)?;
        self.finish(set, ignores_case, is_negated).map(Some)
    }

    /// Parses what follows an opening bracket.
    pub(super) fn bracket(&mut self, rest: &mut &str, ignores_case: bool) -> Result<ClassUnicode, Invalid> {
        let is_negated = eat(rest, "^");
        let mut ranges = Vec::new();
        // A closing bracket in the first place is a literal.
        loop {
            ranges.extend(self.item(rest, ignores_case)?.iter());
            if eat(rest, "]") {
                return self.finish(ClassUnicode::new(ranges), false, is_negated);
            }
        }
    }

    /// Parses a character, a range or a named class within brackets.
    fn item(&mut self, rest: &mut &str, ignores_case: bool) -> Result<ClassUnicode, Invalid> {
        if rest.starts_with("[:")
            && let Some((name, after)) = rest.split_once(":]")
        {
            *rest = after;
            let mut name = name.strip_prefix("[:").ok_or(INVALID_RANGE)?;
            let is_negated = eat(&mut name, "^");
            let (_, ranges) =
                POSIX.iter().find(|(class_name, _)| *class_name == name).ok_or(INVALID_RANGE)?;
            return self.finish(pairs(ranges), ignores_case, is_negated);
        }
        if let Some(named) = self.escaped(rest, ignores_case)? {
            return Ok(named);
        }
        let first = character(rest)?;
        let last = if !rest.starts_with("-]") && eat(rest, "-") { character(rest)? } else { first };
        if last < first {
            return Err(INVALID_RANGE);
        }
        self.finish(range(first, last), ignores_case, false)
    }

    /// Adds the other cases, then negates, and leaves out what no text can contain.
    fn finish(
        &mut self,
        mut set: ClassUnicode,
        ignores_case: bool,
        is_negated: bool,
    ) -> Result<ClassUnicode, Invalid> {
        self.work += set.ranges().len() * RANGE_WORK;
        set.intersect(&self.folded_alphabet);
        let mut cased = if ignores_case { range(0, CASED_MAX) } else { ClassUnicode::empty() };
        cased.intersect(&set);
        self.work += cased.iter().map(ClassUnicodeRange::len).sum::<usize>();
        if self.work > WORK_MAX {
            return Err(TOO_LARGE);
        }
        cased.case_fold_simple();
        set.union(&cased);
        if is_negated {
            set.negate();
        }
        set.intersect(&self.alphabet);
        Ok(set)
    }
}

/// Returns the characters between two code points, which may be surrogates.
fn range(first: u32, last: u32) -> ClassUnicode {
    let first = char::from_u32(first).unwrap_or('\u{e000}');
    let last = char::from_u32(last).unwrap_or('\u{d7ff}');
    ClassUnicode::new((first <= last).then(|| ClassUnicodeRange::new(first, last)))
}

fn pairs(ranges: &[u8]) -> ClassUnicode {
    ClassUnicode::new(
        ranges.as_chunks().0.iter().map(|&[first, last]| ClassUnicodeRange::new(first.into(), last.into())),
    )
}

/// Returns the characters of a category or script.
fn property(name: &str) -> Option<ClassUnicode> {
    let is_in = |names: &str| names.split(' ').any(|class_name| class_name == name);
    let class = match name {
        "Any" => r"\p{Any}".to_owned(),
        // Texts have no surrogates, and RE2/J's tables have no unassigned characters.
        "Cs" => return Some(ClassUnicode::empty()),
        "C" => r"[\p{Cc}\p{Cf}\p{Co}]".to_owned(),
        "Unknown" => r"\p{Co}".to_owned(),
        _ if is_in(CATEGORIES) => format!(r"\p{{gc={name}}}"),
        _ if is_in(SCRIPTS) => format!(r"\p{{sc={name}}}"),
        _ => return None,
    };
    let kind = regex_syntax::parse(&class).ok()?.into_kind();
    if let HirKind::Literal(literal) = &kind {
        let only = str::from_utf8(&literal.0).ok()?.chars().next()?;
        return Some(range(only.into(), only.into()));
    }
    if let HirKind::Class(Class::Unicode(set)) = kind { Some(set) } else { None }
}

/// Parses a character within brackets.
fn character(rest: &mut &str) -> Result<u32, Invalid> {
    match next(rest).ok_or("missing closing ]")? {
        '\\' => escape(rest),
        letter => Ok(letter.into()),
    }
}

/// Parses what follows a backslash, and returns its code point.
pub(super) fn escape(rest: &mut &str) -> Result<u32, Invalid> {
    let is_octal = |digit: char| digit.is_digit(8);
    let letter = match next(rest).ok_or("trailing backslash at end of expression")? {
        // A single digit other than 0 would be a backreference.
        first @ '0'..='7' if first == '0' || rest.starts_with(is_octal) => {
            let (more, after) =
                rest.split_at(rest.chars().take(2).take_while(|digit| is_octal(*digit)).count());
            *rest = after;
            return u32::from_str_radix(&format!("{first}{more}"), 8).or(Err(INVALID_ESCAPE));
        }
        'x' => return hexadecimal(rest).ok_or(INVALID_ESCAPE),
        'a' => '\x07',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        letter if letter.is_ascii_alphanumeric() => return Err(INVALID_ESCAPE),
        letter => letter,
    };
    Ok(letter.into())
}

/// Parses two digits, or any number of them in braces.
fn hexadecimal(rest: &mut &str) -> Option<u32> {
    let (digits, after) = match rest.strip_prefix('{') {
        Some(braced) => braced.split_once('}')?,
        None => rest.split_at_checked(2)?,
    };
    *rest = after;
    let code = u32::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'))?;
    (code <= char::MAX.into()).then_some(code)
}
