//! Enumerates storage faults against the klamm binary.
//!
//! - [`phases`] and [`operations`]: a kill, EIO, ENOSPC and a torn write at each file operation of each phase of the store;
//! - [`flips`], [`replicas`] and [`regions`]: a flipped bit in each region of each file, on one node and on one of three;
//! - [`model`]: what was acknowledged, and the comparison with what is served.
//!
//! `make test` runs a fixed sample of the points, `make sweep` all of them (`KLAMM_SWEEP=all`). Any other value of
//! `KLAMM_SWEEP` selects the points whose names contain it. The directory of a failed point is kept, with klamm's log.

mod client;
mod flips;
mod model;
mod node;
mod operations;
mod phases;
mod points;
mod regions;
mod replicas;
