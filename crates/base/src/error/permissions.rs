//! Advice for a denied access. Its command changes only a data directory, never a parent or another program's files.

use std::fs;
use std::path::{Path, PathBuf};

use crate::meta_properties::{FILE, store_path};
use crate::process::shell::ShellCommand;
use crate::{directory, platform};

/// The file or directory that keeps klamm from using a path.
struct Obstacle {
    path: PathBuf,
    owner: u32,
    mode: u32,
}

/// State of the data directory.
#[derive(Clone, Copy)]
enum DirectoryState {
    /// It is below a directory that the user cannot enter.
    Unreachable,
    Missing,
    /// It has no data yet, so whatever is in it belongs to others.
    New,
    /// It has data, or does not show what it has.
    Used,
}

/// Describes why `path` is denied, and what to do. `data_dir` is the directory that klamm tries to use, if the caller
/// knows it.
pub(super) fn advice(path: &Path, data_dir: Option<&Path>) -> String {
    let user = platform::user_id();
    let path = resolve(path);
    let data_dir = data_dir.map(resolve).or_else(|| enclosing_data_dir(&path));

    let nearest = path.ancestors().find(|ancestor| ancestor.exists());
    let obstacle = nearest.and_then(denied).or_else(|| denied_within(data_dir.as_deref()?));
    let Some(obstacle) = obstacle else {
        return format!(
            "its owner and mode allow user {user} to use it: check security policies such as SELinux, the options of \
             the mount, and file attributes"
        );
    };

    let remedy = match data_dir.as_deref().and_then(Path::to_str) {
        Some(data_dir) => remedy(data_dir, state(Path::new(data_dir)), obstacle.owner, user),
        None => "run klamm as a user who has access".to_owned(),
    };
    format!(
        "{} belongs to user {} with mode {:o}, and klamm runs as user {user}; {remedy}",
        obstacle.path.display(),
        obstacle.owner,
        obstacle.mode
    )
}

/// `owner` is that of the obstacle.
fn remedy(data_dir: &str, state: DirectoryState, owner: u32, user: u32) -> String {
    let set_mode = |start| ShellCommand::new(start).argument(data_dir);
    let set_owner = |start| ShellCommand::new(start).argument(user).argument(data_dir);
    match state {
        DirectoryState::Unreachable => "choose a directory that this user can reach".to_owned(),
        DirectoryState::Missing => {
            format!(
                "choose another directory, or create this one: `{}`",
                set_owner("sudo install -d -m 700 -o")
            )
        }
        DirectoryState::New if owner == user => format!("correct the mode: `{}`", set_mode("chmod u+rwx")),
        DirectoryState::Used if owner == user => {
            format!("correct the mode: `{}`", set_mode("chmod -R u+rwX"))
        }
        DirectoryState::New => {
            format!("choose another directory, or take this one: `{}`", set_owner("sudo chown"))
        }
        DirectoryState::Used => format!(
            "run klamm as the owner or, if the directory is only klamm's, take it: `{}`",
            set_owner("sudo chown -R")
        ),
    }
}

/// Returns an absolute path without links, as `chown -R` would change only the link. Its end may be missing.
fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    for ancestor in path.ancestors() {
        if let Ok(mut resolved) = fs::canonicalize(ancestor)
            && let Ok(rest) = path.strip_prefix(ancestor)
        {
            resolved.extend(rest);
            return resolved;
        }
    }
    path
}

/// Kafka's directories have the file too, but no store.
fn enclosing_data_dir(path: &Path) -> Option<PathBuf> {
    let found =
        path.ancestors().find(|ancestor| ancestor.join(FILE).exists() && store_path(ancestor).is_dir());
    found.map(Path::to_owned)
}

fn state(data_dir: &Path) -> DirectoryState {
    match data_dir.try_exists() {
        Err(_) => DirectoryState::Unreachable,
        Ok(false) => DirectoryState::Missing,
        Ok(true) if data_dir.join(FILE).try_exists().is_ok_and(|has_data| !has_data) => DirectoryState::New,
        Ok(true) => DirectoryState::Used,
    }
}

fn denied(path: &Path) -> Option<Obstacle> {
    let metadata = fs::metadata(path).ok()?;
    platform::is_use_denied(path, metadata.is_dir()).then(|| Obstacle {
        path: path.to_owned(),
        owner: platform::owner(&metadata),
        mode: platform::mode(&metadata),
    })
}

/// Searches a tree, as an error may name only its top.
fn denied_within(path: &Path) -> Option<Obstacle> {
    if let Some(obstacle) = denied(path) {
        return Some(obstacle);
    }
    if path.is_symlink() {
        return None;
    }
    directory::content(path).ok()?.iter().find_map(|name| denied_within(&path.join(name)))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn each_state_has_a_complete_command() {
        for (state, owner, command) in [
            (DirectoryState::Missing, 0, "sudo install -d -m 700 -o 7"),
            (DirectoryState::Missing, 7, "sudo install -d -m 700 -o 7"),
            (DirectoryState::New, 0, "sudo chown 7"),
            (DirectoryState::New, 7, "chmod u+rwx"),
            (DirectoryState::Used, 0, "sudo chown -R 7"),
            (DirectoryState::Used, 7, "chmod -R u+rwX"),
        ] {
            let text = remedy("/srv/jo's data", state, owner, 7);
            assert!(text.ends_with(&format!(r"`{command} '/srv/jo'\''s data'`")), "{text}");
        }
        assert!(!remedy("/root/data", DirectoryState::Unreachable, 0, 7).contains('`'));
    }

    #[test]
    fn only_a_directory_with_a_store_is_taken_for_klamms() {
        let parent = tempfile::tempdir().unwrap();
        let data_dir = parent.path().join("data");
        let file = data_dir.join("orders-0/0.log");
        fs::create_dir(&data_dir).unwrap();
        fs::write(data_dir.join(FILE), "").unwrap();
        assert_eq!(enclosing_data_dir(&file), None);

        fs::create_dir(store_path(&data_dir)).unwrap();
        assert_eq!(enclosing_data_dir(&file), Some(data_dir));
    }
}
