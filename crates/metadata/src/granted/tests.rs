//! Orders of starts and API requests, on the real controller core.
//!
//! A start reads only the metadata and the id of its directory, so a restore is an earlier image with later options.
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

/// Request to the controller.
#[derive(Clone)]
enum Step {
    Record((String, String)),
    Given(Vec<(String, String)>),
    Alter(CredentialChange),
}

/// Start that is under way, with its remaining steps in reverse order. It has an outcome once it has decided.
struct Running(Option<Start<char>>, Vec<Step>, Option<Outcome>);

struct World {
    controller: Model,
    /// Passwords in the controller's options.
    known: BTreeMap<String, char>,
    salts: u128,
    /// Nil for the disks with which the nodes are registered.
    directory: uuid::Uuid,
}

impl World {
    fn new() -> Self {
        Self {
            controller: Model::with_brokers(&[1, 2, 3]),
            known: BTreeMap::new(),
            salts: 0,
            directory: uuid::Uuid::nil(),
        }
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
        let records =
            self.controller.decide(|context| credentials::alter(context, &[change], &self.known)).records;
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
            Step::Given(entries) => entries.into_iter().find_map(|entry| self.send(Step::Record(entry))),
            Step::Alter(change) => {
                let (_, result) = self
                    .controller
                    .run(|context| credentials::alter(context, &[change], &self.known))
                    .remove(0);
                result.err().map(|error| error.code)
            }
        }
    }

    fn begin(&mut self, node: NodeId, password: Option<char>, has_users: bool) -> Running {
        let salt = self.salt();
        let registered = 1_000_000 + u128::try_from(node).unwrap();
        let directory = uuid::Uuid::from_u128(registered ^ self.directory.as_u128());
        let start =
            Start::new(&self.controller.image, self.history(), (node, directory, has_users), password, salt);
        let steps = start.iter().map(Start::given).map(Step::Given).collect();
        Running(start, steps, None)
    }

    /// Sends one request or decides. Returns false if the start has ended.
    fn advance(&mut self, Running(start, steps, outcome): &mut Running) -> bool {
        if let Some(step) = steps.pop() {
            assert!(matches!(self.send(step), None | Some(ErrorCode::ResourceNotFound)));
            return true;
        }
        let Some(start) = start.take() else { return false };
        let (changes, result) = start.changes(&self.controller.image, &self.history());
        steps.extend(
            changes
                .into_iter()
                .map(Step::Alter)
                .chain(start.applied(result).into_iter().map(Step::Record))
                .rev(),
        );
        *outcome = Some(result);
        true
    }

    fn finish(&mut self, mut start: Running) -> Outcome {
        while self.advance(&mut start) {}
        start.2.unwrap_or(Outcome::Unchanged)
    }

    fn start(&mut self, node: NodeId, password: Option<char>) -> Outcome {
        let start = self.begin(node, password, true);
        self.finish(start)
    }

    fn start_without_users(&mut self, node: NodeId) -> Outcome {
        let start = self.begin(node, None, false);
        self.finish(start)
    }

    fn after(starts: &[(NodeId, Option<char>)]) -> Self {
        let mut world = Self::new();
        for (node, password) in starts {
            world.start(*node, *password);
        }
        world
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
    /// The passwords that files have had.
    known: BTreeSet<char>,
    /// Those of them that have worked since the last request to the API.
    reversible: BTreeSet<char>,
    /// True if a start has dropped the user, and none has named it since.
    is_removed: bool,
    logins: Logins,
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
                let last = self.files.get(&node).copied();
                if password != last.flatten() {
                    self.files.insert(node, password);
                    let is_rollback = last.is_some()
                        && password.is_some_and(|password| self.reversible.contains(&password))
                        && self.files.values().all(|other| *other == password);
                    let was_removed = std::mem::replace(&mut self.is_removed, password.is_none());
                    if password.map_or(!was_removed, |password| self.known.insert(password)) || is_rollback {
                        self.logins = [password; 2];
                        self.reversible.extend(password);
                    }
                }
                self.is_removed &= password.is_none();
                let is_outdated = password.is_some() && !self.logins.contains(&password);
                assert_eq!(world.start(node, password) == Outcome::Outdated, is_outdated);
            }
            Event::Api(hash, password) => {
                let index = usize::from(hash == Sha512);
                if self.files.values().any(Option::is_some) && self.logins[index].is_some() {
                    self.logins = [None; 2];
                }
                self.logins[index] = password;
                if world.api(hash, password).is_none() {
                    self.reversible.clear();
                }
            }
        }
    }
}

/// Tries all orders of events, until they reach no new state of the rules.
#[test]
fn the_latest_deliberate_change_wins_in_every_order() {
    for mut world in [World::new(), World::released()] {
        let mut operator = Operator::default();
        for node in [1, 2] {
            operator.perform(&mut world, Event::Start(node, Some('a')));
        }
        let mut seen = BTreeSet::new();
        let mut open = vec![(world.controller.image.clone(), operator, Vec::new())];
        while let Some((image, operator, path)) = open.pop() {
            for event in Operator::events() {
                let (mut operator, path) = (operator.clone(), [&path[..], &[event]].concat());
                world.controller.image = image.clone();
                operator.perform(&mut world, event);
                assert_eq!(world.logins(), operator.logins, "{path:?}");
                if seen.insert(operator.clone()) {
                    open.insert(0, (world.controller.image.clone(), operator, path));
                }
            }
        }
        assert!(seen.len() > 200, "only {} states", seen.len());
    }
}

#[test]
fn an_edit_applies_together_with_an_upgrade() {
    for password in [Some('b'), None] {
        let mut world = World::released();
        for (node, given) in [(1, password), (2, Some('a')), (3, Some('a')), (2, password)] {
            world.start(node, given);
            assert_eq!(world.logins(), [password; 2]);
        }
    }
}

#[test]
fn an_upgrade_keeps_what_the_api_changed_before_it() {
    let changes = [None, Some(None), Some(Some('x'))];
    for pair in changes.into_iter().flat_map(|one| changes.map(|other| [one, other])).skip(1) {
        let mut world = World::released();
        for (hash, change) in HASHES.into_iter().zip(pair) {
            change.into_iter().for_each(|password| world.api_as_released(hash, password));
        }
        let logins = pair.map(|change| change.unwrap_or(Some('a')));
        let (outcome, logins) = match (logins.contains(&Some('a')), logins.contains(&Some('x'))) {
            (true, true) => (Outcome::Mixed, logins),
            (true, false) => (Outcome::Unchanged, [Some('a'); 2]),
            (false, _) => (Outcome::Outdated, logins),
        };
        for node in [1, 3, 2, 1] {
            assert_eq!((world.start(node, Some('a')), world.logins()), (outcome, logins), "{pair:?}");
        }
        let upgraded = world.controller.image.clone();
        for password in [Some('b'), None] {
            world.controller.image = upgraded.clone();
            world.start(2, password);
            assert_eq!(world.logins(), [password; 2], "{pair:?}");
            for (node, given) in [(1, password), (3, password), (4, Some('a'))] {
                world.start(node, given);
            }
            assert_eq!(world.logins(), [password; 2], "a new node after {pair:?}");
        }
    }
}

#[test]
fn an_upgrade_keeps_the_change_of_a_user_whom_options_only_named() {
    let mut world = World::new();
    world.api_as_released(Sha512, Some('x'));
    let mut claims = Claims::of(&world.controller.image, 1);
    claims.name(Item::credential(USER, Sha512.code()));
    world.send(Step::Record((claims.take_changes().remove(0).0, "named".to_owned())));
    assert_eq!((world.start(1, Some('a')), world.logins()), (Outcome::Outdated, [None, Some('x')]));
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

type Starts = &'static [(NodeId, Option<char>)];
const TWO: Starts = &[(1, Some('a')), (2, Some('a'))];
/// An addition, a change, a removal and the rollbacks of the last two, each with the starts before it.
const EDITS: [(Starts, Option<char>); 5] = [
    (&[], Some('a')),
    (TWO, Some('b')),
    (TWO, None),
    (&[(1, Some('a')), (2, Some('a')), (1, Some('b')), (2, Some('b'))], Some('a')),
    (&[(1, Some('a')), (2, Some('a')), (1, None), (2, None)], Some('a')),
];
/// Number of steps of the longest start.
const STEPS: usize = 6;

#[test]
fn a_start_that_crashes_at_any_step_is_completed_or_undone_by_the_next() {
    for ((starts, password), steps) in
        EDITS.into_iter().flat_map(|edit| (0..=STEPS).map(move |at| (edit, at)))
    {
        let starts: Vec<_> = starts.iter().copied().filter(|(node, _)| *node == 1).collect();
        for next in [password, Some('a'), Some('c'), None] {
            let mut world = World::after(&starts);
            let mut start = world.begin(1, password, true);
            for _ in 0..steps {
                world.advance(&mut start);
            }
            world.start(1, next);
            assert_eq!(world.logins(), [next; 2], "{starts:?}, {steps} steps of {password:?}");
        }
    }
}

#[test]
fn nodes_that_start_together_apply_their_edit_in_every_interleaving() {
    for (starts, password) in EDITS {
        let mut world = World::after(starts);
        let before = world.controller.image.clone();
        for schedule in (0..1_usize << (2 * STEPS)).filter(|bits| bits.count_ones() as usize == STEPS) {
            world.controller.image = before.clone();
            let mut running = [1, 2].map(|node| world.begin(node, password, true));
            for turn in 0..2 * STEPS {
                world.advance(&mut running[(schedule >> turn) & 1]);
                let is_ready = |Running(_, steps, outcome): &Running| {
                    steps.is_empty() && outcome.is_some_and(|outcome| outcome != Outcome::Outdated)
                };
                if running.iter().any(is_ready) || turn + 1 == 2 * STEPS {
                    assert_eq!(world.logins(), [password; 2], "{starts:?}, {schedule:b}, turn {turn}");
                }
            }
        }
    }
}

#[test]
fn a_start_without_any_user_changes_nothing_that_the_file_cannot_restore() {
    for change in [None, Some(None), Some(Some('x'))] {
        let mut world = World::after(TWO);
        if let Some(password) = change {
            world.api(Sha512, password);
        }
        let logins = world.logins();
        assert_eq!(world.start_without_users(1) == Outcome::Removed, change.is_none());
        world.start(1, Some('a'));
        assert_eq!(world.logins(), logins, "{change:?}");
    }
}

#[test]
fn unchanged_options_do_not_apply_after_any_number_of_changes() {
    let mut world = World::after(TWO);
    for _ in 0..100 {
        world.api(Sha512, Some('x'));
    }
    assert_eq!(world.history().ended.len(), 64);
    assert_eq!([1, 3].map(|node| world.start(node, Some('a'))), [Outcome::Outdated; 2]);
}

#[test]
fn a_restored_cluster_removes_a_user_whom_only_former_members_named() {
    let mut current = World::new();
    current.start(1, Some('a'));
    for mut world in [current, World::released()] {
        assert_eq!(world.start(3, None), Outcome::Unchanged);
        world.controller.image.brokers.clear();
        assert_eq!(world.start_without_users(3), Outcome::Unchanged);
        assert_eq!(world.start(3, None), Outcome::Removed);
        assert_eq!(world.start(1, Some('a')), Outcome::Outdated);
    }
}

#[test]
fn only_a_user_of_the_options_can_lose_a_mechanism_twice() {
    let mut world = World::new();
    world.start(1, Some('a'));
    assert_eq!(HASHES.map(|hash| world.api(hash, None)), [None; 2]);
    world.start(1, None);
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
fn a_start_restores_the_other_mechanism_if_the_api_has_set_the_same_password() {
    let mut world = World::after(TWO);
    world.api(Sha512, Some('a'));
    assert_eq!((world.start(1, Some('a')), world.logins()), (Outcome::Unchanged, [Some('a'); 2]));
}

#[test]
fn the_password_of_the_controller_never_works_beside_another_and_loses_no_mechanism() {
    let requests = [(Sha256, 'a'), (Sha512, 'a'), (Sha256, 'x'), (Sha512, 'x')];
    for order in 0..4_usize.pow(4) {
        let mut world = World::after(TWO);
        world.known.insert(USER.to_owned(), 'a');
        for (hash, password) in (0..4).map(|step| requests[order >> (2 * step) & 3]) {
            let (before, other) = (world.logins(), usize::from(hash == Sha256));
            world.api(hash, Some(password));
            if password == 'a' || before[other] == Some('a') {
                assert_eq!(world.logins()[other], before[other].filter(|old| *old == password), "{order:b}");
            }
        }
    }
}

#[test]
fn an_edit_under_an_earlier_controller_is_rolled_back_only_by_all_nodes() {
    for edit in [Some('b'), None] {
        let mut world = World::released();
        let start = world.begin(1, edit, true).0.unwrap();
        world.start(1, edit);
        assert_eq!(start.unrecorded(&world.history()), None);
        world.send(Step::Record(("klamm.granted.user.Ym9i.ended".to_owned(), String::new())));
        world.send(Step::Record(start.unrecorded(&world.history()).unwrap()));
        world.start(2, edit);
        for (node, login) in [(1, edit), (3, edit), (2, Some('a'))] {
            world.start(node, Some('a'));
            assert_eq!(world.logins(), [login; 2]);
        }
    }
}

#[test]
fn an_edit_applies_with_the_upgrade_of_nodes_that_overwrote_each_others_credentials() {
    for order in [[1, 2], [2, 1]] {
        let mut world = World::released();
        world.grant_as_released(&[1], 'a');
        assert!(order.map(|node| world.start(node, Some('b'))).contains(&Outcome::Replaced));
        assert_eq!(world.logins(), [Some('b'); 2]);
    }
}

#[test]
fn a_rebuilt_node_removes_a_user_only_if_no_other_member_names_it() {
    for second in [uuid::Uuid::nil(), uuid::Uuid::max()] {
        let mut world = World::after(TWO);
        world.directory = uuid::Uuid::max();
        assert_eq!([1, 1].map(|node| world.start(node, None)), [Outcome::Kept, Outcome::Unchanged]);
        assert_eq!(world.logins(), [Some('a'); 2]);
        world.directory = second;
        assert_eq!((world.start(2, None), world.logins()), (Outcome::Removed, [None; 2]));
    }
}

#[test]
fn a_line_that_is_dropped_and_put_back_does_not_undo_the_api() {
    for change in [None, Some('x')] {
        let mut world = World::after(&[(1, Some('a'))]);
        world.api(Sha512, change);
        world.start(1, None);
        assert_eq!((world.start(1, Some('a')), world.logins()), (Outcome::Outdated, [None; 2]));
    }
}

#[test]
fn a_file_that_first_names_a_user_of_the_api_does_not_undo_a_change() {
    for change in [None, Some('x')] {
        let mut world = World::new();
        let image = &world.controller.image;
        let admin = History::of(image, &Claims::of(image, 1), "admin");
        let given = Start::new(image, admin, (1, world.directory, true), Some('c'), [0; 16])
            .unwrap()
            .given()
            .remove(0);
        world.send(Step::Record(given));
        world.api(Sha512, Some('a'));
        world.api(Sha512, change);
        assert_eq!((world.start(1, Some('a')), world.logins()), (Outcome::Outdated, [None, change]));
    }
}

#[test]
fn a_rebuilt_node_with_a_stale_file_rolls_nothing_back() {
    for edit in [Some('b'), None] {
        let mut world = World::after(TWO);
        world.start(1, edit);
        world.directory = uuid::Uuid::max();
        for node in [1, 1, 2] {
            assert_eq!((world.start(node, Some('a')), world.logins()), (Outcome::Outdated, [edit; 2]));
        }
    }
}

#[test]
fn a_rebuilt_node_completes_the_rollback_of_the_others_once() {
    for edit in [Some('b'), None] {
        let mut world = World::after(&[TWO, &[(1, edit), (2, edit), (1, Some('a'))]].concat());
        world.directory = uuid::Uuid::max();
        world.start(2, Some('a'));
        assert_eq!(world.logins(), [Some('a'); 2]);
        world.start(2, Some('c'));
        world.directory = uuid::Uuid::nil();
        assert_eq!(world.start(2, Some('a')), Outcome::Outdated);
    }
}

#[test]
fn a_restored_node_without_peers_rolls_back_an_edit_but_no_change_of_the_api() {
    for edit in [Some('b'), None] {
        for (is_changed, logins) in [(false, [Some('a'); 2]), (true, [None, Some('x')])] {
            let mut world = World::after(&[TWO, &[(1, edit)]].concat());
            if is_changed {
                world.api(Sha512, Some('x'));
            }
            world.controller.image.brokers.clear();
            world.directory = uuid::Uuid::max();
            world.start(1, Some('a'));
            assert_eq!(world.logins(), logins);
        }
    }
}

#[test]
fn a_node_that_is_rebuilt_with_its_upgrade_keeps_a_user_whom_another_names() {
    for is_other_upgraded in [false, true] {
        let mut world = World::released();
        if is_other_upgraded {
            world.start(2, Some('a'));
        }
        world.directory = uuid::Uuid::max();
        assert_eq!([1, 2].map(|node| world.start(node, None)), [Outcome::Kept, Outcome::Removed]);
    }
}

#[test]
fn new_disks_with_stale_files_do_not_vouch_for_each_other() {
    let mut world = World::after(&[TWO, &[(1, Some('b')), (2, Some('b'))]].concat());
    world.directory = uuid::Uuid::max();
    assert_eq!([1, 2].map(|node| world.start(node, Some('a'))), [Outcome::Outdated; 2]);
}

#[test]
fn a_change_that_leaves_a_password_of_the_other_mechanism_is_noticed() {
    let mut world = World::after(TWO);
    world.api(Sha256, Some('x'));
    for (hash, password) in HASHES.into_iter().flat_map(|hash| [(hash, Some('y')), (hash, None)]) {
        let change = world.change(hash, password);
        assert_eq!(misses_password(&world.controller.image, &world.history(), &change), hash == Sha512);
    }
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
    let verifier = "1,AAAAAAAAAAAAAAAAAAAAAQ,4096,k-2dnJP5UXT_3BoRrubA0A";
    assert_eq!(["given.2", "applied.2"].map(value), [verifier; 2]);
    assert_eq!(["given.1", "applied.1"].map(value), ["1,AAAAAAAAAAAAAAAAAAAAAQ,4096,"; 2]);
    assert!(value("ended").starts_with(&format!("2;{verifier};2,")));
}
