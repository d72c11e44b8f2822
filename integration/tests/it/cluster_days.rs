//! Common incidents of a cluster of three nodes, one after the other: maintenance, a replaced disk, a full disk, and the
//! permanent loss of the majority. Acknowledged records survive each of them.

use std::os::unix::fs::symlink;
use std::process::Command;
use std::time::Duration;

use integration::cluster::client::commit;
use integration::cluster::work::{Load, Progress, under_load};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::disk::{Disk, NO_MOUNT};
use integration::load::{Identity, Shape, fetch, produce};
use integration::{binary, http};
use kafka_protocol::messages::ElectLeadersRequest;

const TOPIC: &str = "orders";
const PARTITIONS: i32 = 3;
const DISK_BYTES: u64 = 400 << 20;
/// Node whose disk fills up, and which is the last one left.
const LAST: i32 = 3;

fn shape() -> Shape {
    Shape { topic: TOPIC.into(), partitions: PARTITIONS, batch_records: 5, value_bytes: 100 }
}

/// Number of partitions that the node leads.
fn leads(cluster: &Cluster, id: i32) -> Option<usize> {
    let partitions = cluster.routes().partitions(TOPIC)?;
    Some(partitions.iter().filter(|partition| partition.leader == id).count())
}

/// New topics also get replicas on a node that was stopped with SIGTERM.
fn maintenance(cluster: &mut Cluster, progress: &Progress<'_>) {
    cluster.terminate(2);
    cluster.routes().create_topic("meanwhile", 3, 3, &[]);
    progress.await_batches(cluster, 5);
    cluster.launch(2);
    cluster.await_brokers();
    cluster.await_in_sync("meanwhile");
}

/// A node with an empty disk fetches its replicas again, and becomes leader of its partitions again.
fn replaced_disk(cluster: &mut Cluster, progress: &Progress<'_>) {
    cluster.kill9(1);
    cluster.wipe(1);
    progress.await_batches(cluster, 5);
    cluster.launch(1);
    cluster.await_in_sync(TOPIC);
    let election = ElectLeadersRequest::default().with_timeout_ms(10_000).with_topic_partitions(None);
    cluster.until("the node with the new disk to lead", |cluster| {
        let mut connection = cluster.routes().open(&cluster.node(2).address()).ok()?;
        connection.call(2, &election).ok()?;
        leads(cluster, 1).filter(|count| *count > 0)
    });
    progress.await_batches(cluster, 5);
}

/// A node with a full disk leaves the ISR and hands over its partitions. It returns once there is space.
fn full_disk(cluster: &mut Cluster, progress: &Progress<'_>, disk: &Disk) {
    disk.fill();
    cluster.until("others to lead", |cluster| leads(cluster, LAST).filter(|count| *count == 0));
    progress.await_batches(cluster, 20);
    disk.make_room();
    cluster.await_brokers();
    cluster.await_in_sync(TOPIC);
    progress.await_batches(cluster, 5);
}

/// The last of three nodes reports the lost quorum, and can be turned into a cluster of one node with all data.
fn lost_majority(cluster: &mut Cluster) {
    let ends = |cluster: &mut Cluster| -> Vec<i64> {
        let end = |cluster: &mut Cluster, partition| {
            cluster.until("the end of a log", |cluster| {
                let mut leader = cluster.routes().leader(TOPIC, partition).ok()?;
                Some(fetch(&mut leader, TOPIC, partition, 0).ok()?.high_watermark)
            })
        };
        (0..PARTITIONS).map(|partition| end(cluster, partition)).collect()
    };
    let before = ends(cluster);
    cluster.kill9(1);
    cluster.kill9(2);
    let admin = cluster.node(LAST).admin_url();
    cluster.until("the node to miss a controller", |_| {
        let ready = http::call("GET", &format!("{admin}/readyz"), None).ok()?;
        (ready.status == 503 && ready.body.contains("no controller")).then_some(())
    });
    cluster.until("the log to name who is missing", |cluster| {
        let words = cluster.node(LAST).log_text();
        words.contains(&format!("1 at {}", cluster.node(1).controller_address())).then_some(())
    });
    cluster.terminate(LAST);
    let properties = cluster.node(LAST).properties();
    let recover = |arguments: &[&str]| {
        let mut command = Command::new(binary());
        let output = command.arg("recover").arg("--config").arg(&properties).args(arguments).output();
        let output = output.expect("klamm can be started");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let examined = recover(&[]);
    assert!(
        examined.contains("the other nodes: 1, 2") && examined.contains("Nothing was changed"),
        "{examined}"
    );
    recover(&["--accept-data-loss"]);
    cluster.launch(LAST);
    cluster.until("the last node to lead", |cluster| leads(cluster, LAST).filter(|count| *count == 3));
    assert_eq!(ends(cluster), before, "everything is there");
    let mut leader = cluster.routes().leader(TOPIC, 0).expect("it leads");
    let first = Identity { producer: 999, count: 0 };
    assert_eq!(produce(&mut leader, &shape(), 0, first).expect("it answers").0, 0, "it serves alone");
    cluster.wipe(1);
    cluster.launch(1);
    cluster.await_brokers();
    cluster.routes().create_topic("afterwards", 1, 2, &[]);
    cluster.await_in_sync("afterwards");
}

#[test]
fn a_cluster_survives_common_incidents() {
    // Far longer than the test waits: a follower that leaves the ISR earlier has done so by itself.
    let layout = Layout::three(Kind::Klamm, Voters::Fixed).quick().with("replica.lag.time.max.ms", "600000");
    let mut cluster = Cluster::prepare(layout);
    let disk = Disk::mount(DISK_BYTES).expect(NO_MOUNT);
    let data = disk.path().join("data");
    std::fs::create_dir(&data).expect("a directory on the disk");
    symlink(data, cluster.node(LAST).data()).expect("the node keeps its data there");
    cluster.launch_all(3);
    cluster.routes().create_topic(TOPIC, PARTITIONS, 3, &[]);
    let load = Load { shape: shape(), writers: 1, pace: Duration::from_millis(5) };
    let summary = under_load(&mut cluster, &load, |cluster, progress| {
        progress.await_batches(cluster, 5);
        maintenance(cluster, progress);
        replaced_disk(cluster, progress);
        full_disk(cluster, progress, &disk);
    });
    assert!(summary.records > 0 && summary.commits > 0);
    lost_majority(&mut cluster);
}

#[test]
fn offsets_are_committed_while_all_disks_are_full() {
    let mut cluster =
        Cluster::prepare(Layout::three(Kind::Klamm, Voters::Fixed).quick().with("min.insync.replicas", "2"));
    let mut disk = Disk::mount(1 << 30).expect(NO_MOUNT);
    for id in 1..=3 {
        let data = disk.path().join(id.to_string());
        std::fs::create_dir(&data)
            .and_then(|()| symlink(data, cluster.node(id).data()))
            .expect("a directory");
    }
    cluster.launch_all(3);
    cluster.routes().create_topic(TOPIC, 1, 3, &[]);
    let commit = |cluster: &mut Cluster, offset| {
        cluster.until("a commit", |cluster| {
            commit(&mut cluster.routes().coordinator("g").ok()?, "g", TOPIC, offset).ok()?.then_some(())
        });
    };
    commit(&mut cluster, 1);
    // On 256 MB or more, the reserve is 64 MB.
    std::fs::write(disk.path().join("ballast"), vec![0; 200 << 20]).expect("a file");
    disk.resize((1 << 30) - disk.free_bytes() + (56 << 20));
    cluster.until("followers to leave the ISR", |cluster| {
        (cluster.routes().partitions(TOPIC)?[0].in_sync.len() < 2).then_some(())
    });
    (2..10).for_each(|offset| commit(&mut cluster, offset));
}
