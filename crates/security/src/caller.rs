//! Identity of code in this process that sends requests to the cluster.

use std::net::IpAddr;

use super::principal::Principal;

/// Identity with which an in-process client is authorized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// The principal with which this node authenticates to other nodes.
    Node,
    /// A user whom this node has authenticated, with the address that ACLs are matched against.
    User { principal: Principal, host: IpAddr },
}
