//! The console tools, seed and dump with the schema registry of the binary.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::Path;

use integration::Klamm;

use super::{printed, run};

const SEED: &str = "
topics:
  t: { partitions: 1, config: { confluent.value.schema.validation: true } }
schemas:
  t-value: { compatibility: FULL, schema: { type: record, name: R, fields: [{ name: n, type: int }] } }
";

/// A broker with its registry, and the option with the URL of that.
fn start(arguments: &[&str]) -> (Klamm, String) {
    let klamm = Klamm::spawn(&[&["--schema-registry=127.0.0.1:0"], arguments].concat());
    let option = format!("--property schema.registry.url={}", klamm.registry_url());
    (klamm, option)
}

fn dump(klamm: &Klamm, directory: &Path) -> BTreeMap<OsString, String> {
    printed(klamm.bootstrap(), &format!("dump {}", directory.display()), "");
    let files = fs::read_dir(directory).expect("a dump").flatten();
    files.map(|file| (file.file_name(), fs::read_to_string(file.path()).expect("text"))).collect()
}

/// The standard error of a command that has to fail.
fn error(klamm: &Klamm, line: &str, input: &str) -> String {
    let output = run(klamm.bootstrap(), line, input);
    assert_eq!(output.status.code(), Some(1), "{line}: {output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn records_with_schemas_survive_dump_and_seed() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| directory.path().join(name);
    let (by_hand, dumped) =
        (path("seed.yaml").display().to_string(), path("first/seed.yaml").display().to_string());
    fs::write(&by_hand, SEED).expect("a file can be written");
    let (first, registry) = start(&["--seed", &by_hand]);
    let produce = format!("avro-console-producer --topic t --property value.schema.id=1 {registry}");
    let refused = error(&first, &produce, "{\"n\":1}\n{\"n\":2}\n{\"n\":true}\n{\"n\":4}\n");
    assert!(refused.contains("line 3: value: it does not match the schema: $.n"), "{refused}");
    let files = dump(&first, &path("first"));

    let (second, of_second) = start(&["--seed", &dumped]);
    assert_eq!(dump(&second, &path("second")), files);

    let (other, of_other) = start(&[]);
    let consume = "avro-console-consumer --topic t --group g --from-beginning --max-messages 2";
    let unknown = error(&second, &format!("{consume} {of_other}"), "");
    assert!(unknown.contains("offset 0 of t-0: value: cannot get schema 1"), "{unknown}");
    // The group has not passed the record that it could not print.
    assert_eq!(printed(second.bootstrap(), &format!("{consume} {of_second}"), ""), "{\"n\":1}\n{\"n\":2}\n");

    let produce = format!("json-schema-console-producer --topic u --property value.schema={{}} {of_other}");
    printed(other.bootstrap(), &produce, "1\n");
    let conflict = error(&other, &format!("seed {dumped}"), "");
    assert!(conflict.contains("schema id 1 is version 1 of subject \"t-value\" in the file"), "{conflict}");
    assert_eq!(printed(other.bootstrap(), "topics --list", ""), "_schemas\nu\n");
}
