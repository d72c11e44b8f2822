//! HTTP interface of the lab as lines of text: routes from the router's source, everything else from `openapi.json`.

use std::collections::BTreeSet;

use regex::Regex;
use serde_json::Value;

const ROUTER: &str = include_str!("../../../crates/lab/src/http/mod.rs");
const OPENAPI: &str = include_str!("../../../crates/lab/src/openapi.json");

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Adds the type of a value and those of its elements and fields.
fn add_schema(lines: &mut BTreeSet<String>, place: &str, schema: &Value) {
    let named = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next());
    let types = named.into_iter().chain(schema["type"].as_str());
    for kind in types.chain(elements(&schema["type"]).filter_map(Value::as_str)) {
        lines.insert(format!("{place} {kind}"));
    }
    if let Some(element) = schema.get("items") {
        add_schema(lines, &format!("{place} []"), element);
    }
    for (name, field) in members(&schema["properties"]) {
        lines.insert(format!("{place} .{name}"));
        add_schema(lines, &format!("{place} .{name}"), field);
    }
}

fn add_body(lines: &mut BTreeSet<String>, place: &str, body: &Value) {
    for (media_type, content) in members(&body["content"]) {
        add_schema(lines, &format!("{place} {media_type}"), &content["schema"]);
    }
}

pub(super) fn add_lab(lines: &mut BTreeSet<String>) {
    let route = Regex::new(r#"\.route\(\s*"([^"]+)",\s*(.*)"#).expect("a regular expression");
    let method = Regex::new(r"\b(get|post|put|delete)\(").expect("a regular expression");
    for route in route.captures_iter(ROUTER) {
        let methods = method.captures_iter(&route[2]);
        lines.extend(methods.map(|method| format!("lab {} {}", &route[1], method[1].to_uppercase())));
    }
    let description: Value = serde_json::from_str(OPENAPI).expect("JSON");
    for (path, methods) in members(&description["paths"]) {
        for (method, operation) in members(methods).filter(|(method, _)| *method != "parameters") {
            let place = format!("lab {path} {}", method.to_uppercase());
            for parameter in elements(&operation["parameters"]) {
                let name = parameter["name"].as_str().expect("the name of a parameter");
                add_schema(lines, &format!("{place} ?{name}"), &parameter["schema"]);
            }
            add_body(lines, &format!("{place} takes"), &operation["requestBody"]);
            for (status, response) in members(&operation["responses"]) {
                lines.insert(format!("{place} {status}"));
                add_body(lines, &format!("{place} {status}"), response);
            }
        }
    }
    for (name, schema) in members(&description["components"]["schemas"]) {
        add_schema(lines, &format!("lab schema {name}"), schema);
    }
}
