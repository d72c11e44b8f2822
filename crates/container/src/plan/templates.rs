//! What edited copies of cp-kafka's `configure` need from `ub` and `dub`.

use super::{Host, Values, dialects};
use klamm_config::{ConfigError, file};

/// Directory of cp-kafka's templates. The image has none of them.
const DIRECTORY: &str = "/etc/confluent/docker/";
const OF_KEYS: &str = "kafka.properties.template";

/// Returns the text of one of cp-kafka's own templates. The broker is a later process, so it sees the variables that the
/// script has exported only in this file.
pub(crate) fn render(template: &str, variables: &Values, host: &dyn Host) -> Result<String, ConfigError> {
    let own = template.strip_prefix(DIRECTORY).filter(|_| !host.exists(template));
    match own {
        Some(OF_KEYS) => {
            let of_keys = variables.iter().filter(|(name, _)| !dialects::is_for_confluents_scripts(name));
            let keys = file::from_environment(of_keys.map(|(name, value)| (name.as_str(), value.as_str())))?;
            Ok(keys.iter().map(|(key, value)| [key, "=", &escaped(value), "\n"].concat()).collect())
        }
        // klamm has no log4j.
        Some(name) if name.contains("log4j") => Ok(String::new()),
        Some(_) | None => Err(ConfigError(format!(
            "the image cannot render {template}: mount the finished file, or set its keys as KAFKA_* variables"
        ))),
    }
}

fn escaped(value: &str) -> String {
    value.replace('\\', r"\\").replace('\n', r"\n").replace('\r', r"\r")
}

/// Returns advertised listeners with all interfaces as their host.
pub(crate) fn bound_listeners(advertised: &str) -> Result<String, ConfigError> {
    let bound = |item: &str| {
        let parts = item.split_once("://").and_then(|(name, rest)| Some((name, rest.rsplit_once(':')?.1)));
        let (name, port) = parts.ok_or_else(|| ConfigError(format!("{item:?} is not NAME://HOST:PORT")))?;
        Ok(format!("{name}://0.0.0.0:{port}"))
    };
    Ok(super::setup::items(advertised).map(bound).collect::<Result<Vec<_>, ConfigError>>()?.join(","))
}
