//! Quorum nodes under random faults, with the invariants of KRaft.

mod actions;
pub(crate) mod history;
mod messages;
pub(crate) mod mutants;
pub(crate) mod nodes;
pub(crate) mod run;
mod start;
mod steps;
pub(crate) mod storage;
