//! Elections, replication and changes of the voters, with several nodes.

#![expect(clippy::unwrap_used, reason = "a test")]

mod catch_up;
mod disk_faults;
pub(crate) mod script;
pub(crate) mod world;

use super::super::voters::Voters;
use super::InitialVoters;
use super::membership::VoterProblem;
use super::message::{AddVoterRequest, KraftUpgradeRequest, RaftEvent, RaftRequest, RaftResponse, RoleName};
use super::tests::world::{Disk, World, voter, voters};
use klamm_base::error::ErrorCode;
use klamm_base::types::NodeId;

fn settled(count: NodeId) -> (World, NodeId) {
    let mut world = World::of(count);
    assert!(world.run_until(10_000, World::agrees), "a leader is elected:\n{}", world.trace.join("\n"));
    let leader = world.leader().unwrap();
    (world, leader)
}

fn other(world: &World, leader: NodeId) -> NodeId {
    *world.nodes.keys().find(|id| **id != leader).unwrap()
}

#[test]
fn the_only_voter_leads_at_once() {
    let world = World::of(1);
    assert_eq!((world.leader(), world.core(1).epoch(), world.nodes[&1].committed), (Some(1), 1, 3));
    assert!(world.core(1).deadline().is_none(), "nothing is to be done");
}

#[test]
fn a_leader_is_replaceable_only_if_the_others_are_a_majority() {
    for count in 1..=4 {
        let (world, leader) = settled(count);
        for id in 1..=count {
            assert_eq!(world.core(id).is_replaceable_leader(), id == leader && count >= 3, "{id} of {count}");
        }
    }
}

#[test]
fn voters_elect_a_leader_and_replicate() {
    for count in [2, 3, 5] {
        let (mut world, leader) = settled(count);
        world.append(leader, "a");
        world.append(leader, "b");
        assert!(world.run_until(1_000, World::agrees));
        for node in world.nodes.values() {
            assert_eq!(node.disk.values(node.committed), ["a", "b"]);
        }
        let epoch = world.core(leader).epoch();
        world.run(60_000);
        assert_eq!((world.leader(), world.core(leader).epoch()), (Some(leader), epoch), "it stays");
    }
}

/// In containers, a controller may advertise an address that only the host can reach.
#[test]
fn followers_use_the_configured_address_of_a_leader_that_advertises_an_unreachable_one() {
    let mut world = World::default();
    for id in 1..=3 {
        world.add(id, InitialVoters::Fixed(voters(&[1, 2, 3])));
        world.kill(id);
        let node = world.nodes.get_mut(&id).unwrap();
        node.config.local.endpoints[0].port += 100;
        node.disk = Disk::default();
        world.start(id);
    }
    assert!(world.run_until(10_000, World::agrees));
    let epoch = world.core(1).epoch();
    world.run(60_000);
    assert_eq!(world.core(1).epoch(), epoch, "the leader stays");
    let leader = world.leader().unwrap();
    let reported = world.core(other(&world, leader)).leadership();
    assert_eq!(reported.endpoints, voters(&[1, 2, 3]).endpoints(leader), "brokers register there");
}

#[test]
fn voters_elect_a_new_leader_after_a_crash() {
    let (mut world, leader) = settled(3);
    world.append(leader, "a");
    assert!(world.run_until(1_000, World::agrees));
    world.kill(leader);
    assert!(world.run_until(10_000, |world| world.agrees()));
    let next = world.leader().unwrap();
    assert_ne!(next, leader);
    world.append(next, "b");
    world.start(leader);
    assert!(world.run_until(10_000, World::agrees));
    for node in world.nodes.values() {
        assert_eq!(node.disk.values(node.committed), ["a", "b"]);
    }
}

#[test]
fn uncommitted_records_of_a_former_leader_are_truncated() {
    let (mut world, leader) = settled(3);
    let others: Vec<NodeId> = world.nodes.keys().copied().filter(|id| *id != leader).collect();
    for id in &others {
        world.cut.extend([(leader, *id), (*id, leader)]);
    }
    world.append(leader, "lost");
    assert!(world.run_until(20_000, |world| world.leader().is_some_and(|id| id != leader)));
    world.run(5_000);
    assert_ne!(world.core(leader).role_name(), RoleName::Leader, "it does not lead what it cannot reach");
    let next = world.leader().unwrap();
    world.append(next, "kept");
    world.cut.clear();
    assert!(world.run_until(20_000, World::agrees));
    for node in world.nodes.values() {
        assert_eq!(node.disk.values(node.committed), ["kept"]);
    }
}

#[test]
fn an_isolated_voter_does_not_disrupt_the_quorum() {
    let (mut world, leader) = settled(3);
    let lonely = other(&world, leader);
    let epoch = world.core(leader).epoch();
    for id in 1..=3 {
        world.cut.extend([(lonely, id), (id, lonely)]);
    }
    world.run(30_000);
    world.cut.clear();
    assert!(world.run_until(10_000, World::agrees));
    assert_eq!((world.leader(), world.core(leader).epoch()), (Some(leader), epoch), "it got no votes");
}

#[test]
fn a_voter_without_pre_votes_gets_a_vote_request() {
    let mut world = World::of(3);
    world.no_pre_vote = vec![1, 2, 3];
    assert!(world.run_until(20_000, World::agrees));
}

#[test]
fn a_leader_that_shuts_down_is_succeeded_by_the_voter_with_the_longest_log() {
    let (mut world, leader) = settled(3);
    let behind = other(&world, leader);
    let best = (1..=3).find(|id| ![leader, behind].contains(id)).unwrap();
    world.cut.extend([(leader, behind), (behind, leader)]);
    world.append(leader, "a");
    world.run(100);
    world.cut.clear();
    let before_ms = world.now_ms;
    world.step(leader, RaftEvent::Shutdown);
    assert!(world.run_until(5_000, |world| world.leader() == Some(best)));
    assert!(world.now_ms - before_ms < 100, "no timeout was needed");
    assert!(world.core(leader).can_stop());
}

#[test]
fn an_observer_follows_and_becomes_a_voter() {
    let (mut world, leader) = settled(1);
    world.append(leader, "a");
    world.add(2, InitialVoters::Unknown);
    world.nodes.get_mut(&2).unwrap().config.bootstrap = vec![("h".to_owned(), 1)];
    world.start(2);
    assert!(world.run_until(5_000, World::agrees));
    assert_eq!(world.core(2).role_name(), RoleName::Observer);
    assert_eq!(world.core(2).membership().voters(), &voters(&[1]));
    let add = |id| RaftRequest::AddVoter(AddVoterRequest { voter: voter(id), ack_when_committed: true });
    let token = world.ask(1, add(2));
    let second = world.ask(1, add(3));
    assert!(world.run_until(5_000, |world| world.answer(token).is_some() && world.agrees()));
    assert_eq!(world.answer(token), Some(&RaftResponse::AddVoter(Ok(()))));
    let Some(RaftResponse::AddVoter(Err((code, _)))) = world.answer(second) else { panic!("one at a time") };
    assert_eq!(*code, ErrorCode::RequestTimedOut);
    assert_eq!(world.core(2).role_name(), RoleName::Follower);
    // A leader that is removed leads until that is committed.
    let token = world.ask(1, RaftRequest::RemoveVoter(voter(1).key));
    assert!(world.run_until(10_000, |world| world.leader() == Some(2) && world.agrees()));
    assert_eq!(world.answer(token), Some(&RaftResponse::RemoveVoter(Ok(()))));
    assert_eq!(world.core(1).role_name(), RoleName::Observer);
}

#[test]
fn a_leader_whose_removal_commits_after_its_timeout_resigns() {
    let (mut world, leader) = settled(3);
    let slow = other(&world, leader);
    world.kill(slow);
    let token = world.ask(leader, RaftRequest::RemoveVoter(voter(leader).key));
    assert!(world.run_until(5_000, |world| world.answer(token).is_some()));
    assert!(matches!(
        world.answer(token),
        Some(RaftResponse::RemoveVoter(Err((ErrorCode::RequestTimedOut, _))))
    ));
    world.start(slow);
    assert!(world.run_until(20_000, |world| world.agrees() && world.leader() != Some(leader)));
    assert_eq!(world.core(leader).role_name(), RoleName::Observer);
}

#[test]
fn nodes_that_join_together_are_voters_before_a_second_fetch_timeout() {
    let (mut world, leader) = settled(1);
    for id in [2, 3] {
        world.add(id, InitialVoters::Unknown);
        let config = &mut world.nodes.get_mut(&id).unwrap().config;
        (config.auto_join, config.bootstrap) = (true, vec![("h".to_owned(), 1)]);
        world.start(id);
    }
    let mut has_joined = [false; 2];
    for _ in 1..2 * world.nodes[&2].config.timing.fetch_timeout_ms {
        world.run(1);
        for (id, has_joined) in (2..).zip(&mut has_joined) {
            let core = world.core(id);
            assert!(!(*has_joined && core.is_joining()), "the other node's change unsettled voter {id}");
            *has_joined = core.is_voter() && !core.is_joining();
        }
    }
    assert_eq!(has_joined, [true; 2]);
    assert_eq!(world.core(leader).membership().voters(), &voters(&[1, 2, 3]));
}

#[test]
fn a_controller_with_a_new_disk_replaces_its_former_voter() {
    let (mut world, leader) = settled(3);
    let wiped = other(&world, leader);
    world.kill(wiped);
    let node = world.nodes.get_mut(&wiped).unwrap();
    node.disk = super::tests::world::Disk::default();
    node.committed = 0;
    node.config.local.key.directory_id = uuid::Uuid::from_u128(77);
    node.config.initial_voters = InitialVoters::Unknown;
    node.config.auto_join = true;
    node.config.bootstrap = (1..=3).map(|id| ("h".to_owned(), id)).collect();
    world.start(wiped);
    let joined = |world: &World| world.agrees() && world.core(wiped).role_name() == RoleName::Follower;
    assert!(world.run_until(30_000, joined), "{}", world.trace.join("\n"));
    assert_eq!(world.core(leader).membership().voters().0.len(), 3);
}

#[test]
fn a_replaced_voter_does_not_evict_its_successor() {
    let (mut world, leader) = settled(3);
    let replaced = other(&world, leader);
    let mut paused = world.nodes.get_mut(&replaced).unwrap().core.take().unwrap();
    paused.allow_join();
    world.add(4, InitialVoters::Unknown);
    let config = &mut world.nodes.get_mut(&4).unwrap().config;
    (config.local.key.id, config.auto_join) = (replaced, true);
    config.bootstrap = (1..=3).map(|id| ("h".to_owned(), id)).collect();
    world.start(4);
    assert!(world.run_until(30_000, |world| world.agrees() && world.core(4).is_voter()));
    world.nodes.get_mut(&replaced).unwrap().core = Some(paused);
    assert!(!world.run_until(30_000, |world| !world.core(4).is_voter()));
    assert!(world.core(replaced).is_replaced());
}

#[test]
fn a_fixed_voter_with_a_new_disk_does_not_elect_one_that_is_behind() {
    let fixed = InitialVoters::Fixed(Voters::fixed("C", (1..=3).map(|id| (id.into(), "h".to_owned(), id))));
    let mut world = World::with(&[1, 2, 3].map(|id| (id, fixed.clone())));
    assert!(world.run_until(10_000, World::agrees));
    let leader = world.leader().unwrap();
    let behind = other(&world, leader);
    let replaced = 6 - leader - behind;
    for (value, then_killed) in [("a", behind), ("b", leader)] {
        (0..5).for_each(|_| _ = world.append(leader, value));
        world.run(1_000);
        world.kill(then_killed);
    }
    world.add(replaced, fixed);
    world.start(behind);
    assert!(!world.run_until(20_000, |world| world.leader().is_some()));
    world.start(leader);
    assert!(world.run_until(20_000, |world| world.agrees() && !world.core(replaced).is_catching_up()));
    let node = &world.nodes[&replaced];
    assert_eq!(node.disk.values(node.committed).concat(), "aaaaabbbbb");
}

#[test]
fn empty_fixed_voters_found_no_cluster_beside_one_that_has_data() {
    let fixed = InitialVoters::Fixed(Voters::fixed("C", (1..=3).map(|id| (id.into(), "h".to_owned(), id))));
    for survivor in 1..=3 {
        let mut world = World::with(&[1, 2, 3].map(|id| (id, fixed.clone())));
        assert!(world.run_until(10_000, World::agrees));
        let leader = world.leader().unwrap();
        (0..5).for_each(|_| _ = world.append(leader, "a"));
        world.run(1_000);
        (1..=3).filter(|id| *id != survivor).for_each(|id| world.add(id, fixed.clone()));
        let leads_empty = |world: &World| {
            world
                .leader()
                .is_some_and(|id| world.nodes[&id].disk.values(world.core(id).log().end).concat() != "aaaaa")
        };
        assert!(!world.run_until(20_000, leads_empty), "{survivor}");
    }
}

#[test]
fn empty_fixed_voters_found_a_cluster_without_a_silent_one_only_if_asked() {
    let fixed = InitialVoters::Fixed(Voters::fixed("C", (1..=3).map(|id| (id.into(), "h".to_owned(), id))));
    let two = || World::with(&[1, 2].map(|id| (id, fixed.clone())));
    let has_leader = |world: &World| world.leader().is_some();

    let mut world = two();
    assert!(!world.run_until(30_000, has_leader));
    world.add(3, fixed.clone());
    assert!(world.run_until(10_000, World::agrees));

    let mut world = two();
    for id in [1, 2] {
        world.nodes.get_mut(&id).unwrap().config.founds_by_majority = true;
        world.start(id);
    }
    assert!(world.run_until(30_000, has_leader));
}

#[test]
fn the_upgrade_of_kraft_version_writes_fixed_voters_to_the_log() {
    let addresses = |id: NodeId| (id, "h".to_owned(), u16::try_from(id).unwrap());
    let fixed = Voters::fixed("C", (1..=3).map(addresses));
    let nodes: Vec<_> = (1..=3).map(|id| (id, InitialVoters::Fixed(fixed.clone()))).collect();
    let mut world = World::with(&nodes);
    assert!(world.run_until(10_000, World::agrees));
    let leader = world.leader().unwrap();
    assert_eq!(world.core(leader).membership().voters_offset(), None);
    let token = world.ask(leader, RaftRequest::RemoveVoter(voter(1).key));
    assert!(matches!(
        world.answer(token),
        Some(RaftResponse::RemoveVoter(Err((ErrorCode::UnsupportedVersion, _))))
    ));
    let upgrade = |world: &World| {
        let epoch = world.core(leader).epoch();
        RaftRequest::UpgradeKraftVersion(KraftUpgradeRequest { epoch, level: 1, validate_only: false })
    };
    let request = upgrade(&world);
    let token = world.ask(leader, request);
    assert!(
        matches!(world.answer(token), Some(RaftResponse::UpgradeKraftVersion(Err(_)))),
        "voters are not known"
    );
    world.run(5_000);
    let request = upgrade(&world);
    let token = world.ask(leader, request);
    assert_eq!(world.answer(token), Some(&RaftResponse::UpgradeKraftVersion(Ok(()))));
    assert!(world.run_until(5_000, World::agrees));
    for id in 1..=3 {
        let membership = world.core(id).membership();
        assert_eq!((membership.level(), membership.voters()), (1, &voters(&[1, 2, 3])));
    }
}

#[test]
fn an_upgrade_stores_neither_a_stopped_directory_nor_a_wrong_address() {
    for expected in ["have not reported", "loopback", "another voter"] {
        let addresses = |id: NodeId| (id, format!("h{id}"), u16::try_from(id).unwrap());
        let fixed = Voters::fixed("C", (1..=3).map(addresses));
        let mut world = World::with(&[1, 2, 3].map(|id| (id, InitialVoters::Fixed(fixed.clone()))));
        world.run(15_000);
        let leader = world.leader().unwrap();
        let (epoch, id) = (world.core(leader).epoch(), other(&world, leader));
        let upgrade = |world: &mut World| {
            world.run(5_000);
            let request = KraftUpgradeRequest { epoch, level: 1, validate_only: true };
            let token = world.ask(leader, RaftRequest::UpgradeKraftVersion(request));
            format!("{:?}", world.answer(token))
        };
        let mut report = voter(id);
        if expected == "loopback" {
            report.endpoints[0].host = "localhost".to_owned();
        } else if expected == "another voter" {
            report.endpoints = voter(leader).endpoints;
        } else {
            report.key.directory_id = voter(9).key.directory_id;
        }
        world.ask(leader, RaftRequest::UpdateVoter(epoch, report));
        assert!(upgrade(&mut world).contains(expected), "{expected}");
        world.kill(id);
        world.start(id);
        assert!(upgrade(&mut world).contains("Ok"), "{expected}");
    }
}

#[test]
fn a_replica_behind_the_log_start_installs_a_snapshot() {
    let (mut world, leader) = settled(3);
    let behind = other(&world, leader);
    world.kill(behind);
    for value in ["a", "b", "c"] {
        world.append(leader, value);
        world.run(100);
        world.snapshot(leader);
    }
    world.append(leader, "d");
    world.run(100);
    assert!(world.core(leader).log().start > 0, "the log of the older snapshots is gone");
    world.nodes.get_mut(&behind).unwrap().disk = super::tests::world::Disk::default();
    world.nodes.get_mut(&behind).unwrap().committed = 0;
    world.start(behind);
    assert!(world.run_until(20_000, World::agrees));
    let node = &world.nodes[&behind];
    assert_eq!(node.disk.values(node.committed), ["a", "b", "c", "d"]);
    assert_eq!(world.core(behind).membership().voters(), &voters(&[1, 2, 3]));
    // A restart uses the snapshot.
    world.kill(behind);
    world.start(behind);
    assert!(world.run_until(20_000, World::agrees));
}

#[test]
fn a_follower_fetches_records_again_after_a_failed_snapshot() {
    let (mut world, leader) = settled(3);
    let behind = other(&world, leader);
    world.kill(behind);
    for value in ["a", "b"] {
        world.append(leader, value);
        world.run(100);
        world.snapshot(leader);
    }
    assert!(world.core(leader).log().start > 0, "the log of the older snapshot is gone");
    world.nodes.get_mut(&behind).unwrap().disk = super::tests::world::Disk::default();
    world.nodes.get_mut(&behind).unwrap().committed = 0;
    world.snapshots_fail = true;
    world.start(behind);
    let asked = |world: &World, what: &str| {
        let line = format!("{behind}: send {what}");
        world.trace.iter().filter(|one| one.starts_with(&line)).count()
    };
    world.run(2_000);
    let (snapshots, fetches) = (asked(&world, "fetch snapshot"), asked(&world, "fetch epoch"));
    assert!((2..=2_000 / 20).contains(&snapshots), "asked {snapshots} times in 2 s");
    assert!(fetches >= snapshots, "{fetches} fetches, {snapshots} for snapshots");
    world.snapshots_fail = false;
    assert!(world.run_until(20_000, World::agrees), "{}", world.trace.join("\n"));
    let node = &world.nodes[&behind];
    assert_eq!(node.disk.values(node.committed), ["a", "b"]);
}

#[test]
fn an_observer_finds_the_next_leader_without_its_bootstrap_server() {
    let (mut world, leader) = settled(3);
    world.add(4, InitialVoters::Unknown);
    world.nodes.get_mut(&4).unwrap().config.bootstrap =
        vec![("h".to_owned(), u16::try_from(leader).unwrap())];
    world.start(4);
    assert!(world.run_until(5_000, World::agrees));
    world.kill(leader);
    assert!(world.run_until(20_000, |world| world.core(4).leader().is_some_and(|id| id != leader)));
}

#[test]
fn truncation_reverts_an_uncommitted_voter_set() {
    let (mut world, leader) = settled(3);
    world.add(4, InitialVoters::Unknown);
    world.nodes.get_mut(&4).unwrap().config.bootstrap = (1..=3).map(|id| ("h".to_owned(), id)).collect();
    world.start(4);
    assert!(world.run_until(5_000, World::agrees));
    for id in (1..=3).filter(|id| *id != leader) {
        world.cut.extend([(leader, id), (id, leader)]);
    }
    world.ask(leader, RaftRequest::AddVoter(AddVoterRequest { voter: voter(4), ack_when_committed: true }));
    assert!(world.run_until(5_000, |world| world.core(leader).membership().voters().0.len() == 4));
    assert!(world.run_until(20_000, |world| world.leader().is_some_and(|id| id != leader)));
    world.cut.clear();
    assert!(world.run_until(20_000, World::agrees), "{}", world.trace.join("\n"));
    for id in 1..=4 {
        assert_eq!(world.core(id).membership().voters(), &voters(&[1, 2, 3]));
    }
}

#[test]
fn problems_of_the_voter_set_are_reported() {
    let (mut world, leader) = settled(3);
    let absent = other(&world, leader);
    world.kill(absent);
    world.run(9_000);
    assert_eq!(world.core(leader).voter_problems(), []);
    world.run(2_000);
    assert_eq!(world.core(leader).voter_problems(), [VoterProblem::Absent(absent)]);
    let node = world.nodes.get_mut(&absent).unwrap();
    (node.disk, node.committed) = (super::tests::world::Disk::default(), 0);
    node.config.local.key.directory_id = uuid::Uuid::from_u128(77);
    node.config.initial_voters = InitialVoters::Unknown;
    node.config.bootstrap = (1..=3).map(|id| ("h".to_owned(), id)).collect();
    world.start(absent);
    assert!(world.run_until(10_000, World::agrees));
    assert_eq!(world.core(absent).voter_problems(), [VoterProblem::OtherDirectory]);
    world.add(4, InitialVoters::Unknown);
    world.nodes.get_mut(&4).unwrap().config.bootstrap = (1..=3).map(|id| ("h".to_owned(), id)).collect();
    world.start(4);
    assert!(world.run_until(10_000, World::agrees));
    assert_eq!(world.core(4).voter_problems(), [VoterProblem::NotVoter]);
}
