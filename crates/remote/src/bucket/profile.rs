//! Profiles in the shared files of AWS, `~/.aws/config` and `~/.aws/credentials`, which `object_store` does not read.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use http::HeaderValue;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use parking_lot::Mutex;

use super::cloud::Variables;

const KEY_ID: &str = "aws_access_key_id";
const WEB_IDENTITY: &str = "web_identity_token_file";
const ENDPOINT: &str = "AWS_ENDPOINT_URL";

/// Keys of a profile, each with the variable that it becomes, and other variables that take precedence over it.
const SETTINGS: [(&str, &str, &[&str]); 6] = [
    ("region", "AWS_REGION", &["AWS_DEFAULT_REGION"]),
    ("endpoint_url", ENDPOINT, &["AWS_ENDPOINT"]),
    ("s3.endpoint_url", "AWS_ENDPOINT_URL_S3", &[ENDPOINT, "AWS_ENDPOINT"]),
    ("sts.endpoint_url", "AWS_ENDPOINT_URL_STS", &[ENDPOINT, "AWS_ENDPOINT"]),
    ("ca_bundle", "AWS_CA_BUNDLE", &[]),
    ("request_checksum_calculation", "AWS_REQUEST_CHECKSUM_CALCULATION", &[]),
];
const ROLE_SETTINGS: [(&str, &str, &[&str]); 3] = [
    (WEB_IDENTITY, "AWS_WEB_IDENTITY_TOKEN_FILE", &[]),
    ("role_arn", "AWS_ROLE_ARN", &[]),
    ("role_session_name", "AWS_ROLE_SESSION_NAME", &[]),
];

/// Values by key. A nested key follows its parent and a dot.
type Section = BTreeMap<String, String>;

/// What a profile adds to the environment.
#[derive(Default)]
pub(super) struct Additions {
    pub variables: Variables,
    /// Where each of them was set, for messages.
    pub sources: Variables,
    pub keys: Option<ProfileKeys>,
}

/// Reads the profile that the variables select. As in the SDKs of AWS, they take precedence over it.
///
/// The default profile is a last resort: a file that was meant for other programs must not change the identity or the
/// endpoint of a node that works without it.
pub(super) fn load(variables: &Variables, allows_instance_credentials: bool) -> Result<Additions, String> {
    let get = |name: &str| variables.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
    let has = |name: &str| get(name).is_some();

    let has_credentials =
        has("AWS_ACCESS_KEY_ID") || (has("AWS_WEB_IDENTITY_TOKEN_FILE") && has("AWS_ROLE_ARN"));
    let is_chosen = ["AWS_PROFILE", "AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE"].into_iter().any(has);
    if !is_chosen && (has_credentials || allows_instance_credentials) {
        return Ok(Additions::default());
    }

    let file = |variable, name| {
        get(variable).map(PathBuf::from).or_else(|| Some(PathBuf::from(get("HOME")?).join(".aws").join(name)))
    };
    let profile = Profile {
        name: get("AWS_PROFILE").unwrap_or("default").to_owned(),
        config: file("AWS_CONFIG_FILE", "config"),
        credentials: file("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
    };
    let section = match profile.read() {
        Ok(Some(section)) => section,
        Ok(None) | Err(_) if has_credentials => Section::new(),
        Ok(None) if has("AWS_PROFILE") => return Err(profile.missing()),
        result => result?.unwrap_or_default(),
    };

    let mut additions = Additions::default();
    let has_role = !has_credentials && section.contains_key(WEB_IDENTITY);
    for (key, name, others) in SETTINGS.into_iter().chain(ROLE_SETTINGS.into_iter().filter(|_| has_role)) {
        if let Some(value) = section.get(key)
            && !has(name)
            && !others.iter().any(|name| has(name))
        {
            additions.variables.insert(name.to_owned(), value.clone());
            additions.sources.insert(name.to_owned(), format!("{key} in {profile}"));
        }
    }

    if !has_credentials && !has_role {
        let keys = profile.keys(&section)?;
        additions.keys = keys.map(|keys| ProfileKeys { profile, last: Mutex::new(Arc::new(keys)) });
    }
    Ok(additions)
}

#[derive(Clone, Debug)]
struct Profile {
    name: String,
    config: Option<PathBuf>,
    credentials: Option<PathBuf>,
}

impl std::fmt::Display for Profile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the AWS profile {:?}", self.name)
    }
}

impl Profile {
    /// Returns its keys from both files; `None` if neither has it.
    fn read(&self) -> Result<Option<Section>, String> {
        let text = |path: &Option<PathBuf>| {
            let Some(path) = path else { return Ok(String::new()) };
            match std::fs::read_to_string(path) {
                Ok(text) => Ok(text),
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                    Ok(String::new())
                }
                Err(error) => Err(format!("cannot read {}: {error}", path.display())),
            }
        };
        let config = text(&self.config)?;
        let credentials = text(&self.credentials)?;

        let settings = section(&config, &format!("profile {}", self.name))
            .or_else(|| section(&config, "default").filter(|_| self.name == "default"));
        let services = settings.as_ref().and_then(|settings| settings.get("services"));
        let services = services.and_then(|name| section(&config, &format!("services {name}")));
        let sections = [settings, services, section(&credentials, &self.name)].into_iter().flatten();
        Ok(sections.reduce(|earlier, later| earlier.into_iter().chain(later).collect()))
    }

    fn missing(&self) -> String {
        let files = [&self.credentials, &self.config].into_iter().flatten();
        let files: Vec<_> = files.map(|path| path.display().to_string()).collect();
        format!("{self} is not in the files {files:?}: correct AWS_PROFILE or AWS_SHARED_CREDENTIALS_FILE")
    }

    /// Returns its access keys; `None` if it names no credentials.
    fn keys(&self, section: &Section) -> Result<Option<AwsCredential>, String> {
        // The SDKs prefer the first three to access keys, so those may belong to another identity.
        let process = (!section.contains_key(KEY_ID)).then_some("credential_process");
        let mut unsupported = ["role_arn", "sso_session", "sso_start_url"].into_iter().chain(process);
        if let Some(key) = unsupported.find(|key| section.contains_key(*key)) {
            return Err(format!(
                "klamm does not support {key} in {self}: use a web identity, or a profile with access keys. klamm \
                 reads those for each request, so another program can renew them"
            ));
        }
        let [key_id, secret_key, token] =
            [KEY_ID, "aws_secret_access_key", "aws_session_token"].map(|key| section.get(key).cloned());
        // `object_store` panics at an invalid header.
        if [&key_id, &token].into_iter().flatten().any(|text| HeaderValue::from_str(text).is_err()) {
            return Err(format!("the keys in {self} have control characters"));
        }
        match (key_id, secret_key) {
            (Some(key_id), Some(secret_key)) => Ok(Some(AwsCredential { key_id, secret_key, token })),
            (None, None) => Ok(None),
            (Some(_), None) | (None, Some(_)) => {
                Err(format!("{self} needs {KEY_ID} and aws_secret_access_key"))
            }
        }
    }
}

/// Returns the section with this title. General INI parsers lack the nested keys of these files.
fn section(text: &str, title: &str) -> Option<Section> {
    let mut found: Option<Section> = None;
    let mut is_inside = false;
    // The key without a value to which indented keys belong.
    let mut parent: Option<String> = None;

    for line in text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])) {
        if let Some((head, _)) = line.trim_start().strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_inside = head.replace('"', "").split_whitespace().eq(title.split_whitespace());
            parent = None;
            if is_inside {
                found.get_or_insert_default();
            }
        } else if is_inside && let Some((key, value)) = line.split_once('=') {
            let mut key = key.trim().to_ascii_lowercase();
            let value = value.trim();
            match &parent {
                Some(parent) if line.starts_with(char::is_whitespace) => key = format!("{parent}.{key}"),
                _ => parent = value.is_empty().then(|| key.clone()),
            }
            if !value.is_empty() {
                found.get_or_insert_default().insert(key, value.to_owned());
            }
        }
    }
    found
}

/// Access keys of a profile. They are read for each request, so that renewed ones apply at once.
#[derive(Debug)]
pub(super) struct ProfileKeys {
    profile: Profile,
    /// Serves while the files are being replaced.
    last: Mutex<Arc<AwsCredential>>,
}

#[async_trait::async_trait]
impl CredentialProvider for ProfileKeys {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let profile = self.profile.clone();
        let keys = tokio::task::spawn_blocking(move || profile.keys(&profile.read().ok()??).ok()?).await?;
        let mut last = self.last.lock();
        if let Some(keys) = keys {
            *last = Arc::new(keys);
        }
        Ok(Arc::clone(&last))
    }
}
