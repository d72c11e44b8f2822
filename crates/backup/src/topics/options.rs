//! The options of `klamm restore --topic`.

use std::collections::BTreeSet;

use klamm_client::failure::Failure;
use klamm_command::Connect;
use klamm_metadata::image::may_be_tiered;

/// The topics to restore, and their cluster.
#[derive(Debug, clap::Args)]
pub struct TopicOptions {
    /// Restore only the topic with exactly this name, into a running cluster; repeatable
    #[arg(long, value_name = "NAME", value_delimiter = ',', requires = "backup")]
    topic: Vec<String>,
    /// Restore the topic under this name; one for each --topic
    #[arg(long = "as", value_name = "NAME", value_delimiter = ',', requires = "topic")]
    new_names: Vec<String>,
    /// If the topic exists, add the restored records behind those that it has
    #[arg(long, requires = "topic")]
    pub(super) append: bool,
    /// Restore the topic although some of its groups have members. Their positions are not restored
    #[arg(long, requires = "topic")]
    pub(super) skip_active_groups: bool,
    /// Restore the topic although the backup or tiered storage lacks some of its records
    #[arg(long, requires = "topic")]
    pub(super) allow_incomplete: bool,
    #[command(flatten)]
    pub(crate) connect: Connect,
}

/// Names of a topic in the backup and in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicNames {
    pub saved: String,
    pub target: String,
}

impl TopicOptions {
    /// The options of a whole cluster's restore conflict with each of these. Clap waives a requirement of `--topic` beside an
    /// option that excludes it.
    pub const IDS: [&str; 7] = [
        "topic",
        "new_names",
        "append",
        "skip_active_groups",
        "allow_incomplete",
        "bootstrap_server",
        "command_config",
    ];

    /// False for the restore of a whole cluster.
    pub fn has_topics(&self) -> bool {
        !self.topic.is_empty()
    }

    pub(crate) fn names(&self) -> Result<Vec<TopicNames>, Failure> {
        let targets = if self.new_names.is_empty() { &self.topic } else { &self.new_names };
        if targets.len() != self.topic.len() {
            return Err(Failure::Usage("--as needs one name for each --topic".to_owned()));
        }

        let mut seen = BTreeSet::new();
        let mut names = Vec::new();
        for (saved, target) in self.topic.iter().zip(targets) {
            if !seen.insert(target) {
                return Err(Failure::Usage(format!("topic {target} is named twice")));
            }
            if !may_be_tiered(target) {
                return Err(Failure::Usage(format!(
                    "{target} holds the cluster's own state, which only a restore of the whole cluster brings back"
                )));
            }
            names.push(TopicNames { saved: saved.clone(), target: target.clone() });
        }
        Ok(names)
    }
}
