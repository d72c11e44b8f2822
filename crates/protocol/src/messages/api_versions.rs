//! ApiVersions (18). The crate's request lacks version 5, which names the node that the client means (KIP-1242).

use crate::schema::schema;

schema! {
    /// First request on a connection.
    pub struct ApiVersionsRequest, versions 0..=5, flexible 3.. {
        client_software_name: String [3.., ignorable],
        client_software_version: String [3.., ignorable],
        /// Cluster that the client means; null if it does not know it.
        cluster_id: Option<String> [5.., ignorable] = None,
        /// Node that the client means, or -1.
        node_id: i32 [5.., ignorable] = -1,
    }
}
