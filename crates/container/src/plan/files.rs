//! Configuration files that the images read, or that scripts add keys to.

use std::path::Path;

use super::listeners::{ADVERTISED, LISTENERS};
use super::setup::{ConfigKeySource, Setup};
use super::{ContainerHost, Mount, Values, templates};
use klamm_config::{ConfigError, unused};

const APACHE_MOUNTED: &str = "/mnt/shared/config";
const BITNAMI_MOUNTED: &str = "/bitnami/kafka/config";
/// Former place of [`BITNAMI_MOUNTED`].
const BITNAMI_FORMER: &str = "/opt/bitnami/kafka/conf";
/// Variable that moves [`BITNAMI_MOUNTED`].
const MOUNTED_CONF_DIR: &str = "KAFKA_MOUNTED_CONF_DIR";

/// Directory to which Bitnami's image copies [`BITNAMI_MOUNTED`].
pub(super) const BITNAMI_DIRECTORY: &str = "/opt/bitnami/kafka/config";
/// File that cp-kafka writes and starts with. Scripts append keys to it.
pub(super) const CONFLUENT_FILE: &str = "/etc/kafka/kafka.properties";
/// File that Bitnami's image writes and starts with. It may be mounted, and scripts append keys to it.
pub(super) const BITNAMI_FILE: &str = "/opt/bitnami/kafka/config/server.properties";
/// File that apache/kafka starts with if it gets no configuration.
const APACHE_DEFAULT_FILE: &str = "/etc/kafka/docker/server.properties";
/// Keys that grant access without an ACL.
const GRANTS: [&str; 2] = ["allow.everyone.if.no.acl.found", "super.users"];

pub(super) fn apply(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    use_former_directory(setup)?;
    link_mounted_files(setup);
    match setup.config_file() {
        Some(path)
            if [CONFLUENT_FILE, BITNAMI_FILE].contains(&path.as_str()) && is_generated(setup.host, &path) =>
        {
            let keys = std::mem::take(&mut setup.file);
            check_conflicts(setup, &path, &keys)?;
            setup.file = keys;
        }
        Some(_) => {}
        None => read_mounted_file(setup)?,
    }
    if let Some(path) = setup.config_file().filter(|path| path != CONFLUENT_FILE)
        && is_generated(setup.host, CONFLUENT_FILE)
    {
        let keys = setup.host.properties(CONFLUENT_FILE)?;
        report_unread(setup, CONFLUENT_FILE, keys, &format!("move its keys to {path}"))?;
    }
    templates::check_mounted(setup)
}

/// True for a file that scripts have written, as it is not mounted.
pub(super) fn is_generated(host: &dyn ContainerHost, path: &str) -> bool {
    let holds = |mount: &Mount| mount.point != "/" && Path::new(path).starts_with(&mount.point);
    host.exists(path) && !host.mounts().iter().any(holds)
}

/// Warns of a file that is not read, unless its keys are set anyway. For a security key the container exits.
pub(super) fn report_unread(
    setup: &mut Setup<'_>,
    path: &str,
    mut keys: Values,
    fix: &str,
) -> Result<(), ConfigError> {
    keys.retain(|key, value| setup.key(key).is_none_or(|set| set != value.trim()));
    let text = format!("{path} is not read: {fix}");
    if keys.iter().any(is_for_security) {
        return Err(ConfigError(text));
    }
    setup.warnings.extend((!keys.is_empty()).then_some(text));
    Ok(())
}

/// Serves keys and health checks that name Bitnami's copy of a mounted file. Unlike a copy, a link follows a renewed one.
fn link_mounted_files(setup: &mut Setup<'_>) {
    let host = setup.host;
    let mounted = setup.variable(MOUNTED_CONF_DIR).unwrap_or(BITNAMI_MOUNTED).to_owned();
    if host.denial(BITNAMI_DIRECTORY).is_some() {
        return;
    }
    for name in host.content(&mounted) {
        let file = format!("{mounted}/{name}");
        let link = format!("{BITNAMI_DIRECTORY}/{name}");
        if link != BITNAMI_FILE
            && !host.exists(&link)
            && let Err(status) = host.run(&["-c", r#"ln -sf -- "$0" "$1""#, &file, &link], &Values::new())
        {
            setup.warnings.push(format!("cannot link {link} to {file}: {status}"));
        }
    }
}

/// Removes [`BITNAMI_FILE`] from a command that names it, unless it exists: its keys are still in the variables.
pub(super) fn forget_generated_file(
    arguments: &mut Vec<String>,
    variables: &mut Values,
    host: &dyn ContainerHost,
) {
    if host.exists(BITNAMI_FILE) {
        return;
    }
    variables.retain(|name, value| name != "KLAMM_CONFIG" || value != BITNAMI_FILE);
    arguments.retain(|word| word.strip_prefix("--config=") != Some(BITNAMI_FILE));
    let names_file =
        |pair: &[String]| ["-c", "--config"].contains(&pair[0].as_str()) && pair[1] == BITNAMI_FILE;
    if let Some(at) = arguments.windows(2).position(names_file) {
        arguments.drain(at..at + 2);
    }
}

/// Reads the configuration, certificates and JAAS file of Bitnami's older images from their place.
fn use_former_directory(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    let mounted = setup.variable(MOUNTED_CONF_DIR).unwrap_or(BITNAMI_MOUNTED);
    if mounted == BITNAMI_FORMER || setup.host.content(BITNAMI_FORMER).is_empty() {
        return Ok(());
    }
    if !setup.host.content(mounted).is_empty() {
        return Err(ConfigError(format!(
            "{BITNAMI_FORMER} and {mounted} both have files: mount all in {mounted}"
        )));
    }
    setup.set_variable(MOUNTED_CONF_DIR, BITNAMI_FORMER);
    Ok(())
}

/// Makes a mounted `server.properties` klamm's configuration file.
fn read_mounted_file(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    let moved = setup.variable(MOUNTED_CONF_DIR).unwrap_or(BITNAMI_MOUNTED);
    let apache_file = format!("{APACHE_MOUNTED}/server.properties");
    let bitnami_file = format!("{moved}/server.properties");

    let mut paths = vec![apache_file.clone(), bitnami_file.clone(), BITNAMI_FILE.to_owned()];
    paths.dedup();
    paths.retain(|path| setup.host.exists(path));
    let Some((path, others)) = paths.split_first() else {
        read_internal_file(setup)?;
        return check_sample_file(setup);
    };
    let keys = setup.host.properties(path)?;
    if path == BITNAMI_FILE && *path != bitnami_file && is_generated(setup.host, path) {
        check_conflicts(setup, path, &keys)?;
    }
    setup.file = keys;
    setup.set_variable("KLAMM_CONFIG", path);
    for other in others {
        let keys = setup.host.properties(other)?;
        report_unread(setup, other, keys, &format!("move its keys to {path}"))?;
    }

    if *path == bitnami_file {
        // The image reads no variables then, so they must not weaken the file.
        for (key, value) in setup.file.clone() {
            let removed =
                setup.remove_variables(&key).into_iter().filter(|(_, other)| other.trim() != value.trim());
            let names: Vec<String> = removed.map(|(name, _)| name).collect();
            setup.warn_unused(&names, &format!("{path} sets {key}"));
        }

        let granting = GRANTS.iter().flat_map(|key| setup.remove_variables(key));
        let names: Vec<String> = granting.map(|(name, _)| name).collect();
        setup.warn_unused(&names, &format!("only {path} may grant access"));
    }

    if *path != apache_file {
        setup.preferred_directory = setup.file.remove("log.dirs");
    }
    Ok(())
}

/// Reads a file that belongs to the scripts of an image, if the user has put keys there.
fn read_internal_file(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    let is_configured = [LISTENERS, ADVERTISED, "process.roles"].iter().any(|key| setup.key(key).is_some());
    for path in [CONFLUENT_FILE, APACHE_DEFAULT_FILE] {
        let keys = if setup.host.exists(path) { setup.host.properties(path)? } else { Values::new() };
        if keys.is_empty() {
            continue;
        }
        if path == APACHE_DEFAULT_FILE && (is_configured || !setup.file.is_empty()) {
            report_unread(setup, path, keys, "move its keys to the other configuration")?;
            continue;
        }
        check_conflicts(setup, path, &keys)?;
        setup.file = keys;
        setup.set_variable("KLAMM_CONFIG", path);
    }
    Ok(())
}

/// Reports keys that a script has added to a file, and that variables override. In the images, the order of the steps
/// decides which of the two wins.
fn check_conflicts(setup: &mut Setup<'_>, path: &str, keys: &Values) -> Result<(), ConfigError> {
    if templates::prefer_rendered(setup, path, keys) {
        return Ok(());
    }
    for entry @ (key, value) in keys {
        if setup
            .find(key)
            .is_none_or(|(set, source)| set == value.trim() || source == ConfigKeySource::Override)
        {
            continue;
        }
        if is_for_security(entry) {
            return Err(ConfigError(format!(
                "{path} and a variable or option set {key} to different values: remove one of them"
            )));
        }
        setup.warn_unused(&[format!("{key} in {path}")], "a variable or option sets it");
    }
    Ok(())
}

fn is_for_security((key, value): (&String, &String)) -> bool {
    unused::is_for_security(key, value)
}

/// Reports a changed sample file. Only wurstmeister's image reads it unasked, and that one needs ZooKeeper.
fn check_sample_file(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    let path = "/opt/kafka/config/server.properties";
    let original = "/etc/kafka/kraft/server.properties";
    let (Ok(mut keys), Ok(original)) = (setup.host.properties(path), setup.host.properties(original)) else {
        return Ok(());
    };
    keys.retain(|key, value| original.get(key) != Some(value));
    report_unread(setup, path, keys, "set KLAMM_CONFIG to it, or remove it")
}
