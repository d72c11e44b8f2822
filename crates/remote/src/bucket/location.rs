//! Location of tiered storage: from a URL, or from the keys of one of Kafka's plugins.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use klamm_base::process::local_path;
use klamm_config::remote::AIVEN;
use klamm_config::{BrokerConfig, ConfigError};

pub(super) const INSTANCE_CREDENTIALS: &str = "klamm.remote.instance.credentials";
/// Subject of the messages of [`local_path`].
const NO_URL: &str = "a location without ://";

/// Kind of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cloud {
    S3,
    Azure,
    Google,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StoragePlace {
    Bucket(Cloud, String),
    Directory(PathBuf),
}

/// Names and contents of a segment's objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ObjectLayout {
    /// Batches, joined index files and a manifest, as Aiven's plugin has them.
    Manifests,
    /// Batches and each index file, as Kafka's `LocalTieredStorage` has them.
    Files,
}

/// Where the segments are. It has no `Debug`, as the settings may be credentials.
#[derive(Clone)]
pub struct BucketLocation {
    pub(super) place: StoragePlace,
    /// Start of the name of every object.
    pub(super) prefix: String,
    pub(super) layout: ObjectLayout,
    /// Settings of the object store, named like its environment variables, over which they take precedence.
    pub(super) settings: BTreeMap<String, String>,
    pub(super) allows_instance_credentials: bool,
    pub(super) is_for_command: bool,
    /// Keys of the plugin that have no effect, without their prefix.
    pub unused: Vec<String>,
}

/// Keys of Aiven's plugin, with the settings that they become.
const AIVEN_SETTINGS: [(&str, &str); 12] = [
    ("storage.s3.region", "AWS_REGION"),
    ("storage.s3.endpoint.url", "AWS_ENDPOINT_URL_S3"),
    ("storage.aws.access.key.id", "AWS_ACCESS_KEY_ID"),
    ("storage.aws.secret.access.key", "AWS_SECRET_ACCESS_KEY"),
    ("storage.aws.session.token", "AWS_SESSION_TOKEN"),
    ("storage.azure.account.name", "AZURE_STORAGE_ACCOUNT_NAME"),
    ("storage.azure.account.key", "AZURE_STORAGE_ACCOUNT_KEY"),
    ("storage.azure.sas.token", "AZURE_STORAGE_SAS_TOKEN"),
    ("storage.azure.endpoint.url", "AZURE_STORAGE_ENDPOINT"),
    ("storage.azure.connection.string", "AZURE_STORAGE_CONNECTION_STRING"),
    ("storage.gcs.credentials.json", "GOOGLE_SERVICE_ACCOUNT_KEY"),
    ("storage.gcs.credentials.path", "GOOGLE_APPLICATION_CREDENTIALS"),
];

/// Keys of Aiven's plugin that change what is stored or where it goes, with the only value that klamm supports.
const AIVEN_FIXED: [(&str, &str); 7] = [
    ("encryption.enabled", "false"),
    ("compression.enabled", "false"),
    ("segment.format", "kafka"),
    ("storage.aws.credentials.file", ""),
    ("storage.gcs.endpoint.url", ""),
    ("storage.proxy.host", ""),
    ("storage.s3.storage.class", "STANDARD"),
];

impl BucketLocation {
    /// Reads the location from the keys; `None` if they do not ask for tiered storage.
    ///
    /// # Errors
    /// They do, and klamm cannot provide it.
    pub fn of(config: &BrokerConfig) -> Result<Option<Self>, ConfigError> {
        if !config.wants_tiered_storage() || !config.roles().broker {
            return Ok(None);
        }
        config.check_tiered_storage()?;
        let mut keys = config.remote_storage_keys();
        let mut location = match (config.remote_url(), config.remote_plugin()) {
            (Some(url), _) => Self::parse(url)?,
            (None, Some(AIVEN)) => Self::of_aiven(&mut keys)?,
            (None, _) => Self { layout: ObjectLayout::Files, ..Self::at(directory(&mut keys, "dir")?, "")? },
        };
        if let Some(Err(problem)) = location.directory().map(|path| local_path::check(NO_URL, path)) {
            tracing::warn!(
                problem,
                "tiered storage is on the local disk: copy the directory to the bucket and correct the URL, or begin the path with ./"
            );
        }
        location.unused = keys.into_keys().map(str::to_owned).collect();
        Ok(Some(location.with_instance_credentials(config.klamm_remote_instance_credentials)))
    }

    /// Reads `s3://BUCKET/PREFIX`, `az://…`, `gs://…` or the path of a directory.
    ///
    /// # Errors
    /// Anything else. The message does not repeat it, as it may hold a password.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        let path = Path::new(text);
        // Stricter than for other directories: `minio:9000` is an endpoint, and a properties file keeps `~`.
        let has_host =
            text.contains("://") || text.split('/').next().is_some_and(|first| first.contains(':'));
        if text.is_empty()
            || text.starts_with('~')
            || has_host
            || local_path::check_unless_present(NO_URL, path).is_err()
        {
            return Self::of_url(text);
        }
        Ok(Self::of_directory(path))
    }

    /// Like [`Self::parse`], but takes a directory only as `file:///PATH`.
    ///
    /// # Errors
    /// Anything but such a URL.
    pub fn of_url(url: &str) -> Result<Self, ConfigError> {
        let invalid = |problem: &str| {
            ConfigError(format!(
                "{problem}: expected s3://BUCKET/PREFIX, az://CONTAINER/PREFIX, gs://BUCKET/PREFIX or a directory"
            ))
        };

        let (cloud, rest) = match url.split_once("://") {
            Some(("s3", rest)) => (Cloud::S3, rest),
            Some(("az", rest)) => (Cloud::Azure, rest),
            Some(("gs", rest)) => (Cloud::Google, rest),
            Some(("file", path)) if path.starts_with('/') => {
                return Self::at(StoragePlace::Directory(path.into()), "");
            }
            None if url.starts_with('~') => return Err(invalid("only a shell expands ~")),
            Some(_) | None => {
                let problem =
                    local_path::check(NO_URL, Path::new(url)).err().filter(|_| !url.contains("://"));
                return Err(invalid(problem.as_deref().unwrap_or("unknown kind of location")));
            }
        };

        let rest = rest.trim_end_matches('/');
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if !is_name(bucket) || prefix.contains(['?', '#']) {
            return Err(invalid("credentials, endpoints and options belong in environment variables"));
        }
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        Self::at(StoragePlace::Bucket(cloud, bucket.to_owned()), &prefix)
    }

    /// Takes any path.
    pub fn of_directory(path: &Path) -> Self {
        Self::without_prefix(StoragePlace::Directory(path.to_owned()))
    }

    /// Returns `None` for an object store.
    pub fn directory(&self) -> Option<&Path> {
        if let StoragePlace::Directory(path) = &self.place { Some(path) } else { None }
    }

    /// Allows or forbids credentials from the cloud's instance metadata service.
    #[must_use]
    pub fn with_instance_credentials(self, allows_instance_credentials: bool) -> Self {
        Self { allows_instance_credentials, ..self }
    }

    /// Repeats throttled and failed requests patiently. Unlike a broker, a command has no next round.
    #[must_use]
    pub fn for_command(self) -> Self {
        Self { is_for_command: true, ..self }
    }

    /// Names where the user set a variable: in the environment, or by a key of the plugin.
    pub(super) fn source_of(&self, variable: &str) -> String {
        let key =
            AIVEN_SETTINGS.iter().find(|(_, name)| *name == variable && self.settings.contains_key(variable));
        key.map_or_else(|| variable.to_owned(), |(key, _)| format!("the plugin's key {key}"))
    }

    fn at(place: StoragePlace, prefix: &str) -> Result<Self, ConfigError> {
        let name = format!("{prefix}name");
        if !object_store::path::Path::parse(&name).is_ok_and(|path| path.as_ref() == name) {
            let problem = "it must not start with /, or contain //, /./, /../ or control characters";
            return Err(ConfigError(format!("invalid prefix {prefix:?}: {problem}")));
        }
        Ok(Self { prefix: prefix.to_owned(), ..Self::without_prefix(place) })
    }

    fn without_prefix(place: StoragePlace) -> Self {
        Self {
            place,
            prefix: String::new(),
            layout: ObjectLayout::Manifests,
            settings: BTreeMap::new(),
            allows_instance_credentials: false,
            is_for_command: false,
            unused: Vec::new(),
        }
    }

    fn of_aiven(keys: &mut BTreeMap<&str, &str>) -> Result<Self, ConfigError> {
        for (key, supported) in AIVEN_FIXED {
            if keys
                .remove(key)
                .is_some_and(|value| !value.is_empty() && !value.eq_ignore_ascii_case(supported))
            {
                return Err(ConfigError(format!(
                    "klamm does not support this value of the plugin's key {key}."
                )));
            }
        }

        let class = required(keys, "storage.backend.class")?;
        let mut bucket = |cloud, key| match required(keys, key)? {
            name if is_name(name) => Ok(StoragePlace::Bucket(cloud, name.to_owned())),
            _ => Err(ConfigError(format!(
                "Set the plugin's key {key} to a name without a scheme, path, quotes or spaces."
            ))),
        };
        let place = match class.strip_prefix("io.aiven.kafka.tieredstorage.storage.") {
            Some("s3.S3Storage") => bucket(Cloud::S3, "storage.s3.bucket.name")?,
            Some("azure.AzureBlobStorage") => bucket(Cloud::Azure, "storage.azure.container.name")?,
            Some("gcs.GcsStorage") => bucket(Cloud::Google, "storage.gcs.bucket.name")?,
            Some("filesystem.FileSystemStorage") => directory(keys, "storage.root")?,
            Some(_) | None => return Err(ConfigError(format!("klamm cannot run the Java class {class}."))),
        };

        let mut location = Self::at(place, keys.remove("key.prefix").unwrap_or_default())?;
        for (key, name) in AIVEN_SETTINGS {
            if let Some(value) = keys.remove(key) {
                location.settings.insert(name.to_owned(), value.to_owned());
            }
        }
        // klamm always puts the bucket into the path.
        keys.retain(|key, value| (*key, *value) != ("storage.s3.path.style.access.enabled", "true"));
        Ok(location)
    }
}

impl std::fmt::Display for BucketLocation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.place {
            StoragePlace::Bucket(Cloud::S3, name) => write!(f, "s3://{name}"),
            StoragePlace::Bucket(Cloud::Azure, name) => write!(f, "az://{name}"),
            StoragePlace::Bucket(Cloud::Google, name) => write!(f, "gs://{name}"),
            StoragePlace::Directory(path) => write!(f, "{}", path.display()),
        }?;
        write!(f, "/{}", self.prefix)
    }
}

/// True if the text can be part of a URL's host or path as it is.
pub(super) fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

fn required<'a>(keys: &mut BTreeMap<&str, &'a str>, key: &str) -> Result<&'a str, ConfigError> {
    let value = keys.remove(key).filter(|value| !value.is_empty());
    value.ok_or_else(|| ConfigError(format!("Set the plugin's key {key}.")))
}

fn directory(keys: &mut BTreeMap<&str, &str>, key: &str) -> Result<StoragePlace, ConfigError> {
    let path = PathBuf::from(required(keys, key)?);
    local_path::check_unless_present(&format!("the plugin's key {key}"), &path).map_err(ConfigError)?;
    Ok(StoragePlace::Directory(path))
}
