//! Chooses the data directory, and refuses to leave its volume unused.

use std::path::Path;

use super::setup::{Setup, is_true, items};
use super::{ContainerHost, Denial, Mount};
use klamm_base::types::SECRETS_DIRECTORY;
use klamm_config::{ConfigError, meta_properties};

/// The image's `XDG_DATA_HOME` and `VOLUME`.
const HOME: &str = "/var/lib/kafka";
const DEFAULT: &str = "/var/lib/kafka/data";
/// klamm's own default. It is a link to [`DEFAULT`], except in a directory of the host that is mounted at [`HOME`].
const OWN: &str = "/var/lib/kafka/klamm";
/// With a volume at [`HOME`], the engine still mounts an anonymous one at [`DEFAULT`].
const IN_HOME: &str = "/var/lib/kafka/klamm-data";
const IN_TMP: &str = "/tmp/kafka-logs";
const WURSTMEISTER: &str = "/kafka";

/// Data directories of the images, in the order of preference.
const DIRECTORIES: [&str; 6] = [
    // apache/kafka and cp-kafka.
    DEFAULT,
    IN_HOME,
    "/bitnami/kafka/data",
    "/var/lib/redpanda/data",
    // confluent-local, and apache/kafka without variables and with them.
    "/tmp/kraft-combined-logs",
    IN_TMP,
];

/// Mounts that are not meant for data, and directories that have only such mounts.
const TEMPORARY: [&str; 3] = ["/", "/tmp", "/var/tmp"];
const NOT_FOR_DATA: [&str; 8] =
    ["dev", "proc", "sys", "run", "var/run", "etc", "mnt/shared", "docker-entrypoint-initdb.d"];

/// True in the container image, given the value of `XDG_DATA_HOME`.
pub fn is_image(data_home: Option<&str>) -> bool {
    data_home == Some(HOME)
}

/// Owner of the files in a directory.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DirectoryContent {
    None,
    Klamm,
    /// Also after an import, which leaves Kafka's files in place.
    Kafka,
}

fn content(host: &dyn ContainerHost, directory: &str) -> DirectoryContent {
    let path = format!("{directory}/{}", meta_properties::FILE);
    match host.read(&path) {
        Ok(text) if meta_properties::value(&text, "klamm.format").is_none() => DirectoryContent::Kafka,
        // The broker reports a file that it cannot read.
        Ok(_) | Err(_) if host.exists(&path) => DirectoryContent::Klamm,
        // Kafka's files were deleted after an import.
        Ok(_) | Err(_) if host.entries(directory).iter().any(|name| name.ends_with(".klamm-future")) => {
            DirectoryContent::Klamm
        }
        Ok(_) | Err(_) => DirectoryContent::None,
    }
}

struct Mounts(Vec<Mount>);

impl Mounts {
    /// Returns the volume of the user that holds a directory.
    fn holding(&self, directory: &str) -> Option<&Mount> {
        let above = self.0.iter().filter(|mount| Path::new(directory).starts_with(&mount.point));
        above.max_by_key(|mount| mount.point.len()).filter(|mount| is_volume(mount))
    }

    /// True for a volume at `/tmp`, which has Kafka's default directories. It is the last choice, as it may be for other files.
    fn has_lasting_tmp(&self) -> bool {
        self.0.iter().any(|mount| {
            mount.point == "/tmp" && !mount.is_in_memory && !mount.is_anonymous && !mount.is_read_only
        })
    }
}

fn is_volume(mount: &Mount) -> bool {
    let point = Path::new(mount.point.trim_start_matches('/'));
    !mount.is_anonymous
        && !mount.is_read_only
        && !mount.is_file
        && !TEMPORARY.contains(&mount.point.as_str())
        && !NOT_FOR_DATA.iter().any(|directory| point.starts_with(directory))
}

pub(super) fn apply(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    let host = setup.host;
    let candidates = candidates(setup);
    let mounts = Mounts(host.mounts());

    let is_ephemeral = setup.arguments.iter().any(|argument| argument == "--ephemeral")
        || setup.variable("KLAMM_EPHEMERAL").is_some_and(is_true) && setup.option("--data-dir", "").is_none();
    let is_image = is_image(setup.variable("XDG_DATA_HOME"));
    let configured = configured(setup);
    if is_ephemeral || !is_image && configured.is_none() {
        keep_secrets(setup, DEFAULT);
        return Ok(());
    }

    let below = configured.as_deref().filter(|_| is_image).and_then(|directory| below(setup, directory));
    let directory = if let Some(directory) = below {
        setup.set("log.dirs", directory);
        keep_secrets(setup, directory);
        directory.to_owned()
    } else if let Some(directory) = configured {
        keep_secrets(setup, DEFAULT);
        directory
    } else {
        let directory = choose(setup, &candidates, &mounts);
        keep_secrets(setup, &directory);
        directory
    };
    setup.directory = Some(directory.clone());

    // A config provider supplies the name later.
    if !is_image || !directory.starts_with('/') || directory.contains("${") {
        return Ok(());
    }
    // If the user is the owner, the broker explains what is wrong with the mode.
    if let Some(Denial { path, owner, user }) = host.denial(&directory)
        && owner != user
    {
        let volume = if mounts.holding(&directory).is_some() {
            format!("mount a volume that belongs to user {user}")
        } else {
            "choose another directory".to_owned()
        };
        return Err(ConfigError(format!(
            "cannot write the data to {directory}: {path} belongs to user {owner}, and the container runs as user \
             {user}. Add `user: \"{owner}\"` to the service (docker run --user {owner}), or {volume}"
        )));
    }

    check_unused_volumes(setup, &mounts, &candidates, &directory)
}

/// Refuses a volume that seems to be meant for the data, which is in `directory` instead.
fn check_unused_volumes(
    setup: &mut Setup<'_>,
    mounts: &Mounts,
    candidates: &[String],
    directory: &str,
) -> Result<(), ConfigError> {
    let host = setup.host;
    let used = mounts.holding(directory).map(|mount| mount.point.as_str());
    if used.is_none() && mounts.has_lasting_tmp() && !directory.starts_with("/tmp/") {
        return Err(ConfigError(format!(
            "the volume at /tmp would not be used: a new container would not have the data in {directory}. Move any data \
             to {IN_TMP} and set KLAMM_DATA_DIR to that, or mount another volume at {directory}"
        )));
    }

    for mount in mounts
        .0
        .iter()
        .filter(|mount| is_volume(mount) && !mount.is_in_memory && Some(mount.point.as_str()) != used)
    {
        let holds =
            |candidate: &&String| mounts.holding(candidate).is_some_and(|holder| holder.point == mount.point);
        let meant = candidates.iter().find(holds).or_else(|| {
            let is_for_data = host.content(&mount.point).is_empty()
                || content(host, &mount.point) != DirectoryContent::None;
            is_for_data.then_some(&mount.point)
        });
        let Some(meant) = meant else { continue };
        if Some(meant.as_str()) == setup.variable("KLAMM_SECRETS_DIR") {
            continue;
        }

        // With the data in one volume, another one without any is for something else, such as log files.
        if used.is_some() && content(host, meant) == DirectoryContent::None {
            continue;
        }

        let point = &mount.point;
        let import = if content(host, meant) == DirectoryContent::Kafka {
            " and KLAMM_IMPORT=true for Apache Kafka's data there"
        } else {
            ""
        };
        let first = if content(host, directory) == DirectoryContent::None
            || content(host, meant) != DirectoryContent::None
        {
            ""
        } else {
            "move the data there, and "
        };
        let fix = format!("To use the volume, {first}set KLAMM_DATA_DIR={meant}{import}");
        if used.is_none() {
            return Err(ConfigError(format!(
                "the volume at {point} would not be used: a new container would not have the data in {directory}. {fix}. \
                 If it is for something else, mount another one at {directory}, or set KLAMM_EPHEMERAL=true"
            )));
        }
        // An empty start beside a volume with data hides that data.
        let problem = format!("the volume at {point} is not used: the data is in {directory}. {fix}");
        if content(host, directory) == DirectoryContent::None && setup.variable("KLAMM_IMPORT").is_none() {
            return Err(ConfigError(format!("{problem}. To start without its data, remove the volume")));
        }
        setup.warnings.push(problem);
    }
    Ok(())
}

/// Directory that the user names.
fn configured(setup: &Setup<'_>) -> Option<String> {
    let of_key = |key: &str| items(&setup.key(key)?).next().map(str::to_owned);
    setup.option("--data-dir", "KLAMM_DATA_DIR").or_else(|| of_key("log.dirs")).or_else(|| of_key("log.dir"))
}

/// Returns the directory to use if a key names one in which this image has subdirectories: klamm needs an empty one.
fn below(setup: &Setup<'_>, directory: &str) -> Option<&'static str> {
    let is_key = setup.option("--data-dir", "KLAMM_DATA_DIR").is_none();
    let is_inside = |candidate: &&str| {
        Path::new(candidate).starts_with(directory) && Path::new(candidate) != Path::new(directory)
    };
    let is_parent = ["/var/lib/kafka", "/var/lib/redpanda", "/bitnami", "/bitnami/kafka"]
        .map(Path::new)
        .contains(&Path::new(directory));
    let is_unused = content(setup.host, directory) == DirectoryContent::None;
    DIRECTORIES
        .into_iter()
        .filter(|candidate| *candidate != DEFAULT)
        .find(is_inside)
        .filter(|_| is_key && is_parent && is_unused)
}

fn candidates(setup: &Setup<'_>) -> Vec<String> {
    let mut all = DIRECTORIES.map(str::to_owned).to_vec();
    // wurstmeister appends the host name, which changes with the container. Other files mount scripts here.
    let entries = setup.host.content(WURSTMEISTER);
    if entries.is_empty() || entries.iter().any(|name| name.starts_with("kafka-logs")) {
        let named = format!("{WURSTMEISTER}/kafka-logs-{}", setup.host.name());
        let is_used = setup.host.exists(&named);
        all.push(if is_used { named } else { format!("{WURSTMEISTER}/kafka-logs-{}", setup.node_id()) });
    }
    all
}

/// Prefers a directory with data to an empty one, and a volume of the user to the image's own.
fn choose(setup: &mut Setup<'_>, candidates: &[String], mounts: &Mounts) -> String {
    let host = setup.host;
    let list = setup.preferred_directory.clone().unwrap_or_default();
    let preferred = items(&list).next();
    let others = || candidates.iter().map(String::as_str);
    let with = |expected| {
        preferred
            .into_iter()
            .chain(others())
            .chain([OWN])
            .find(|candidate| content(host, candidate) == expected)
    };
    let mounted =
        || preferred.into_iter().chain(others()).find(|candidate| mounts.holding(candidate).is_some());
    let directory = with(DirectoryContent::Klamm)
        .or_else(|| with(DirectoryContent::Kafka))
        .or_else(mounted)
        .or_else(|| mounts.has_lasting_tmp().then_some(IN_TMP))
        .unwrap_or(DEFAULT);
    if preferred.is_some_and(|preferred| preferred != directory) {
        setup.warn_unused(
            &[format!("log.dirs={list}")],
            &format!("the data is in {directory}, which is a volume or has data"),
        );
    }
    setup.set("log.dirs", if preferred == Some(directory) { list.as_str() } else { directory });
    directory.to_owned()
}

/// Keeps the CA of `--tls` and the node secret in a volume, so that a new container has the same ones.
fn keep_secrets(setup: &mut Setup<'_>, directory: &str) {
    let host = setup.host;
    let has_secrets = |directory: &str| host.exists(&format!("{directory}/{SECRETS_DIRECTORY}"));
    let is_chosen =
        !is_image(setup.variable("XDG_DATA_HOME")) || setup.variable("KLAMM_SECRETS_DIR").is_some();
    // Earlier images kept them in `HOME`.
    if is_chosen || has_secrets(HOME) {
        return;
    }
    // Kafka does not start on a directory with other subdirectories.
    let is_usable = |candidate: &&str| {
        host.denial(candidate).is_none() && content(host, candidate) != DirectoryContent::Kafka
    };
    let existing = [directory, DEFAULT].into_iter().find(|candidate| has_secrets(candidate));
    if let Some(directory) = existing.or_else(|| [directory, DEFAULT].into_iter().find(is_usable)) {
        setup.set_variable("KLAMM_SECRETS_DIR", format!("{directory}/{SECRETS_DIRECTORY}"));
    }
}
