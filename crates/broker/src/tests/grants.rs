//! Users and ACLs of `--user` and `--allow` across restarts.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;
use std::path::Path;

use super::cluster::settings;
use crate::{Broker, Settings, Startup};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_metadata::command::{CredentialChange, NewCredential};
use klamm_metadata::granted::ITERATIONS;
use klamm_security::acl::AclParts;
use klamm_security::grants::Grant;
use klamm_security::principal::NODE_USER;
use klamm_security::sasl::scram::Hash;
use klamm_server::node::security::grants::requests;

const AUTHORIZER: (&str, &str) =
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");

fn acls(rule: &str) -> Vec<AclParts> {
    Grant::parse(rule).unwrap().acls().collect()
}

async fn start(directory: &Path, users: &[&str], rule: &str, more: &[(&str, &str)]) -> Broker {
    let config: Vec<_> =
        [AUTHORIZER].iter().chain(more).map(|(key, value)| (*key, (*value).to_owned())).collect();
    let settings = Settings {
        users: users.iter().map(|user| ((*user).to_owned(), "secret".to_owned())).collect(),
        acls: acls(rule),
        ..settings(1, 0, directory.to_owned(), &[], &config)
    };
    Startup::new(settings).start().await.unwrap()
}

/// Sets a password as `kafka-configs` does.
async fn set_password(broker: &Broker, user: &str, password: &str) -> Result<(), ApiError> {
    let salted_password = Hash::Sha256.salt(password, &[1; 16], ITERATIONS).into();
    let new = NewCredential { iterations: 4096, salt: vec![1; 16].into(), salted_password };
    let change = CredentialChange { user: user.to_owned(), mechanism: Hash::Sha256.code(), new: Some(new) };
    requests::alter_credentials(&broker.handles, vec![change], 0).await
}

/// Stops the broker, and returns its users and the resources of its ACLs.
async fn stored(broker: Broker) -> (String, String) {
    let image = broker.handles.metadata.image();
    broker.shutdown().await;
    let users: BTreeSet<&str> = image.security.credentials().map(|(_, user, _)| user).collect();
    let resources: BTreeSet<&str> = image.security.acls().iter().map(|acl| acl.resource.as_str()).collect();
    (Vec::from_iter(users).join(" "), Vec::from_iter(resources).join(" "))
}

#[tokio::test]
async fn removes_what_the_options_stored_and_nothing_else() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let broker =
        start(path, &["kept", "dropped", "reset"], "a: read kept, read dropped, read again", &[]).await;
    set_password(&broker, "reset", "other").await.unwrap();
    set_password(&broker, "tool", "secret").await.unwrap();
    requests::delete_acls(&broker.handles, &[acls("a: read again").remove(0).into()], 0).await.unwrap();
    requests::create_acls(&broker.handles, &acls("a: read again, read tool"), 0).await.unwrap();
    broker.shutdown().await;
    // Naming an administrator's ACL for a while does not make it one of the options.
    start(path, &["kept"], "a: read kept, read tool", &[]).await.shutdown().await;
    let (users, resources) = stored(start(path, &["kept"], "a: read kept", &[]).await).await;
    assert_eq!((users.as_str(), resources.as_str()), ("kept tool", "again kept tool"));
}

#[tokio::test]
async fn removes_a_password_with_which_it_replaced_that_of_another_node() {
    let directory = tempfile::tempdir().unwrap();
    let broker = start(directory.path(), &["a"], "a: read x", &[]).await;
    set_password(&broker, "b", "former").await.unwrap();
    broker.shutdown().await;
    start(directory.path(), &["a", "b"], "a: read x", &[]).await.shutdown().await;
    assert_eq!(stored(start(directory.path(), &["a"], "a: read x", &[]).await).await.0, "a");
}

#[tokio::test]
async fn removes_nothing_that_was_stored_without_a_claim() {
    let directory = tempfile::tempdir().unwrap();
    let broker = start(directory.path(), &["a"], "a: read x", &[]).await;
    set_password(&broker, "b", "secret").await.unwrap();
    requests::create_acls(&broker.handles, &acls("a: read y"), 0).await.unwrap();
    broker.shutdown().await;
    let (users, resources) = stored(start(directory.path(), &["a"], "a: read x", &[]).await).await;
    assert_eq!((users.as_str(), resources.as_str()), ("a b", "x y"));
}

#[tokio::test]
async fn keeps_an_acl_whose_removal_would_open_its_resource() {
    let directory = tempfile::tempdir().unwrap();
    start(directory.path(), &[], "a: read x, read y", &[]).await.shutdown().await;
    let open = [("allow.everyone.if.no.acl.found", "true")];
    assert_eq!(stored(start(directory.path(), &[], "a: read x", &open).await).await.1, "x y");
    assert_eq!(stored(start(directory.path(), &[], "a: read x", &[]).await).await.1, "x");
}

#[tokio::test]
async fn no_scram_user_can_take_the_name_of_the_nodes() {
    let directory = tempfile::tempdir().unwrap();
    let broker = start(directory.path(), &[], "a: read x", &[]).await;
    assert_eq!(
        set_password(&broker, NODE_USER, "secret").await.unwrap_err().code,
        ErrorCode::UnacceptableCredential
    );
    broker.shutdown().await;
}
