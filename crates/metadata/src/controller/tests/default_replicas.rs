//! The replication factor of a topic that names none.

use super::*;
use klamm_records::metadata_record::BrokerRegistrationChangeRecord;

fn cluster(brokers: &[NodeId], automatic: Option<&str>) -> Model {
    let mut model = Model::with_brokers(brokers);
    let (key, value) = ("klamm.replication.auto".to_owned(), automatic.map(str::to_owned));
    model.replay(vec![topics::config_record(&ConfigResource::cluster(), key, value).into()]);
    model
}

/// Sizes of the replica set and the ISR of a new topic.
fn created(mut model: Model, replication_factor: i16) -> (usize, usize) {
    let id = model.create(topic("t", 1, replication_factor)).unwrap();
    let partition = model.image.topics.by_id(id).unwrap().partition(0).unwrap();
    (partition.replicas.len(), partition.isr.len())
}

#[test]
fn it_follows_the_brokers_up_to_three() {
    let replicas = [1, 2, 3, 4].map(|count| created(cluster(&[1, 2, 3, 4][..count], Some("true")), -1).0);
    assert_eq!(replicas, [1, 2, 3, 3]);
}

#[test]
fn kafkas_default_and_explicit_values_are_kept() {
    for (automatic, asked) in [(None, -1), (Some("false"), -1), (Some("true"), 1)] {
        assert_eq!(created(cluster(&[1, 2, 3], automatic), asked), (1, 1));
    }
    let mut model = cluster(&[1, 2, 3], Some("true"));
    let values = [("default.replication.factor".to_owned(), "1".to_owned())];
    model.settings.config = Arc::new(BrokerConfig::from_static(values.into()).unwrap());
    assert_eq!(created(model, -1), (1, 1));
}

#[test]
fn a_broker_that_is_down_or_stopping_gets_a_replica_and_a_cordoned_one_does_not() {
    let cordoned = Some(registration(3, 1).log_dirs);
    for (fenced, in_controlled_shutdown, cordoned_log_dirs, expected) in
        [(1, 0, None, (3, 2)), (0, 1, None, (3, 2)), (0, 0, cordoned, (2, 2))]
    {
        let mut model = cluster(&[1, 2, 3], Some("true"));
        let change = BrokerRegistrationChangeRecord {
            broker_id: 3,
            broker_epoch: model.image.brokers.get(&3).unwrap().epoch,
            fenced,
            in_controlled_shutdown,
            cordoned_log_dirs,
            ..Default::default()
        };
        model.replay(vec![change.into()]);
        assert_eq!(created(model, -1), expected);
    }
}
