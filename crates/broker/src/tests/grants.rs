//! Users and ACLs of `--user` and `--allow` across restarts.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::cluster::settings;
use crate::{Broker, Settings, Startup};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_metadata::command::{CredentialChange, NewCredential};
use klamm_metadata::controller::acls::{self, NewAcl};
use klamm_metadata::controller::credentials;
use klamm_metadata::granted::ITERATIONS;
use klamm_security::acl::{AclFilter, AclParts, PatternType, Patterns};
use klamm_security::grants::Grant;
use klamm_security::principal::NODE_USER;
use klamm_security::sasl::scram::Hash;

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
    let known = BTreeMap::<String, String>::new();
    broker
        .handles
        .metadata
        .ask(move |context| credentials::alter(context, &[change], &known))
        .await?
        .remove(0)
        .1
}

/// Adds ACLs as `kafka-acls` does.
async fn create_acls(broker: &Broker, rule: &str) {
    let new: Vec<NewAcl> = acls(rule).into_iter().map(NewAcl::from).collect();
    let results = broker.handles.metadata.ask(move |context| acls::create(context, &new)).await.unwrap();
    assert!(results.iter().all(Result::is_ok));
}

/// Removes the ACL of a resource as `kafka-acls` does.
async fn delete_acl(broker: &Broker, resource: &str) {
    let filter = AclFilter {
        resource_type: None,
        patterns: Patterns::Named(resource.to_owned(), Some(PatternType::Literal)),
        principal: None,
        host: None,
        operation: None,
        permission: None,
    };
    let deleted = broker.handles.metadata.ask(move |context| acls::delete(context, vec![Some(filter)])).await;
    assert_eq!(deleted.unwrap().remove(0).unwrap().len(), 1);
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
    delete_acl(&broker, "again").await;
    create_acls(&broker, "a: read again, read tool").await;
    broker.shutdown().await;
    // Naming an administrator's ACL for a while does not make it one of the options.
    start(path, &["kept"], "a: read kept, read tool", &[]).await.shutdown().await;
    let (users, resources) = stored(start(path, &["kept"], "a: read kept", &[]).await).await;
    assert_eq!((users.as_str(), resources.as_str()), ("kept tool", "again kept tool"));
}

#[tokio::test]
async fn a_revoked_acl_stays_revoked_while_a_new_rule_applies() {
    let directory = tempfile::tempdir().unwrap();
    let broker = start(directory.path(), &[], "a: read kept, read revoked", &[]).await;
    delete_acl(&broker, "revoked").await;
    broker.shutdown().await;

    for (rule, resources) in [
        ("a: read kept, read revoked", "kept"),
        ("a: read kept", "kept"),
        ("a: read kept, read revoked, read new", "kept new"),
    ] {
        assert_eq!(stored(start(directory.path(), &[], rule, &[]).await).await.1, resources, "{rule}");
    }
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
    create_acls(&broker, "a: read y").await;
    broker.shutdown().await;
    let (users, resources) = stored(start(directory.path(), &["a"], "a: read x", &[]).await).await;
    assert_eq!((users.as_str(), resources.as_str()), ("a b", "x y"));
}

#[tokio::test]
async fn keeps_an_acl_whose_removal_would_open_its_resource() {
    let directory = tempfile::tempdir().unwrap();
    start(directory.path(), &[], "a: read x, read y", &[]).await.shutdown().await;
    let open = [("allow.everyone.if.no.acl.found", "true"), ("klamm.security.lower", "acls")];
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
