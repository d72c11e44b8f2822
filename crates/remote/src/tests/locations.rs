//! URLs, plugin keys and credentials. No request is sent.

use super::*;
use klamm_config::remote::{AIVEN, ENABLE, PLUGIN};

fn aiven(keys: &str) -> Result<Location, String> {
    let backend = "rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.s3.S3Storage";
    let keys = values(&format!("{ENABLE}=true {PLUGIN}={AIVEN} {backend} {keys}"));
    Location::of(&BrokerConfig::from_static(keys).unwrap()).map(Option::unwrap).map_err(|error| error.0)
}

#[test]
fn urls_are_parsed_and_mistakes_are_refused_without_repeating_them() {
    for (url, shown) in [
        ("s3://b", "s3://b/"),
        ("az://c/p/q/", "az://c/p/q/"),
        ("gs://b/p", "gs://b/p/"),
        ("file:///d", "/d/"),
        ("d", "d/"),
    ] {
        assert_eq!(Location::parse(url).unwrap().to_string(), shown);
    }
    for url in [
        "",
        "s3://",
        "s3:/b",
        "http://secret/b",
        "s3://key:secret@b/p",
        "s3://b/p?key=secret",
        "s3://b//p",
        "s3://b/../p",
    ] {
        assert!(!Location::parse(url).err().unwrap().0.contains("secret"), "{url}");
    }
}

#[test]
fn the_instance_metadata_service_needs_consent() {
    for (url, credentials) in [
        ("s3://b", "AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b"),
        ("az://b", "AZURE_STORAGE_ACCOUNT_NAME=a AZURE_STORAGE_ACCOUNT_KEY=Yg=="),
        ("az://b", "AZURE_STORAGE_CONNECTION_STRING=AccountName=a;AccountKey=Yg=="),
    ] {
        assert_eq!(Location::parse(url).unwrap().check(&values(credentials)), Ok(()), "{url}");
    }
    for url in ["s3://b", "az://b", "gs://b"] {
        let error =
            Location::parse(url).unwrap().check(&values("AWS_ACCESS_KEY_ID= AZURE_STORAGE_ACCOUNT_NAME=a"));
        assert!(error.unwrap_err().0.contains("klamm.remote.instance.credentials"), "{url}");
    }
}

#[test]
fn keys_of_aivens_plugin_are_used_listed_or_refused() {
    let bucket = "rsm.config.storage.s3.bucket.name=b";
    let location =
        aiven(&format!("{bucket} rsm.config.key.prefix=p- rsm.config.chunk.size=4194304")).unwrap();
    assert_eq!(
        (location.to_string(), location.unused),
        ("s3://b/p-".to_owned(), vec!["chunk.size".to_owned()])
    );
    assert!(aiven("").err().unwrap().contains("storage.s3.bucket.name"));
    assert!(
        aiven(&format!("{bucket} rsm.config.encryption.enabled=true")).err().unwrap().contains("encryption")
    );
}

#[test]
fn options_of_another_http_client_are_refused() {
    let check = |more: &str| {
        let variables =
            format!("AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b AWS_ENDPOINT_URL=http://127.0.0.1:1 {more}");
        Location::parse("s3://b").unwrap().check(&values(&variables)).is_ok()
    };
    assert!(check("AWS_ALLOW_HTTP=true") && check("AZURE_TIMEOUT=1s"));
    assert!(
        !check("AWS_ALLOW_HTTP=false") && !check("AWS_PROXY_URL=http://proxy") && !check("AWS_TIMEOUT=1s")
    );
}

#[test]
fn an_error_does_not_repeat_the_session_token() {
    let body =
        "<?xml?><Error><Code>ExpiredToken</Code><Message>Expired.</Message><Token-0>secret</Token-0></Error>";
    assert_eq!(crate::error::without_body(&format!("400: {body}")), "400: ExpiredToken: Expired.");
}
