//! Flips a bit in the files of one of three nodes, after all were killed. Nothing that was acknowledged is lost.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use integration::cluster::{Cluster, Kind, Layout, Voters};

use super::client::Client;
use super::model::Model;
use super::node::{CONFIG, copy_directory, create_topics, current_wal, fill};
use super::points::{Point, Sweep, poll, wait_for};
use super::regions::{self, Flip};

const NODES: [i32; 3] = [1, 2, 3];
/// Each node leads a partition of each topic.
const PARTITIONS: i32 = 3;
const DAMAGED: i32 = 1;
const HEALTHY: i32 = 2;

fn layout() -> Layout {
    let layout = Layout::three(Kind::Klamm, Voters::Fixed).quick();
    CONFIG.iter().fold(layout, |layout, (key, value)| layout.with(key, value))
}

fn kill_all(cluster: &mut Cluster) {
    NODES.into_iter().for_each(|id| cluster.kill9(id));
}

/// A killed cluster with data in SST files, blob files and the WAL. Fails if a flush by a timer came in between.
fn killed() -> Result<(Cluster, Model), String> {
    let (mut cluster, mut model) = (Cluster::start(layout()), Model::default());
    let mut client = Client::new(&cluster.node(HEALTHY).address());
    create_topics(&mut model, &mut client, PARTITIONS);
    fill(&mut model, &mut client, &["plain", "synced"], PARTITIONS);
    // Recovery flushes the WAL.
    kill_all(&mut cluster);
    cluster.launch_all(NODES.len());
    ["plain", "synced", "__consumer_offsets"].into_iter().for_each(|topic| cluster.await_in_sync(topic));
    let data = cluster.node(DAMAGED).data();
    poll(|| model.compare(&mut client).complete());
    // The first attempt may meet the flush of what the start wrote. The next one has a whole interval.
    let wal = poll(|| {
        let wal = current_wal(&data);
        fill(&mut model, &mut client, &["synced"], PARTITIONS);
        if wal == current_wal(&data) { Ok(wal) } else { Err("the WAL is always flushed".to_owned()) }
    });
    model.delete_topic(&mut client, "gone").map_err(|refusal| format!("{refusal:?}"))?;
    kill_all(&mut cluster);
    if wal == current_wal(&data) { Ok((cluster, model)) } else { Err("the WAL is always flushed".to_owned()) }
}

/// Keeps the logs of the nodes with a failed point.
struct Logged<'a>(Cluster, &'a Path);

impl Drop for Logged<'_> {
    fn drop(&mut self) {
        for node in &self.0.nodes {
            let _ = fs::write(self.1.join(format!("log-{}", node.id)), node.log_text());
        }
    }
}

fn has_ended(cluster: &mut Cluster, id: i32) -> bool {
    cluster.nodes.iter_mut().any(|node| node.id == id && node.ended().is_some())
}

/// Waits until everything is served: a new leader may serve less than was committed until its followers have fetched.
fn expect_everything(cluster: &mut Cluster, model: &mut Model, client: &mut Client) {
    poll(|| {
        let found = model.compare(client);
        for id in NODES.into_iter().filter(|id| *id != DAMAGED) {
            assert!(!has_ended(cluster, id), "node {id} has exited");
            let truncates = cluster.node(id).log_text().contains("truncating committed");
            assert!(!truncates, "node {id} truncates committed records: {found:?}");
        }
        found.complete()
    });
}

fn run(prepared: &[(i32, PathBuf)], mut model: Model, flip: &Flip, scratch: &Path) -> &'static str {
    let mut logged = Logged(Cluster::prepare(layout()), scratch);
    let cluster = &mut logged.0;
    for (id, data) in prepared {
        copy_directory(data, &cluster.node(*id).data());
    }
    flip.apply(&cluster.node(DAMAGED).data());
    NODES.into_iter().for_each(|id| cluster.launch(id));
    wait_for("the damaged node to serve or to exit", || {
        has_ended(cluster, DAMAGED) || cluster.node(DAMAGED).log_text().contains("klamm ready")
    });
    let mut client = Client::new(&cluster.node(HEALTHY).address());
    expect_everything(cluster, &mut model, &mut client);
    poll(|| model.write_everything(&mut client));
    expect_everything(cluster, &mut model, &mut client);
    if has_ended(cluster, DAMAGED) { "served by two nodes" } else { "served" }
}

/// One flip for each field of each type of file.
#[test]
fn a_flipped_bit_on_one_of_three_nodes() {
    let (cluster, model) = poll(killed);
    let prepared = NODES.map(|id| (id, cluster.node(id).data()));
    let mut by_field = BTreeMap::<_, Vec<Flip>>::new();
    for flip in regions::flips(&cluster.node(DAMAGED).data()) {
        by_field.entry((flip.kind.clone(), flip.field.clone())).or_default().push(flip);
    }
    let point = |mut flips: Vec<Flip>| {
        let flip = flips.swap_remove(flips.iter().position(|flip| flip.part == "middle record").unwrap_or(0));
        Point { name: flip.name(), is_regression: flip.kind == "WAL" && flip.field == "value", fault: flip }
    };
    let points = by_field.into_values().map(point).collect();
    let sweep = Sweep { name: "flipped bit on one of three".to_owned(), points, sample: 3, per_core: 2 };
    sweep.run(|flip, scratch| run(&prepared, model.clone(), flip, scratch));
}
