//! `cordoned.log.dirs` in a configuration that may have been written for other data directories.

use std::collections::BTreeMap;
use std::path::Path;

const KEY: &str = "cordoned.log.dirs";

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Removes a list that leaves one of the broker's directories open, and returns a warning about it. As in Kafka, such a
/// broker takes new partitions. `--data-dir` replaces the configured directories.
pub(super) fn remove_partial(
    values: &mut BTreeMap<String, String>,
    data_dir: &Path,
    is_from_option: bool,
) -> Option<String> {
    let cordoned: Vec<&str> = items(values.get(KEY)?).collect();
    if cordoned.is_empty() || cordoned.contains(&"*") {
        return None;
    }
    let own = data_dir.display().to_string();
    let configured = values.get("log.dirs").or_else(|| values.get("log.dir")).filter(|_| !is_from_option);
    let open = items(configured.unwrap_or(&own)).find(|directory| !cordoned.contains(directory))?;
    let warning = format!(
        "{KEY} has no effect, as it does not name {open}: set it to * to keep new partitions off this node"
    );
    values.remove(KEY);
    Some(warning)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use clap::Parser as _;

    use crate::cli::{Arguments, Environment};

    #[test]
    fn every_list_starts_and_only_one_of_all_directories_cordons() {
        let cases: [(&str, &str, &[&str], bool); 9] = [
            ("/a", "/a", &[], true),
            ("/a", "/a", &["--ephemeral"], true),
            ("/a,/b", "*", &[], true),
            ("/a,/b", "/b,/a", &[], true),
            ("/a", "/c", &["--data-dir", "/c", "--advertise", "localhost:9092"], true),
            ("/a,/b", "/a", &[], false),
            ("/a,/b", "/b", &[], false),
            ("/a", "/a", &["--data-dir", "/c"], false),
            ("/a", "/typo", &[], false),
        ];
        for (directories, cordoned, more, expected) in cases {
            let (directories, cordoned) =
                (format!("log.dirs={directories}"), format!("cordoned.log.dirs={cordoned}"));
            let arguments = ["klamm", "--override", &directories, "--override", &cordoned];
            let options = Arguments::try_parse_from(arguments.iter().chain(more)).unwrap();
            let settings = options.settings(&Environment::default()).unwrap();
            let warns =
                settings.warnings.iter().any(|text| text.starts_with("cordoned.log.dirs has no effect"));
            let found = (settings.broker.is_cordoned(), warns);
            assert_eq!(found, (expected, !expected), "{directories} {cordoned} {more:?}");
        }
    }
}
