//! Refuses URLs where a local directory is expected. The file system takes `s3://bucket` for `./s3:/bucket`, so data
//! that is meant to leave the machine would silently stay on it.

use std::path::Path;

/// Prefixes that other backup tools take without slashes, as in `s3:bucket`.
const STORES: [&str; 7] = ["s3", "gs", "gcs", "az", "azure", "b2", "sftp"];

fn is_store(prefix: &str) -> bool {
    STORES.iter().any(|store| store.eq_ignore_ascii_case(prefix))
}

/// Checks the directory that a command writes its result to. `what` names the option.
///
/// # Errors
/// It is a URL. The message has only the scheme, as the rest may hold a password.
pub fn check(what: &str, path: &Path) -> Result<(), String> {
    let text = path.to_string_lossy();
    // Files of variables and properties keep the quotes.
    let text = text.trim_start_matches(['"', '\'', ' ']);
    if let Some((store, _)) = text.split_once("//").filter(|(store, _)| is_store(store)) {
        return Err(format!(
            "{what} must be the path of a local directory, not a URL without its colon ({store}//…)"
        ));
    }
    let Some((prefix, rest)) = text.split_once(':') else { return Ok(()) };
    let is_digit = |character: char| character.is_ascii_digit();
    let is_store = is_store(prefix);
    let is_time = prefix.ends_with(is_digit) && rest.starts_with(is_digit) && !is_store;
    // A single letter is a drive of Windows.
    if prefix.len() < 2 || prefix.contains('/') || is_time {
        Ok(())
    } else if is_store || rest.starts_with("//") {
        Err(format!("{what} must be the path of a local directory, not a URL ({prefix}://…)"))
    } else if prefix.contains('@') || rest.contains('/') {
        Err(format!(
            "{what} must be the path of a local directory, not HOST:PATH (if it is local, begin it with ./)"
        ))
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
            "S3:secret",
            "s3//secret",
            "S3//secret",
            " s3://secret",
            "127.0.0.1:/secret",
            "me@host:secret",
            "host:secret/x",
            "me@host:/secret",
            "S3:/secret",
            "file:///secret",
            "git+ssh://a:secret@b",
            "\"gs://secret\"",
        ] {
            assert!(check("it", Path::new(url)).is_err_and(|problem| !problem.contains("secret")), "{url}");
        }
        for path in
            ["", "monday", "monday@03:00", "kafka:monday", "./s3://b", "/mnt/s3:/b", "at-03:00/b", "C:/kafka"]
        {
            assert_eq!(check("it", Path::new(path)), Ok(()), "{path}");
        }
    }
}
