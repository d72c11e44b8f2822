//! Schemas of the records in Kafka's internal topics and in the metadata log, and their JSON form.
//!
//! The coordinators and the controller convert them to and from their state. The tools print them.

pub mod consumer_group;
pub mod consumer_protocol;
pub mod control;
pub mod epoch_group;
pub mod features;
pub mod group;
pub mod metadata_record;
pub mod share_group;
pub mod share_state;
pub mod streams_group;
pub mod transaction;
