//! Network layer for Kafka clients: listeners, connections and framing.
//!
//! A listener accepts on its [`sockets`]. [`admission`] limits the connections, and [`request_memory`] the memory of waiting
//! requests. Each connection is one task ([`connection`]) that reads frames ([`codec`]), starts requests, and
//! writes the responses in the order of the requests. It ends if a stalled client holds memory that others need ([`pace`]).
//! Before, [`tls`] and [`login`] establish who the client is.

pub mod admission;
mod codec;
mod connection;
pub mod listener;
pub mod local;
pub mod login;
mod outbox;
mod pace;
pub mod request_memory;
pub mod sockets;
pub mod tls;
