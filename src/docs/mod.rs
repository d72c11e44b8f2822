//! Generates the tables of the manual from declarations in the code. `make docs` writes them; these tests fail if
//! they are out of date.

mod commands;
mod parity;

use std::fs;
use std::path::PathBuf;

use checks::UPDATE;
use klamm_base::metrics;
use klamm_config as config;

/// APIs that a real Apache Kafka node advertises.
const KAFKA_ADVERTISES: &str = include_str!("../../protocol-tests/golden/advertised.txt");

/// Replaces the text between `<!-- generated: name -->` and the next `<!-- end -->`.
fn with_section(text: &str, name: &str, table: &str) -> String {
    let start = format!("<!-- generated: {name} -->\n");
    let (before, after) = text.split_once(&start).expect("the page has a place for every table");
    let (_, after) = after.split_once("<!-- end -->").expect("every place has an end");
    format!("{before}{start}{table}<!-- end -->{after}")
}

#[test]
fn docs_tables_are_current() {
    let docs = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("docs/reference");
    let tags = klamm_protocol::tags::ALL
        .map(|(api, tag, purpose)| format!("| {api} | {tag} | {purpose} |\n"))
        .concat();
    let sections = [
        ("compatibility.md", "tags", format!("| API | tag | purpose |\n|---|---|---|\n{tags}")),
        ("commands.md", "variables", commands::variables()),
        ("commands.md", "commands", commands::commands()),
        ("compatibility.md", "apis", parity::table_markdown(KAFKA_ADVERTISES)),
        ("configuration.md", "differences", config::reference::differences_markdown()),
        ("configuration.md", "configuration", config::reference::reference_markdown()),
        ("permissions.md", "permissions", parity::permissions_markdown()),
        ("metrics.md", "metrics", metrics::table::table_markdown()),
    ];
    for (page, name, table) in sections {
        let path = docs.join(page);
        let before = fs::read_to_string(&path).expect("the page can be read");
        let current = with_section(&before, name, &table);
        if std::env::var_os(UPDATE).is_some() {
            fs::write(&path, &current).expect("the page can be written");
        } else {
            assert!(
                before == current,
                "the table {name} of docs/reference/{page} is out of date: run `make docs`"
            );
        }
    }
}

#[test]
fn docs_every_metric_of_grafana_is_declared() {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("grafana");
    for file in ["dashboards/klamm.json", "alerts.yml"] {
        let text = fs::read_to_string(folder.join(file)).expect("a file of grafana/");
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        for word in
            words.filter(|word| ["kafka_", "klamm_", "process_"].iter().any(|start| word.starts_with(start)))
        {
            let declared = metrics::table::TABLE.iter().any(|metric| metric.name == word);
            assert!(declared, "{file} asks for {word}, which is not declared");
        }
    }
}

#[test]
fn docs_published_dashboards_find_their_metrics() {
    let table = metrics::table::TABLE;
    for line in include_str!("dashboards.txt").lines().filter(|line| !line.starts_with('#')) {
        let (name, rest) = line.split_once(' ').expect("a name and its sources");
        let asked =
            rest.strip_prefix('{').and_then(|rest| rest.split_once('}')).map_or("", |(labels, _)| labels);
        let name_of_times = name.trim_end_matches("_count");
        let metric = table.iter().find(|metric| {
            let is_summary = metric.kind == metrics::MetricKind::Summary;
            metric.name == name || metric.also.contains(&name) || (is_summary && metric.name == name_of_times)
        });
        let metric = metric.unwrap_or_else(|| panic!("{name} is not declared"));
        for label in asked.split(',').filter(|label| !label.is_empty() && *label != "quantile") {
            assert!(metric.labels.contains(&label), "{name} has no label {label}");
        }
    }
}
