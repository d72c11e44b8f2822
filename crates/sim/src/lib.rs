//! Simulation of a cluster: time, network, disks and random choices come from a seed. A search also tries every
//! schedule of a small quorum.
#![cfg(test)]

mod disk;
mod log;
mod network;
mod quorum;
mod random;
mod replication;
mod runner;
mod search;
mod tiered;
mod timeline;
mod trace;

mod tests;
