//! `klamm rebalance` and `klamm decommission`. They use only Kafka's admin APIs, so they work with Apache Kafka too.
//!
//! A command takes a [`survey`] of the cluster, computes a [`plan`], and has the [`mover`] carry it out under a
//! [`throttle`]. It keeps no state of its own: after an interruption, the next run finds everything in the cluster.

mod command;
mod decommission;
mod mover;
mod plan;
mod progress;
mod rebalance;
mod report;
mod survey;
mod throttle;
mod tiered;

pub use command::COMMANDS;
