//! Orders of starts and API requests, on the real controller core.
//!
//! A start reads only the metadata. A node with a replaced disk is therefore a restart, and a restore is an earlier image
//! with later options: both are among the orders.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::{BTreeMap, BTreeSet};

use super::claims::{Claims, Item};
use super::*;
use crate::ConfigResource;
use crate::command::{CredentialChange, NewCredential};
use crate::controller::credentials;
use crate::controller::testing::Model;
use crate::controller::topics::config_record;
use klamm_base::error::ErrorCode;
use klamm_config::dynamic::ConfigOp;
use klamm_records::metadata_record::Record;
use klamm_security::sasl::scram::Credential;
use klamm_security::sasl::scram::Hash::{Sha256, Sha512};

const USER: &str = "bob";
/// The password of each mechanism.
type Logins = [Option<char>; 2];

/// Passwords are letters, with a hash that is cheap enough to enumerate.
impl Password for char {
    fn salted(&self, _: Hash, salt: &[u8], _: NonZeroU32) -> Vec<u8> {
        [self.to_string().as_bytes(), salt].concat()
    }
}

struct World {
    controller: Model,
    salts: u128,
}

impl World {
    fn new() -> Self {
        Self { controller: Model::with_brokers(&[1, 2, 3]), salts: 0 }
    }

    /// Nodes 1 and 2 have started with the password `a` under commit cd406845.
    fn released() -> Self {
        let mut world = Self::new();
        world.grant_as_released(&[1, 2], 'a');
        world
    }

    fn grant_as_released(&mut self, nodes: &[NodeId], password: char) {
        for hash in HASHES {
            self.api_as_released(hash, Some(password));
            for node in nodes {
                let mut claims = Claims::of(&self.controller.image, *node);
                claims.claim(
                    Item::credential(USER, hash.code()),
                    Some(&self.history().credentials[&hash].salt),
                );
                for (key, change) in claims.take_changes() {
                    let ConfigOp::Set(value) = change else { panic!("a claim was deleted") };
                    self.send(Step::Record((key, value)));
                }
            }
        }
    }

    /// A request to a controller that changes nothing but the one credential.
    fn api_as_released(&mut self, hash: Hash, password: Option<char>) {
        let change = self.change(hash, password);
        let records = self.controller.decide(|context| credentials::alter(context, &[change])).records;
        self.controller.replay(records.into_iter().take(1).collect());
    }

    fn salt(&mut self) -> [u8; 16] {
        self.salts += 1;
        self.salts.to_be_bytes()
    }

    fn history(&self) -> History {
        History::of(&self.controller.image, &Claims::of(&self.controller.image, 1), USER)
    }

    fn change(&mut self, hash: Hash, password: Option<char>) -> CredentialChange {
        let salt = self.salt();
        let new = password.map(|password| NewCredential {
            iterations: 4_096,
            salt: salt.to_vec().into(),
            salted_password: password.salted(hash, &salt, ITERATIONS).into(),
        });
        CredentialChange { user: USER.to_owned(), mechanism: hash.code(), new }
    }

    fn api(&mut self, hash: Hash, password: Option<char>) -> Option<ErrorCode> {
        let change = self.change(hash, password);
        self.send(Step::Alter(change))
    }

    fn send(&mut self, step: Step) -> Option<ErrorCode> {
        self.controller.log.clear();
        match step {
            Step::Record((key, value)) => {
                self.controller.replay(vec![Record::from(config_record(
                    &ConfigResource::cluster(),
                    key,
                    Some(value),
                ))]);
                None
            }
            Step::Alter(change) => {
                let (_, result) =
                    self.controller.run(|context| credentials::alter(context, &[change])).remove(0);
                result.err().map(|error| error.code)
            }
        }
    }

    fn begin(&mut self, node: NodeId, password: Option<char>) -> Start<char> {
        let salt = self.salt();
        Start::new(&self.controller.image, self.history(), (node, true), password, salt).unwrap()
    }

    /// Takes at most this many steps, and returns the next one.
    fn advance(&mut self, start: &Start<char>, steps: usize) -> Option<Step> {
        for _ in 0..steps {
            self.send(start.next(&self.history())?);
        }
        start.next(&self.history())
    }

    fn finish(&mut self, start: &Start<char>) -> Outcome {
        assert!(self.advance(start, 8).is_none(), "the start does not end");
        start.outcome(&self.history())
    }

    fn start(&mut self, node: NodeId, password: Option<char>) -> Outcome {
        let start = self.begin(node, password);
        self.finish(&start)
    }

    fn logins(&self) -> Logins {
        HASHES.map(|hash| {
            let stored = self.controller.image.security.credential(hash.code(), USER)?;
            "abcxy".chars().find(|password| {
                let salted = password.salted(hash, &stored.salt, ITERATIONS);
                stored.stored_key == Credential::from_salted(hash, &salted, Vec::new(), ITERATIONS).stored_key
            })
        })
    }
}

#[derive(Clone, Copy, Debug)]
enum Event {
    /// A node starts with this password in its file, which may be new, current or stale.
    Start(NodeId, Option<char>),
    Api(Hash, Option<char>),
}

/// The rules of the manual.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Operator {
    files: BTreeMap<NodeId, Option<char>>,
    /// The versions of the file that have been applied, and the latest of them.
    applied: BTreeSet<Option<char>>,
    latest: Option<char>,
    revoked: BTreeSet<char>,
    logins: Logins,
    is_api_user: bool,
}

impl Operator {
    fn events() -> Vec<Event> {
        let starts = |node| [None, Some('a'), Some('b')].map(|password| Event::Start(node, password));
        let mut events: Vec<_> = (1..=3).flat_map(starts).collect();
        let requests = [(Sha256, Some('x')), (Sha512, Some('y')), (Sha256, None), (Sha512, None)];
        events.extend(requests.map(|(hash, password)| Event::Api(hash, password)));
        events
    }

    fn perform(&mut self, world: &mut World, event: Event) {
        match event {
            Event::Start(node, password) => {
                let has_changed = self.files.get(&node).is_some_and(|before| *before != password);
                let is_new = !self.applied.contains(&password);
                if password.is_some() || has_changed || !is_new {
                    self.files.insert(node, password);
                }
                let is_unanimous = self.files.values().all(|other| *other == password);
                let applies = match password {
                    None => has_changed,
                    Some(password) => {
                        is_new || has_changed && is_unanimous && !self.revoked.contains(&password)
                    }
                };
                if applies && password != self.latest {
                    self.applied.insert(password);
                    self.latest = password;
                    if password.is_some() || !self.is_api_user {
                        (self.logins, self.is_api_user) = ([password; 2], false);
                    }
                }
                let is_outdated = password.is_some() && !self.logins.contains(&password);
                assert_eq!(world.start(node, password) == Outcome::Outdated, is_outdated);
            }
            Event::Api(hash, password) => {
                let index = usize::from(hash == Sha512);
                self.is_api_user |= password.is_some() && self.logins == [None; 2];
                if !self.is_api_user && self.logins[index].is_some() {
                    self.revoked.extend(self.logins[index].filter(|password| *password < 'x'));
                    self.logins = [None; 2];
                }
                self.logins[index] = password;
                world.api(hash, password);
            }
        }
    }
}

/// Tries all orders of events. Those that differ only in their salts are continued once.
fn explore(mut world: World, first: &[Event], depth: usize) {
    let operator = Operator {
        files: [(1, Some('a')), (2, Some('a'))].into(),
        applied: [Some('a')].into(),
        latest: Some('a'),
        revoked: BTreeSet::new(),
        logins: [Some('a'); 2],
        is_api_user: false,
    };
    let mut seen = BTreeSet::new();
    let mut level = vec![(world.controller.image.clone(), operator, Vec::new())];
    for _ in 0..depth {
        for (image, operator, path) in std::mem::take(&mut level) {
            for event in if path.is_empty() { first.to_vec() } else { Operator::events() } {
                let (mut operator, path) = (operator.clone(), [&path[..], &[event]].concat());
                world.controller.image = image.clone();
                operator.perform(&mut world, event);
                assert_eq!(world.logins(), operator.logins, "{path:?}");
                let History { edits, positions, .. } = world.history();
                let edits: Vec<_> =
                    edits.iter().map(|(at, edit)| (at, edit.owner, edit.is_pending)).collect();
                if seen.insert((operator.clone(), positions, format!("{edits:?}"))) {
                    level.push((world.controller.image.clone(), operator, path));
                }
            }
        }
    }
    assert!(seen.len() > 500, "only {} states", seen.len());
}

#[test]
fn the_latest_deliberate_change_wins_in_every_order() {
    let mut world = World::new();
    assert_eq!(world.start(1, Some('a')), Outcome::Added);
    explore(world, &[Event::Start(2, Some('a'))], 6);
}

#[test]
fn the_latest_deliberate_change_wins_in_every_order_of_an_upgrade() {
    let first = [
        Event::Start(1, Some('a')),
        Event::Start(3, Some('a')),
        Event::Start(1, Some('b')),
        Event::Start(1, None),
    ];
    explore(World::released(), &first, 5);
}

#[test]
fn an_upgrade_keeps_and_completes_what_the_api_changed_before_it() {
    let changes = [None, Some(None), Some(Some('x'))];
    for pair in changes.into_iter().flat_map(|one| changes.map(|other| [one, other])).skip(1) {
        let mut world = World::released();
        for (hash, change) in HASHES.into_iter().zip(pair) {
            change.into_iter().for_each(|password| world.api_as_released(hash, password));
        }
        for node in [1, 3, 2, 1] {
            assert_eq!(world.start(node, Some('a')), Outcome::Outdated, "{pair:?}");
            assert_eq!(world.logins(), pair.map(Option::flatten), "{pair:?}");
        }
        let upgraded = world.controller.image.clone();
        for password in [Some('b'), None] {
            world.controller.image = upgraded.clone();
            world.start(2, password);
            assert_eq!(world.logins(), [password; 2], "{pair:?}");
        }
    }
}

#[test]
fn a_node_that_missed_an_edit_under_an_earlier_release_does_not_undo_it() {
    let mut world = World::released();
    world.grant_as_released(&[1], 'b');
    for (node, password) in [(2, 'a'), (3, 'a'), (1, 'b'), (2, 'a'), (2, 'b')] {
        world.start(node, Some(password));
        assert_eq!(world.logins(), [Some('b'); 2]);
    }
}

#[test]
fn a_start_that_crashes_or_is_overtaken_at_any_step_loses_no_change() {
    for (password, steps) in
        [None, Some('b')].into_iter().flat_map(|new| (1..=4).map(move |steps| (new, steps)))
    {
        let interrupted = || {
            let mut world = World::new();
            world.start(1, Some('a'));
            world.start(2, Some('a'));
            let start = world.begin(1, password);
            // A deletion has no salt by which the controller could tell that it is late.
            let in_flight = world.advance(&start, steps).filter(|_| password.is_some());
            (world, in_flight)
        };
        for node in 1..=3 {
            let (mut world, _) = interrupted();
            world.start(node, password);
            assert_eq!(world.logins(), [password; 2], "{steps} steps, node {node}");
        }
        for (event, expected) in [
            (Event::Api(Sha256, Some('x')), [Some('x'), None]),
            (Event::Api(Sha512, Some('x')), [None, Some('x')]),
            (Event::Api(Sha256, None), [None; 2]),
            (Event::Api(Sha512, None), [None; 2]),
            (Event::Start(2, Some('c')), [Some('c'); 2]),
        ] {
            let (mut world, in_flight) = interrupted();
            Operator::default().perform(&mut world, event);
            assert_eq!(in_flight.and_then(|step| world.send(step)), None);
            world.start(1, password);
            assert_eq!(world.logins(), expected, "{password:?}, {steps} steps, {event:?}");
        }
    }
}

#[test]
fn nodes_that_start_together_agree_on_one_password() {
    let mut world = World::new();
    let empty = world.controller.image.clone();
    for (second, schedule) in
        ['a', 'b'].into_iter().flat_map(|second| (0..256).map(move |bits| (second, bits)))
    {
        world.controller.image = empty.clone();
        let starts = [world.begin(1, Some('a')), world.begin(2, Some(second))];
        let mut in_flight = starts.each_ref().map(|start| start.next(&world.history()));
        for turn in (0..8).map(|bit| (schedule >> bit) & 1_usize).chain([0, 1].repeat(6)) {
            let Some(step) = in_flight[turn].take() else { continue };
            assert_eq!(world.send(step), None);
            in_flight[turn] = starts[turn].next(&world.history());
            if in_flight[turn].is_none() && second == 'a' {
                assert_eq!(world.logins(), [Some('a'); 2], "a node is ready too early in {schedule:b}");
            }
        }
        assert!(in_flight.iter().all(Option::is_none));
        assert_eq!(world.logins(), [Some(second); 2], "{schedule:b}");
    }
}

#[test]
fn a_restored_cluster_removes_a_user_whom_only_former_members_named() {
    let mut current = World::new();
    current.start(1, Some('a'));
    for mut world in [current, World::released()] {
        assert_eq!(world.start(3, None), Outcome::Unchanged);
        world.controller.image.brokers.clear();
        assert!(
            Start::<char>::new(&world.controller.image, world.history(), (3, false), None, [0; 16]).is_none()
        );
        assert_eq!(world.start(3, None), Outcome::Removed);
        assert_eq!(world.start(1, Some('a')), Outcome::Outdated);
    }
}

#[test]
fn only_a_user_of_the_options_can_lose_a_mechanism_twice() {
    let mut world = World::new();
    world.start(1, Some('a'));
    assert_eq!(HASHES.map(|hash| world.api(hash, None)), [None; 2]);
    world.api(Sha256, Some('x'));
    assert_eq!(world.api(Sha512, None), Some(ErrorCode::ResourceNotFound));
}

#[test]
fn options_that_adopt_a_password_of_the_api_restore_both_mechanisms() {
    let mut world = World::new();
    world.start(1, Some('a'));
    world.api(Sha512, Some('x'));
    world.start(1, Some('x'));
    assert_eq!(world.logins(), [Some('x'); 2]);
    world.api(Sha256, None);
    assert_eq!(world.logins(), [None; 2]);
}

#[test]
fn a_password_that_was_copied_from_the_api_does_not_undo_a_later_change() {
    for later in [Some('y'), None] {
        let mut world = World::new();
        world.start(1, Some('a'));
        world.api(Sha512, Some('x'));
        world.api(Sha512, later);
        assert_eq!(world.start(1, Some('x')), Outcome::Outdated);
        assert_eq!(world.logins(), [None, later]);
    }
}

#[test]
fn a_password_that_was_copied_from_the_api_does_not_undo_a_later_edit() {
    for (hash, later) in HASHES.into_iter().flat_map(|hash| [(hash, Some('b')), (hash, None)]) {
        let mut world = World::new();
        world.start(1, Some('a'));
        world.start(2, Some('a'));
        world.api(hash, Some('x'));
        world.start(1, later);
        for node in [2, 3, 2] {
            assert_eq!(world.start(node, Some('x')), Outcome::Outdated);
            assert_eq!(world.logins(), [later; 2]);
        }
    }
}

#[test]
fn a_password_that_the_api_has_set_again_is_not_revoked() {
    let mut world = World::new();
    world.start(1, Some('a'));
    world.api(Sha512, Some('a'));
    assert_eq!(
        [None, Some('a')].map(|password| world.start(1, password)),
        [Outcome::Removed, Outcome::Added]
    );
}

#[test]
fn nodes_that_go_back_together_restore_the_password() {
    let mut world = World::new();
    for (node, password) in [(1, 'a'), (2, 'a'), (1, 'b'), (2, 'b')] {
        world.start(node, Some(password));
    }
    let starts = [1, 2].map(|node| world.begin(node, Some('a')));
    for step in starts.each_ref().map(|start| start.next(&world.history()).unwrap()) {
        world.send(step);
    }
    assert_eq!(starts.map(|start| world.finish(&start)), [Outcome::Replaced; 2]);
    assert_eq!(world.logins(), [Some('a'); 2]);
}

#[test]
fn the_stored_keys_never_change() {
    let mut world = World::new();
    for (node, password) in [(1, Some('a')), (2, Some('a')), (1, None)] {
        world.start(node, password);
    }
    let values = world.controller.image.config(&ConfigResource::cluster()).unwrap();
    let value = |rest| values[&format!("klamm.granted.user.Ym9i.{rest}")].as_str();
    // The digest is from Python's hmac and hashlib.
    assert_eq!(
        value("edit.1.1"),
        "done,options,AAAAAAAAAAAAAAAAAAAAAQ,1,AAAAAAAAAAAAAAAAAAAAAQ,4096,k-2dnJP5UXT_3BoRrubA0A"
    );
    assert_eq!(value("edit.2.1"), "done,options,AAAAAAAAAAAAAAAAAAAAAw");
    assert_eq!(value("node.2"), "1.1,1");
}
