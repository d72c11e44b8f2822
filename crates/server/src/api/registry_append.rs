//! The leader's side of the schema registry's [conditional appends](klamm_registry_server::leader). They need WRITE on
//! `_schemas`, as any Produce request to it does.

use bytes::Bytes;
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::context::RequestContext;
use super::handlers::produce::{BatchSize, count_append, wait_for_isr};
use super::schemas::topic::check_keys;
use crate::node::resolve::{self, TopicRef};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::Offset;
use klamm_log::AppendError;
use klamm_protocol::messages::{ProduceRequest, ProduceResponse};
use klamm_registry::TOPIC;
use klamm_registry_server::leader::{TAG, WriterCommand};
use klamm_security::acl::Operation;
use klamm_storage::WritePurpose;

/// A Produce request that carries a command.
pub(super) struct RegistryAppend {
    topic_id: Uuid,
    timeout_ms: i64,
    field: Bytes,
}

impl RegistryAppend {
    /// `None` for an ordinary request.
    pub(super) fn of(request: &ProduceRequest) -> Option<Self> {
        let field = request.unknown_tagged_fields.get(&TAG.into())?;
        let [topic] = &*request.topic_data else { return None };
        let is_empty = topic
            .partition_data
            .iter()
            .all(|partition| partition.records.as_ref().is_none_or(Bytes::is_empty));
        (request.acks == -1 && is_empty && !topic.topic_id.is_nil()).then(|| Self {
            topic_id: topic.topic_id,
            timeout_ms: request.timeout_ms.into(),
            field: field.clone(),
        })
    }

    pub(super) async fn serve(self, context: &RequestContext) -> ProduceResponse {
        let partition = PartitionProduceResponse::default();
        let partition = match self.take_turn_or_append(context).await {
            Ok(offset) => partition.with_base_offset(offset),
            Err(ApiError { code, message }) => partition
                .with_base_offset(-1)
                .with_error_code(code.code())
                .with_error_message(message.map(StrBytes::from_string)),
        };

        let topic = TopicProduceResponse::default()
            .with_topic_id(self.topic_id)
            .with_partition_responses(vec![partition]);
        ProduceResponse::default().with_responses(vec![topic])
    }

    /// Carries out the command. Returns the log end for a new turn, and the base offset for an append.
    async fn take_turn_or_append(&self, context: &RequestContext) -> Result<Offset, ApiError> {
        let broker = &context.broker;
        let deadline_ms = broker.clock.monotonic_ms() + self.timeout_ms;
        let partition = {
            let image = broker.metadata.image();
            let topic = context.authorized_topic(&image, TopicRef::Id(self.topic_id), Operation::Write)?;
            if &*topic.name != TOPIC {
                return Err(ApiError::with(
                    ErrorCode::InvalidRequest,
                    format!("only {TOPIC} has conditional appends"),
                ));
            }
            resolve::partition(broker, topic, 0)?
        };

        let (writer, command) = WriterCommand::decode(self.field.clone()).ok_or(ErrorCode::InvalidRequest)?;
        let turns = &broker.schemas.turns;
        match command {
            WriterCommand::TakeTurn => {
                // The writer cannot tell a refused append from one that failed halfway.
                partition.may_append_in_sync()?;
                if let Some(refusal) = broker.logs.store().refusal(WritePurpose::Records) {
                    return Err(AppendError::from(refusal).into());
                }
                tokio::select! {
                    biased;
                    () = turns.take(writer) => Ok(partition.offsets().log_end),
                    () = broker.clock.sleep_until(deadline_ms) => Err(ErrorCode::RequestTimedOut.into()),
                    () = broker.stopping.cancelled() => Err(ErrorCode::NotLeaderOrFollower.into()),
                }
            }
            WriterCommand::EndTurn => {
                turns.end(writer);
                Ok(-1)
            }
            WriterCommand::Append { offset, epoch, batch } => {
                let size = BatchSize::of(&batch);
                let pending = check_keys(&batch).and_then(|()| partition.append_at(batch, offset, epoch));
                turns.end(writer);
                count_append(broker, TOPIC, pending.is_ok().then_some(size));
                Ok(wait_for_isr(pending?, &broker.clock, deadline_ms).await?.base_offset)
            }
        }
    }
}
