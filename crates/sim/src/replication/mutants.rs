//! Bugs that are injected into brokers and the controller, to verify that the invariants detect them.

/// Injected bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mutant {
    /// The leader does not wait for the ISR.
    CommitsAlone,
    /// A follower rejoins the ISR before it has all committed records.
    JoinsTooEarly,
    /// The leader forgets which replicas it has asked the controller to add to the ISR.
    ForgetsJoining,
    /// A follower keeps records that its leader does not have.
    NoTruncation,
    /// A follower does not compare the epoch of its last record with the leader's log.
    NoComparison,
    /// The leader uses a smaller ISR before the controller has accepted it.
    ShrinksBeforeAnswer,
    /// A leader ignores that another one was elected.
    IgnoresDemotion,
    /// Producers are acknowledged as soon as the leader has the record.
    AnswersBeforeCommit,
    /// Consumers read uncommitted records.
    ReadsUncommitted,
    /// A new leader does not know the state of idempotent producers.
    ForgetsProducers,
    /// A leader rejects a batch with a gap at once, like Apache Kafka.
    JudgesAtOnce,
    /// A leader reports a duplicate of a batch older than those it remembers as out of order, like Apache Kafka.
    ForgetsOlderBatches,
    /// A broker takes the roles of its former process before it is registered.
    ActsBeforeRegistration,
    /// The last leader leads again without comparing its log with the others, like Apache Kafka.
    SkipsRecovery,
}

impl Mutant {
    pub(crate) const ALL: [Self; 14] = [
        Self::CommitsAlone,
        Self::JoinsTooEarly,
        Self::ForgetsJoining,
        Self::NoTruncation,
        Self::NoComparison,
        Self::ShrinksBeforeAnswer,
        Self::IgnoresDemotion,
        Self::AnswersBeforeCommit,
        Self::ReadsUncommitted,
        Self::ForgetsProducers,
        Self::JudgesAtOnce,
        Self::ForgetsOlderBatches,
        Self::ActsBeforeRegistration,
        Self::SkipsRecovery,
    ];
}
