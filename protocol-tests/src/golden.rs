//! The golden corpus: messages and log records encoded by Kafka's own classes. `golden/Golden.java` writes it and documents
//! its format.
#![expect(clippy::unwrap_used, reason = "a broken corpus must fail the test")]

use std::fs;
use std::path::{Path, PathBuf};

use bytes::{Bytes, BytesMut};
use klamm_protocol::schema::Schema;

/// Kind of a sample.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Body of a request, with the version of its header.
    Request,
    /// Body of a response, with the version of its header.
    Response,
    /// Body of a log record, with its type.
    Record,
}

/// An encoded message.
#[derive(Debug, Clone)]
pub struct Sample {
    pub kind: Kind,
    pub version: i16,
    pub number: i16,
    pub bytes: Bytes,
}

fn folder(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("golden").join(name)
}

/// Sorted names of the files in `messages`, `metadata` or `group`.
pub fn names(folder_name: &str) -> Vec<String> {
    let files = fs::read_dir(folder(folder_name)).unwrap().map(|entry| entry.unwrap().path());
    let mut names: Vec<String> =
        files.map(|path| path.file_stem().unwrap().to_str().unwrap().to_owned()).collect();
    names.sort();
    names
}

/// Reads the samples in a file, such as `load("messages", "Fetch")`.
pub fn load(folder_name: &str, name: &str) -> Vec<Sample> {
    let path = folder(folder_name).join(name).with_extension("txt");
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    text.lines().map(parse).collect()
}

fn parse(line: &str) -> Sample {
    let mut words = line.split(' ');
    let kind = match words.next().unwrap() {
        "request" => Kind::Request,
        "response" => Kind::Response,
        "record" => Kind::Record,
        other => panic!("unknown kind {other}"),
    };
    let (version, number) = (words.next().unwrap().parse().unwrap(), words.next().unwrap().parse().unwrap());
    let hex = words.next().unwrap().trim_matches('-');
    let digits = hex.as_bytes().chunks(2).map(|digits| str::from_utf8(digits).unwrap());
    let bytes = digits.map(|digits| u8::from_str_radix(digits, 16).unwrap()).collect();
    Sample { kind, version, number, bytes }
}

/// Decodes every sample of a log record with klamm's schema and encodes it again. The bytes must be the same, all of them
/// consumed, and every version covered. Returns the number of samples.
pub fn check_record<T: Schema>(folder_name: &str) -> usize {
    let samples = load(folder_name, T::NAME);
    for sample in &samples {
        let mut buf = sample.bytes.clone();
        let record = T::decode(&mut buf, sample.version)
            .unwrap_or_else(|error| panic!("{} {sample:?}: {error}", T::NAME));
        assert!(buf.is_empty(), "{} {sample:?}: {} bytes left", T::NAME, buf.len());
        let mut again = BytesMut::new();
        record.encode(&mut again, sample.version).unwrap();
        assert_eq!(again, sample.bytes, "{} version {}", T::NAME, sample.version);
    }
    let versions = |samples: &[Sample]| {
        let versions = samples.iter().map(|sample| sample.version);
        (versions.clone().min().unwrap(), versions.max().unwrap())
    };
    assert_eq!(versions(&samples), (*T::VERSIONS.start(), *T::VERSIONS.end()), "{}", T::NAME);
    samples.len()
}
