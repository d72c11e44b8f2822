//! Error codes in responses.

use super::Explanation;
use crate::text::{self, SENTENCES_BYTES_MAX, sentence, truncated};
use klamm_base::error::{self, ErrorCode};
use klamm_base::process::shell::ShellCommand;

/// Codes that are steps of the protocol: clients continue automatically.
const ROUTINE: [ErrorCode; 24] = [
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::LeaderNotAvailable,
    ErrorCode::ReplicaNotAvailable,
    ErrorCode::FencedLeaderEpoch,
    ErrorCode::UnknownLeaderEpoch,
    ErrorCode::OffsetNotAvailable,
    ErrorCode::InconsistentTopicId,
    ErrorCode::NotCoordinator,
    ErrorCode::CoordinatorLoadInProgress,
    ErrorCode::NotController,
    ErrorCode::MemberIdRequired,
    ErrorCode::RebalanceInProgress,
    ErrorCode::StaleMemberEpoch,
    ErrorCode::UnstableOffsetCommit,
    ErrorCode::ConcurrentTransactions,
    ErrorCode::OperationNotAttempted,
    ErrorCode::DuplicateSequenceNumber,
    ErrorCode::FetchSessionIdNotFound,
    ErrorCode::InvalidFetchSessionEpoch,
    ErrorCode::FetchSessionTopicIdError,
    ErrorCode::ShareSessionNotFound,
    ErrorCode::InvalidShareSessionEpoch,
    ErrorCode::ElectionNotNeeded,
    ErrorCode::UnknownSubscriptionId,
];

/// True if the code is no refusal in this API.
pub fn is_routine(api: &str, code: ErrorCode) -> bool {
    // Admin clients ask for one type of group after the other.
    ROUTINE.contains(&code)
        || (code == ErrorCode::GroupIdNotFound && (api.contains("Describe") || api == "OffsetFetch"))
        || (code == ErrorCode::UnknownMemberId && api == "LeaveGroup")
        // This is how tools find out whether a cluster has ACLs.
        || (code == ErrorCode::SecurityDisabled && api == "DescribeAcls")
}

/// True for the codes of a missing ACL.
pub fn is_denial(code: ErrorCode) -> bool {
    [
        ErrorCode::TopicAuthorizationFailed,
        ErrorCode::GroupAuthorizationFailed,
        ErrorCode::ClusterAuthorizationFailed,
        ErrorCode::TransactionalIdAuthorizationFailed,
        ErrorCode::DelegationTokenAuthorizationFailed,
    ]
    .contains(&code)
}

/// Error in a response, with the facts that explain it.
#[derive(Clone, Debug)]
pub struct Failed<'a> {
    pub api: &'a str,
    pub code: ErrorCode,
    /// Message for the client.
    pub message: Option<&'a str>,
    pub topic: Option<&'a str>,
    pub transactional_id: Option<&'a str>,
    /// Session or transaction timeout in the request.
    pub timeout_ms: i32,
    /// Address of this broker for commands.
    pub server: &'a str,
    /// Number of partitions of the topic; `None` if it does not exist.
    pub partitions: Option<i32>,
    /// True if the topic sets `max.message.bytes` itself.
    pub has_own_size_limit: bool,
    pub creates_topics: bool,
    pub session_timeouts_ms: (i32, i32),
    pub transaction_timeout_ms_max: i32,
}

/// Explains an error: by the broker's message or Kafka's sentence, unless more is known.
pub fn explain(failed: &Failed<'_>) -> Explanation {
    let error = error::name(failed.code);
    let mut explanation =
        Explanation { error, cause: failed.redacted_message(), fix: String::new(), is_fix_private: false };
    if failed.code == ErrorCode::IllegalSaslState {
        "The client tried to log in with SASL, which this connection does not expect."
            .clone_into(&mut explanation.cause);
    }
    failed.about_topics(&mut explanation);
    failed.about_groups(&mut explanation);
    failed.about_transactions(&mut explanation);
    if let Some((_, fix)) = FIXES.iter().find(|(code, _)| *code == failed.code && explanation.fix.is_empty())
    {
        (*fix).clone_into(&mut explanation.fix);
    }
    explanation
}

impl Failed<'_> {
    /// The message, without the parts that may quote a secret.
    fn redacted_message(&self) -> String {
        let Some(message) = self.message.filter(|message| !message.is_empty()) else {
            return error::sentence(self.code).to_owned();
        };
        let message = truncated(message, SENTENCES_BYTES_MAX);
        let is_secret = |word: &&str| message.to_ascii_lowercase().contains(word);
        if self.api.contains("Configs")
            && ["password", "secret", "jaas", ".key", "certificate"].iter().any(is_secret)
        {
            return "The configuration is invalid. The client got the reason, which may quote a secret."
                .to_owned();
        }
        sentence(&message)
    }

    fn set_config(&self, setting: &str) -> String {
        let command = ShellCommand::new("klamm configs")
            .option("--bootstrap-server", self.server)
            .literal("--alter")
            .option("--topic", text::name(self.topic.unwrap_or_default()))
            .option("--add-config", setting);
        format!("`{command}`")
    }

    /// Size of a batch in the message.
    fn batch_bytes(&self) -> Option<u32> {
        self.message?.split_once(" bytes")?.0.rsplit(' ').next()?.parse().ok()
    }

    fn about_topics(&self, explanation: &mut Explanation) {
        let Explanation { error, cause, fix, is_fix_private } = explanation;
        let Some(topic) = self.topic.map(text::name) else { return };
        let size = || {
            self.batch_bytes()
                .map_or("BYTES".to_owned(), |bytes| u64::from(bytes).next_power_of_two().to_string())
        };

        match (*error, self.partitions) {
            ("UNKNOWN_TOPIC_OR_PARTITION", None) => {
                *cause = format!("The topic {topic} does not exist.");
                let why = match (self.api, self.creates_topics) {
                    ("Metadata", true) => {
                        " This client does not ask for automatic creation (`allow.auto.create.topics`), or that failed."
                    }
                    ("Metadata", false) => {
                        " The broker does not create topics on first use (`auto.create.topics.enable`)."
                    }
                    _ => "",
                };
                let create = ShellCommand::new("klamm topics")
                    .option("--bootstrap-server", self.server)
                    .literal("--create")
                    .option("--topic", &topic);
                *fix = format!("Correct the name, or create the topic: `{create}`.{why}");
            }
            ("UNKNOWN_TOPIC_OR_PARTITION", Some(count)) => {
                *cause = format!(
                    "The topic {topic} has no such partition on this broker. Its partitions are 0 to {}.",
                    count - 1
                );
                *fix = "Correct the client's partition number. For a moment after a topic is created, this is normal.".into();
            }
            ("MESSAGE_TOO_LARGE", _) => {
                let source = match self.has_own_size_limit {
                    true => "the topic's `max.message.bytes`",
                    false => "the broker's `message.max.bytes`",
                };
                let command = self.set_config(&format!("max.message.bytes={}", size()));
                *fix = format!(
                    "The limit is {source}. Compress or split the records, or raise it for the topic: {command}."
                );
                *is_fix_private = true;
            }
            ("RECORD_LIST_TOO_LARGE", _) => {
                let command = self.set_config(&format!("segment.bytes={}", size()));
                *fix = format!("Lower `batch.size` in the producer, or raise the segment size: {command}.");
            }
            ("INVALID_RECORD", _) if cause.contains("without key") => {
                // No command: without compaction, retention deletes the last record of each old key.
                *fix = "Give every record a key, or send those without one to a topic that is not compacted."
                    .into();
            }
            ("INVALID_RECORD", _) if cause.contains("schema") || cause.contains("subject") => {
                *fix = "The topic validates schemas. Serialize the records with a schema of its subject in this cluster's \
                        registry."
                    .into();
            }
            _ => {}
        }
    }

    fn about_groups(&self, explanation: &mut Explanation) {
        let Explanation { error, cause, fix, is_fix_private } = explanation;
        match *error {
            "INVALID_SESSION_TIMEOUT" => {
                let (min, max) = self.session_timeouts_ms;
                *cause = format!(
                    "The session timeout of {} ms is outside the range that the broker allows.",
                    self.timeout_ms
                );
                *fix = format!(
                    "Set `session.timeout.ms` in the consumer between {min} (`group.min.session.timeout.ms`) and {max} \
                     (`group.max.session.timeout.ms`)."
                );
                *is_fix_private = true;
            }
            "UNKNOWN_MEMBER_ID" | "ILLEGAL_GENERATION" | "FENCED_MEMBER_EPOCH" => {
                let lost = if self.api.contains("Commit") { " Its offsets were not committed." } else { "" };
                *cause = format!(
                    "The client is not a current member: the group has members, and went on without it.{lost}"
                );
                *fix = "The group's events show why it was removed. If processing is slow, raise `max.poll.interval.ms` or \
                        lower `max.poll.records`. To set offsets from outside the group, which skips or repeats records, \
                        stop its consumers first."
                    .into();
            }
            "GROUP_MAX_SIZE_REACHED" => {
                let kind =
                    self.api.strip_suffix("GroupHeartbeat").map(|kind| format!("{}.", kind.to_lowercase()));
                *fix = format!(
                    "Run fewer members, or raise `group.{}max.size` on the brokers.",
                    kind.unwrap_or_default()
                );
            }
            _ => {}
        }
    }

    fn about_transactions(&self, explanation: &mut Explanation) {
        let Explanation { error, cause, fix, is_fix_private } = explanation;
        match (*error, self.transactional_id) {
            ("INVALID_TRANSACTION_TIMEOUT", _) => {
                *cause = format!(
                    "The transaction timeout of {} ms is outside the range that the broker allows.",
                    self.timeout_ms
                );
                *fix = format!(
                    "Set `transaction.timeout.ms` in the producer between 1 and {}, or raise `transaction.max.timeout.ms` on \
                     the brokers.",
                    self.transaction_timeout_ms_max
                );
                *is_fix_private = true;
            }
            ("PRODUCER_FENCED" | "INVALID_PRODUCER_EPOCH", Some(id)) => {
                *cause = format!(
                    "The producer is fenced: another one has started with the transactional id {}, or its transaction timed out.",
                    text::name(id)
                );
            }
            _ => {}
        }
    }
}

const FENCED: &str = "Give each running producer its own `transactional.id`, and commit within `transaction.timeout.ms`. \
                      A fenced producer has to be closed and created again.";
const REPLICAS: &str = "Restart the brokers whose replicas are out of sync. The topic needs a replication factor of at least \
                        `min.insync.replicas`; with a lower minimum, a failure can lose acknowledged records.";
const MEMBERS: &str = "The group is in use. Stop its members first, if it is meant to lose its committed offsets: they \
                       will then skip or repeat records.";
const INSTANCE: &str = "Give each running consumer its own `group.instance.id`.";

/// Fixes that depend on nothing but the code.
const FIXES: &[(ErrorCode, &str)] = &[
    (ErrorCode::NotEnoughReplicas, REPLICAS),
    (ErrorCode::NotEnoughReplicasAfterAppend, REPLICAS),
    (ErrorCode::ProducerFenced, FENCED),
    (ErrorCode::InvalidProducerEpoch, FENCED),
    (ErrorCode::FencedInstanceId, INSTANCE),
    (ErrorCode::UnreleasedInstanceId, INSTANCE),
    (
        ErrorCode::InvalidTimestamp,
        "Check the producer's clock, and that timestamps are in milliseconds. The topic's \
         `message.timestamp.before.max.ms` and `message.timestamp.after.max.ms` set the range; retention may delete \
         records with old timestamps at once.",
    ),
    (
        ErrorCode::OutOfOrderSequenceNumber,
        "An earlier batch of this producer was refused or lost; look for its refusal. Producers resend in order by \
         themselves. If it lasts, restart the producer, and send its unacknowledged records again.",
    ),
    (
        ErrorCode::OffsetOutOfRange,
        "The consumer continues as its `auto.offset.reset` says. If retention deleted records that it had not read, raise \
         the topic's `retention.ms` or `retention.bytes`.",
    ),
    (
        ErrorCode::KafkaStorageError,
        "Free disk space on this broker, or repair its disk. Its log has the details. Do not delete files in its data \
         directory: that loses records.",
    ),
    (
        ErrorCode::CorruptMessage,
        "The batch was corrupted in transit, or the client library encodes it wrongly. Update the library.",
    ),
    (
        ErrorCode::UnknownTopicId,
        "The topic was deleted. Clients notice when they refresh their metadata; otherwise restart them.",
    ),
    (
        ErrorCode::InvalidTopicException,
        "Use a name of at most 249 letters, digits, dots, underscores and hyphens, and do not write to internal topics.",
    ),
    (ErrorCode::InvalidRequiredAcks, "Set `acks` in the producer to 0, 1 or all."),
    (
        ErrorCode::UnsupportedCompressionType,
        "Update the client, or choose another `compression.type` than zstd.",
    ),
    (
        ErrorCode::InvalidReplicationFactor,
        "Choose a replication factor between 1 and the number of running brokers.",
    ),
    (ErrorCode::TopicAlreadyExists, "Nothing, if the client only makes sure that the topic exists."),
    (
        ErrorCode::InconsistentGroupProtocol,
        "Give all members a common `partition.assignment.strategy`, and give each kind of application its own `group.id`. \
         A new group has no committed offsets, so it starts where `auto.offset.reset` says.",
    ),
    (
        ErrorCode::UnsupportedAssignor,
        "Set `group.remote.assignor` to one of the broker's `group.consumer.assignors`, or remove it.",
    ),
    (ErrorCode::InvalidGroupId, "Set `group.id` in the consumer."),
    (ErrorCode::NonEmptyGroup, MEMBERS),
    (ErrorCode::GroupSubscribedToTopic, MEMBERS),
    (
        ErrorCode::OffsetMetadataTooLarge,
        "Commit less metadata, or raise `offset.metadata.max.bytes` on the brokers.",
    ),
    (
        ErrorCode::CoordinatorNotAvailable,
        "Clients retry. If this lasts, start the brokers that are down, and check that there are as many as \
         `offsets.topic.replication.factor` and `transaction.state.log.replication.factor` ask for.",
    ),
    (
        ErrorCode::InvalidTxnState,
        "Abort the transaction and repeat its work in a new one. It may have exceeded `transaction.timeout.ms`.",
    ),
    (ErrorCode::TransactionAbortable, "Abort the transaction and repeat its work in a new one."),
    (
        ErrorCode::InvalidProducerIdMapping,
        "Create the producer again. Its transactional id was unused for longer than `transactional.id.expiration.ms`, or \
         another producer has it, which is then fenced and loses its open transaction.",
    ),
    (
        ErrorCode::InvalidRecordState,
        "Acknowledge records before their lock expires, or raise the group's `share.record.lock.duration.ms`.",
    ),
    (
        ErrorCode::ThrottlingQuotaExceeded,
        "Retry later, or raise the client's quota `controller_mutation_rate`.",
    ),
    (
        ErrorCode::IllegalSaslState,
        "The listener expects no login. Remove SASL from the client's `security.protocol`.",
    ),
    (
        ErrorCode::SecurityDisabled,
        "Set `authorizer.class.name` on the brokers to use ACLs. Set `super.users` with it: all other users lose \
         their access until ACLs allow it.",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn explained(api: &str, code: ErrorCode, topic: &str, message: &str) -> Explanation {
        explain(&Failed {
            api,
            code,
            message: Some(message),
            topic: Some(topic),
            transactional_id: None,
            timeout_ms: 0,
            server: "localhost:9092",
            partitions: None,
            has_own_size_limit: false,
            creates_topics: true,
            session_timeouts_ms: (1, 2),
            transaction_timeout_ms_max: 3,
        })
    }

    #[test]
    fn commands_quote_the_names_of_clients() {
        let fix = explained("Fetch", ErrorCode::UnknownTopicOrPartition, "a; rm x", "").fix;
        assert!(fix.ends_with("--create --topic 'a; rm x'`."), "{fix}");
    }

    #[test]
    fn causes_quote_no_secret() {
        let invalid = "Invalid value hunter2 for configuration sasl.jaas.config";
        assert!(!explained("AlterConfigs", ErrorCode::InvalidConfig, "t", invalid).cause.contains("hunter2"));
    }

    #[test]
    fn a_record_without_a_key_is_no_reason_to_end_compaction() {
        let message = "Compacted topic cannot accept message without key";
        let fix = explained("Produce", ErrorCode::InvalidRecord, "t", message).fix;
        assert!(fix.contains("a key") && !fix.contains("cleanup.policy"), "{fix}");
    }

    #[test]
    fn fixes_name_what_they_put_at_risk() {
        for (code, risk) in [
            (ErrorCode::NotEnoughReplicas, "lose acknowledged records"),
            (ErrorCode::NonEmptyGroup, "lose its committed offsets"),
            (ErrorCode::KafkaStorageError, "loses records"),
            (ErrorCode::InvalidTimestamp, "retention"),
            (ErrorCode::InconsistentGroupProtocol, "no committed offsets"),
            (ErrorCode::SecurityDisabled, "lose their access"),
        ] {
            let fix = explained("Produce", code, "t", "").fix;
            assert!(fix.contains(risk), "{fix}");
        }
    }

    #[test]
    fn other_errors_have_the_message_or_the_sentence_of_kafka() {
        assert_eq!(explained("CreateTopics", ErrorCode::InvalidPartitions, "t", "too few").cause, "Too few.");
        assert_eq!(explained("Produce", ErrorCode::RequestTimedOut, "t", "").cause, "The request timed out.");
    }
}
