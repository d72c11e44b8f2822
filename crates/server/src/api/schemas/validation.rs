//! Checks produced records against the schemas of their topic's subjects.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::node::BrokerHandles;
use klamm_base::error::ErrorCode;
use klamm_config::schemas::SchemaValidation;
use klamm_log::AppendError;
use klamm_protocol::batch::{BatchError, BatchView, RecordRef, Records};
use klamm_registry::{Part, Registry, Strategy, TOPIC, Validation, Violation};
use klamm_registry_server::Unavailable;

/// Maximum wait for this node's copy of the registry, well below the clients' request timeout.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for which a batch may hold a thread, and as much again for each MiB. Other topics wait for these threads.
const BATCH_TIME: Duration = Duration::from_secs(2);
/// Number of invalid records that a response names.
const ERRORS_MAX: usize = 100;

/// Result of catching up with `_schemas`. The batches of a request share it, so that the request waits at most once.
#[derive(Default)]
pub(in crate::api) struct CatchUp(Option<Result<Arc<Registry>, Unavailable>>);

/// True if the batch is valid and that is cheap to see: no schema is parsed, and nothing is awaited. Otherwise
/// [`check`] decides.
pub(in crate::api) fn passes_now(
    broker: &BrokerHandles,
    topic: &str,
    validation: &SchemaValidation,
    batch: &Bytes,
) -> bool {
    let mut parts = validation.key.iter().chain(&validation.value);
    parts.all(|part| !part.payload && part.strategy.parse() == Ok(Strategy::TopicName))
        && (broker.schemas.server().and_then(|server| server.snapshot()))
            .is_some_and(|registry| check_batch(&registry, topic, validation, batch, || false).0.is_ok())
}

/// Checks a batch on a blocking thread. A schema counts as unknown only after this node has caught up with `_schemas`.
///
/// # Errors
/// INVALID_RECORD; the retriable LEADER_NOT_AVAILABLE while `_schemas` cannot be read, and REQUEST_TIMED_OUT after
/// [`BATCH_TIME`].
pub(in crate::api) async fn check(
    broker: &BrokerHandles,
    topic: &Arc<str>,
    validation: &Arc<SchemaValidation>,
    batch: &Bytes,
    catch_up: &mut CatchUp,
) -> Result<(), AppendError> {
    let unavailable = |is_temporary, reason: &dyn std::fmt::Display| {
        let code = if is_temporary { ErrorCode::LeaderNotAvailable } else { ErrorCode::InvalidRecord };
        AppendError::with(code, format!("Cannot validate the schemas of topic {topic}: {reason}"))
    };
    let against = async |registry: Arc<Registry>| {
        let permit = Arc::clone(&broker.schema_checks).acquire_owned().await;
        let (topic, validation, batch) = (Arc::clone(topic), Arc::clone(validation), batch.clone());
        let checked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let mebibytes = u32::try_from(batch.len() >> 20).unwrap_or(u32::MAX);
            let deadline = Instant::now() + BATCH_TIME * mebibytes.saturating_add(1);
            check_batch(&registry, &topic, &validation, &batch, || Instant::now() > deadline)
        });
        checked.await.map_err(|error| unavailable(false, &error))
    };
    let server = broker.schemas.server().ok_or_else(|| unavailable(true, &"the broker is starting."))?;
    if let Some(registry) = server.snapshot()
        && let (checked, Lookup::Found) = against(registry).await?
    {
        return checked;
    }
    let registry = if let Some(earlier) = &catch_up.0 {
        earlier.clone()
    } else if broker.metadata.image().topics.get(TOPIC).is_some_and(|topic| topic.has_offline_partition()) {
        // Waiting would keep the request's memory from the producers of other topics.
        return Err(unavailable(true, &format_args!("topic {TOPIC} has no leader.")));
    } else {
        catch_up.0.insert(server.caught_up(CATCH_UP_TIMEOUT).await).clone()
    };
    against(registry.map_err(|error| unavailable(error.is_temporary, &error))?).await?.0
}

/// Whether a newer state of the registry could change a result.
#[derive(Debug, PartialEq, Eq)]
enum Lookup {
    Found,
    Missed,
}

fn check_batch(
    registry: &Registry,
    topic: &str,
    validation: &SchemaValidation,
    batch: &Bytes,
    is_late: impl Fn() -> bool,
) -> (Result<(), AppendError>, Lookup) {
    let mut lookup = Lookup::Found;
    let mut check = || {
        let mut validators = Vec::new();
        for (part, settings) in [(Part::Key, &validation.key), (Part::Value, &validation.value)] {
            let Some(settings) = settings else { continue };
            let strategy = settings.strategy.parse();
            let strategy =
                strategy.map_err(|text: String| AppendError::with(ErrorCode::InvalidRecord, text))?;
            let (context, payload) = (validation.context.as_str(), settings.payload);
            validators
                .push((part, registry.validator(Validation { topic, context, part, strategy, payload })));
        }
        let Some(records) = readable(batch)? else { return Ok(()) };
        let mut is_cut_short = false;
        let checked = rejection(batch, &records, |record| {
            is_cut_short = is_cut_short || is_late();
            if is_cut_short {
                return Ok(());
            }
            validators.iter_mut().try_for_each(|(part, validator)| {
                let bytes = if *part == Part::Key { record.key } else { record.value };
                validator.check(bytes, record.last_header(part.header())).map_err(|violation| {
                    if matches!(violation, Violation::Unregistered(_)) {
                        lookup = Lookup::Missed;
                    }
                    violation.to_string()
                })
            })
        });
        checked?;
        if is_cut_short {
            let text = format!(
                "Validating the batch for topic {topic} takes too long. Send smaller batches, or simplify the schema."
            );
            return Err(AppendError::with(ErrorCode::RequestTimedOut, text));
        }
        Ok(())
    };
    (check(), lookup)
}

/// Returns the records of a batch; `None` for a malformed or corrupt one, which the log rejects with Kafka's error.
pub(super) fn readable(batch: &Bytes) -> Result<Option<Records>, AppendError> {
    let Ok(view) = BatchView::first(batch) else { return Ok(None) };
    match view.records() {
        Ok(records) => Ok(Some(records)),
        Err(_) if !view.crc_matches() => Ok(None),
        Err(error) => Err(unreadable(&error)),
    }
}

fn unreadable(error: &BatchError) -> AppendError {
    AppendError::with(ErrorCode::InvalidRecord, format!("The records are invalid: {error}"))
}

/// Rejects a batch if `check` rejects one of its records. A corrupt batch is left to the log, whose error is retriable.
pub(super) fn rejection(
    batch: &Bytes,
    records: &Records,
    mut check: impl FnMut(RecordRef<'_>) -> Result<(), String>,
) -> Result<(), AppendError> {
    let checked = records.borrowed().map(|record| check(record.map_err(|error| error.to_string())?));
    let errors = (0..).zip(checked).filter_map(|(index, checked)| Some((index, checked.err()?)));
    let record_errors: Vec<(i32, String)> = errors.take(ERRORS_MAX).collect();
    match record_errors.first() {
        Some((index, text)) if BatchView::first(batch).is_ok_and(|view| view.crc_matches()) => {
            let error =
                AppendError::with(ErrorCode::InvalidRecord, format!("Record {index} of the batch: {text}"));
            Err(AppendError { record_errors, ..error })
        }
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_config::schemas::PartValidation;
    use klamm_protocol::batch::BatchBuilder;
    use klamm_registry::{Level, Settings};

    #[test]
    fn a_batch_whose_time_is_up_is_not_accepted_unchecked() {
        let [cluster_id, version, commit_id] = Default::default();
        let registry = Registry::new(Settings {
            cluster_id,
            version,
            commit_id,
            level: Level::default(),
            record_bytes: 0,
        });
        let value = Some(PartValidation { strategy: "TopicNameStrategy".into(), payload: true });
        let validation = SchemaValidation { context: ".".into(), key: None, value };
        let batch = BatchBuilder::new().record(0, None, Some(b"no id")).build();
        for (is_late, code) in [(false, ErrorCode::InvalidRecord), (true, ErrorCode::RequestTimedOut)] {
            let (checked, _) = check_batch(&registry, "t", &validation, &batch, || is_late);
            assert_eq!(checked.map_err(|error| error.code), Err(code));
        }
    }
}
