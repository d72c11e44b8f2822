//! Environment variables, which set options that the command line does not.
//!
//! Compose files create empty variables (`KLAMM_DATA_DIR=${DIR}`): an empty variable counts as not set. Variables
//! of configuration keys, `KAFKA_*`, are an exception, as in Kafka's images: they set an empty value.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use clap::ValueEnum as _;

use super::{Arguments, LogFormat};
use klamm_config::file;
use klamm_config::key::ConfigError;

pub(super) const STATE_HOME: &str = "XDG_STATE_HOME";

/// Environment variables by name.
#[derive(Clone, Debug, Default)]
pub struct Environment(BTreeMap<String, OsString>);

impl<N: Into<OsString>, V: Into<OsString>> FromIterator<(N, V)> for Environment {
    /// Ignores variables whose names are not UTF-8.
    fn from_iter<T: IntoIterator<Item = (N, V)>>(variables: T) -> Self {
        let named = variables.into_iter().filter_map(|(name, value)| {
            let name = name.into().into_string().ok()?;
            Some((name, value.into()))
        });
        Self(named.collect())
    }
}

/// Parses a boolean in its usual spellings.
pub(super) fn boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "1" | "true" | "yes" | "y" | "on" | "t" => Some(true),
        "0" | "false" | "no" | "n" | "off" | "f" => Some(false),
        _ => None,
    }
}

impl Environment {
    /// Returns the value of a variable, if it is set.
    ///
    /// # Errors
    /// The value is not UTF-8.
    pub fn text(&self, name: &str) -> Result<Option<&str>, ConfigError> {
        let Some(value) = self.0.get(name) else { return Ok(None) };
        let text = value.to_str().ok_or_else(|| ConfigError(format!("the variable {name} is not UTF-8")))?;
        Ok(Some(text).filter(|text| !text.trim().is_empty()))
    }

    /// Returns the value of an option, or else that of its variable. A blank value counts as none.
    pub(super) fn option_or_text<'a>(
        &'a self,
        option: Option<&'a str>,
        name: &str,
    ) -> Result<Option<&'a str>, ConfigError> {
        match option {
            Some(text) => Ok(Some(text).filter(|text| !text.trim().is_empty())),
            None => self.text(name),
        }
    }

    /// Returns the first of these variables that is set, without surrounding white space.
    pub(super) fn first(&self, names: &[&str]) -> Result<Option<String>, ConfigError> {
        let Some(name) = self.first_set(names) else { return Ok(None) };
        Ok(self.text(name)?.map(|text| text.trim().to_owned()))
    }

    /// Returns the name of the variable that [`Self::first`] reads.
    pub(super) fn first_set<'a>(&self, names: &[&'a str]) -> Option<&'a str> {
        names.iter().copied().find(|name| !matches!(self.text(name), Ok(None)))
    }

    pub(super) fn is_defined(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub(super) fn path(&self, name: &str) -> Option<PathBuf> {
        self.0.get(name).filter(|value| !value.is_empty()).map(PathBuf::from)
    }

    fn list(&self, name: &str) -> Result<Vec<String>, ConfigError> {
        Ok(self.text(name)?.map_or_else(Vec::new, |text| text.split(',').map(str::to_owned).collect()))
    }

    /// Reads a boolean, which is false by default.
    pub(super) fn flag(&self, name: &str) -> Result<bool, ConfigError> {
        let Some(text) = self.text(name)? else { return Ok(false) };
        boolean(text).ok_or_else(|| ConfigError::value(name, text, "expected true or false"))
    }

    /// All variables with UTF-8 values.
    pub(super) fn texts(&self) -> BTreeMap<String, String> {
        let text = |(name, value): (&String, &OsString)| Some((name.clone(), value.to_str()?.to_owned()));
        self.0.iter().filter_map(text).collect()
    }

    /// All variables, with replacement characters in values that are not UTF-8.
    pub(super) fn lossy_texts(&self) -> BTreeMap<String, String> {
        self.0.iter().map(|(name, value)| (name.clone(), value.to_string_lossy().into_owned())).collect()
    }

    /// Returns a copy without these variables.
    pub(super) fn without(&self, names: &[&str]) -> Self {
        let mut variables = self.0.clone();
        variables.retain(|name, _| !names.contains(&name.as_str()));
        Self(variables)
    }

    /// Directory for the data of the user's programs.
    pub(super) fn data_home(&self) -> Option<PathBuf> {
        let absolute = |name: &str| self.path(name).filter(|directory| directory.is_absolute());
        absolute("XDG_DATA_HOME").or_else(|| absolute("HOME").map(|home| home.join(".local").join("share")))
    }

    /// Directory for klamm's state on this machine, apart from its data.
    pub(super) fn state_directory(&self) -> Option<PathBuf> {
        let absolute = |name: &str| self.path(name).filter(|directory| directory.is_absolute());
        let home =
            absolute(STATE_HOME).or_else(|| absolute("HOME").map(|home| home.join(".local").join("state")));
        home.map(|home| home.join("klamm"))
    }

    /// Configuration keys and values from `KAFKA_*` variables.
    pub(super) fn keys(&self) -> Result<BTreeMap<String, String>, ConfigError> {
        if let Some((name, _)) =
            self.0.iter().find(|(name, value)| !file::is_not_for_broker(name) && value.to_str().is_none())
        {
            return Err(ConfigError(format!("the variable {name} is not UTF-8")));
        }
        let variables = self.0.iter().filter_map(|(name, value)| Some((name.as_str(), value.to_str()?)));
        file::from_environment(variables)
    }
}

impl Arguments {
    /// Fills options that the command line does not set from `KLAMM_*` variables.
    ///
    /// # Errors
    /// A variable has an invalid value.
    pub fn with_environment(self, environment: &Environment) -> Result<Self, ConfigError> {
        let mut options = self;

        // --data-dir and --ephemeral each override the variables of both.
        if !options.ephemeral && options.data_dir.is_none() {
            options.ephemeral = environment.flag("KLAMM_EPHEMERAL")?;
            options.data_dir = environment.path("KLAMM_DATA_DIR").filter(|_| !options.ephemeral);
        }

        for (list, name) in [
            (&mut options.listen, "KLAMM_LISTEN"),
            (&mut options.advertise, "KLAMM_ADVERTISE"),
            (&mut options.join, "KLAMM_JOIN"),
        ] {
            if list.is_empty() {
                *list = environment.list(name)?;
            }
        }

        options.tls = options.tls || environment.flag("KLAMM_TLS")?;
        if options.users.is_empty() {
            options.users = environment.list("KLAMM_USERS")?;
        }

        let is_server = options.is_for_broker_or_cluster();

        if options.allow.is_empty() {
            let text = environment.text("KLAMM_ALLOW")?.unwrap_or_default();
            options.allow =
                text.split(';').map(str::trim).filter(|rule| !rule.is_empty()).map(str::to_owned).collect();
            // `KLAMM_ALLOW="$A;$B"` asks for ACLs, also if both variables are missing.
            if is_server && options.allow.is_empty() && !text.is_empty() {
                return Err(ConfigError(
                    "KLAMM_ALLOW has no rule, so everything would be allowed: add one, or remove the variable".to_owned(),
                ));
            }
        }

        if options.admin_listen.is_none() {
            options.admin_listen = environment.text("KLAMM_ADMIN_LISTEN")?.map(str::to_owned);
        }
        if options.config.is_none() {
            options.config = environment.path("KLAMM_CONFIG");
        }

        options.log_requests = options.log_requests || environment.flag("KLAMM_LOG_REQUESTS")?;
        if options.log_format.is_none()
            && let Some(text) = environment.text("KLAMM_LOG_FORMAT")?
        {
            let format = LogFormat::from_str(text.trim(), false);
            let format =
                format.map_err(|_| ConfigError::value("KLAMM_LOG_FORMAT", text, "expected text or json"))?;
            options.log_format = Some(format);
        }
        if is_server {
            super::misspelt::refuse(&options, environment)?;
        }
        Ok(options)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::os::unix::ffi::OsStringExt as _;

    use clap::Parser as _;

    use super::*;

    fn options(arguments: &[&str], variables: &[(&str, &str)]) -> Result<Arguments, String> {
        let options = Arguments::try_parse_from(["klamm"].iter().chain(arguments)).unwrap();
        let environment = variables.iter().copied().collect();
        options.with_environment(&environment).map_err(|error| error.0)
    }

    #[test]
    fn reads_booleans_in_their_usual_spellings() {
        for (text, expected) in [
            ("1", true),
            ("TRUE", true),
            (" yes ", true),
            ("0", false),
            ("false", false),
            ("No", false),
            ("", false),
            (" ", false),
        ] {
            assert_eq!(options(&[], &[("KLAMM_EPHEMERAL", text)]).unwrap().ephemeral, expected, "{text:?}");
        }
        let error = options(&[], &[("KLAMM_EPHEMERAL", "/tmp")]).unwrap_err();
        assert_eq!(error, "Invalid value /tmp for configuration KLAMM_EPHEMERAL: expected true or false");
    }

    #[test]
    fn an_empty_variable_is_not_set() {
        let names = [
            "KLAMM_DATA_DIR",
            "KLAMM_EPHEMERAL",
            "KLAMM_LISTEN",
            "KLAMM_ADVERTISE",
            "KLAMM_JOIN",
            "KLAMM_ADMIN_LISTEN",
            "KLAMM_CONFIG",
            "KLAMM_LOG_FORMAT",
        ];
        let empty = options(&[], &names.map(|name| (name, ""))).unwrap();
        assert_eq!(format!("{empty:?}"), format!("{:?}", options(&[], &[]).unwrap()));
    }

    #[test]
    fn a_list_of_empty_rules_is_refused() {
        let empty = [("KLAMM_ALLOW", " ; ")];
        assert!(options(&[], &empty).unwrap_err().contains("has no rule"));
        assert!(options(&["denied"], &empty).is_ok());
        assert_eq!(options(&[], &[("KLAMM_ALLOW", "a: all;")]).unwrap().allow, ["a: all"]);
    }

    #[test]
    fn the_command_line_overrides_variables() {
        let variables = [
            ("KLAMM_DATA_DIR", "/v"),
            ("KLAMM_LISTEN", "A://:1,B://:2"),
            ("KLAMM_LOG_FORMAT", "json"),
            ("KLAMM_CONFIG", "/c"),
        ];
        let all = options(&[], &variables).unwrap();
        assert_eq!((all.data_dir, all.listen.len()), (Some("/v".into()), 2));
        assert_eq!((all.log_format, all.config), (Some(LogFormat::Json), Some("/c".into())));
        let said = ["--ephemeral", "--listen", "C://:3", "--log-format", "text", "--config", "/d"];
        let said = options(&said, &variables).unwrap();
        assert_eq!((said.ephemeral, said.data_dir, said.listen), (true, None, vec!["C://:3".to_owned()]));
        assert_eq!((said.log_format, said.config), (Some(LogFormat::Text), Some("/d".into())));
        let kept = options(&["--data-dir", "/d"], &[("KLAMM_EPHEMERAL", "1")]).unwrap();
        assert_eq!((kept.ephemeral, kept.data_dir), (false, Some("/d".into())));
        let both = options(&[], &[("KLAMM_EPHEMERAL", "1"), ("KLAMM_DATA_DIR", "/v")]).unwrap();
        assert_eq!((both.ephemeral, both.data_dir), (true, None), "an image may set the directory");
        assert!(options(&[], &[("KLAMM_LOG_FORMAT", "xml")]).unwrap_err().contains("expected text or json"));
    }

    #[test]
    fn only_paths_may_be_no_utf8() {
        let bytes = || OsString::from_vec(b"/d\xff".to_vec());
        let environment =
            |name: &str| Environment::from_iter([(OsString::from(name), bytes()), ("PATH".into(), bytes())]);
        let with = |name: &str| Arguments::default().with_environment(&environment(name));
        assert_eq!(with("KLAMM_DATA_DIR").unwrap().data_dir, Some(PathBuf::from(bytes())));
        assert_eq!(with("KLAMM_LISTEN").unwrap_err().0, "the variable KLAMM_LISTEN is not UTF-8");
        assert_eq!(environment("KAFKA_X").keys().unwrap_err().0, "the variable KAFKA_X is not UTF-8");
        assert!(environment("KAFKA_OPTS").keys().unwrap().is_empty());
        assert!(environment("X").texts().is_empty());
    }
}
