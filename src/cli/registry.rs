//! Address of the schema registry: `--schema-registry`, or its variable.

use super::environment::boolean;
use super::{Environment, NodeOptions};
use klamm_config::key::ConfigError;
use klamm_config::listener::parse_host_port;

pub(super) const SCHEMA_REGISTRY: &str = "KLAMM_SCHEMA_REGISTRY";
/// Where clients and their examples expect a registry.
const DEFAULT: (&str, u16) = ("localhost", 8081);

impl NodeOptions {
    /// True if the schema registry gets a free port, and starts when its first client connects. That is the default with
    /// the lab.
    #[must_use]
    pub fn has_schema_registry_on_demand(&self, environment: &Environment, has_lab: bool) -> bool {
        environment.option_or_text(self.schema_registry.as_deref(), SCHEMA_REGISTRY).is_ok_and(|text| {
            match text.unwrap_or_default().trim() {
                "" => has_lab,
                text => text == "on-demand",
            }
        })
    }

    /// Host and port on which to serve the schema registry; `None` if it is off.
    ///
    /// # Errors
    /// The value is neither a boolean nor an address.
    pub fn schema_registry(&self, environment: &Environment) -> Result<Option<(String, u16)>, ConfigError> {
        let text = environment.option_or_text(self.schema_registry.as_deref(), SCHEMA_REGISTRY)?;
        let Some(text) = text.map(str::trim) else { return Ok(None) };
        if let Some(is_on) = boolean(text) {
            return Ok(is_on.then(|| (DEFAULT.0.to_owned(), DEFAULT.1)));
        }
        let address = parse_host_port(text).ok().filter(|_| !text.contains('/'));
        address.map(Some).ok_or_else(|| {
            ConfigError(format!("--schema-registry ({SCHEMA_REGISTRY}): invalid value {text:?}: expected HOST:PORT, true or false"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::CommandLine;
    use super::*;

    fn address(arguments: &[&str], variable: Option<&str>) -> Result<Option<String>, String> {
        let arguments: Vec<_> = ["klamm"].iter().chain(arguments).map(Into::into).collect();
        let variables = variable.map(|value| (SCHEMA_REGISTRY.into(), value.into()));
        let line = CommandLine::parse(&arguments, variables).map_err(|error| error.to_string())?;
        let address =
            line.options.node.schema_registry(&line.environment).map_err(|error| error.to_string())?;
        Ok(address.map(|(host, port)| format!("{host} {port}")))
    }

    #[test]
    fn the_option_overrides_the_variable_and_both_are_optional() {
        for (arguments, variable, expected) in [
            (&[][..], None, None),
            (&[], Some(""), None),
            (&[], Some("off"), None),
            (&[], Some("1"), Some("localhost 8081")),
            (&[], Some("[::1]:7"), Some("::1 7")),
            (&["--schema-registry"], Some("a:7"), Some("localhost 8081")),
            (&["--schema-registry=false"], Some("true"), None),
            (&["--schema-registry=0.0.0.0:0"], None, Some("0.0.0.0 0")),
            (&["--schema-registry", "cluster"], None, Some("localhost 8081")),
            (&["cluster", "--schema-registry=a:7"], None, Some("a 7")),
        ] {
            assert_eq!(
                address(arguments, variable),
                Ok(expected.map(str::to_owned)),
                "{arguments:?} {variable:?}"
            );
        }
        for value in ["8081", "localhost", "http://localhost:8081", "a:70000"] {
            assert!(address(&[], Some(value)).is_err_and(|error| error.contains("HOST:PORT")), "{value}");
        }
    }
}
