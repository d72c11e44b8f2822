//! Refuses URLs where a local directory is expected. The file system takes `s3://bucket` for `./s3:/bucket`, so data
//! that is meant to leave the machine would silently stay on it.

use std::path::Path;

/// Prefixes that other backup tools take without slashes, as in `s3:bucket`.
const STORES: [&str; 7] = ["s3", "gs", "gcs", "az", "azure", "b2", "sftp"];

/// Checks the directory that a command writes its result to. `what` names the option.
///
/// # Errors
/// It is a URL. The message has only the scheme, as the rest may hold a password.
pub fn check(what: &str, path: &Path) -> Result<(), String> {
    let text = path.to_string_lossy();
    // Files of variables and properties keep the quotes.
    let Some((scheme, rest)) = text.trim_start_matches(['"', '\'']).split_once(':') else { return Ok(()) };
    // `user@host:/path`, as for scp.
    if scheme.contains('@') && !scheme.contains('/') && rest.starts_with(['/', '~']) {
        return Err(format!("{what} must be the path of a local directory, not of one on another host"));
    }
    // A single letter is a drive of Windows.
    let is_scheme = scheme.len() > 1
        && scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
    if is_scheme && (rest.starts_with('/') || STORES.contains(&scheme)) {
        Err(format!("{what} must be the path of a local directory, not a URL ({scheme}://…)"))
    } else {
        Ok(())
    }
}

/// Like [`check`], but accepts a directory that exists: earlier releases created such ones, and they hold data.
///
/// # Errors
/// It is a URL, and no directory.
pub fn check_unless_present(what: &str, path: &Path) -> Result<(), String> {
    check(what, path).or_else(|problem| if path.is_dir() { Ok(()) } else { Err(problem) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_told_from_paths_with_colons() {
        for url in [
            "s3://secret",
            "s3:secret/x",
            "me@host:/secret",
            "S3:/secret",
            "file:///secret",
            "git+ssh://a:secret@b",
            "\"gs://secret\"",
        ] {
            assert!(check("it", Path::new(url)).is_err_and(|problem| !problem.contains("secret")), "{url}");
        }
        for path in ["", "monday", "monday@03:00", "./s3://b", "/mnt/s3:/b", "at-03:00/b", "C:/kafka"] {
            assert_eq!(check("it", Path::new(path)), Ok(()), "{path}");
        }
    }
}
