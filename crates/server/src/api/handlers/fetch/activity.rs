//! The console's view of a consumer's fetch: where it begins, its bytes, the partitions with records, and its errors.

use super::FetchReads;
use crate::api::activity::refusals::{ErrorRecorder, RequestSubject};
use crate::api::activity::responses::ErrorSink as _;
use crate::api::activity::trace::RequestTrace;
use crate::api::context::RequestContext;
use crate::api::targets::RequestPart;
use crate::node::activity::OpenClient as _;
use crate::node::fetch_session::{FetchContext, FetchTarget, FetchTopicKey};
use klamm_activity::first_fetches::ConnectionFetches;
use klamm_activity::positions::ReaderId;
use klamm_base::error::ErrorCode;
use klamm_base::types::TopicIdPartition;
use klamm_log::LogOffsets;

/// Keeps the first valid offset that the connection fetches from each partition.
pub(super) fn note_first_fetches(context: &RequestContext, fetch: &FetchContext) {
    let mut fetches = context.connection.first_fetches().lock();
    let fetches = fetches.get_or_insert_with(|| {
        ConnectionFetches::new(ReaderId::of(context.client_id(), &context.client_host()))
    });

    for target in &fetch.targets {
        let Ok(log) = &target.partition else { continue };
        let partition = TopicIdPartition { topic_id: log.topic_id(), partition: target.key.partition };
        if !fetches.wants(partition) {
            continue;
        }

        let offsets = log.offsets();
        let offset = target.requested.fetch_offset;
        if (offsets.log_start..=offsets.log_end).contains(&offset) {
            fetches.add(partition, offset, context.broker.logs.clock().monotonic_ms());
        }
    }
}

/// Counts the bytes that a consumer gets, and records its errors.
pub(super) fn note(context: &RequestContext, fetch: &FetchContext, reads: &FetchReads) {
    if reads.bytes > 0 && !context.is_of_cluster() {
        context.broker.activity.count_consumed(reads.bytes);
    }
    if reads.urgent_results == 0 {
        return;
    }

    let subject = RequestSubject::default();
    let mut errors = ErrorRecorder::new(context, &subject);
    for (target, result) in fetch.targets.iter().zip(&reads.results) {
        let mut message = None;
        if result.error_code == ErrorCode::OffsetOutOfRange.code() {
            forget_first_fetch(context, target);
            message = out_of_range(target);
        }
        errors.add(place(target), result.error_code, message.as_deref());
    }
}

fn forget_first_fetch(context: &RequestContext, target: &FetchTarget) {
    if let Ok(log) = &target.partition
        && let Some(fetches) = &mut *context.connection.first_fetches().lock()
    {
        fetches.forget(TopicIdPartition { topic_id: log.topic_id(), partition: target.key.partition });
    }
}

/// Adds the partitions with records to the request log, and the errors of a follower, which [`note`] does not see.
pub(super) fn trace(trace: &RequestTrace, fetch: &FetchContext, reads: &FetchReads, is_follower: bool) {
    for (target, result) in fetch.targets.iter().zip(&reads.results) {
        if !result.records.is_empty() {
            trace.add_records(place(target));
        }
        if is_follower {
            trace.add_result(place(target), result.error_code);
        }
    }
}

fn place(target: &FetchTarget) -> RequestPart<'_> {
    let place = RequestPart { partition: Some(target.key.partition), ..RequestPart::default() };
    match &target.key.topic {
        FetchTopicKey::Name(name) => RequestPart { topic: Some(name), ..place },
        FetchTopicKey::Id(id) => RequestPart { topic_id: *id, ..place },
    }
}

/// Explains OFFSET_OUT_OF_RANGE.
fn out_of_range(target: &FetchTarget) -> Option<String> {
    let LogOffsets { log_start, high_watermark, .. } = target.partition.as_ref().ok()?.offsets();
    let offset = target.requested.fetch_offset;
    let partition = target.key.partition;
    let cause = if offset < log_start {
        "Those records were deleted."
    } else {
        "The topic may have been created again."
    };
    Some(format!(
        "The consumer asked for offset {offset} of partition {partition}, which starts at {log_start} and ends at \
         {high_watermark}. {cause}"
    ))
}
