//! Data that klamm wrote at commit c87f42cc. `data/make-c87f42cc` makes the archives, and says what each one contains.

use super::Fixture;
use super::format_3::{
    ADMIN, check_backup, check_revocation, check_snapshotted_cluster, check_tiered, restore, unpack_tiered,
    visible_to,
};
use super::generated::{check_dump, check_lab_snapshots, check_share_group, check_stopped};

#[test]
fn a_stopped_directory_opens_with_batches_of_all_sizes() {
    check_stopped(&Fixture::unpack("c87f42cc-stopped"));
}

#[test]
fn a_share_group_gets_only_what_it_has_not_finished() {
    check_share_group(&Fixture::unpack("c87f42cc-granted"));
}

#[test]
fn users_and_rules_that_are_no_longer_in_the_options_are_revoked() {
    check_revocation(&Fixture::unpack("c87f42cc-granted"));
}

#[test]
fn a_user_and_a_rule_that_are_still_in_the_options_stay() {
    let fixture = Fixture::unpack("c87f42cc-granted");
    let broker = fixture.serve(&[ADMIN[0], ADMIN[1], "--user=bob:bob-secret", "--allow=bob: read private"]);
    assert_eq!(visible_to(&broker, "bob").as_deref(), Some("private"));
    assert_eq!(visible_to(&broker, "alice"), None);

    // Shows that the archive has the revoked user.
    let log = broker.stderr();
    assert!(log.lines().any(|line| line.contains("removed user") && line.contains("alice")), "{log}");
}

#[test]
fn three_nodes_keep_the_topics_from_before_and_after_their_metadata_snapshot() {
    check_snapshotted_cluster(&Fixture::unpack("c87f42cc-cluster"));
}

#[test]
fn a_backup_is_restored() {
    check_backup(&Fixture::unpack("c87f42cc-backup"));
}

#[test]
fn a_tiered_directory_opens_with_its_local_and_remote_records() {
    let (directory, bucket) = unpack_tiered("c87f42cc-tiered");
    check_tiered(&directory, &bucket, 3..25, 0..20, false);
}

#[test]
fn a_cluster_is_restored_from_its_bucket_alone() {
    let (_, bucket) = unpack_tiered("c87f42cc-tiered");
    let restored = restore(&format!("--remote {}", bucket.path().display()));
    check_tiered(&restored, &bucket, 3..20, 0..0, true);
}

#[test]
fn saved_lab_snapshots_load() {
    check_lab_snapshots(&Fixture::unpack("c87f42cc-snapshots"));
}

#[test]
fn a_dump_can_be_seeded() {
    check_dump(&Fixture::unpack("c87f42cc-dump"));
}
