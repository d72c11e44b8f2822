//! A restored log with another copy of it.

use serde_json::{Value, json};

use super::{Server, avro, referring};
use crate::Replay;

fn replay(server: &Server) -> Replay {
    let mut replay = Replay::default();
    server.log.iter().for_each(|(offset, record)| replay.add(&record.key, record.value.as_deref(), *offset));
    replay
}

fn merged(restored: &Server, other: &Server) -> Server {
    let mut server = restored.clone();
    server.append(replay(restored).merge(&replay(other), 100, 105).unwrap().records);
    server.compacted()
}

fn schema(server: &mut Server, id: i32) -> Option<Value> {
    server.ask(&format!("GET /schemas/ids/{id}")).get("schema").cloned()
}

const CHANGES: [fn(&mut Server); 7] = [
    |server| drop(server.call("POST /subjects/a/versions", &avro("A", "x"))),
    |server| drop(server.call("POST /subjects/a/versions", &avro("A", "y"))),
    |server| drop(server.call("POST /subjects/b/versions", &avro("A", "x"))),
    |server| drop(server.ask("DELETE /subjects/a")),
    |server| drop(["", "?permanent=true"].map(|query| server.ask(&format!("DELETE /subjects/a{query}")))),
    |server| {
        drop(
            ["", "?permanent=true"].map(|query| server.ask(&format!("DELETE /subjects/a/versions/1{query}"))),
        )
    },
    |server| {
        let level = ["FULL", "NONE"][server.log.len() % 2];
        server.call("PUT /config/a", &json!({"compatibility": level}));
    },
];

#[test]
fn after_any_changes_subjects_are_as_in_the_later_copy_and_all_ids_resolve() {
    let mut first = Server::new();
    first.register("a", &avro("A", "x"));
    first.register("a", &avro("A", "z"));
    let changed = |server: &Server, changes: &[usize]| {
        let mut server = server.clone();
        changes.iter().for_each(|change| CHANGES[*change](&mut server));
        server
    };
    for number in 0..CHANGES.len().pow(3) {
        let changes = [0, 1, 2].map(|place| number / CHANGES.len().pow(place) % CHANGES.len());
        let mut earlier = changed(&first, &changes[..1]);
        let mut later = changed(&earlier, &changes[1..]);
        for mut server in [merged(&earlier, &later), merged(&later, &earlier)] {
            let owner = if later.registry.versions("a").is_empty() { &mut earlier } else { &mut later };
            if !owner.registry.versions("a").is_empty() {
                for path in
                    ["/versions", "/versions?deleted=true"].map(|rest| format!("GET /subjects/a{rest}"))
                {
                    assert_eq!(server.ask(&path), owner.ask(&path), "{changes:?}");
                }
                let latest = "GET /subjects/a/versions/latest";
                assert_eq!(server.ask(latest)["id"], owner.ask(latest)["id"], "{changes:?}");
            }
            if later.registry.own_config("a").is_some() {
                assert_eq!(server.ask("GET /config/a"), later.ask("GET /config/a"), "{changes:?}");
            }
            for id in 1..6 {
                let expected = schema(&mut later, id).or_else(|| schema(&mut earlier, id));
                assert_eq!(schema(&mut server, id), expected, "{changes:?}");
            }
        }
    }
}

#[test]
fn a_reference_follows_a_version_that_gets_another_subject() {
    let mut restored = Server::new();
    restored.register("a", &avro("A", "old"));
    restored.register("user", &referring("U", "A", "a"));
    let mut later = restored.clone();
    ["user", "a"].into_iter().for_each(|subject| later.purge(subject));
    later.register("a", &avro("A", "new"));
    let mut server = merged(&restored, &later);
    assert_eq!(server.ask("GET /subjects"), json!(["a", "a.restored-1", "user"]));
    assert_eq!(server.ask("GET /subjects/a/versions/latest")["id"], 3);
    assert_eq!(server.ask("GET /subjects/a.restored-1/versions/1/referencedby"), json!([2]));
}

#[test]
fn the_reservations_of_a_restore_do_not_make_it_the_later_copy() {
    let mut backup = Server::new();
    backup.register("a", &avro("A", "x"));
    let mut bucket = backup.clone();
    bucket.register("a", &avro("A", "y"));
    let restored = merged(&backup, &Server::new());
    assert_eq!(merged(&restored, &bucket).ask("GET /subjects/a/versions"), json!([1, 2]));
}

#[test]
fn copies_that_disagree_on_an_id_are_refused() {
    let [one, other] = ["x", "y"].map(|field| {
        let mut server = Server::new();
        server.register(field, &avro("A", field));
        replay(&server)
    });
    assert_eq!(one.merge(&other, 0, 0).unwrap_err(), 1);
}

#[test]
fn each_context_skips_ids_and_unknown_ones_begin_above_the_least() {
    let mut later = Server::new();
    for number in 0..7 {
        later.register(&format!("s{number}"), &avro(&format!("A{number}"), "x"));
    }
    later.purge("s6");
    assert_eq!(Replay::default().merge(&replay(&later), 100, 105).unwrap().reserved_id, 107);
    let mut server = merged(&Server::new(), &later);
    assert_eq!(server.register("t", &avro("T", "x")), 108);
    assert_eq!(server.register(":.other:t", &avro("T", "x")), 106);
    assert_eq!(server.ask("GET /schemas/ids/6/subjects"), json!(["s5"]));
}
