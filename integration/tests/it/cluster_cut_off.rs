//! Brokers that clients can reach, but that cannot reach a controller.

use integration::cluster::fault::Fault;
use integration::cluster::{Cluster, Kind, Layout, Voters, network};
use kafka_protocol::messages::MetadataRequest;

#[test]
fn a_broker_that_is_cut_off_from_the_controller_gives_up_its_clients() {
    if !network::run_isolated() {
        return;
    }
    let layout = Layout { isolated: true, ..Layout::three(Kind::Klamm, Voters::Fixed).quick() };
    let cluster = &mut Cluster::start(layout);
    let controller = cluster.controller();
    let victim = controller % 3 + 1;

    for fault in [Fault::TwoWay(controller), Fault::Isolated] {
        let address = cluster.node(victim).address();
        let mut client = cluster.routes().open(&address).expect("a connection");
        fault.begin(cluster, &[victim]);
        cluster.until("the disconnection", |_| client.call(12, &MetadataRequest::default()).err());

        fault.end(cluster, victim);
        cluster.until("the node to serve again", |cluster| {
            cluster.routes_to([victim]).brokers().filter(|brokers| brokers.len() == 3)
        });
    }
}
