//! Questions to the cluster. Where a node does not respond, they return the rest and leave a warning.

pub(crate) mod groups;
pub(crate) mod nodes;
pub(crate) mod positions;
pub(crate) mod topics;
pub(crate) mod transactions;
