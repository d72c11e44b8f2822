//! Notes what clients do and why they are refused, and reports it to the console ([`klamm_activity`]).
//!
//! - [`client`]: identity and rates of a connection, and its failures without a response;
//! - [`responses`]: where each API has its error codes; [`refusals`] notes them, and ACL denials;
//! - [`outdated`]: clients that Kafka 4 would refuse;
//! - [`addresses`]: clients that do not arrive at the advertised address;
//! - [`trace`]: the record of a request for the request log;
//! - [`report`]: the response to a query, filtered for its user.

pub(super) mod addresses;
pub(super) mod client;
pub(super) mod outdated;
pub(super) mod refusals;
pub(super) mod report;
pub(super) mod responses;
pub(super) mod trace;
