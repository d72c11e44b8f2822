//! The probe, the heartbeat, and the claim under a lifecycle rule.

use super::faults::Fault;
use super::rounds::tiered;
use super::*;
use crate::bucket::OWNER;
use crate::snapshot::heartbeat;
use crate::snapshot::pulse::Pulse;

async fn expire(world: &World, directory: &str) {
    for name in world.tier.bucket.list(directory).await.unwrap().keys() {
        world.tier.bucket.delete(name).await.unwrap();
    }
}

#[tokio::test]
async fn a_probe_names_the_request_that_fails_and_claims_nothing() {
    let broker = Broker::new();
    let world = broker.partition();
    let mut flaws = Vec::new();
    for passing in 0..4 {
        world.faults.inject(Fault::Refused, passing);
        flaws.extend(world.tier.probe().await.err().map(|flaw| (flaw.summary, flaw.is_blocking)));
    }
    let (read, written) = (("objects cannot be read", true), ("objects cannot be written", true));
    assert_eq!(flaws, [read, written, read, ("objects cannot be deleted", false)]);
    assert_eq!(world.tier.probe().await, Ok(()));
    assert!(world.tier.bucket.list("").await.unwrap().is_empty() && *world.journal.events.lock() == 0);
}

#[tokio::test]
async fn a_probe_writes_nothing_to_a_wrong_location_or_to_another_clusters() {
    let broker = Broker::new();
    let (first, mut second) = (broker.partition(), broker.partition());
    second.tier.journal = first.journal.clone();
    first.tier.claim().await.unwrap();
    // The first write would fail differently.
    second.faults.inject(Fault::Refused, 2);
    let flaw = second.tier.probe().await.unwrap_err();
    assert!(flaw.is_blocking && flaw.error.to_string().contains("is not this cluster's"), "{flaw:?}");
    first.tier.bucket.put(OWNER, "other id").await.unwrap();
    first.faults.inject(Fault::Refused, 2);
    let flaw = first.tier.probe().await.unwrap_err();
    assert!(!flaw.is_blocking && flaw.error.to_string().contains("belongs to another cluster"), "{flaw:?}");
}

#[tokio::test]
async fn one_broker_writes_the_heartbeat_and_another_takes_over_before_a_restore_could() {
    let broker = Broker::new();
    let (world, mut pulses) = (broker.partition(), [Pulse::default(), Pulse::default(), Pulse::default()]);
    let mut written = BTreeSet::new();
    for second in 0..300 {
        // Each looks every five seconds. The last one stops, and then the second.
        let running = 3 - second / 100;
        if second % 5 < running {
            pulses[second % 5].beat(&world.tier, 20_000).await;
        }
        written.extend(heartbeat(&world.tier.bucket).await.unwrap().map(|(at_ms, _)| at_ms));
        broker.clock.advance(1_000);
    }
    let written: Vec<_> = written.into_iter().chain([broker.clock.now_ms()]).collect();
    assert!(written.len() <= 3 + 300 / 20 + 1, "{written:?}");
    assert!(written.windows(2).all(|pair| pair[1] - pair[0] <= 30_000), "{written:?}");
}

#[tokio::test]
async fn only_another_cluster_stops_the_heartbeat() {
    let broker = Broker::new();
    let with_earlier_topic = broker.partition().tier.owner(Uuid::from_u128(10)).to_string();
    for (owner, beats) in
        [(None, true), (Some(with_earlier_topic), true), (Some("other id".to_owned()), false)]
    {
        let world = broker.partition();
        if let Some(owner) = owner {
            world.tier.bucket.put(OWNER, owner).await.unwrap();
        }
        Pulse::default().beat(&world.tier, 20_000).await;
        assert_eq!(heartbeat(&world.tier.bucket).await.unwrap().is_some(), beats);
    }
}

#[tokio::test]
async fn the_objects_of_the_claim_are_written_again_before_a_lifecycle_rule_expires_them() {
    let broker = Broker::new();
    let mut world = broker.partition();
    tiered(&mut world, 1).await;
    let versions = async || {
        let mut all = Vec::new();
        for name in world.tier.bucket.list("klamm").await.unwrap().keys() {
            let e_tag = world.tier.bucket.head(name).await.unwrap().unwrap().e_tag;
            all.push((e_tag, world.tier.bucket.get(name).await.unwrap()));
        }
        all
    };
    let written_ms =
        world.tier.bucket.head(LOCATION).await.unwrap().unwrap().last_modified.timestamp_millis();
    let before = versions().await;
    world.tier.renew(written_ms + 3_600_000).await.unwrap();
    assert_eq!((versions().await, before.len()), (before.clone(), 3));
    world.tier.renew(written_ms + 12 * 3_600_000).await.unwrap();
    assert!(versions().await.iter().zip(&before).all(|(new, old)| new.0 != old.0 && new.1 == old.1));
}

#[tokio::test]
async fn an_expired_claim_is_replaced_only_beside_the_latest_segment() {
    let broker = Broker::new();
    for (expired, is_replaced) in [("klamm", true), ("", false)] {
        let mut world = broker.partition();
        tiered(&mut world, 1).await;
        expire(&world, expired).await;
        world.restart();
        assert_eq!(world.tier.renew(NOW_MS).await.is_ok(), is_replaced);
        assert_eq!(world.tier.claim_for_upload().await.is_ok(), is_replaced);
        assert_eq!(world.tier.bucket.list("").await.unwrap().is_empty(), !is_replaced);
    }
}

#[tokio::test]
async fn without_segments_only_a_broker_that_has_seen_the_claim_replaces_it() {
    let broker = Broker::new();
    let (first, mut second) = (broker.partition(), broker.partition());
    second.tier.journal = first.journal.clone();
    first.tier.claim_for_upload().await.unwrap();
    expire(&first, "").await;
    for (world, is_replaced) in [(&first, true), (&second, false)] {
        world.tier.renew(NOW_MS).await.unwrap();
        assert_eq!(world.tier.check_location().await.is_ok(), is_replaced);
    }
}

#[tokio::test]
async fn a_deleted_metadata_topic_is_repaired_as_the_error_says() {
    let broker = Broker::new();
    let mut world = broker.partition();
    tiered(&mut world, 1).await;
    let written = world.read_all().await;
    world.journal.views.lock().clear();
    world.tier.bucket.put(OWNER, world.tier.owner(Uuid::from_u128(10)).to_string()).await.unwrap();
    world.round().await;
    let error = world.tier.claim().await.unwrap_err().to_string();
    assert!(error.contains("If that topic was deleted, delete ./klamm/owner"), "{error}");
    world.tier.bucket.delete(OWNER).await.unwrap();
    broker.clock.advance(10_000);
    assert_eq!((world.tier.claim().await, world.read_all().await), (Ok(()), written));
}
