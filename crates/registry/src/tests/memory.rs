//! The memory budget, measured in estimated bytes and in parsed schemas.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::{Map, Value, json};

use super::validate::{ORDERS, check, framed};
use super::{RECORD_BYTES, Server, assert_error};
use crate::Validation;
use crate::limits::MEMORY_BYTES;

/// An Avro schema of about a fiftieth of the budget.
fn heavy(number: i32) -> Value {
    let padding = "x".repeat(MEMORY_BYTES / 100);
    json!({"schema": json!({"type": "int", "padding": padding, "number": number}).to_string()})
}

/// Validates a record of the topic `tID`.
fn produce(server: &Server, id: i32, payload: &[u8]) {
    let validation = Validation { topic: &format!("t{id}"), payload: true, ..ORDERS };
    assert_eq!(check(server, validation, &framed(id, payload)), Ok(()));
}

#[test]
fn a_registration_parses_only_the_latest_version() {
    let mut server = Server::new();
    for (earlier, number) in (0..80).enumerate() {
        server.register("s", &heavy(number));
        let (bytes, parses) = server.registry.cache.usage();
        assert!(bytes <= MEMORY_BYTES && parses == earlier, "{bytes} {parses}");
    }
    let reordered = format!(r#"{{"padding":"{}","number":0,"type":"int"}}"#, "x".repeat(MEMORY_BYTES / 100));
    assert_eq!(server.register("s", &json!({"schema": reordered})), 1);
}

#[test]
fn topics_that_exceed_the_budget_still_find_most_schemas() {
    let mut server = Server::new();
    // Together they take about a tenth more than the budget.
    let schema = |id| json!({"schema": json!({"type": "int", "padding": "x".repeat(MEMORY_BYTES / 500), "id": id}).to_string()});
    let ids: Vec<_> = (1..=215).map(|id| server.register(&format!("t{id}-value"), &schema(id))).collect();
    ids.iter().cycle().take(4 * ids.len()).for_each(|id| produce(&server, *id, &[0]));
    let (bytes, parses) = server.registry.cache.usage();
    assert!(
        bytes <= MEMORY_BYTES && (ids.len() + 1..ids.len() * 5 / 2).contains(&parses),
        "{bytes} {parses}"
    );

    let _claim = server.registry.cache.claim(usize::MAX);
    assert!((MEMORY_BYTES / 3..=MEMORY_BYTES / 2).contains(&server.registry.cache.usage().0));
}

#[test]
fn an_import_is_kept_once() {
    let fields: Vec<_> = (0..300).map(|at| json!({"name": format!("f{at}"), "type": "null"})).collect();
    let messages: String = (0..200).map(|at| format!("message T{at} {{ optional bool a = 1; }}")).collect();
    let definitions: Map<_, _> =
        (0..300).map(|at| (format!("d{at}"), json!({"title": "x".repeat(150)}))).collect();
    for (kind, common, user, payload) in [
        (
            "AVRO",
            json!({"type": "record", "name": "C", "fields": fields}).to_string(),
            r#"{"type":"array","items":"C","n":@}"#,
            &[0][..],
        ),
        ("PROTOBUF", messages, r#"import "C"; message M@ { optional T1 a = 1; }"#, &[0]),
        ("JSON", json!(definitions).to_string(), r#"{"$ref":"C#/d@"}"#, b"1"),
    ] {
        let mut server = Server::new();
        server.register("common", &json!({"schemaType": kind, "schema": common}));
        let [one, _, three] = [2, 3, 4].map(|id| {
            let references = json!([{"name": "C", "subject": "common", "version": 1}]);
            let schema = user.replace('@', &id.to_string());
            server.register(
                &format!("t{id}-value"),
                &json!({"schemaType": kind, "schema": schema, "references": references}),
            );
            produce(&server, id, payload);
            server.registry.cache.usage()
        });
        assert!(three.0 < one.0 * 5 / 4 && three.1 == one.1 + 2, "{kind}: {one:?} {three:?}");
    }
}

#[test]
fn compiled_patterns_count() {
    let mut server = Server::new();
    server.register(
        "t1-value",
        &json!({"schemaType": "JSON", "schema": r#"{"pattern":"^(?:[a-z]{100}){100}$"}"#}),
    );
    produce(&server, 1, b"1");
    assert!(server.registry.cache.usage().0 > 200_000);
}

#[test]
fn large_work_runs_alone() {
    let (server, is_working) = (Server::new(), AtomicBool::new(false));
    let work = || {
        for _ in 0..20 {
            let _claim = server.registry.cache.claim(MEMORY_BYTES);
            assert!(!is_working.swap(true, Ordering::SeqCst));
            thread::yield_now();
            is_working.store(false, Ordering::SeqCst);
        }
    };
    thread::scope(|scope| (0..3).for_each(|_| drop(scope.spawn(work))));
}

#[test]
fn only_what_would_be_stored_makes_a_schema_too_large_to_parse() {
    let (mut server, long) = (Server::new(), "x".repeat(3 * RECORD_BYTES));
    let malformed = json!({"schema": format!("{{\"\\\"//\" {long}")});
    for line in ["POST /subjects/s/versions", "POST /subjects/s", "POST /compatibility/subjects/s/versions"] {
        assert_error(&server.call(line, &malformed), 42209, "max.message.bytes");
    }
    server.register(
        "s",
        &json!({"schema": format!("// {long}\n/* {long} */{}\"int\"", " ".repeat(long.len()))}),
    );

    let id = server.register("s", &heavy(0));
    server.registry = server.registry.with_record_bytes(100);
    assert_eq!(server.register("s", &heavy(0)), id);
}
