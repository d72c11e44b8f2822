//! Checks of the registry that `data/make-format-3` fills from `data/format-3-schemas.json`.

use std::fs;

use integration::Klamm;
use integration::http::{Answer, call};
use integration::ports::free_port;
use serde_json::{Value, json};

use super::data;

/// Option that serves the registry on a port that stays the same at a restart.
pub(super) fn option() -> String {
    format!("--schema-registry=127.0.0.1:{}", free_port())
}

fn get(broker: &Klamm, path: &str) -> Answer {
    call("GET", &format!("{}{path}", broker.registry_url()), None).expect("the registry serves")
}

fn check_version(broker: &Klamm, entry: &Value) {
    let subject = entry["subject"].as_str().expect("a subject");
    let path = format!("/subjects/{subject}/versions/{}", entry["version"]);
    assert_eq!(get(broker, &path).status, if entry["deleted"].is_null() { 200 } else { 404 }, "{path}");
    let by_version = get(broker, &format!("{path}?deleted=true"));
    let by_id = get(broker, &format!("/schemas/ids/{}?subject={subject}", entry["id"]));
    if entry["deleted"] == "permanent" {
        assert_eq!((by_version.status, by_id.status), (404, 404), "{path}");
        return;
    }
    assert_eq!(by_version.json()["id"], entry["id"], "{path}");
    for answer in [by_version, by_id] {
        let found = answer.success().json();
        for field in ["schemaType", "schema", "references", "metadata"] {
            assert_eq!(found[field], entry["definition"][field], "{field} of {path}");
        }
    }
    // A lookup, as serializers make it, parses the schema and its references.
    let url = format!("{}/subjects/{subject}?deleted=true", broker.registry_url());
    let found = call("POST", &url, Some(&entry["definition"])).expect("the registry serves");
    assert_eq!(found.success().json()["id"], entry["id"], "lookup of {path}");
}

pub(super) fn check(broker: &Klamm) {
    let list = fs::read(data("format-3-schemas.json")).expect("the list");
    for entry in serde_json::from_slice::<Vec<Value>>(&list).expect("a JSON array") {
        check_version(broker, &entry);
    }
    let subjects = [":.staging:money", "money", "name", "point", "sales-value", "trips-value", "users-value"];
    for (path, expected) in [
        ("/subjects", json!(subjects)),
        ("/contexts", json!([".", ".staging"])),
        ("/subjects/point/versions/1/referencedby", json!([5])),
        ("/config", json!({ "compatibilityLevel": "FULL" })),
        ("/config/sales-value", json!({ "compatibilityLevel": "FORWARD_TRANSITIVE", "normalize": true })),
        ("/mode/point", json!({ "mode": "READONLY" })),
    ] {
        assert_eq!(get(broker, path).success().json(), expected, "{path}");
    }
    assert_eq!(get(broker, "/config/money").status, 404);
}

/// Registers a schema. The highest id, 9, was permanently deleted and must not be given again. A restore skips more.
pub(super) fn check_next_id(broker: &Klamm, is_restored: bool) {
    let url = format!("{}/subjects/next/versions", broker.registry_url());
    let answer = call("POST", &url, Some(&json!({ "schema": "\"float\"" }))).expect("the registry serves");
    let id = answer.success().json()["id"].as_i64().expect("an id");
    assert!(if is_restored { id > 100_009 } else { id == 10 }, "{id}");
}
