//! The upgrade of `kraft.version`, which makes a static quorum dynamic.

use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::wire::Connection;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::UpdateFeaturesRequest;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::protocol::StrBytes;

/// Sends the upgrade to the controller listener of a node, and returns the error code.
fn upgrade(cluster: &Cluster, id: i32, validate_only: bool) -> i16 {
    let update = FeatureUpdateKey::default()
        .with_feature(StrBytes::from_static_str("kraft.version"))
        .with_max_version_level(1);
    let request =
        UpdateFeaturesRequest::default().with_feature_updates(vec![update]).with_validate_only(validate_only);

    let mut connection = Connection::open(&cluster.node(id).controller_address()).expect("the node serves");
    connection.call(2, &request).expect("the node answers").error_code
}

/// Repeats the upgrade until the active controller accepts it, and returns that controller.
fn await_upgrade(cluster: &mut Cluster, validate_only: bool) -> i32 {
    cluster.until("the upgrade to be accepted", |cluster| {
        let leader = cluster.controller();
        (upgrade(cluster, leader, validate_only) == 0).then_some(leader)
    })
}

#[test]
fn an_upgrade_of_kraft_version_succeeds_only_once_it_is_committed() {
    // The loss of a broker would append metadata records, for whose commit every later request waits.
    let voters = Layout { roles: vec!["controller"; 3], ..Layout::three(Kind::Klamm, Voters::Fixed) };
    let mut cluster = Cluster::start(voters.with_extra_nodes(1, Kind::Klamm, "broker").quick());
    let leader = await_upgrade(&mut cluster, true);
    let followers: Vec<i32> = (1..=3).filter(|id| *id != leader).collect();

    // The leader appends the new level, and resigns when it notices that it has no majority.
    for id in &followers {
        cluster.kill9(*id);
    }
    assert_eq!(upgrade(&cluster, leader, false), ResponseError::NotController.code());

    for id in &followers {
        cluster.launch(*id);
    }
    cluster.await_brokers();
    await_upgrade(&mut cluster, false);
}
