//! Error messages, stored schemas and descriptors.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use klamm_schema::{Dependency, Origin, Policy, Schema};
use prost::Message;
use prost_reflect::DescriptorPool;
use protox::file::File;

use super::{parse, proto3, schema, schema_with};
use crate::{ProtobufSchema, builtin};

#[test]
fn errors_name_the_place_and_the_fix() {
    for (text, expected) in [
        ("syntax = \"proto3\";\nmessage M {\n  int32 a = 1\n}", "line 4, column 1: expected `;`, found '}'"),
        ("\u{feff}message M {}", "save the file as UTF-8 without one"),
        ("message M { int32 a = 1; }", "or start with `syntax = \"proto3\";`"),
        ("package p; message M { optional N a = 1; }", "the type `N` of `p.M.a` is unknown; declare it"),
        ("message M { optional bytes a = 1 [default = \"\"]; }", "the `default` of a `bytes` field"),
        ("garbage", "neither a .proto file nor the base64"),
    ] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let error =
        ProtobufSchema::parse("", &[Dependency { name: "d.proto", text: "{" }], Origin::New).unwrap_err();
    assert!(error.to_string().starts_with("in the reference \"d.proto\": line 1"), "{error}");
}

#[test]
fn a_stored_schema_may_have_unknown_types() {
    let stored = ProtobufSchema::parse(&proto3("message M { N a = 1; }"), &[], Origin::Stored).unwrap();
    assert!(stored.can_read(&stored, Policy::Strict).unwrap().is_empty());
    assert!(stored.validate(&[0]).unwrap_err().description.contains("the type `N` of `p.M.a` is unknown"));
}

#[test]
fn an_incompatibility_names_the_field() {
    let found =
        schema("message M { string b = 1; }").can_read(&schema("message M { int32 a = 1; }"), Policy::Strict);
    let [found] = &found.unwrap()[..] else { panic!("expected one") };
    assert_eq!((found.kind, found.path.as_str()), ("FIELD_SCALAR_KIND_CHANGED", "p.M.b"));
    assert_eq!(
        found.description,
        "`p.M.b` (number 1) has the type `int32` for the writer and `string` for the reader; keep the \
         type, or use a new number"
    );
}

#[test]
fn a_change_in_a_reference_names_the_way_to_it() {
    let version = |ty| schema_with("message M { D d = 1; }", &format!("message D {{ {ty} x = 1; }}"));
    let found = version("float").can_read(&version("double"), Policy::Strict).unwrap();
    let found: Vec<_> = found.iter().map(|found| (found.kind, found.path.as_str())).collect();
    assert_eq!(found, [("FIELD_SCALAR_KIND_CHANGED", "p.D.x"), ("FIELD_NAMED_TYPE_CHANGED", "p.M.d")]);
}

#[test]
fn top_level_fields_are_those_of_any_outer_message() {
    let schema = schema("message M { message N { bool c = 1; } bool a = 1; } message K { bool b = 1; }");
    assert_eq!(["a", "b", "c"].map(|name| schema.has_top_level_field(name)), [true, true, false]);
}

#[test]
fn all_builtin_files_work_for_records() {
    assert_eq!(builtin::files().len(), 29);
    let imports: String = builtin::files().iter().map(|(path, _)| format!("import \"{path}\";")).collect();
    let schema = schema(&format!(
        "{imports} message M {{ google.type.Color c = 1; google.protobuf.FileOptions o = 2; }}"
    ));
    let json = r#"{"c":{"red":0.5,"green":0.0,"blue":0.0,"alpha":1.0},"o":{"goPackage":"x","uninterpretedOption":[]}}"#;
    assert_eq!(schema.decode(&schema.encode(json).unwrap()).unwrap(), json);
}

#[test]
fn a_descriptor_is_compatible_with_its_text_and_can_be_served() {
    let text =
        proto3("message M { map<string, N> by_name = 1; optional int32 a = 2; message N { bool b = 1; } }");
    let descriptor = File::from_source("m.proto", &text).unwrap().file_descriptor_proto().encode_to_vec();
    let (from_text, from_descriptor) =
        (parse(&text).unwrap(), parse(&BASE64_STANDARD.encode(descriptor)).unwrap());
    assert!(from_text.can_read(&from_descriptor, Policy::Strict).unwrap().is_empty());
    assert!(from_descriptor.can_read(&from_text, Policy::Strict).unwrap().is_empty());
    assert_eq!(from_descriptor.normalized(), from_text.normalized());
    for schema in [from_text, from_descriptor] {
        let json = r#"{"byName":{"k":{"b":true}},"a":0}"#;
        assert_eq!(schema.decode(&schema.encode(json).unwrap()).unwrap(), json);
        let mut pool = DescriptorPool::new();
        pool.decode_file_descriptor_proto(&BASE64_STANDARD.decode(schema.serialized().unwrap()).unwrap()[..])
            .unwrap();
        assert!(pool.get_message_by_name("p.M").unwrap().get_field(1).unwrap().is_map());
    }
}
