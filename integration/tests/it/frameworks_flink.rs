//! Apache Flink job that counts words exactly once, with a sink whose transactions are committed by checkpoints. The process
//! is killed and the job resumes from its last checkpoint. The broker is killed too. The SQL job in the manual has to
//! stand the same.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use integration::cluster::Cluster;
use integration::committed::read_all;
use integration::frameworks::{Framework, node};
use integration::words::{Words, await_counts, produce};
use integration::{report, until};
use serde_json::Value;

/// Naming strategies of the sink's transactional ids: a new id for each transaction, or a pool of ids, whose open
/// transactions are found with ListTransactions.
const NAMINGS: [&str; 2] = ["INCREMENTING", "POOLING"];

#[test]
#[ignore = "runs in `make frameworks`"]
fn counts_are_exactly_once() {
    let framework = Framework::new("flink");
    for naming in NAMINGS {
        // Flink's transactions must stay open as long as a job may be down.
        let mut cluster = node(&[("transaction.max.timeout.ms", "900000")]);
        cluster.routes().create_topic("words", 2, 1, &[]);
        cluster.routes().create_topic("counts", 1, 1, &[]);
        let mut words = Words::default();
        let directory = framework.scratch().join(naming).display().to_string();
        let mut job = framework.start(naming, &format!("Job {} {directory} {naming}", cluster.bootstrap()));
        for round in 0..3 {
            words.write(&cluster.bootstrap(), 300);
            await_counts(&cluster, &words, true);
            words.write(&cluster.bootstrap(), 300);
            std::thread::sleep(Duration::from_millis(700));
            if round == 1 {
                cluster.kill9(1);
                cluster.launch(1);
                cluster.await_brokers();
            }
            job.kill9();
            words.write(&cluster.bootstrap(), 300);
            job.launch();
        }
        await_counts(&cluster, &words, true);
        job.kill9();
        report(&format!(
            "Flink, {naming}: {} words counted exactly once, the job killed three times, the broker once",
            words.total()
        ));
    }
}

const MANUAL: &str = include_str!("../../../docs/start/clients.md");
const SQL_PATIENCE: Duration = Duration::from_secs(240);

/// Orders, and what the job has to make of them: number and sum by country.
#[derive(Default)]
struct Orders {
    written: u64,
    totals: BTreeMap<String, (u64, u64)>,
}

impl Orders {
    fn write(&mut self, bootstrap: &str, count: u64) {
        let mut lines = String::new();
        for number in self.written..self.written + count {
            let (customer, amount) = (number % 9, number * 7 % 50);
            let _ = writeln!(lines, r#"{number}:{{"customer":"customer-{customer}","amount":{amount}}}"#);
            if amount >= 10 {
                let total = self.totals.entry(format!("country-{}", customer % 3)).or_default();
                *total = (total.0 + 1, total.1 + amount);
            }
        }
        self.written += count;
        produce(bootstrap, "orders", &lines);
    }
}

#[test]
#[ignore = "runs in `make frameworks`"]
fn the_sql_job_of_the_manual_counts_each_order_once() {
    let framework = Framework::new("flink");
    let mut cluster = node(&[]);
    for topic in ["orders", "customers", "totals"] {
        cluster.routes().create_topic(topic, 1, 1, &[]);
    }
    let bootstrap = cluster.bootstrap();
    let customer =
        |id| format!("customer-{id}:{{\"name\":\"customer-{id}\",\"country\":\"country-{}\"}}\n", id % 3);
    produce(&bootstrap, "customers", &(0..9).map(customer).collect::<String>());
    let (_, statements) = MANUAL.split_once("```sql\n").expect("the manual has SQL");
    let (statements, _) = statements.split_once("```").expect("a block ends");
    let file = framework.file("totals.sql", &statements.replace("localhost:9092", &bootstrap));
    let directory = framework.scratch().join("sql").display().to_string();
    let mut job = framework.start("sql", &format!("Sql {} {directory}", file));
    let mut orders = Orders::default();
    for round in 0..3 {
        orders.write(&bootstrap, 300);
        await_totals(&cluster, &orders);
        orders.write(&bootstrap, 300);
        if round == 1 {
            cluster.kill9(1);
            cluster.launch(1);
            cluster.await_brokers();
        }
        job.kill9();
        orders.write(&bootstrap, 300);
        job.launch();
    }
    await_totals(&cluster, &orders);
    job.kill9();
    report(&format!(
        "Flink SQL: {} orders counted once, the job killed three times, the broker once",
        orders.written
    ));
}

/// Waits until the last total of each country is right. Each order counts once, so no number of orders may be left out or
/// repeated on the way.
fn await_totals(cluster: &Cluster, orders: &Orders) {
    until("all totals", SQL_PATIENCE, || {
        std::thread::sleep(Duration::from_millis(300));
        let mut seen: BTreeMap<String, (u64, u64)> = BTreeMap::new();
        for record in read_all(&mut cluster.routes(), "totals")? {
            let total: Value = serde_json::from_str(&record.value).expect("a total in JSON");
            let number = |name: &str| total[name].as_u64().expect("a number");
            let country = total["country"].as_str().expect("a country").to_owned();
            let before = seen.insert(country, (number("orders"), number("amount"))).unwrap_or_default();
            assert_eq!(number("orders"), before.0 + 1, "after {before:?} came {total}");
        }
        (seen == orders.totals).then_some(())
    });
}
