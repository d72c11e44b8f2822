//! Misspelt `KLAMM_*` variables.

use std::collections::BTreeMap;

use super::node_options::{KAFKA_VERSION, REMOTE, SECRETS_DIR, USERS_FILE};
use super::{Arguments, Environment};
use klamm_base::text;
use klamm_config::spelling::nearest;
use klamm_config::{ConfigError, broker, file, unused};

/// Returns a warning for each `KLAMM_*` variable that resembles one whose absence goes unnoticed, or names a key. Others may
/// belong to scripts, or to a Kubernetes service named "klamm".
pub(super) fn warnings(variables: &BTreeMap<String, String>) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, value) in variables {
        if !value.trim().is_empty()
            && let Some(intended) = intended_variable(name)
        {
            warnings.push(unused::no_effect(&[name.as_str()], &format!("use {intended}")));
        }
    }
    warnings
}

/// Refuses a variable that was meant to protect the node, unless the right one or its option is set too.
pub(super) fn refuse(options: &Arguments, environment: &Environment) -> Result<(), ConfigError> {
    for (name, value) in environment.texts().iter().filter(|(_, value)| !value.trim().is_empty()) {
        let Some(intended) = intended_variable(name) else { continue };
        let is_missing = match intended.as_str() {
            // Scripts use KLAMM_USER for the name of an account.
            "KLAMM_USERS" => !options.has_users(environment) && (name != "KLAMM_USER" || value.contains(':')),
            USERS_FILE => !options.has_users(environment),
            "KLAMM_TLS" => !options.tls && super::environment::boolean(value) != Some(false),
            "KLAMM_ALLOW" => options.allow.is_empty(),
            "KLAMM_JOIN" => options.join.is_empty(),
            "KLAMM_DATA_DIR" => options.data_dir.is_none() && !options.ephemeral,
            "KLAMM_CONFIG" => options.config.is_none(),
            REMOTE | KAFKA_VERSION => false,
            other => {
                let key = other.strip_prefix("KAFKA_").map(file::key_of);
                key.is_none_or(|key| unused::is_for_security(&key, value))
                    && environment.text(other)?.is_none()
            }
        };
        if is_missing {
            return Err(ConfigError(format!("{name} would have no effect: use {intended}")));
        }
    }
    Ok(())
}

/// The variable that was probably meant by a `KLAMM_*` variable that klamm does not read.
fn intended_variable(name: &str) -> Option<String> {
    let valid_names = [
        "KLAMM_TLS",
        "KLAMM_USERS",
        USERS_FILE,
        "KLAMM_ALLOW",
        SECRETS_DIR,
        "KLAMM_OVERRIDE",
        "KLAMM_CONFIG",
        REMOTE,
        KAFKA_VERSION,
        super::console::MODE,
        "KLAMM_JOIN",
        "KLAMM_DATA_DIR",
    ];
    if valid_names.contains(&name) {
        return None;
    }

    let name = &name.to_ascii_uppercase();
    let own_key = file::key_of(name);
    if name.starts_with("KLAMM_")
        && !valid_names.contains(&name.as_str())
        && broker::declared_key(&own_key).is_some()
    {
        return Some(format!("KLAMM_OVERRIDE={own_key}=VALUE"));
    }

    match name.strip_prefix("KLAMM_")? {
        "USERS_PATH" => Some(USERS_FILE.to_owned()),
        "SSL" | "SSL_ENABLED" | "TLS_ENABLED" => Some("KLAMM_TLS".to_owned()),
        "ACL" | "ACLS" => Some("KLAMM_ALLOW".to_owned()),
        "CONFIG_FILE" => Some("KLAMM_CONFIG".to_owned()),
        rest => {
            let key = file::key_of(rest);
            if broker::declared_key(&key).is_some() || unused::covers(&key) {
                return Some(format!("KAFKA_{rest}"));
            }
            nearest(name, valid_names).or_else(|| text::closest(name, valid_names, 1)).map(str::to_owned)
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use clap::Parser as _;

    use super::*;

    fn refusal(variables: &[(&str, &str)]) -> Option<String> {
        let options = Arguments::try_parse_from(["klamm"]).unwrap();
        options.with_environment(&variables.iter().copied().collect()).err().map(|error| error.0)
    }

    #[test]
    fn a_misspelt_security_variable_ends_the_start_unless_the_right_one_is_set() {
        for (name, intended, value) in [
            ("KLAMM_USER", "KLAMM_USERS", "a:b"),
            ("KLAMM_USER_FILE", "KLAMM_USERS_FILE", "/users"),
            ("KLAMM_SSL", "KLAMM_TLS", "true"),
            ("KLAMM_TSL", "KLAMM_TLS", "true"),
            ("klamm_users", "KLAMM_USERS", "a:b"),
            ("KLAMM_JION", "KLAMM_JOIN", "h:1"),
            ("KLAMM_ACLS", "KLAMM_ALLOW", "a: all"),
            ("KLAMM_CONFIG_FILE", "KLAMM_CONFIG", "/server.properties"),
            ("KLAMM_SSL_CLIENT_AUTH", "KAFKA_SSL_CLIENT_AUTH", "required"),
        ] {
            assert!(refusal(&[(name, value)]).unwrap().contains(&format!("use {intended}")), "{name}");
            assert_eq!(refusal(&[(name, value), (intended, value)]), None);
        }
    }

    #[test]
    fn a_variable_that_is_named_after_a_key_of_klamm_ends_the_start() {
        let error = refusal(&[("KLAMM_CLUSTER_AUTO_CREATE", "false")]).unwrap();
        assert!(error.ends_with("use KLAMM_OVERRIDE=klamm.cluster.auto.create=VALUE"), "{error}");
    }

    #[test]
    fn other_variables_do_not_end_the_start() {
        for variable in
            [("KLAMM_USER", "klamm"), ("KLAMM_NUM_PARTITIONS", "3"), ("KLAMM_SSL", ""), ("KLAMM_PORT", "1")]
        {
            assert_eq!(refusal(&[variable]), None, "{variable:?}");
        }
    }
}
