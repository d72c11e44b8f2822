use klamm_schema::Schema;
use serde_json::{Value, json};

use super::{DRAFT_4, DRAFT_2019, DRAFT_2020, parse, parse_with, verdict};

/// Each case is a record, and the start of its verdict.
#[track_caller]
fn assert_verdicts(schema: &Value, cases: &[(&str, &str)]) {
    let schema = parse(schema);
    for (record, expected) in cases {
        let verdict = verdict(&schema, record);
        assert!(verdict.starts_with(expected), "{record}: {verdict}");
    }
}

#[test]
fn records_keep_their_order_and_digits() {
    let schema = parse(&json!({"type": "object"}));
    let compact = r#"{"b":1.50,"a":[123456789012345678901234567890,"é"]}"#;
    let spaced = "{ \"b\": 1.50,\r\n \"a\": [123456789012345678901234567890, \"\\u00e9\"] }";
    assert_eq!(schema.encode(spaced).expect("a valid record"), compact.as_bytes());
    assert_eq!(schema.decode(format!("\u{feff}{spaced}").as_bytes()).expect("a valid record"), compact);
    assert!(schema.encode("1").is_err() && schema.decode(b"1").is_err());
}

#[test]
fn a_record_is_exactly_one_json_value() {
    let schema = parse(&json!(true));
    for payload in [&b""[..], b"{} {}", b"NaN", b"{", b"\"\xff\""] {
        let error = schema.validate(payload).expect_err("an invalid record");
        assert!(error.to_string().starts_with("$: the record is not "), "{error}");
    }
}

#[test]
fn errors_name_the_field() {
    let line = json!({
        "type": "object",
        "properties": {"unit price": {"minimum": 0}, "a/~%é": {"pattern": "^\\d+$"}, "sku": {"type": ["string", "null"]}},
        "required": ["sku"],
        "additionalProperties": false,
    });
    let schema = json!({"properties": {
        "lines": {"items": {"oneOf": [{"type": "null"}, line]}},
        "pair": {"items": [{}, {}], "additionalItems": {"type": "null"}},
        "map": {"propertyNames": {"maxLength": 1}},
    }});
    assert_verdicts(
        &schema,
        &[
            (r#"{"lines":[null,{"sku":"a"}],"pair":[1,2,null],"map":{"a":1}}"#, "valid"),
            (r#"{"lines":[null,{}]}"#, "$.lines[1].sku: the property is required, but missing"),
            (r#"{"lines":[{"sku":1}]}"#, "$.lines[0].sku: expected null or string, but found number"),
            (r#"{"lines":[1]}"#, "$.lines[0]: expected null or object, but found number"),
            (r#"{"lines":[{"sku":"","x":1}]}"#, "$.lines[0].x: the schema does not list this property"),
            (r#"{"lines":[{"sku":"","unit price":-1}]}"#, r#"$.lines[0]["unit price"]: must be >= 0"#),
            (
                r#"{"lines":[{"sku":"","a/~%é":"٣"}]}"#,
                r#"$.lines[0]["a/~%é"]: the string does not match the pattern `^\d+$`"#,
            ),
            (r#"{"pair":[1,2,null,3,4,5]}"#, "$.pair[3]: expected null"),
            (r#"{"map":{"ab":1}}"#, "$.map.ab: `propertyNames` does not allow this name"),
        ],
    );
}

#[test]
fn the_error_is_that_of_the_tagged_alternative() {
    let event = |tag, kind| json!({"properties": {"kind": {"const": tag}, "value": {"type": kind}}});
    let schema = json!({"oneOf": [event("a", "string"), event("b", "integer")]});
    assert_verdicts(&schema, &[(r#"{"kind":"b","value":""}"#, "$.value: expected integer")]);
}

#[test]
fn each_draft_has_its_own_keywords() {
    let old = json!({"$schema": DRAFT_4, "maximum": 1, "exclusiveMaximum": true, "const": 5, "required": []});
    assert_verdicts(&old, &[("0.5", "valid"), ("1", "$: must be < 1")]);
    let siblings = |draft| json!({"$schema": draft, "$ref": "#/$defs/a", "$defs": {"a": {}}, "type": "null"});
    assert_verdicts(&siblings(DRAFT_4), &[("1", "valid")]);
    assert_verdicts(&siblings(DRAFT_2019), &[("1", "$: expected null")]);
    assert_verdicts(
        &json!({"format": "date"}),
        &[(r#""2026-02-28""#, "valid"), (r#""2026-02-30""#, "$: the value is not a valid date")],
    );
    assert_verdicts(
        &json!({"format": "regex"}),
        &[(r#""(?=a)""#, "valid"), (r#""(""#, "$: the value is not a valid regex")],
    );
    assert_verdicts(&json!({"$schema": DRAFT_2020, "format": "date"}), &[(r#""soon""#, "valid")]);
    let dependencies = json!({"dependencies": {"a": ["b"], "c": {"required": ["d"]}}});
    assert_verdicts(
        &dependencies,
        &[(r#"{"a":1}"#, "$.b: the property is required with `a`"), (r#"{"c":1}"#, "$.d: ")],
    );
    let closed = json!({"$schema": DRAFT_2020, "allOf": [{"properties": {"a": true}}], "unevaluatedProperties": false});
    assert_verdicts(
        &closed,
        &[(r#"{"a":1}"#, "valid"), (r#"{"a":1,"b":1}"#, "$.b: the schema allows no value here")],
    );
    let tuple = json!({"$schema": DRAFT_2020, "prefixItems": [{"type": "null"}], "items": false});
    assert_verdicts(&tuple, &[("[null]", "valid"), ("[1]", "$[0]: "), ("[null,null]", "$[1]: ")]);
}

#[test]
fn nothing_matches_an_empty_list() {
    for keyword in ["anyOf", "oneOf", "enum", "type"] {
        assert_ne!(verdict(&parse(&json!({keyword: []})), "1"), "valid", "{keyword}");
    }
}

#[test]
fn a_dynamic_reference_leads_to_the_outermost_anchor() {
    for (anchor, value, keyword, target) in [
        ("$dynamicAnchor", json!("node"), "$dynamicRef", "#node"),
        ("$recursiveAnchor", json!(true), "$recursiveRef", "#"),
    ] {
        let tree = [("tree", json!({anchor: value, "items": {keyword: target}}))];
        let schema =
            parse_with(&json!({"$schema": DRAFT_2020, anchor: value, "$ref": "tree", "maxItems": 1}), &tree)
                .expect("a valid schema");
        assert_eq!(verdict(&schema, "[[1]]"), "valid");
        assert!(verdict(&schema, "[[1,2]]").starts_with("$[0]: must have at most 1 items"));
    }
}

#[test]
fn decimal_fractions_divide_exactly() {
    let invalid = "$: must be a multiple of";
    assert_verdicts(
        &json!({"multipleOf": 0.01}),
        &[("19.99", "valid"), ("-0.07", "valid"), ("3", "valid"), ("0.001", invalid)],
    );
    assert_verdicts(
        &json!({"multipleOf": 0.05}),
        &[("1.15", "valid"), ("1.16", invalid), ("\"text\"", "valid")],
    );
    assert_verdicts(
        &json!({"multipleOf": 3}),
        &[("9", "valid"), ("10", invalid), ("9007199254740993", "valid")],
    );
    assert_verdicts(&json!({"multipleOf": 0.03}), &[("0.27", "valid"), ("0.28", invalid)]);
}

#[test]
fn patterns_are_read_as_in_java() {
    for (pattern, good, bad) in [
        (r"^[\w-.]+\@x$", "a-b.c@x", "é@x"),
        (r"^\<\Q*\E\>]}$", "<*>]}", "<>]}"),
        (r"^[]a~~-]{2}$", "]~", "ab"),
        (r"^[a-z&&[^b]]\p{Upper}\p{L}$", "aAé", "bAé"),
        (r"(?i)^(?<name>a)\x41\u0041\0101\s\S$", "AaAa x", "AaAa  "),
        (r"^\ud83d\ude00\b", "😀a", "😀"),
        (r"^(?!tmp-)[a-z-]+$", "order", "tmp-order"),
        (r"^(?=.)[+\-/&~\]\^]\p{Upper}\<\ $", "-A< ", ",A< "),
        (r"(?<!\d)x", "ax", "1x"),
        (r"^(?!.*\bnew\b)", "renew", "énew"),
        (r"^(a|b)(?<second>.)\10\k<second>$", "axa0x", "axb0x"),
        (r"^a++.", "aab", "aaa"),
        (r"^(?>a|ab)c", "ac", "abc"),
        (r"^[\p{L} ]{1,100}$", "é é", "1"),
    ] {
        let schema = parse(&json!({"pattern": pattern}));
        assert_eq!(verdict(&schema, &json!(good).to_string()), "valid", "{pattern}");
        assert!(verdict(&schema, &json!(bad).to_string()).contains("does not match"), "{pattern}");
    }
    let twice = json!({"patternProperties": {"\\d": {"minimum": 1}, "[0-9]": {"maximum": 2}}});
    assert_verdicts(&twice, &[(r#"{"1":1}"#, "valid"), (r#"{"1":0}"#, "$.1: "), (r#"{"1":3}"#, "$.1: ")]);
}

#[test]
fn a_pattern_that_cannot_be_evaluated_stops_only_the_records_that_need_it() {
    let refused = "$.a: cannot be validated: the pattern `(?x)a` uses the flag `x`";
    let schema = json!({"properties": {"a": {"not": {"pattern": "(?x)a"}}}});
    assert!(parse(&schema).check_enforceable().is_err());
    assert_verdicts(&schema, &[(r#"{"b":"y"}"#, "valid"), (r#"{"a":"y"}"#, refused)]);
}

#[test]
fn unique_items_are_compared_by_value() {
    let equal = "$: must have unique items, but the items 0 and 1 are equal";
    assert_verdicts(
        &json!({"uniqueItems": true}),
        &[
            (r#"[0,false,{},[],"0",null,9007199254740993,9007199254740992]"#, "valid"),
            (r#""aa""#, "valid"),
            ("[1,1.0]", equal),
            ("[0,-0.0]", equal),
            ("[1e19,10000000000000000000]", equal),
            (r#"[{"a":1,"b":[2]},{"b":[2.0],"a":1}]"#, equal),
        ],
    );
}

#[test]
fn branches_that_do_not_apply_cost_nothing() {
    let tag = |op: u8| json!({"properties": {"op": {"const": op}}});
    let conditions: Vec<_> =
        (0..8).map(|op| json!({"if": tag(op), "then": {"properties": {"arg": {"$ref": "#"}}}})).collect();
    let alternatives: Vec<_> =
        (0..8).map(|op| json!({"properties": {"arg": {"$ref": "#"}, "op": {"const": op}}})).collect();
    let tree = (0..40).fold(json!({"op": 0}), |arg, _| json!({"arg": arg, "op": 7})).to_string();
    assert_verdicts(&json!({"allOf": conditions}), &[(&tree, "valid")]);
    assert_verdicts(&json!({"oneOf": alternatives}), &[(&tree, "valid")]);
    assert_verdicts(&json!({"if": {"const": "x"}, "then": {"pattern": "(?x)a"}}), &[(r#""z""#, "valid")]);
}

#[test]
fn a_record_can_hold_a_schema() {
    for draft in [DRAFT_4, "http://json-schema.org/draft-07/schema#", DRAFT_2020] {
        let deep = (0..120).fold(json!({}), |inner, _| json!({"items": inner})).to_string();
        assert_verdicts(
            &json!({"$ref": draft}),
            &[
                (r#"{"items":{"pattern":"(?!a)"}}"#, "valid"),
                (&deep, "valid"),
                (r#"{"type":1}"#, "$: the value does not match"),
            ],
        );
    }
}

#[test]
fn errors_quote_no_value() {
    for schema in [
        json!({"maximum": 1, "maxLength": 1}),
        json!({"multipleOf": 2, "format": "ipv4"}),
        json!({"enum": [1, 2]}),
        json!({"type": "string", "pattern": "a"}),
    ] {
        for record in ["4111", r#""4111""#] {
            let verdict = verdict(&parse(&schema), record);
            assert!(verdict.starts_with("$: ") && !verdict.contains("4111"), "{verdict}");
        }
    }
}
