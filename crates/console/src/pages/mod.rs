//! One module for each page: it collects the data, which is the JSON response, and renders it.

pub(crate) mod clients;
pub(crate) mod cluster;
mod connect;
pub(crate) mod group;
pub(crate) mod groups;
pub(crate) mod lab;
pub(crate) mod overview;
pub(crate) mod requests;
pub(crate) mod schemas;
pub(crate) mod search;
mod settings;
pub(crate) mod sql;
pub(crate) mod topic;
pub(crate) mod topics;
