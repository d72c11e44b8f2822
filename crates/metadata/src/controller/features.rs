//! Feature levels of the cluster.

use super::bootstrap;
use super::configs;
use super::{ControllerDecision, ControllerSettings, DecisionContext};
use crate::command::{FeatureUpdate, UpgradeType};
use crate::image::MetadataImage;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_records::features::{
    ELR_SINCE, ELR_VERSION, FeatureLevels, FeatureRange, KRAFT_VERSION, METADATA_VERSION, supported,
};
use klamm_records::metadata_record::{AbortTransactionRecord, FeatureLevelRecord, NoOpRecord, Record};

/// Levels of `metadata.version` with new records or fields, which a downgrade below them would lose
/// (`MetadataVersion.didMetadataChange`).
const METADATA_CHANGED_AT: [i16; 11] = [7, 8, 11, 13, 14, 15, 17, 23, 30, 32, 33];

/// First records of a new active controller (`ActivationRecordsGenerator`): those of a new cluster if the log is
/// empty; the abort of an open transaction; and the `min.insync.replicas` of this controller's file, if it changed.
pub fn activate(
    image: &MetadataImage,
    in_transaction: bool,
    levels: &FeatureLevels,
    min_isr: Option<i32>,
) -> Vec<Record> {
    let mut records = Vec::new();
    if in_transaction {
        let reason = Some("Controller failover".to_owned());
        records.push(AbortTransactionRecord { reason, ..AbortTransactionRecord::default() }.into());
    }

    if image.metadata_version().is_none() {
        records.extend(bootstrap::records(levels, min_isr));
    } else if image.feature(ELR_VERSION) > 0 {
        let min_isr_records = configs::min_isr_of_files(image, min_isr);
        let elr_resets = configs::elr_resets(image, &min_isr_records);
        records.extend(min_isr_records.into_iter().map(Record::from).chain(elr_resets));
    }
    records
}

/// Changes the levels of features, either all or none. `kraft_version` is the present level, which the quorum stores.
pub fn update(
    context: &DecisionContext<'_>,
    updates: &[FeatureUpdate],
    kraft_version: i16,
    validate_only: bool,
) -> ControllerDecision<Result<(), ApiError>> {
    let metadata_version = match updates.iter().rfind(|update| update.name == METADATA_VERSION) {
        Some(update) => update.level,
        None => context.image.feature(METADATA_VERSION),
    };

    let mut records = Vec::new();
    for update in updates {
        match update_one(context, update, kraft_version, metadata_version) {
            Ok(record) => records.extend(record),
            Err(error) => return ControllerDecision::reply(Err(error)),
        }
    }

    if updates.iter().any(|update| update.name == ELR_VERSION && update.level > 0) {
        let before = configs::records_before_elr(context).into_iter().map(Record::from);
        records = before.chain(records).collect();
    }
    if validate_only {
        records.clear();
    }
    ControllerDecision { records, reply: Ok(()) }
}

/// Validates one update, and returns its record if it needs one. `metadata_version` is the level after the request.
fn update_one(
    context: &DecisionContext<'_>,
    update: &FeatureUpdate,
    kraft_version: i16,
    metadata_version: i16,
) -> Result<Option<Record>, ApiError> {
    let FeatureUpdate { name, level, upgrade_type } = update;
    let refuse = |text: String| Err(ApiError::with(ErrorCode::InvalidUpdateVersion, text));
    let invalid = |why: &str| refuse(format!("Invalid update version {level} for feature {name}. {why}"));
    let current = match name.as_str() {
        KRAFT_VERSION => kraft_version,
        name => context.image.feature(name),
    };

    if *upgrade_type == UpgradeType::Unknown {
        return invalid("The controller does not support the given upgrade type.");
    }
    if *level < 0 {
        return invalid("A feature version cannot be less than 0.");
    }
    if let Some(reason) = not_supported(context, name, *level) {
        return invalid(&reason);
    }

    let is_upgrade = *upgrade_type == UpgradeType::Upgrade;
    if *level < current && is_upgrade {
        return invalid(
            "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.",
        );
    }
    if *level > current && !is_upgrade {
        return invalid("Can't downgrade to a newer version.");
    }

    match name.as_str() {
        METADATA_VERSION => {
            // A downgrade must not pass a level that introduced records or fields.
            let loses_metadata =
                METADATA_CHANGED_AT.iter().any(|&changed_at| *level < changed_at && changed_at <= current);
            if loses_metadata {
                let why = if *upgrade_type == UpgradeType::UnsafeDowngrade {
                    "Unsafe metadata downgrade is not supported in this version."
                } else {
                    "Refusing to perform the requested downgrade because it might delete metadata information."
                };
                return refuse(format!(
                    "Unsupported metadata.version downgrade from {current} to {level}. {why}"
                ));
            }
            Ok(Some(level_record(METADATA_VERSION, *level)))
        }
        KRAFT_VERSION if *level < current => invalid("Can't downgrade the version of this feature."),
        // The quorum has appended the new level before this record, so the response waits for its commit.
        KRAFT_VERSION if is_upgrade => Ok(Some(NoOpRecord::default().into())),
        KRAFT_VERSION => Ok(None),
        ELR_VERSION if *level > 0 && metadata_version < ELR_SINCE => {
            invalid(&format!("it needs {METADATA_VERSION} {ELR_SINCE} or later."))
        }
        // All other features have levels above 0.
        name if supported().iter().all(|range| *range.name != *name) => {
            invalid(&format!("Feature {name} not found."))
        }
        name => Ok(Some(level_record(name, *level))),
    }
}

/// Returns why a node of the cluster does not support this level (`FeatureControlManager.reasonNotSupported`).
fn not_supported(context: &DecisionContext<'_>, name: &str, level: i16) -> Option<String> {
    let DecisionContext { image, settings: ControllerSettings { node_id, features, .. }, .. } = context;
    if let Some(reason) = unsupported_reason(&format!("Local controller {node_id}"), features, name, level) {
        return Some(reason);
    }

    for broker in image.brokers.values() {
        if let Some(reason) =
            unsupported_reason(&format!("Broker {}", broker.id), &broker.features, name, level)
        {
            return Some(reason);
        }
    }

    // Controllers report their features since 3.7.
    let mut others = image.controllers.values().filter(|controller| controller.id != *node_id);
    others.find_map(|controller| {
        unsupported_reason(&format!("Controller {}", controller.id), &controller.features, name, level)
    })
}

/// Returns why a node with these features does not support a level; `None` if it does.
fn unsupported_reason(node: &str, features: &[FeatureRange], name: &str, level: i16) -> Option<String> {
    let range = features.iter().find(|range| &*range.name == name);
    let min = range.map_or(0, |range| range.min);
    let max = range.map_or(0, |range| range.max);

    if (min..=max).contains(&level) {
        None
    } else if max == 0 {
        Some(format!("{node} does not support this feature."))
    } else if min == max {
        Some(format!("{node} only supports versions {min}"))
    } else {
        Some(format!("{node} only supports versions {min}-{max}"))
    }
}

pub(super) fn level_record(name: &str, feature_level: i16) -> Record {
    FeatureLevelRecord { name: name.to_owned(), feature_level, ..FeatureLevelRecord::default() }.into()
}
