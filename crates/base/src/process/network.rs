//! Addresses of this machine.

pub use crate::platform::local_addresses;
