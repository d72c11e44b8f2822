//! Figures that are compared, with name and unit.

use std::collections::BTreeMap;

use crate::load::Shown;

/// Figure measured by a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Figure {
    /// Broker CPU per 10⁹ bytes of values.
    CpuPerGb,
    /// Broker CPU per 10⁹ bytes, for reading only.
    ReadCpuPerGb,
    /// Broker CPU per 10⁹ bytes of values, including the shutdown by SIGTERM.
    CpuPerGbThroughStop,
    /// Broker CPU per request.
    CpuPerRequest,
    /// Broker CPU per record.
    CpuPerRecord,
    /// Broker CPU per heartbeat of a group's member.
    CpuPerHeartbeat,
    /// Broker CPU per commit of an offset.
    CpuPerCommit,
    /// Throughput of values.
    MbPerS,
    /// Throughput of records.
    RecordsPerS,
    /// Throughput of requests.
    RequestsPerS,
    /// Time from request to acknowledgement, median.
    AckP50,
    /// Time from request to acknowledgement, 99th percentile.
    AckP99,
    /// Time from request to acknowledgement, 99.9th percentile.
    AckP999,
    /// Time from request to acknowledgement during a flood of failing logins, 99th percentile.
    FloodedAckP99,
    /// That time divided by the one without the flood.
    FloodFactor,
    /// Rate of refused logins.
    FailedLoginsPerS,
    /// Time of a successful login from the address of the flood, median.
    Login,
    /// Time from when a record is due until a consumer has it, median.
    EndToEndP50,
    /// Time from when a record is due until a consumer has it, 99th percentile.
    EndToEndP99,
    /// Time from when a record is due until a consumer has it, 99.9th percentile.
    EndToEndP999,
    /// Time from the start of the process to the first Metadata response.
    SpawnToMetadata,
    /// Time from the start of the process until a record is produced and consumed.
    SpawnToRecord,
    /// Broker CPU from the start of the process until a record is produced and consumed.
    StartCpu,
    /// Time until partitions are created and have leaders.
    Create,
    /// Time of a request for the metadata of all topics.
    Metadata,
    /// Time until all members of a group have their assignment.
    Join,
    /// Time from the start of all processes of a cluster until every broker sees all others.
    AllIn,
    /// CPU per second without requests.
    IdleCpu,
    /// CPU of a whole cluster per new topic.
    CpuPerTopic,
    /// Time until a node of a cluster is restarted and back.
    Restart,
    /// CPU of the whole cluster meanwhile.
    RestartCpu,
    /// Memory per connection.
    PerConnection,
    /// Resident memory.
    Resident,
    /// Peak resident memory.
    Peak,
    /// Bytes written to disk per byte of batches.
    WrittenPerByte,
    /// Bytes written to disk per byte of batches, including the shutdown by SIGTERM.
    WrittenThroughStop,
    /// CPU used by the client.
    ClientCores,
    /// CPU used by all other processes.
    OtherCores,
    /// CPU used by all other processes per 10⁹ bytes of values, until all data are on disk. On an idle machine this is the
    /// kernel's writeback.
    OtherCpuPerGb,
    /// Delay of the load generator's own wake-ups.
    LagP99,
}

impl Figure {
    /// Name in tables.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.row().0
    }

    /// Unit.
    #[must_use]
    pub fn unit(self) -> &'static str {
        self.row().1
    }

    fn row(self) -> (&'static str, &'static str) {
        match self {
            Self::CpuPerGb => ("broker CPU", "s/GB"),
            Self::ReadCpuPerGb => ("consume-only CPU", "s/GB"),
            Self::CpuPerGbThroughStop => ("broker CPU through SIGTERM", "s/GB"),
            Self::CpuPerRequest => ("broker CPU", "µs/request"),
            Self::CpuPerRecord => ("broker CPU", "µs/record"),
            Self::CpuPerHeartbeat => ("broker CPU", "µs/heartbeat"),
            Self::CpuPerCommit => ("broker CPU", "µs/commit"),
            Self::MbPerS => ("throughput", "MB/s"),
            Self::RecordsPerS => ("records", "1/s"),
            Self::RequestsPerS => ("requests", "1/s"),
            Self::AckP50 => ("ack p50", "ms"),
            Self::AckP99 => ("ack p99", "ms"),
            Self::AckP999 => ("ack p99.9", "ms"),
            Self::FloodedAckP99 => ("ack p99 in the flood", "ms"),
            Self::FloodFactor => ("rise of p99", "×"),
            Self::FailedLoginsPerS => ("failed logins", "1/s"),
            Self::Login => ("login in the flood", "ms"),
            Self::EndToEndP50 => ("end-to-end p50", "ms"),
            Self::EndToEndP99 => ("end-to-end p99", "ms"),
            Self::EndToEndP999 => ("end-to-end p99.9", "ms"),
            Self::SpawnToMetadata => ("startup to Metadata", "ms"),
            Self::SpawnToRecord => ("startup to first record", "ms"),
            Self::StartCpu => ("startup CPU", "s"),
            Self::Create => ("create", "s"),
            Self::Metadata => ("Metadata for all topics", "ms"),
            Self::Join => ("group stable", "s"),
            Self::AllIn => ("all nodes joined", "s"),
            Self::IdleCpu => ("idle CPU", "ms/s"),
            Self::CpuPerTopic => ("CPU", "ms/topic"),
            Self::Restart => ("node restart", "s"),
            Self::RestartCpu => ("restart CPU", "s"),
            Self::PerConnection => ("memory per connection", "KB"),
            Self::Resident => ("RSS", "MB"),
            Self::Peak => ("peak RSS", "MB"),
            Self::WrittenPerByte => ("write amplification", "B/B"),
            Self::WrittenThroughStop => ("write amplification including shutdown", "B/B"),
            Self::ClientCores => ("client", "cores"),
            Self::OtherCores => ("others", "cores"),
            Self::OtherCpuPerGb => ("others through sync", "s/GB"),
            Self::LagP99 => ("generator lag p99", "ms"),
        }
    }

    /// True for figures that describe the measurement, not a broker. They have no ratio.
    #[must_use]
    pub fn is_circumstance(self) -> bool {
        matches!(self, Self::ClientCores | Self::OtherCores | Self::OtherCpuPerGb | Self::LagP99)
    }
}

/// Figures of one round.
pub type Sample = BTreeMap<Figure, f64>;

/// All figures of a load.
#[must_use]
pub fn sample(shown: &Shown) -> Sample {
    let mut sample = Sample::from([
        (Figure::CpuPerGb, shown.cpu_per_gb()),
        (Figure::CpuPerRequest, shown.cpu_us_per_request()),
        (Figure::CpuPerRecord, shown.cpu_us_per_record()),
        (Figure::MbPerS, shown.mb_per_s()),
        (Figure::RecordsPerS, shown.records_per_s()),
        (Figure::RequestsPerS, shown.requests_per_s()),
        (Figure::Peak, shown.peak_mb()),
        (Figure::WrittenPerByte, shown.written_per_byte()),
        (Figure::ClientCores, shown.client_cores()),
        (Figure::OtherCores, shown.used.other_cores),
    ]);
    let mut latencies = |figures: [Figure; 3], percentiles: Option<crate::stats::Percentiles>| {
        if let Some(p) = percentiles {
            sample.extend(figures.into_iter().zip([p.p50, p.p99, p.p999]));
        }
    };
    latencies([Figure::AckP50, Figure::AckP99, Figure::AckP999], shown.ack);
    latencies([Figure::EndToEndP50, Figure::EndToEndP99, Figure::EndToEndP999], shown.end_to_end);
    if let Some(lag) = shown.lag {
        sample.insert(Figure::LagP99, lag.p99);
    }
    sample
}
