use klamm_schema::{RecordError, Schema};

use super::{delimited, first, parse, schema, schema_with};
use crate::ProtobufSchema;

#[track_caller]
fn assert_error<T: std::fmt::Debug>(result: Result<T, RecordError>, path: &str, words: &str) {
    let error = result.unwrap_err();
    assert!(error.path == path && error.description.contains(words), "{error}");
}

#[track_caller]
fn assert_round_trip(schema: &ProtobufSchema, json: &str) {
    assert_eq!(schema.decode(&schema.encode(json).unwrap()).unwrap(), json);
}

#[test]
fn indexes_select_the_message() {
    let schema = schema(
        "enum E { A = 0; } message M {} message N { map<bool, bool> m = 1; message I {} message K { int32 a = 1; } }",
    );
    for (name, indexes) in [("p.M", &[0][..]), ("p.N", &[2, 2]), ("p.N.I", &[4, 2, 0]), ("p.N.K", &[4, 2, 2])]
    {
        assert_eq!(
            schema.encode_as(Some(name), "{}", klamm_schema::value::Notation::Confluent).unwrap(),
            indexes
        );
        assert_eq!(schema.message_name(indexes).unwrap(), name);
        assert_eq!(schema.split_indexes(&[indexes, &[8, 1]].concat()).unwrap(), (indexes, &[8, 1][..]));
    }
    assert_eq!(schema.decode(&[4, 2, 2, 8, 7]).unwrap(), r#"{"a":7}"#);
    // The long form of the first message, and plain varints.
    assert_eq!(schema.message_name(&[2, 0]).unwrap(), "p.M");
    assert_eq!(schema.message_name(&[1, 1]).unwrap(), "p.N");
    for payload in [&[2, 4][..], &[2, 1], &[4, 0, 0], &[0xfe, 0xff, 0xff, 0xff, 0x0f, 0, 0]] {
        assert_error(schema.validate(payload), "$", "select no message");
    }
    assert_error(schema.validate(&[]), "$", "missing or cut off");
    assert_error(
        schema.encode_as(Some("N"), "{}", klamm_schema::value::Notation::Confluent),
        "$",
        "give a full name",
    );
    assert_error(super::schema("enum E { A = 0; }").encode("{}"), "$", "declares no message");
}

#[test]
fn a_bad_payload_names_the_field() {
    let schema = schema(
        "message M { repeated N items = 1; repeated fixed32 packed = 2; } message N { string name = 1; }",
    );
    let second = |item: &[u8]| first(&[delimited(1, &[]), delimited(1, item)].concat());
    for (payload, path, words) in [
        (second(&delimited(1, &[0xff])), "$.items[1].name", "not UTF-8"),
        (second(&[8, 1]), "$.items[1].name", "expected a length-delimited value, found a varint"),
        (second(&[10, 5, b'a']), "$.items[1].name", "ends within"),
        (second(&[0]), "$.items[1]", "expected the key"),
        (first(&delimited(2, &[1, 2, 3])), "$.packed", "ends within"),
        (first(&[0x1b]), "$", "unknown field 3"),
        (first(&[0x1c]), "$", "did not start"),
    ] {
        assert_error(schema.validate(&payload), path, words);
        assert_error(schema.decode(&payload), path, words);
    }
}

#[test]
fn unknown_fields_and_unpacked_numbers_are_valid() {
    let schema = schema("message M { repeated int32 a = 1; }");
    assert_eq!(
        schema.decode(&first(&[8, 1, 16, 9, 10, 2, 2, 3, 0x1b, 8, 1, 0x1c])).unwrap(),
        r#"{"a":[1,2,3]}"#
    );
}

#[test]
fn bad_json_names_the_field() {
    let schema = schema(
        "message M { repeated N items = 1; } message N { uint64 n = 1; oneof o { bool a = 2; bool b = 3; } }",
    );
    assert_error(schema.encode(r#"{"items":[{},{"n":true}]}"#), "$.items[1].n", "invalid type");
    assert_error(schema.encode(r#"{"items":[{"n":18446744073709551616}]}"#), "$.items[0].n", "out of range");
    assert_error(schema.encode(r#"{"items":[{"x\n":1}]}"#), "$.items[0]", "'x\u{fffd}'");
    assert_error(schema.encode(r#"{"items":[{"a":true,"b":true}]}"#), "$.items[0]", "oneof");
    assert_error(schema.encode("{} x"), "$", "not valid JSON");
}

#[test]
fn proto2_has_required_fields_groups_and_extensions() {
    let text = "package p; message M { required int32 id = 1; repeated group G = 2 { required bool on = 3; }
        optional int32 n = 4 [default = 0x10]; extensions 10 to 20; } extend M { optional string e = 10; repeated bool r = 11; }";
    let schema = parse(text).unwrap();
    let json = r#"{"id":0,"g":[{"on":true}],"[p.e]":"x"}"#;
    assert_eq!(schema.encode(json).unwrap(), [0, 8, 0, 0x13, 0x18, 1, 0x14, 0x52, 1, b'x']);
    assert_round_trip(&schema, json);
    assert_error(schema.validate(&[0]), "$.id", "required");
    assert_error(schema.encode(r#"{"id":1,"g":[{}]}"#), "$.g[0].on", "required");
}

#[test]
fn any_has_the_types_of_imported_files() {
    let schema = schema_with(
        r#"import "d.proto"; import "google/protobuf/duration.proto"; message M { repeated google.protobuf.Any a = 1; }"#,
        "message D { int32 x = 1; }",
    );
    assert_round_trip(
        &schema,
        r#"{"a":[{"@type":"type.googleapis.com/p.D","x":1},{"@type":"type.googleapis.com/google.protobuf.Duration","value":"1s"}]}"#,
    );
    let unknown = first(&delimited(1, &delimited(1, b"type.googleapis.com/p.X")));
    assert_eq!(schema.validate(&unknown), Ok(()));
    assert_eq!(schema.encode(&schema.decode(&unknown).unwrap()).unwrap(), unknown);
}

#[test]
fn an_unknown_any_hides_only_itself() {
    let schema = schema("message M { int32 n = 1; map<string, google.protobuf.Any> a = 2; }");
    let unknown = r#"{"@type":"a b/p.X","@bytes":"CP//Aw=="}"#;
    let in_message = format!(r#"{{"@type":"t/p.M","n":2,"a":{{"k":{unknown}}}}}"#);
    let in_any = format!(r#"{{"@type":"t/google.protobuf.Any","value":{unknown}}}"#);
    for any in [unknown, &in_message, &in_any] {
        assert_round_trip(&schema, &format!(r#"{{"n":1,"a":{{"k":{any}}}}}"#));
    }
    for wrong in [r#""t/p.X","@bytes":"?""#, r#""t/p.X","@bytes":"","n":1"#, r#""t/p.M","@bytes":"CA==""#] {
        schema.encode(&format!(r#"{{"a":{{"k":{{"@type":{wrong}}}}}}}"#)).expect_err(wrong);
    }
}

#[test]
fn a_corrupt_any_hides_only_itself() {
    let schema =
        schema("message M { google.protobuf.Any a = 1; int32 n = 2; google.protobuf.Timestamp t = 3; }");
    let any = |inner: &[u8]| delimited(1, &[delimited(1, b"t/p.M"), delimited(2, inner)].concat());
    let decode = |bytes: &[u8]| schema.decode_partly(&first(bytes), klamm_schema::value::Notation::Confluent);
    // A truncated field, and a time beyond the year 9999, which fails after a field was written.
    for (inner, base64) in [(&[16][..], "EA=="), (&[26, 7, 8, 255, 255, 255, 255, 255, 127], "GgcI//////9/")]
    {
        let (json, warning) = decode(&[any(&any(inner)), vec![16, 7]].concat()).unwrap();
        let start =
            format!(r#"{{"a":{{"@type":"t/p.M","a":{{"@type":"t/p.M","@bytes":"{base64}","@error":""#);
        assert!(json.starts_with(&start) && json.ends_with(r#""},"n":0},"n":7}"#), "{json}");
        assert!(warning.unwrap().contains("corrupt Any of type p.M"));
        schema.encode(&json).expect_err("corrupt bytes are not written again");
    }
    decode(&(0..500).fold(Vec::new(), |inner, _| any(&inner))).expect_err("too deep");
}

#[test]
fn an_empty_any_can_be_written_back() {
    let schema = schema("message M { google.protobuf.Any a = 1; }");
    let empty = first(&delimited(1, b""));
    let shown = schema.decode(&empty).unwrap();
    for json in [shown.as_str(), r#"{"a":{}}"#, r#"{"a":{"type_url":"","value":""}}"#] {
        assert_eq!(schema.encode(json).expect(json), empty);
    }
    schema.encode(r#"{"a":{"value":"CA=="}}"#).expect_err("no type");
}

#[test]
fn a_bare_cr_ends_a_comment_unless_lines_end_with_lf() {
    assert_eq!(schema("// a\rmessage A {}\r// b\rmessage B {}\n").messages(), ["p.A", "p.B"]);
    assert_eq!(schema("// a\rmessage A {}\nmessage B {}").messages(), ["p.B"]);
}

#[test]
fn equal_maps_have_equal_bytes() {
    let schema =
        schema("message M { map<int32, M> m = 1; google.protobuf.Struct s = 2; google.protobuf.Any a = 3; }");
    let entries = |value: &str| (1..20).map(|key| format!("\"{key}\":{value}")).collect::<Vec<_>>().join(",");
    let inner = format!(r#"{{"m":{{{}}}}}"#, entries("{}"));
    let any = inner.replacen('{', r#"{"@type":"type.googleapis.com/p.M","#, 1);
    let json = format!(r#"{{"m":{{{}}},"s":{inner},"a":{any}}}"#, entries(&inner));
    assert_eq!(schema.encode(&json).unwrap(), schema.encode(&json).unwrap());
}

#[test]
fn a_normalized_enum_keeps_its_default() {
    let normalized = schema("message M { E e = 1; } enum E { A = 0; B = -1; }").normalized().unwrap();
    assert_eq!(parse(&normalized).unwrap().decode(&[0]).unwrap(), r#"{"e":"A"}"#);
}

#[test]
fn similar_field_names_are_distinct() {
    let schema = schema("message M { string user_name = 1; string username = 2; }");
    assert_round_trip(&schema, r#"{"userName":"a","username":"b"}"#);
    assert_error(schema.validate(&[0, 16, 1]), "$.username", "varint");
}

#[test]
fn a_schema_that_protoc_rejects_fails_for_records() {
    for (fields, words) in [
        ("int32 a = 1; int32 b = 1;", "already used"),
        ("map<bool, map<bool, bool>> a = 1;", "map of maps"),
        (
            "message E { option map_entry = true; bool key = 3; bool value = 4; } repeated E a = 1;",
            "`key = 1`",
        ),
    ] {
        assert_error(schema(&format!("message M {{ {fields} }}")).decode(&[0, 10, 0]), "$", words);
    }
}
