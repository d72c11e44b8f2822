//! Nodes whose log or snapshot is damaged.

#![expect(clippy::unwrap_used, reason = "a test")]

use super::world::World;
use super::{other, settled};
use crate::core::disk_faults::DiskReport;
use crate::core::message::RoleName;
use klamm_base::types::NodeId;

fn commit(world: &mut World, leader: NodeId, value: &str) {
    world.append(leader, value);
    assert!(world.run_until(1_000, World::agrees));
}

fn damage_last_record(world: &mut World, id: NodeId) {
    let end = world.core(id).log().end;
    world.report_disk(id, DiskReport::LogDamage(Some(end)));
}

#[test]
fn a_damaged_leader_resigns_and_votes_for_its_successor() {
    let (mut world, damaged) = settled(3);
    commit(&mut world, damaged, "a");
    world.kill(other(&world, damaged));

    damage_last_record(&mut world, damaged);
    assert_eq!(world.core(damaged).role_name(), RoleName::Resigned);
    assert!(world.run_until(10_000, World::agrees));
    let successor = world.leader().unwrap();
    assert_ne!(successor, damaged);
    commit(&mut world, successor, "b");

    let snapshot = world.snapshot(damaged);
    assert_eq!(world.core(damaged).damage_end(), None);
    assert_eq!(world.nodes[&damaged].disk.start, snapshot.end_offset);
}

#[test]
fn damaged_voters_stand_in_no_role_until_a_snapshot_covers_the_damage() {
    for role in [RoleName::Follower, RoleName::Prospective, RoleName::Candidate] {
        let (mut world, leader) = settled(3);
        commit(&mut world, leader, "a");
        let survivors: Vec<NodeId> = (1..=3).filter(|id| *id != leader).collect();
        world.kill(leader);
        assert!(
            world.run_until(10_000, |world| survivors.iter().any(|id| world.core(*id).role_name() == role))
        );

        for id in &survivors {
            damage_last_record(&mut world, *id);
        }
        assert!(!world.run_until(30_000, |world| world.leader().is_some()), "{role:?}");

        world.snapshot(survivors[0]);
        assert!(world.run_until(10_000, World::agrees), "{role:?}");
        assert_eq!(world.leader(), Some(survivors[0]));
    }
}

#[test]
fn damage_beyond_the_snapshot_stays_and_its_node_elects_no_shorter_log() {
    let (mut world, damaged) = settled(2);
    let behind = other(&world, damaged);
    world.kill(behind);
    world.append(damaged, "not committed");
    let end = world.core(damaged).log().end;

    damage_last_record(&mut world, damaged);
    world.snapshot(damaged);
    world.start(behind);
    assert!(!world.run_until(30_000, |world| world.leader().is_some()));
    assert_eq!(world.core(damaged).damage_end(), Some(end));
    assert_eq!(world.core(damaged).log().end, end);
}

#[test]
fn damage_before_an_existing_snapshot_is_dropped_without_an_election() {
    let (mut world, leader) = settled(3);
    let behind = other(&world, leader);
    world.kill(behind);
    commit(&mut world, leader, "a");
    let snapshot = world.snapshot(leader);
    let epoch = world.core(leader).epoch();

    damage_last_record(&mut world, leader);
    assert_eq!(world.nodes[&leader].disk.start, snapshot.end_offset);
    world.start(behind);
    assert!(world.run_until(10_000, World::agrees));
    assert_eq!(world.core(leader).epoch(), epoch);
    assert_eq!(world.nodes[&behind].disk.values(snapshot.end_offset), ["a"]);
}

#[test]
fn the_only_voter_keeps_leading() {
    let (mut world, id) = settled(1);
    world.report_disk(id, DiskReport::Unwritable);
    damage_last_record(&mut world, id);
    commit(&mut world, id, "a");
    assert!(world.core(id).damage_end().is_some());

    world.snapshot(id);
    assert_eq!(world.core(id).damage_end(), None);
    commit(&mut world, id, "b");
}

#[test]
fn a_corrupt_snapshot_replaces_no_log_until_it_is_written_again() {
    let (mut world, leader) = settled(3);
    commit(&mut world, leader, "a");
    let snapshot = world.snapshot(leader);

    world.report_disk(leader, DiskReport::DamagedSnapshot(snapshot));
    assert_eq!(world.core(leader).role_name(), RoleName::Resigned);
    damage_last_record(&mut world, leader);
    assert_eq!(world.nodes[&leader].disk.start, 0);

    assert_eq!(world.snapshot(leader), snapshot);
    assert_eq!(world.core(leader).damage_end(), None);
    assert_eq!(world.nodes[&leader].disk.start, snapshot.end_offset);
}
