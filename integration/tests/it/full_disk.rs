//! A disk fills up under load. klamm recovers without a restart once there is space again.

use std::time::Duration;

use integration::disk::{Disk, NO_MOUNT};
use integration::journal::Journal;
use integration::load::Shape;
use integration::report;
use integration::wire::Connection;
use integration::{Klamm, http, until};

const TOPIC: &str = "full";
const PARTITIONS: i32 = 3;
const DISK_BYTES: u64 = 320 << 20;
const PATIENCE: Duration = Duration::from_secs(120);

fn shape() -> Shape {
    Shape { topic: TOPIC.into(), partitions: PARTITIONS, batch_records: 4, value_bytes: 50_000 }
}

#[test]
fn klamm_recovers_from_a_full_disk_without_losing_records() {
    let disk = Disk::mount(DISK_BYTES).expect(NO_MOUNT);
    let data = disk.path().join("data");
    let arguments = ["--topic", &format!("{TOPIC}:{PARTITIONS}")];
    let mut broker = Klamm::spawn_in(&data, &arguments).expect("klamm serves");
    let mut connection = Connection::open(broker.bootstrap()).expect("the broker serves");
    let mut journal = Journal::new(shape());
    let mut records = 0;
    let failures = |broker: &Klamm| broker.stderr().matches("write failed").count();
    // klamm usually refuses records before the disk is full. Several rounds also hit a failing write.
    for round in 0..6 {
        if round > 1 && failures(&broker) > 0 {
            break;
        }
        for _ in 0..60 {
            assert!(
                journal.produce(&mut connection),
                "in round {round}: {} bytes are free",
                disk.free_bytes()
            );
        }
        std::thread::scope(|scope| {
            scope.spawn(|| disk.fill());
            until("a refusal", PATIENCE, || (!journal.produce(&mut connection)).then_some(()));
        });
        for _ in 0..20 {
            assert!(!journal.produce(&mut connection), "the disk is full");
        }
        records = journal.check(&mut connection);
        disk.make_room();
        until("writing after there is room", PATIENCE, || journal.produce(&mut connection).then_some(()));
        journal.check(&mut connection);
    }
    let failures = failures(&broker);
    broker.kill9();
    broker.restart();
    connection = Connection::open(broker.bootstrap()).expect("the broker serves");
    assert!(journal.check(&mut connection) >= records);
    let (acknowledged, refused) = journal.counts();
    let line =
        format!("full_disk: {acknowledged} batches taken, {refused} refused, {failures} writes failed");
    report(&line);
}

#[test]
fn readiness_can_exclude_disk_space() {
    let disk = Disk::mount(DISK_BYTES).expect(NO_MOUNT);
    let arguments = ["--topic", &format!("{TOPIC}:{PARTITIONS}")];
    let broker = Klamm::spawn_in(&disk.path().join("data"), &arguments).expect("klamm serves");
    let status = |query: &str| {
        http::call("GET", &format!("{}/readyz{query}", broker.admin_url()), None).expect("an answer").status
    };
    // Leaves less than the reserve of 64 MiB.
    let ballast = vec![0; usize::try_from(DISK_BYTES - (48 << 20)).expect("a small disk")];
    std::fs::write(disk.path().join("ballast"), ballast).expect("the disk has room");
    until("a full disk", PATIENCE, || (status("") == 503).then_some(()));
    assert_eq!(status("?exclude=disk-space"), 200);
    assert_eq!(status("?exclude=other"), 503);
}
