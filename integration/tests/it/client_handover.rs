//! Each client library and each of klamm's tools resumes a group that each of the others has committed to.
//!
//! In the scenario `handover`, a client joins each group of `KLAMM_TEST_GROUPS`, and commits the first record that it gets from
//! the topic `handover`. So the offset of a group grows by one exactly if the client has resumed it at the right record.

use std::collections::BTreeMap;
use std::thread;

use integration::{Client, Klamm};

use super::kafka_tools::printed;

const CONSUME: &str = "klamm-consume";
const RESET_OFFSETS: &str = "klamm-reset-offsets";
const CONSUMER_PROTOCOL: &str = "consumer-protocol";

/// Number of clients that run at the same time.
const PARALLELISM: usize = 3;

/// Has a client or a tool advance the groups from the offset `from` by one record.
fn advance(name: &str, bootstrap: &str, groups: &[String], from: i64) -> Result<(), String> {
    let client = match name {
        CONSUME => {
            for group in groups {
                let line = format!("consume handover --group {group} --max-messages 1 --timeout-ms 60000");
                assert_eq!(printed(bootstrap, &line, ""), format!("{from}\n"), "{group}");
            }
            return Ok(());
        }
        RESET_OFFSETS => {
            let change = if from == 0 { "--to-offset 1" } else { "--shift-by 1" };
            let command = "consumer-groups --reset-offsets --execute --topic handover";
            printed(bootstrap, &format!("{command} {change} --group {}", groups.join(" --group ")), "");
            return Ok(());
        }
        CONSUMER_PROTOCOL => {
            Client::new("confluent-kafka-python").with_variable("KLAMM_TEST_GROUP_PROTOCOL", "consumer")
        }
        _ => Client::new(name),
    };
    client.set_up()?;
    client.with_variable("KLAMM_TEST_GROUPS", &groups.join(" ")).run("handover", bootstrap, None)
}

fn committed_offsets(bootstrap: &str) -> BTreeMap<String, i64> {
    let table = printed(bootstrap, "consumer-groups --describe --all-groups", "");
    let row = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [group, "handover", "0", offset, ..] => Some((group.to_owned(), offset.parse().ok()?)),
        _ => None,
    };
    table.lines().filter_map(row).collect()
}

#[test]
fn each_client_resumes_a_group_of_each_other() {
    let klamm = Klamm::spawn(&[
        "--topic=handover:1",
        "--override=group.consumer.min.heartbeat.interval.ms=100",
        "--override=group.consumer.heartbeat.interval.ms=200",
    ]);
    let bootstrap = klamm.bootstrap();
    printed(bootstrap, "produce handover", "0\n1\n2\n3\n");
    let mut names = Client::names();
    names.extend([CONSUME, RESET_OFFSETS, CONSUMER_PROTOCOL].map(str::to_owned));

    // Each ordered pair has a group. Its first client commits in the first phase, and the other resumes in the second.
    for from in [0, 1] {
        let groups_of = |name: &String| -> Vec<String> {
            let others = names.iter().filter(|other| *other != name);
            let pairs = others.map(|other| if from == 0 { (name, other) } else { (other, name) });
            pairs.map(|(first, second)| format!("{first}.then.{second}")).collect()
        };
        let failures_of = |share: &[String]| -> Vec<String> {
            share.iter().filter_map(|name| advance(name, bootstrap, &groups_of(name), from).err()).collect()
        };
        let mut failures = Vec::new();
        thread::scope(|scope| {
            let shares = names.chunks(names.len().div_ceil(PARALLELISM));
            let threads: Vec<_> = shares.map(|share| scope.spawn(move || failures_of(share))).collect();
            for thread in threads {
                failures.extend(thread.join().expect("the clients end, and the tools succeed"));
            }
        });
        let offsets = committed_offsets(bootstrap);
        for group in names.iter().flat_map(groups_of) {
            let (offset, expected) = (offsets.get(&group), from + 1);
            if offset != Some(&expected) {
                failures.push(format!("{group} is at {offset:?} instead of {expected}"));
            }
        }
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }
}
