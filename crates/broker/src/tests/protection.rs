//! Starts that would weaken the protection of a cluster.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::fs;
use std::path::Path;

use super::cluster::settings;
use crate::{Settings, Startup};
use klamm_config::security::AUTHORIZER;
use klamm_security::grants::Grant;

const ENFORCED: (&str, &str) = ("authorizer.class.name", AUTHORIZER);

/// Starts and stops a node. Returns its refusal.
async fn refusal(directory: &Path, keys: &[(&str, &str)], users: &[&str], rules: &[&str]) -> Option<String> {
    let keys: Vec<_> = keys.iter().map(|(key, value)| (*key, (*value).to_owned())).collect();
    let settings = Settings {
        users: users.iter().map(|user| ((*user).to_owned(), "secret".to_owned())).collect(),
        acls: rules.iter().flat_map(|rule| Grant::parse(rule).unwrap().acls().collect::<Vec<_>>()).collect(),
        ..settings(1, 0, directory.to_owned(), &[], &keys)
    };
    match Startup::new(settings).start().await {
        Ok(broker) => broker.shutdown().await,
        Err(error) => return Some(error.to_string()),
    }
    None
}

#[tokio::test]
async fn the_level_outlasts_its_file_and_is_lowered_only_on_request() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path();
    assert_eq!(refusal(data, &[ENFORCED], &[], &[]).await, None);
    assert!(refusal(data, &[], &[], &[]).await.unwrap().ends_with("klamm.security.lower=acls"));

    fs::remove_file(data.join("protection.json")).unwrap();
    assert!(refusal(data, &[], &[], &[]).await.unwrap().ends_with("klamm.security.lower=acls"));
    assert_eq!(refusal(data, &[("klamm.security.lower", "acls")], &[], &[]).await, None);
    assert_eq!(refusal(data, &[], &[], &[]).await, None);
}

#[tokio::test]
async fn a_start_without_any_user_removes_none_unasked() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path();
    assert_eq!(refusal(data, &[], &["ann"], &[]).await, None);
    for _ in 0..2 {
        assert!(refusal(data, &[], &[], &[]).await.unwrap().ends_with("klamm.security.lower=logins"));
    }
    assert_eq!(refusal(data, &[("klamm.security.lower", "logins")], &[], &[]).await, None);
    assert_eq!(refusal(data, &[], &[], &[]).await, None);
}

#[tokio::test]
async fn stored_acls_need_an_authorizer_even_without_a_stored_level() {
    let directory = tempfile::tempdir().unwrap();
    // As after an import, or a start of an earlier release.
    assert_eq!(refusal(directory.path(), &[], &[], &["ann: read orders"]).await, None);
    assert!(refusal(directory.path(), &[], &[], &[]).await.unwrap().ends_with("klamm.security.lower=acls"));
}
