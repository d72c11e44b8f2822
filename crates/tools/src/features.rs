//! `kafka-features.sh`: shows and changes the feature levels of a cluster.

use std::collections::BTreeMap;
use std::io::Write as _;

use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{ApiVersionsResponse, UpdateFeaturesRequest};

use super::options::ConnectAny;
use super::{Output, Tool};
use klamm_base::process::streams;
use klamm_base::types::NodeId;
use klamm_client::failure::{Failure, check};
use klamm_client::text;
use klamm_records::features::{RequestedFeatures, levels, release_of};

const METADATA_VERSION: &str = "metadata.version";
const KRAFT_VERSION: &str = "kraft.version";
/// The features in the order in which Kafka lists them.
const FEATURES: [&str; 6] = [
    KRAFT_VERSION,
    "transaction.version",
    "group.version",
    "eligible.leader.replicas.version",
    "share.version",
    "streams.version",
];
/// First `metadata.version` with `kraft.version` 1 (3.9-IV0).
const KRAFT_VERSION_SINCE: i16 = 21;
/// Features that need a `metadata.version`: name, level, and the version.
const DEPENDENCIES: [(&str, i16, i16); 1] = [("eligible.leader.replicas.version", 1, 23)];

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    connect: ConnectAny,
    #[command(subcommand)]
    action: FeaturesSubcommand,
}

#[derive(Debug, clap::Subcommand)]
enum FeaturesSubcommand {
    /// Show the levels of the features
    Describe {
        /// The node to query [default: any]
        #[arg(long, value_name = "ID")]
        node_id: Option<NodeId>,
    },
    /// Upgrade feature levels
    Upgrade(FeatureChange),
    /// Downgrade feature levels
    Downgrade {
        #[command(flatten)]
        change: FeatureChange,
        /// Allow a downgrade that loses metadata
        #[arg(long)]
        r#unsafe: bool,
    },
    /// Disable features (level 0)
    Disable {
        /// The feature; repeatable
        #[arg(long, value_name = "NAME")]
        feature: Vec<String>,
        /// Allow a downgrade that loses metadata
        #[arg(long)]
        r#unsafe: bool,
        /// Validate the change without applying it
        #[arg(long)]
        dry_run: bool,
    },
    /// Print the levels that a release has by default
    VersionMapping {
        /// The release, such as 4.0 or 4.0-IV3 [default: the newest]
        #[arg(long, value_name = "RELEASE")]
        release_version: Option<String>,
    },
    /// Print the dependencies of a feature level
    FeatureDependencies {
        /// The feature and its level; repeatable
        #[arg(long, value_name = "NAME=LEVEL", required = true)]
        feature: Vec<String>,
    },
}

#[derive(Debug, clap::Args)]
struct FeatureChange {
    /// The feature and its new level; repeatable
    #[arg(long, value_name = "NAME=LEVEL", conflicts_with = "release_version")]
    feature: Vec<String>,
    /// The release whose levels all features get, such as 4.0 or 4.0-IV3
    #[arg(long, value_name = "RELEASE")]
    release_version: Option<String>,
    /// The release whose metadata.version the cluster gets; use --release-version
    #[arg(long, value_name = "RELEASE", conflicts_with = "release_version", hide = true)]
    metadata: Option<String>,
    /// Validate the change without applying it
    #[arg(long)]
    dry_run: bool,
}

/// `FeatureUpdate.UpgradeType`.
#[derive(Clone, Copy, Debug)]
enum Direction {
    Upgrade = 1,
    SafeDowngrade = 2,
    UnsafeDowngrade = 3,
}

impl Direction {
    fn down(is_unsafe: bool) -> Self {
        if is_unsafe { Self::UnsafeDowngrade } else { Self::SafeDowngrade }
    }
}

type Levels = BTreeMap<String, i16>;

impl Tool for Options {
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let connect = &self.connect;
        match &self.action {
            FeaturesSubcommand::Describe { node_id } => describe(connect, *node_id, output).await,
            FeaturesSubcommand::Upgrade(change) => {
                let levels = change.levels(false)?;
                update(connect, "upgrade", &levels, Direction::Upgrade, change.dry_run, output).await
            }
            FeaturesSubcommand::Downgrade { change, r#unsafe } => {
                let direction = Direction::down(*r#unsafe);
                let levels = change.levels(true)?;
                update(connect, "downgrade", &levels, direction, change.dry_run, output).await
            }
            FeaturesSubcommand::Disable { feature, r#unsafe, dry_run } => {
                let levels = feature.iter().map(|name| (name.clone(), 0)).collect();
                update(connect, "disable", &levels, Direction::down(*r#unsafe), *dry_run, output).await
            }
            FeaturesSubcommand::VersionMapping { release_version } => {
                print_mapping(release_version.as_deref(), output)
            }
            FeaturesSubcommand::FeatureDependencies { feature } => {
                feature.iter().try_for_each(|feature| print_dependencies(feature, output))
            }
        }
    }
}

/// The levels that a release has by default, and its name as it was given.
fn levels_of(release: Option<&str>) -> Result<(String, Levels), Failure> {
    let requested = RequestedFeatures { release, ..RequestedFeatures::default() };
    let mut levels: Levels = levels(requested).map_err(Failure::Failed)?.into_iter().collect();
    let version = levels[METADATA_VERSION];
    levels.insert(KRAFT_VERSION.to_owned(), i16::from(version >= KRAFT_VERSION_SINCE));
    let release = release.map_or_else(|| release_of(version).unwrap_or_default(), str::to_owned);
    Ok((release, levels))
}

fn parse(feature: &str) -> Result<(String, i16), Failure> {
    let pair =
        feature.split_once('=').and_then(|(name, level)| Some((name.trim(), level.trim().parse().ok()?)));
    let (name, level) = pair.ok_or_else(|| {
        Failure::Usage(format!("--feature {feature}: expected NAME=LEVEL, as in {METADATA_VERSION}=30"))
    })?;
    Ok((name.to_owned(), level))
}

/// Prints the levels that a release has by default.
pub(crate) fn print_mapping(release: Option<&str>, output: Output<'_>) -> Result<(), Failure> {
    let (release, levels) = levels_of(release)?;
    writeln!(output, "{METADATA_VERSION}={} ({release})", levels[METADATA_VERSION])?;
    for name in FEATURES {
        writeln!(output, "{name}={}", levels[name])?;
    }
    Ok(())
}

/// Prints what a feature needs at a level.
pub(crate) fn print_dependencies(feature: &str, output: Output<'_>) -> Result<(), Failure> {
    let (name, level) = parse(feature)?;
    let release = |version| release_of(version).unwrap_or_else(|| format!("UNKNOWN {version}"));
    if name == METADATA_VERSION {
        let release = release_of(level).ok_or_else(|| Failure::Failed(format!("Unknown {name} {level}")))?;
        writeln!(output, "{name}={level} ({release}) has no dependencies.")?;
        return Ok(());
    }
    if !FEATURES.contains(&name.as_str()) {
        return Err(Failure::Failed(format!("Unknown feature: {name}")));
    }
    match DEPENDENCIES.iter().find(|(of, since, _)| *of == name && level >= *since) {
        Some((_, _, version)) => {
            writeln!(output, "{name}={level} requires:")?;
            writeln!(output, "    {METADATA_VERSION}={version} ({})", release(*version))?;
        }
        None => writeln!(output, "{name}={level} has no dependencies.")?,
    }
    Ok(())
}

impl FeatureChange {
    fn levels(&self, includes_zero: bool) -> Result<Levels, Failure> {
        if self.release_version.is_some() {
            let (_, mut levels) = levels_of(self.release_version.as_deref())?;
            levels.retain(|_, level| includes_zero || *level > 0);
            return Ok(levels);
        }
        let mut levels = Levels::new();
        if self.metadata.is_some() {
            let (_, of_release) = levels_of(self.metadata.as_deref())?;
            levels.insert(METADATA_VERSION.to_owned(), of_release[METADATA_VERSION]);
        }
        for feature in &self.feature {
            let (name, level) = parse(feature)?;
            if levels.insert(name.clone(), level).is_some() {
                return Err(Failure::Failed(format!("Feature {name} was specified more than once.")));
            }
        }
        Ok(levels)
    }
}

async fn describe(connect: &ConnectAny, node: Option<NodeId>, output: Output<'_>) -> Result<(), Failure> {
    let cluster = connect.open().await?;
    let request = klamm_client::versions_request();
    let response = match node {
        Some(node) => cluster.ask_node(node, request).await?,
        None => cluster.ask(request).await?,
    };
    check(response.error_code, None)?;
    print_features(&response, output)
}

fn print_features(versions: &ApiVersionsResponse, output: Output<'_>) -> Result<(), Failure> {
    let show = |name: &str, level: i16| match release_of(level) {
        Some(release) if name == METADATA_VERSION => release,
        None if name == METADATA_VERSION => format!("UNKNOWN {level}"),
        _ => level.to_string(),
    };
    let mut features: Vec<_> = versions.supported_features.iter().collect();
    features.sort_by(|left, right| left.name.cmp(&right.name));
    let epoch = match versions.finalized_features_epoch {
        -1 => "-".to_owned(),
        epoch => epoch.to_string(),
    };
    for feature in features {
        let name = feature.name.as_str();
        let finalized = versions.finalized_features.iter().find(|finalized| finalized.name == feature.name);
        writeln!(
            output,
            "Feature: {name:<40}  SupportedMinVersion: {:<15}  SupportedMaxVersion: {:<15}  \
             FinalizedVersionLevel: {:<15}  Epoch: {epoch}",
            show(name, feature.min_version),
            show(name, feature.max_version),
            show(name, finalized.map_or(0, |finalized| finalized.max_version_level)),
        )?;
    }
    Ok(())
}

async fn update(
    connect: &ConnectAny,
    operation: &str,
    levels: &Levels,
    direction: Direction,
    is_dry_run: bool,
    output: Output<'_>,
) -> Result<(), Failure> {
    if levels.is_empty() {
        return Err(Failure::Failed(format!("You must specify at least one feature to {operation}")));
    }

    let cluster = connect.open().await?;
    let updates = levels.iter().map(|(name, level)| {
        FeatureUpdateKey::default()
            .with_feature(text(name))
            .with_max_version_level(*level)
            .with_upgrade_type(direction as i8)
    });
    let request = UpdateFeaturesRequest::default()
        .with_timeout_ms(i32::try_from(cluster.config().request_timeout_ms).unwrap_or(i32::MAX))
        .with_feature_updates(updates.collect())
        .with_validate_only(is_dry_run);
    let response = cluster.ask_controller(request).await?;

    let overall = check(response.error_code, response.error_message.as_deref());
    let mut failures = 0;
    for (name, level) in levels {
        let result = response.results.iter().find(|result| *result.feature == **name);
        let result = match (&overall, result) {
            (Ok(()), Some(result)) => check(result.error_code, result.error_message.as_deref()),
            _ => overall.clone(),
        };
        let level = if operation == "disable" { String::new() } else { format!(" to {level}") };
        if let Err(failure) = result {
            let verb = if is_dry_run { "Can not" } else { "Could not" };
            writeln!(output, "{verb} {operation} {name}{level}. {failure}")?;
            failures += 1;
        } else {
            let verb = if is_dry_run { "can be" } else { "was" };
            writeln!(output, "{name} {verb} {operation}d{level}.")?;
        }
    }

    if failures == 0 {
        return Ok(());
    }
    output.flush()?;
    writeln!(streams::stderr(), "{failures} out of {} operation(s) failed.", levels.len())?;
    Err(Failure::Reported(1))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;

    /// Output of Apache Kafka 4.4.0.
    #[test]
    fn releases_have_levels() {
        let (release, levels) = levels_of(Some("3.9")).unwrap();
        assert_eq!((release.as_str(), levels[METADATA_VERSION]), ("3.9", 21));
        assert_eq!(FEATURES.map(|name| levels[name]), [1, 0, 0, 0, 0, 0]);
        let (release, levels) = levels_of(None).unwrap();
        assert_eq!((release.as_str(), levels[METADATA_VERSION]), ("4.4-IV2", 33));
        assert_eq!(FEATURES.map(|name| levels[name]), [1, 2, 1, 1, 2, 1]);
        assert!(levels_of(Some("17.0")).is_err());
    }

    #[test]
    fn dependencies_are_printed_as_by_kafka() {
        let mut output = Vec::new();
        for feature in ["group.version=1", "eligible.leader.replicas.version=1", "metadata.version=20"] {
            print_dependencies(feature, &mut output).unwrap();
        }
        let expected = "group.version=1 has no dependencies.\n\
                        eligible.leader.replicas.version=1 requires:\n    metadata.version=23 (4.0-IV1)\n\
                        metadata.version=20 (3.8-IV0) has no dependencies.\n";
        assert_eq!(String::from_utf8(output).unwrap(), expected);
        assert!(print_dependencies("nosuch=1", &mut Vec::new()).is_err());
    }
}
