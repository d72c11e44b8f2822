//! Benchmarks that compare klamm with Apache Kafka under the same load.

pub mod batch;
pub mod compare;
pub mod load;
pub mod process;
pub mod recovery;
pub mod secured;
pub mod server;
pub mod stats;
pub mod storage;
pub mod topic;
pub mod wire;
