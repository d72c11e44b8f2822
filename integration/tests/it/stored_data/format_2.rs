//! Data that klamm wrote at commit 94646cf, in format 2. `data/make-format-2` makes all archives but `killed`, and
//! says what each one contains.

use super::generated::{
    REPLICATED, across_restarts, check_append, check_cluster, check_dump, check_lab_snapshots,
    check_share_group, check_stopped, connect, start_cluster, topics_of,
};
use super::{Examples, Fixture, check};

/// The same clients wrote this directory as that of format 1. The last 40 records of `kept` are in an unflushed blob
/// file.
#[test]
fn a_killed_directory_opens_with_all_data() {
    let fixture = Fixture::unpack("format-2-killed");
    let examples = Examples {
        list: "format-2-killed.txt",
        kept: 45,
        new_group: &[("plain", 0, 120, ""), ("plain", 2, 500, ""), ("tx", 0, 66, ""), ("tx", 1, 66, "")],
    };
    let mut broker = fixture.serve(&[]);
    across_restarts(&mut broker, |broker| check(broker.bootstrap(), &examples));
    check_append(&mut connect(broker.bootstrap()), "kept", 45);
}

#[test]
fn scram_users_and_acls_still_apply() {
    let fixture = Fixture::unpack("format-2-secured");
    // These options turn logins and ACLs on. Those of alice and bob come from the directory alone.
    let mut broker = fixture.serve(&["--user", "admin:admin-secret", "--allow", "admin: all"]);
    across_restarts(&mut broker, |broker| {
        assert_eq!(topics_of(broker, "SCRAM-SHA-512", "alice", "alice-secret").as_deref(), Some("jobs"));
        assert_eq!(topics_of(broker, "SCRAM-SHA-256", "bob", "bob-secret").as_deref(), Some("private"));
        assert_eq!(topics_of(broker, "SCRAM-SHA-256", "bob", "wrong"), None);
    });
}

#[test]
fn a_stopped_directory_opens_with_batches_of_all_sizes() {
    check_stopped(&Fixture::unpack("format-2-stopped"));
}

#[test]
fn a_share_group_gets_only_what_it_has_not_finished() {
    check_share_group(&Fixture::unpack("format-2-secured"));
}

#[test]
fn saved_lab_snapshots_load() {
    check_lab_snapshots(&Fixture::unpack("format-2-snapshots"));
}

#[test]
fn a_dump_can_be_seeded() {
    check_dump(&Fixture::unpack("format-2-dump"));
}

#[test]
fn three_nodes_open_and_each_has_all_records() {
    let mut cluster = start_cluster(&Fixture::unpack("format-2-cluster"));
    check_cluster(&mut cluster, &REPLICATED);
    for topic in REPLICATED {
        check_append(&mut cluster.routes().leader(topic, 0).expect("a leader"), topic, 20);
    }
}
