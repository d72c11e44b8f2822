//! The tagged fields that klamm adds to Kafka's messages.

pub const ACTIVITY: u16 = u16::from_be_bytes(*b"ka");
pub const AUTHORIZER: u16 = u16::from_be_bytes(*b"kz");
pub const BACKUP: u16 = u16::from_be_bytes(*b"kb");
pub const CLOCK: u16 = u16::from_be_bytes(*b"kc");
pub const DECLARATION: u16 = u16::from_be_bytes(*b"kd");
pub const IMPERSONATION: u16 = u16::from_be_bytes(*b"kl");
pub const COMPACTED: u16 = u16::from_be_bytes(*b"kt");
pub const OFFSETS_ONLY: u16 = u16::from_be_bytes(*b"ko");
pub const REGISTRY: u16 = u16::from_be_bytes(*b"ks");

/// API, tag and purpose, for the manual.
pub const ALL: [(&str, u16, &str); 9] = [
    ("ApiVersions", CLOCK, "a node asks another one for its id and the time of its clock"),
    ("ApiVersions", IMPERSONATION, "impersonation of a user by a node"),
    ("DescribeAcls", AUTHORIZER, "a node asks the active controller for its dry run and its super users"),
    (
        "DescribeCluster",
        ACTIVITY,
        "a query for the broker's recent activity in JSON, and its report of at most 1 MB. An invalid query, or one above 64 KiB or 200 groups, gets INVALID_REQUEST",
    ),
    ("DescribeCluster", BACKUP, "the requests of `klamm backup` for a checkpoint and its files"),
    (
        "Fetch",
        COMPACTED,
        "for a follower, how far the leader has compacted and has removed expired tombstones, and where the leader epochs of those records start",
    ),
    ("Fetch", OFFSETS_ONLY, "a follower with a full disk asks for the leader's offsets without records"),
    (
        "IncrementalAlterConfigs",
        DECLARATION,
        "the users and ACLs in a starting node's options in JSON, and what the active controller did with them",
    ),
    ("Produce", REGISTRY, "the schema registry's conditional append to `_schemas`"),
];
