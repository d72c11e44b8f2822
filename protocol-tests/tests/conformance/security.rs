//! ACLs, SCRAM credentials and delegation tokens on a broker without authentication.

use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::protocol::StrBytes;
use klamm_protocol::messages::*;
use protocol_tests::server::{Client, Server, unique};

const ILLEGAL_SASL_STATE: i16 = 34;
const SECURITY_DISABLED: i16 = 54;
const TOKENS_NOT_ALLOWED: i16 = 64;
const RESOURCE_NOT_FOUND: i16 = 91;
const DUPLICATE_RESOURCE: i16 = 92;
const UNACCEPTABLE_CREDENTIAL: i16 = 93;

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

#[tokio::test]
async fn access_control_is_disabled_without_an_authorizer() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    for version in 1..=3 {
        // Matches every ACL.
        let any = DescribeAclsRequest::default()
            .with_resource_type_filter(1)
            .with_pattern_type_filter(1)
            .with_operation(1)
            .with_permission_type(1);
        let described = client.call(version, &any).await;
        assert_eq!((described.error_code, described.resources.len()), (SECURITY_DISABLED, 0));
        assert_eq!(described.error_message.as_deref(), Some("No Authorizer is configured on the broker"));
        let rule = AclCreation::default()
            .with_resource_type(2)
            .with_resource_name(text("topic"))
            .with_principal(text("User:alice"))
            .with_host(text("*"))
            .with_operation(3)
            .with_permission_type(3);
        let request = CreateAclsRequest::default().with_creations(vec![rule.clone(), rule]);
        let created = client.call(version, &request).await.results;
        let codes: Vec<_> = created
            .iter()
            .map(|result| (result.error_code, result.error_message.as_deref().unwrap()))
            .collect();
        assert_eq!(codes, [(SECURITY_DISABLED, "No Authorizer is configured."); 2]);
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(1)
            .with_pattern_type_filter(1)
            .with_operation(1)
            .with_permission_type(1);
        let deleted = client.call(version, &DeleteAclsRequest::default().with_filters(vec![filter])).await;
        assert_eq!(deleted.filter_results[0].error_code, SECURITY_DISABLED);
    }
    server.stop().await;
}

#[tokio::test]
async fn unauthenticated_clients_get_no_delegation_token() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let created = client.call(3, &CreateDelegationTokenRequest::default()).await;
    assert_eq!((created.error_code, created.principal_name.as_str()), (TOKENS_NOT_ALLOWED, "ANONYMOUS"));
    assert_eq!(client.call(2, &RenewDelegationTokenRequest::default()).await.error_code, TOKENS_NOT_ALLOWED);
    assert_eq!(client.call(2, &ExpireDelegationTokenRequest::default()).await.error_code, TOKENS_NOT_ALLOWED);
    assert_eq!(
        client.call(3, &DescribeDelegationTokenRequest::default()).await.error_code,
        TOKENS_NOT_ALLOWED
    );
    let handshake = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
    let answer = client.call(1, &handshake).await;
    assert_eq!((answer.error_code, answer.mechanisms.len()), (ILLEGAL_SASL_STATE, 0));
    assert_eq!(client.call(2, &SaslAuthenticateRequest::default()).await.error_code, ILLEGAL_SASL_STATE);
    server.stop().await;
}

/// Changes credentials. Returns the error code by user.
async fn alter(client: &mut Client, set: &[(&str, i8, i32)], removed: &[(&str, i8)]) -> Vec<(String, i16)> {
    let upsertion = |(user, mechanism, iterations): &(&str, i8, i32)| {
        ScramCredentialUpsertion::default()
            .with_name(text(user))
            .with_mechanism(*mechanism)
            .with_iterations(*iterations)
            .with_salt(vec![1; 16].into())
            .with_salted_password(vec![2; 32].into())
    };
    let deletion = |(user, mechanism): &(&str, i8)| {
        ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(*mechanism)
    };
    let request = AlterUserScramCredentialsRequest::default()
        .with_upsertions(set.iter().map(upsertion).collect())
        .with_deletions(removed.iter().map(deletion).collect());
    let results = client.call(0, &request).await.results;
    let mut codes: Vec<_> = results.iter().map(|one| (one.user.to_string(), one.error_code)).collect();
    codes.sort();
    codes
}

/// Describes credentials: mechanisms and iterations by user, or the error code.
async fn described(client: &mut Client, users: &[&str]) -> Vec<(String, Result<Vec<(i8, i32)>, i16>)> {
    let users = users.iter().map(|user| UserName::default().with_name(text(user))).collect();
    let request = DescribeUserScramCredentialsRequest::default().with_users(Some(users));
    let answer = client.call(0, &request).await;
    assert_eq!(answer.error_code, 0);
    let mut results: Vec<_> = answer
        .results
        .iter()
        .map(|one| {
            let mut infos: Vec<_> =
                one.credential_infos.iter().map(|info| (info.mechanism, info.iterations)).collect();
            infos.sort_unstable();
            (one.user.to_string(), if one.error_code == 0 { Ok(infos) } else { Err(one.error_code) })
        })
        .collect();
    results.sort();
    results
}

#[tokio::test]
async fn scram_credentials_are_stored_and_described() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let (alice, bob) = (&*unique("alice"), &*unique("bob"));
    let owned = |user: &str, code: i16| (user.to_owned(), code);
    assert_eq!(
        alter(&mut client, &[(alice, 1, 4_096), (bob, 2, 1)], &[]).await,
        [owned(alice, 0), owned(bob, UNACCEPTABLE_CREDENTIAL)]
    );
    assert_eq!(
        alter(&mut client, &[(alice, 2, 8_192)], &[(bob, 1)]).await,
        [owned(alice, 0), owned(bob, RESOURCE_NOT_FOUND)]
    );
    // Apache Kafka responds before its broker has applied the change.
    let both =
        [(alice.to_owned(), Ok(vec![(1, 4_096), (2, 8_192)])), (bob.to_owned(), Err(RESOURCE_NOT_FOUND))];
    while described(&mut client, &[alice, bob]).await != both {
        assert!(!server.is_klamm());
    }
    let twice = described(&mut client, &[alice, alice]).await;
    assert_eq!(twice, [(alice.to_owned(), Err(DUPLICATE_RESOURCE))]);
    let all = described(&mut client, &[]).await;
    assert!(all.contains(&both[0]) && all.iter().all(|(user, _)| user != bob));
    assert_eq!(alter(&mut client, &[], &[(alice, 1)]).await, [owned(alice, 0)]);
    assert_eq!(alter(&mut client, &[], &[(alice, 2)]).await, [owned(alice, 0)]);
    let gone = [(alice.to_owned(), Err(RESOURCE_NOT_FOUND))];
    while described(&mut client, &[alice]).await != gone {
        assert!(!server.is_klamm());
    }
    server.stop().await;
}
