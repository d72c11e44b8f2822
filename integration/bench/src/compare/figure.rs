//! Figures that are compared, with name and unit.

use std::collections::BTreeMap;

use crate::load::Shown;

macro_rules! figures {
    ($($(#[$doc:meta])* $figure:ident $name:literal $unit:literal;)*) => {
        /// Figure measured by a workload.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Figure {
            $($(#[$doc])* $figure),*
        }

        /// Each figure with its name and unit, in the order of the enum.
        const ROWS: &[(Figure, &str, &str)] = &[$((Figure::$figure, $name, $unit)),*];
    };
}

figures! {
    /// Broker CPU per 10⁹ bytes of values.
    CpuPerGb "broker CPU" "s/GB";
    /// Broker CPU per 10⁹ bytes, for reading only.
    ReadCpuPerGb "consume-only CPU" "s/GB";
    /// Broker CPU per 10⁹ bytes of values, including the shutdown by SIGTERM.
    CpuPerGbThroughStop "broker CPU through SIGTERM" "s/GB";
    /// Broker CPU per request.
    CpuPerRequest "broker CPU" "µs/request";
    /// Broker CPU per record.
    CpuPerRecord "broker CPU" "µs/record";
    /// Broker CPU per heartbeat of a group's member.
    CpuPerHeartbeat "broker CPU" "µs/heartbeat";
    /// Broker CPU per commit of an offset.
    CpuPerCommit "broker CPU" "µs/commit";
    /// Broker CPU per transaction.
    CpuPerTransaction "broker CPU" "µs/transaction";
    /// Throughput of values.
    MbPerS "throughput" "MB/s";
    /// Throughput of records.
    RecordsPerS "records" "1/s";
    /// Throughput of requests.
    RequestsPerS "requests" "1/s";
    /// Throughput of committed transactions.
    TransactionsPerS "transactions" "1/s";
    /// Time from the first request of a transaction until it is committed, 99th percentile.
    TransactionP99 "transaction p99" "ms";
    /// Time until an empty replica is in the ISR of all partitions.
    CatchUp "replica in sync" "s";
    /// Time from request to acknowledgement, median.
    AckP50 "ack p50" "ms";
    /// Time from request to acknowledgement, 99th percentile.
    AckP99 "ack p99" "ms";
    /// Time from request to acknowledgement, 99.9th percentile.
    AckP999 "ack p99.9" "ms";
    /// Time from request to acknowledgement during a flood of failing logins, 99th percentile.
    FloodedAckP99 "ack p99 in the flood" "ms";
    /// That time divided by the one without the flood.
    FloodFactor "rise of p99" "×";
    /// Rate of refused logins.
    FailedLoginsPerS "failed logins" "1/s";
    /// Time of a successful login from the address of the flood, median.
    Login "login in the flood" "ms";
    /// Time from when a record is due until a consumer has it, median.
    EndToEndP50 "end-to-end p50" "ms";
    /// Time from when a record is due until a consumer has it, 99th percentile.
    EndToEndP99 "end-to-end p99" "ms";
    /// Time from when a record is due until a consumer has it, 99.9th percentile.
    EndToEndP999 "end-to-end p99.9" "ms";
    /// Time from the start of the process to the first Metadata response.
    SpawnToMetadata "startup to Metadata" "ms";
    /// Time from the start of the process until a record is produced and consumed.
    SpawnToRecord "startup to first record" "ms";
    /// Broker CPU from the start of the process until a record is produced and consumed.
    StartCpu "startup CPU" "s";
    /// Time until partitions are created and have leaders.
    Create "create" "s";
    /// Time of a request for the metadata of all topics.
    Metadata "Metadata for all topics" "ms";
    /// Time until all members of a group have their assignment.
    Join "group stable" "s";
    /// Time from the start of all processes of a cluster until every broker sees all others.
    AllIn "all nodes joined" "s";
    /// CPU per second without requests.
    IdleCpu "idle CPU" "ms/s";
    /// CPU of a whole cluster per new topic.
    CpuPerTopic "CPU" "ms/topic";
    /// Time until a node of a cluster is restarted and back.
    Restart "node restart" "s";
    /// CPU of the whole cluster meanwhile.
    RestartCpu "restart CPU" "s";
    /// Elections of the metadata quorum during a load.
    Elections "elections" "count";
    /// Time of an offset commit, with the search for its coordinator, 99th percentile.
    CommitP99 "OffsetCommit p99" "ms";
    /// Time until a topic is created, 99th percentile.
    CreateP99 "CreateTopics p99" "ms";
    /// Memory per connection.
    PerConnection "memory per connection" "KB";
    /// Resident memory.
    Resident "RSS" "MB";
    /// Peak resident memory.
    Peak "peak RSS" "MB";
    /// Peak size of the data directory.
    PeakDisk "peak disk use" "GB";
    /// Bytes written to disk per byte of batches.
    WrittenPerByte "write amplification" "B/B";
    /// Bytes written to disk per byte of batches, including the shutdown by SIGTERM.
    WrittenThroughStop "write amplification including shutdown" "B/B";
    /// CPU used by the client.
    ClientCores "client" "cores";
    /// CPU used by all other processes.
    OtherCores "others" "cores";
    /// CPU used by all other processes per 10⁹ bytes of values, until all data are on disk. On an idle machine this is the
    /// kernel's writeback.
    OtherCpuPerGb "others through sync" "s/GB";
    /// Delay of the load generator's own wake-ups.
    LagP99 "generator lag p99" "ms";
    /// Share of the JIT compiler in the broker's CPU time during a turn, including its preparation.
    JitShare "JIT compiler" "%";
    /// CPU used by other programs.
    ForeignCores "other programs" "cores";
    /// CPU taken by the hypervisor.
    StealCores "steal time" "cores";
    /// Number of times that the round was repeated because of that load.
    Repeats "repeats" "rounds";
}

impl Figure {
    /// Name in tables.
    #[must_use]
    pub fn name(self) -> &'static str {
        ROWS[self as usize].1
    }

    /// Unit.
    #[must_use]
    pub fn unit(self) -> &'static str {
        ROWS[self as usize].2
    }

    /// The figure with this name and unit.
    #[must_use]
    pub fn named(name: &str, unit: &str) -> Option<Self> {
        ROWS.iter().find(|row| (row.1, row.2) == (name, unit)).map(|row| row.0)
    }

    /// Converts `klamm / peer` to the factor by which klamm is better; `None` if neither direction is better.
    #[must_use]
    pub fn advantage(self, ratio: f64) -> Option<f64> {
        if self.is_circumstance() || self == Self::FailedLoginsPerS {
            return None;
        }
        let is_rate =
            matches!(self, Self::MbPerS | Self::RecordsPerS | Self::RequestsPerS | Self::TransactionsPerS);
        Some(if is_rate { ratio } else { 1.0 / ratio })
    }

    /// True for figures that describe the measurement, not a broker. They have no ratio.
    #[must_use]
    pub fn is_circumstance(self) -> bool {
        matches!(
            self,
            Self::ClientCores
                | Self::OtherCores
                | Self::OtherCpuPerGb
                | Self::LagP99
                | Self::JitShare
                | Self::ForeignCores
                | Self::StealCores
                | Self::Repeats
        )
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_and_unit_identify_a_figure() {
        for (figure, ..) in ROWS {
            assert_eq!(Figure::named(figure.name(), figure.unit()), Some(*figure));
        }
    }
}
