//! A restored log with the changes of a newer copy.

use serde_json::json;

use super::{Server, avro, referring};
use crate::Merge;

/// Returns the restored registry, and the highest reserved id.
fn merged(restored: &Server, newer: &Server) -> (Server, i32) {
    let mut merge = Merge::default();
    restored.log.iter().for_each(|(_, record)| merge.add_restored(&record.key, record.value.as_deref()));
    newer.log.iter().for_each(|(_, record)| merge.add_newer(&record.key, record.value.as_deref()));
    let (merged, mut server) = (merge.finish(100, 105), restored.clone());
    server.append(merged.records);
    (server.compacted(), merged.reserved_id)
}

#[test]
fn a_subject_that_was_registered_again_gets_another_name_with_its_settings_and_users() {
    let mut restored = Server::new();
    restored.register("a", &avro("A", "old"));
    let mut newer = restored.clone();
    newer.purge("a");
    newer.register("a", &avro("A", "new"));
    newer.ok("PUT /config/a", &json!({"compatibility": "NONE"}));
    newer.register("user", &referring("U", "A", "a"));
    let (mut server, _) = merged(&restored, &newer);
    assert_eq!(server.ask("GET /subjects"), json!(["a", "a.restored-2", "user"]));
    assert_eq!(server.ask("GET /subjects/a/versions/latest")["id"], 1);
    assert_eq!(server.ask("GET /subjects/a.restored-2/versions/1/referencedby"), json!([3]));
    assert_eq!(server.ask("GET /config/a.restored-2")["compatibilityLevel"], "NONE");
    assert!(server.ask("GET /config/a").get("error_code").is_some());

    newer.ask("DELETE /subjects/user");
    newer.ask("DELETE /subjects/a");
    let (mut server, _) = merged(&restored, &newer);
    assert_eq!(server.ask("GET /subjects"), json!(["a"]));
    assert_eq!(server.ask("GET /schemas/ids/2/subjects?deleted=true"), json!(["a.restored-2"]));
}

#[test]
fn a_subject_that_got_its_id_back_stays_live() {
    let mut restored = Server::new();
    ["a", "b"].into_iter().for_each(|subject| assert_eq!(restored.register(subject, &avro("A", "x")), 1));
    let mut newer = restored.clone();
    newer.purge("a");
    newer.register("a", &avro("A", "x"));
    newer.ask("DELETE /subjects/b");
    assert_eq!(merged(&restored, &newer).0.ask("GET /subjects"), json!(["a"]));
    assert_eq!(
        merged(&newer, &restored).0.ask("GET /subjects"),
        json!(["a"]),
        "an older copy revives nothing"
    );
}

#[test]
fn each_context_skips_ids_and_unknown_ones_begin_above_the_least() {
    let mut newer = Server::new();
    for number in 0..7 {
        newer.register(&format!("s{number}"), &avro(&format!("A{number}"), "x"));
    }
    newer.purge("s6");
    let (mut server, reserved) = merged(&Server::new(), &newer);
    assert_eq!((reserved, server.register("t", &avro("T", "x"))), (107, 108));
    assert_eq!(server.register(":.other:t", &avro("T", "x")), 106);
    assert_eq!(server.ask("GET /schemas/ids/6/subjects"), json!(["s5"]));
}
