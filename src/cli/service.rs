//! Checks of the data directory that apply to a systemd service, whose unit may hide or protect it.

use std::path::Path;

use super::Environment;
use klamm_base::platform::{MEMORY_DIRECTORY, Mount};
use klamm_config::key::ConfigError;

/// Directories that systems empty at boot or after some days.
const TEMPORARY: [&str; 3] = ["/tmp", "/var/tmp", MEMORY_DIRECTORY];

/// Checks the data directory if systemd started this process.
///
/// # Errors
/// The service cannot write the directory, or would lose it.
pub(super) fn check_data_dir(directory: &Path, environment: &Environment) -> Result<(), ConfigError> {
    // Children of a service, such as the tests on a CI runner, inherit the variable.
    if environment.text("SYSTEMD_EXEC_PID")? != Some(std::process::id().to_string().as_str()) {
        return Ok(());
    }
    check(directory, Mount::of(directory).as_ref())
}

fn check(directory: &Path, mount: Option<&Mount>) -> Result<(), ConfigError> {
    let data_dir = directory.display();
    if mount.is_some_and(|mount| mount.source.contains("/systemd-private-")) {
        return Err(ConfigError(format!(
            "systemd would delete the data directory {data_dir} when the service stops: set log.dirs to another \
             directory, or PrivateTmp=false in the unit. For temporary data, use --ephemeral"
        )));
    }
    if mount.is_some_and(|mount| mount.is_read_only) {
        return Err(ConfigError(format!(
            "the data directory {data_dir} is read-only for this service: add it to ReadWritePaths= in the unit \
             (systemctl edit), or mount the file system read-write"
        )));
    }
    match TEMPORARY.into_iter().find(|parent| directory.starts_with(parent)) {
        None => Ok(()),
        Some(parent) => Err(ConfigError(format!(
            "the data in {data_dir} may be lost at the next boot, when the system empties {parent}: move the directory, \
             and change log.dirs. For temporary data, use --ephemeral"
        ))),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    fn checked(directory: &str, source: &str, is_read_only: bool) -> Result<(), String> {
        let mount = Mount { source: source.to_owned(), is_read_only };
        check(Path::new(directory), Some(&mount)).map_err(|error| error.0)
    }

    #[test]
    fn a_directory_that_systemd_deletes_or_protects_is_refused() {
        let private = checked("/tmp/logs", "/tmp/systemd-private-1-klamm.service-a/tmp", false);
        assert!(private.unwrap_err().contains("PrivateTmp=false"));
        assert!(checked("/usr/local/kafka", "/usr", true).unwrap_err().contains("ReadWritePaths="));
        assert_eq!(checked("/srv/kafka", "/", false), Ok(()));
    }

    #[test]
    fn only_the_process_of_a_service_may_not_use_a_temporary_directory() {
        let outcome = |pid: u32| {
            let environment = Environment::from_iter([("SYSTEMD_EXEC_PID", pid.to_string())]);
            check_data_dir(Path::new("/dev/shm/logs"), &environment).map_err(|error| error.0)
        };
        assert!(outcome(std::process::id()).unwrap_err().contains("empties /dev/shm"));
        assert_eq!(outcome(std::process::id() + 1), Ok(()));
        assert_eq!(checked("/tmpdata", "/", false), Ok(()));
    }
}
