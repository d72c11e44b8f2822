//! Syntax of the settings that become part of a request.
//!
//! `object_store` accepts any text for them, and panics at the first request whose URL or header is invalid. Settings
//! that it does not use are not checked, as the environment may be meant for other programs too. Messages never repeat a
//! value, which may be a secret.

use std::fs;

use http::{HeaderValue, Uri};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as S3};
use object_store::azure::{AzureConfigKey as Azure, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey as Google};
use reqwest::Url;
use serde_json::Value;

use super::cloud::{CONNECTION_STRING, Variables};
use super::location::{BucketLocation, INSTANCE_CREDENTIALS, is_name};

/// Required syntax of a value.
#[derive(Clone, Copy)]
enum ValueSyntax {
    /// URL to which a path is appended as text.
    Endpoint,
    /// URL that may have a query.
    Url,
    /// Path and query of a URL.
    Path,
    /// Host and port of a URL.
    Host,
    /// Part of a host name or of a path.
    Name,
    Header,
    /// File whose content is sent as a header.
    HeaderFile,
    /// Google's credentials.
    Key,
    KeyFile,
}

impl ValueSyntax {
    fn accepts(self, value: &str) -> bool {
        // `object_store` reports a file that it cannot read.
        let has_content = |kind: Self| fs::read_to_string(value).ok().is_none_or(|text| kind.accepts(&text));
        match self {
            Self::Endpoint => Self::Url.accepts(value) && !value.contains(['?', '#', '@']),
            // Both parsers see it, and each accepts texts that the other refuses.
            Self::Url => {
                let is_uri = |text: &str| {
                    text.parse::<Uri>().is_ok_and(|uri| matches!(uri.scheme_str(), Some("http" | "https")))
                };
                is_uri(value) && Url::parse(value).is_ok_and(|url| is_uri(url.as_str()))
            }
            Self::Path => value.starts_with('/') && Self::Url.accepts(&format!("http://host{value}")),
            Self::Host => Self::Endpoint.accepts(&format!("http://{value}")),
            Self::Name => is_name(value) && Self::Host.accepts(&format!("{value}.host")),
            Self::Header => HeaderValue::from_str(value).is_ok(),
            Self::HeaderFile => has_content(Self::Header),
            Self::Key => serde_json::from_str::<Value>(value).is_ok_and(|key| {
                key.is_object() && key["gcs_base_url"].as_str().is_none_or(|url| Self::Endpoint.accepts(url))
            }),
            // The error of a missing file would show a key that is given in place of its path.
            Self::KeyFile => !(value.contains('{') && value.contains('"')) && has_content(Self::Key),
        }
    }

    fn expected(self) -> &'static str {
        match self {
            Self::Endpoint => {
                "https://HOST[:PORT] or http://HOST[:PORT], without quotes, spaces, credentials or a query"
            }
            Self::Url => "a URL that starts with https:// or http://, without quotes or spaces",
            Self::Path => "a path that starts with /, without quotes or spaces",
            Self::Host => "HOST[:PORT], without quotes or spaces",
            Self::Name => "a name of letters, digits, dots and hyphens, without quotes or spaces",
            Self::Header => "one line without control characters",
            Self::HeaderFile => "a file without line breaks, even at its end",
            Self::Key => "a JSON object whose gcs_base_url, if any, is an http(s):// URL",
            Self::KeyFile => "the path of a JSON file whose gcs_base_url, if any, is an http(s):// URL",
        }
    }
}

/// The settings as the user gave them.
pub(super) struct GivenSettings<'a> {
    pub(super) location: &'a BucketLocation,
    /// With those of the location, and without the parts of Azure's connection string.
    pub(super) variables: &'a Variables,
    /// Origins of the variables that a profile has set.
    pub(super) sources: &'a Variables,
    /// Start of the names of this cloud's variables.
    pub(super) prefix: &'a str,
}

impl GivenSettings<'_> {
    /// Names where the user set a variable.
    pub(super) fn source_of(&self, variable: &str) -> String {
        self.sources.get(variable).cloned().unwrap_or_else(|| self.location.source_of(variable))
    }

    /// Checks a builder's value. Several variables stand for each setting, so the source is found by the value.
    fn check(&self, value: Option<String>, kind: ValueSyntax) -> Result<(), String> {
        let Some(value) = value.filter(|value| !kind.accepts(value)) else { return Ok(()) };
        let sources = self.variables.iter().filter(|(name, given)| {
            name.starts_with(self.prefix) && given.trim().trim_end_matches('/') == value.trim_end_matches('/')
        });
        let mut names: Vec<_> = sources.map(|(name, _)| self.source_of(name)).collect();
        if names.is_empty() {
            names.push(format!("the endpoint or account in {}", self.location.source_of(CONNECTION_STRING)));
        }
        Err(invalid(&names.join(" and "), kind))
    }

    /// Checks a variable that `object_store` reads itself.
    fn check_variable(&self, name: &str, kind: ValueSyntax) -> Result<(), String> {
        let is_valid = self.variables.get(name).is_none_or(|value| kind.accepts(value));
        is_valid.then_some(()).ok_or_else(|| invalid(name, kind))
    }

    pub(super) fn check_s3(&self, builder: &AmazonS3Builder, has_profile_keys: bool) -> Result<(), String> {
        let get = |key| builder.get_config_value(&key);
        let has = |key| get(key).is_some();
        let check = |key, kind| self.check(get(key), kind);

        let endpoint = get(S3::S3Endpoint).or_else(|| get(S3::Endpoint));
        let is_region_in_host = endpoint.is_none() || is_on(get(S3::S3Express));
        self.check(endpoint, ValueSyntax::Endpoint)?;
        check(S3::Region, if is_region_in_host { ValueSyntax::Name } else { ValueSyntax::Header })?;

        // In the order in which the builder chooses the credentials.
        if has_profile_keys {
            Ok(())
        } else if has(S3::AccessKeyId) {
            check(S3::AccessKeyId, ValueSyntax::Header)?;
            check(S3::Token, ValueSyntax::Header)
        } else if has(S3::WebIdentityTokenFile) && has(S3::RoleArn) {
            if has(S3::StsEndpoint) {
                check(S3::StsEndpoint, ValueSyntax::Url)
            } else {
                check(S3::Region, ValueSyntax::Name)
            }
        } else if has(S3::ContainerCredentialsRelativeUri) {
            check(S3::ContainerCredentialsRelativeUri, ValueSyntax::Path)
        } else if has(S3::ContainerCredentialsFullUri) && has(S3::ContainerAuthorizationTokenFile) {
            check(S3::ContainerCredentialsFullUri, ValueSyntax::Url)?;
            check(S3::ContainerAuthorizationTokenFile, ValueSyntax::HeaderFile)
        } else {
            check(S3::MetadataEndpoint, ValueSyntax::Endpoint)
        }
    }

    pub(super) fn check_azure(&self, builder: &MicrosoftAzureBuilder) -> Result<(), String> {
        let get = |key| builder.get_config_value(&key);
        let check = |key, kind| self.check(get(key), kind);
        check(Azure::AccountName, ValueSyntax::Header)?;
        if is_on(get(Azure::UseEmulator)) {
            check(Azure::Token, ValueSyntax::Header)?;
            return self.check_variable("AZURITE_BLOB_STORAGE_URL", ValueSyntax::Url);
        }
        match get(Azure::Endpoint) {
            Some(_) => check(Azure::Endpoint, ValueSyntax::Url)?,
            None => check(Azure::AccountName, ValueSyntax::Name)?,
        }
        match get(Azure::CredentialType).as_deref() {
            Some("client_secret" | "workload_identity") => {
                check(Azure::AuthorityHost, ValueSyntax::Endpoint)?;
                check(Azure::AuthorityId, ValueSyntax::Name)
            }
            Some("managed_identity") => {
                check(Azure::MsiEndpoint, ValueSyntax::Url)?;
                self.check_variable("IDENTITY_HEADER", ValueSyntax::Header)
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(super) fn check_google(&self, builder: &GoogleCloudStorageBuilder) -> Result<(), String> {
        let get = |key| builder.get_config_value(&key);
        self.check(get(Google::BaseUrl), ValueSyntax::Endpoint)?;
        self.check(get(Google::BearerToken), ValueSyntax::Header)?;
        match (
            get(Google::ServiceAccountKey),
            get(Google::ServiceAccount).or_else(|| get(Google::ApplicationCredentials)),
        ) {
            (Some(key), _) => check_type(&key).and(self.check(Some(key), ValueSyntax::Key)),
            (None, Some(file)) => check_type(&fs::read_to_string(&file).unwrap_or_default())
                .and(self.check(Some(file), ValueSyntax::KeyFile)),
            (None, None) => ["GCE_METADATA_HOST", "GCE_METADATA_ROOT", "GCE_METADATA_IP"]
                .into_iter()
                .try_for_each(|name| self.check_variable(name, ValueSyntax::Host)),
        }
    }
}

/// Refuses the types of Google's credentials that `object_store` lacks.
fn check_type(key: &str) -> Result<(), String> {
    let key: Value = serde_json::from_str(key).unwrap_or_default();
    let lacking = ["external_account", "external_account_authorized_user", "impersonated_service_account"];
    lacking.into_iter().find(|kind| key["type"] == *kind).map_or(Ok(()), |kind| {
        Err(format!(
            "klamm does not support Google's credentials of the type {kind}: use the key of a service account. On \
             Google Cloud, also with GKE's workload identity, remove them and set {INSTANCE_CREDENTIALS}=true"
        ))
    })
}

fn invalid(source: &str, kind: ValueSyntax) -> String {
    format!("invalid value of {source}: expected {}", kind.expected())
}

/// Reads a flag as `object_store` does.
fn is_on(flag: Option<String>) -> bool {
    flag.is_some_and(|flag| ["1", "true", "on", "yes", "y"].contains(&flag.to_ascii_lowercase().as_str()))
}
