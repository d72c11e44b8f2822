//! Client libraries that stay connected while the lab puts their cluster back to a snapshot.

use integration::{Client, Klamm, binary, http};
use serde_json::json;
use tempfile::TempDir;

#[test]
fn clients_go_on_when_their_cluster_is_put_back() {
    let klamm = Klamm::spawn(&["--lab"]);
    let scratch = TempDir::new().expect("a temporary directory");
    let play = |name: &str| {
        let client = Client::new(name);
        client.set_up()?;
        let cluster = json!({"name": name, "keep": true});
        let created = http::call("POST", &format!("{}/lab/clusters", klamm.admin_url()), Some(&cluster));
        let cluster = created.expect("an answer of the lab").success().json();
        let bootstrap = cluster["bootstrap_servers"].as_str().expect("an address");
        // The directory exists from the second time on.
        let command = format!(
            "mkdir '{}' && event=snapshot || event=reset; exec '{}' lab $event {name} --at {}",
            scratch.path().join(name).display(),
            binary().display(),
            klamm.admin_url().trim_start_matches("http://"),
        );
        client.run("cluster-reset", bootstrap, Some(&command))
    };
    let problems: Vec<String> = Client::names().iter().filter_map(|name| play(name).err()).collect();
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
