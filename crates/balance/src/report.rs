//! The output of the commands.

use std::io::{self, Write as _};

use indicatif::HumanBytes;

use crate::plan::{BalancePlan, BalanceSkipReason, BalanceSnapshot, BrokerAvailability, Move, named};
use crate::survey::{self, DescribedCluster};
use klamm_base::types::{CONSUMER_OFFSETS_TOPIC, SHARE_GROUP_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_command::{join, print_aligned};

/// Keys for the replication factor of topics that are created later, each with its internal topic.
const FACTORS: [(&str, Option<&str>); 4] = [
    ("default.replication.factor", None),
    ("offsets.topic.replication.factor", Some(CONSUMER_OFFSETS_TOPIC)),
    ("transaction.state.log.replication.factor", Some(TRANSACTION_STATE_TOPIC)),
    ("share.coordinator.state.topic.replication.factor", Some(SHARE_GROUP_STATE_TOPIC)),
];

pub const DRY_RUN: &str = "Dry run: nothing was changed.";

/// Prints a line. The work continues if nobody reads it.
pub fn say(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}

pub fn note(text: &str) {
    say(&format!("Note: {text}"));
}

/// Prints each broker's load before and after a plan, and with `lists_moves` each move.
pub fn print_plan(snapshot: &BalanceSnapshot, plan: &BalancePlan, lists_moves: bool) -> Result<(), Failure> {
    let before = snapshot.loads();
    let after = snapshot.after(&plan.moves).loads();
    let change = |old: String, new: String| if old == new { old } else { format!("{old} -> {new}") };

    let mut rows = Vec::new();
    for ((id, broker), (old, new)) in snapshot.brokers.iter().zip(before.values().zip(after.values())) {
        let state = match broker.state {
            BrokerAvailability::Open => "up",
            BrokerAvailability::Cordoned => "cordoned",
            BrokerAvailability::Down => "down",
            BrokerAvailability::Unregistered => "unregistered",
        };
        rows.push(vec![
            id.to_string(),
            broker.rack.as_deref().unwrap_or("-").escape_debug().to_string(),
            state.to_owned(),
            change(old.replicas.to_string(), new.replicas.to_string()),
            change(old.leaders.to_string(), new.leaders.to_string()),
            change(HumanBytes(old.bytes).to_string(), HumanBytes(new.bytes).to_string()),
        ]);
    }
    let columns = [("BROKER", 7), ("RACK", 5), ("STATE", 9), ("REPLICAS", 11), ("LEADERS", 11), ("BYTES", 0)];
    let mut table = Vec::new();
    print_aligned(&mut table, &columns, &rows)?;
    say(String::from_utf8_lossy(&table).trim_end());

    for (skip, partitions) in &plan.skipped {
        let why = match skip {
            BalanceSkipReason::OutOfSync => {
                "a replica is down or out of sync. Run the command again when it has caught up"
            }
            BalanceSkipReason::Cordoned => {
                "a replica is on a cordoned broker. Decommission or uncordon that broker"
            }
            BalanceSkipReason::WritePause => {
                "min.insync.replicas is higher than the replication factor, so a move would pause acks=all writes. \
                 Accept that with --allow-write-pause"
            }
        };
        note(&format!("not balancing {}: {why}.", named(partitions)));
    }

    if lists_moves {
        plan.moves.iter().for_each(print_move);
    }
    if !plan.moves.is_empty() {
        let copies = plan.moves.iter().flat_map(Move::added).count();
        let bytes = HumanBytes(plan.moves.iter().map(Move::copied_bytes).sum());
        say(&format!(
            "Plan: change {} partition(s), copying {copies} replica(s) with {bytes}.",
            plan.moves.len()
        ));
    }
    Ok(())
}

pub fn print_move(step: &Move) {
    let from = join(&step.from, ",");
    let to = join(&step.to, ",");
    say(&format!("  {}: {from} -> {to} ({})", step.id, HumanBytes(step.copied_bytes())));
}

/// The replication factors of topics that do not exist yet, by key, according to one broker.
pub async fn future_factors(
    cluster: &Cluster,
    survey: &DescribedCluster,
) -> Result<Vec<(&'static str, usize)>, Failure> {
    let Some(id) = cluster.node_ids().first().copied() else { return Ok(Vec::new()) };
    let config = survey::broker_config(cluster, id, &FACTORS.map(|(key, _)| key)).await?;
    let factors = FACTORS.into_iter().filter_map(|(key, topic)| {
        let setting = config.get(key)?;
        let factor = setting.value.as_ref()?.parse().ok()?;
        // klamm describes the default of an internal topic as 1, and uses up to three brokers.
        let is_settled = |topic| survey.topics.contains_key(topic) || (setting.is_default && factor == 1);
        // A higher default for other topics follows the number of brokers too.
        let adapts = setting.is_default && factor > 1;
        (!topic.map_or(adapts, is_settled)).then_some((key, factor))
    });
    Ok(factors.collect())
}
