//! Settings of the web console: `--console` and its two companions, or their variables.

use clap::{Arg, value_parser};

use super::Environment;
use klamm_config::key::ConfigError;
use klamm_console::{Mode, Settings};

pub(super) const MODE: &str = "KLAMM_CONSOLE";
pub(super) const HOSTS: &str = "KLAMM_CONSOLE_HOST";
pub(super) const REGISTRY: &str = "KLAMM_CONSOLE_SCHEMA_REGISTRY";

/// Options that set these variables.
pub(super) fn arguments() -> [Arg; 3] {
    let option = |variable: &'static str, long: &'static str| {
        Arg::new(variable).long(long).value_parser(value_parser!(std::path::PathBuf))
    };
    [
        option(MODE, "console").value_name("on|read-only|off").help(
            "Web console on the HTTP port (variable: KLAMM_CONSOLE) [default: on if the broker has users or the port is on loopback]",
        ),
        option(HOSTS, "console-host").value_name("NAMES").help(
            "Further host names under which browsers open the HTTP ports without a login, separated by commas (variable: KLAMM_CONSOLE_HOST)",
        ),
        option(REGISTRY, "console-schema-registry").value_name("URL").help(
            "External schema registry with which the console decodes records (variable: KLAMM_CONSOLE_SCHEMA_REGISTRY) \
             [default: the built-in one]",
        ),
    ]
}

impl Environment {
    /// Settings of the console; `None` if it is off.
    ///
    /// # Errors
    /// A value is invalid.
    pub fn console(&self) -> Result<Option<Settings>, ConfigError> {
        let mode = match (self.text(MODE)?.map(str::trim), self.flag(MODE)) {
            (None, _) => None,
            (Some("read-only"), _) => Some(Mode::ReadOnly),
            (Some(_), Ok(true)) => Some(Mode::On),
            (Some(_), Ok(false)) => return Ok(None),
            (Some(text), Err(_)) => {
                return Err(ConfigError(format!(
                    "--console ({MODE}): invalid value {text:?}: expected on, read-only or off"
                )));
            }
        };
        let hosts: Vec<String> = self
            .text(HOSTS)?
            .into_iter()
            .flat_map(|text| text.split(','))
            .map(|name| name.trim().to_owned())
            .collect();
        let is_name = |name: &str| {
            !name.is_empty()
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        };
        if let Some(name) = hosts.iter().find(|name| !is_name(name)) {
            return Err(ConfigError(format!(
                "--console-host ({HOSTS}): invalid value {name:?}: expected a host name without a port"
            )));
        }
        // A page does not wait for retries.
        let registry = self.text(REGISTRY)?.map(|url| {
            let properties = [("schema.registry.url", url), ("max.retries", "0")];
            klamm_registry_client::Settings::take(
                &mut properties.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            )
        });
        let registry = registry
            .transpose()
            .map_err(|failure| ConfigError(format!("--console-schema-registry ({REGISTRY}): {failure}")))?;
        Ok(Some(Settings { mode, hosts, registry }))
    }

    /// The console's variables that are set, for the nodes of `klamm cluster`.
    pub(super) fn console_variables(&self) -> Vec<(&'static str, String)> {
        [MODE, HOSTS, REGISTRY]
            .into_iter()
            .filter_map(|name| Some((name, self.text(name).ok()??.to_owned())))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::Invocation;
    use super::*;

    fn mode(arguments: &[&str], variable: Option<&str>) -> Result<Option<Option<Mode>>, String> {
        let arguments: Vec<_> = ["klamm"].iter().chain(arguments).map(Into::into).collect();
        let variables = variable.map(|value| (MODE.into(), value.into()));
        let invocation = Invocation::parse(&arguments, variables).map_err(|error| error.to_string())?;
        Ok(invocation.environment.console().map_err(|error| error.to_string())?.map(|settings| settings.mode))
    }

    #[test]
    fn the_option_overrides_the_variable_and_wrong_values_are_refused() {
        assert_eq!(mode(&[], Some("")), Ok(Some(None)));
        assert_eq!(mode(&[], Some("on")), Ok(Some(Some(Mode::On))));
        assert_eq!(mode(&["--console", "off"], Some("on")), Ok(None));
        assert_eq!(mode(&["cluster", "--console", "read-only"], None), Ok(Some(Some(Mode::ReadOnly))));
        for wrong in [
            ["--console", "readonly"],
            ["--console-host", "kafka:9404"],
            ["--console-schema-registry", "registry"],
        ] {
            assert!(mode(&wrong, None).is_err_and(|error| error.starts_with(wrong[0])), "{wrong:?}");
        }
    }
}
