//! A continuous script that commit c87f42cc stopped in the middle of its windows.
//!
//! The archive has run `data/c87f42cc-script.sql` on the first part of `data/c87f42cc-script.json`. The tests continue it
//! with the second part. [`expected_tables`] computes the results from the parts alone.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use integration::Klamm;
use integration::committed::read_from;
use serde_json::{Value, json};

use super::format_3::CENTURY_MS;
use super::generated::connect;
use super::{COMMITTED, Fixture, committed, data, read, schemas, topics};
use crate::secured::tool;

const WINDOW_MS: i64 = 10_000;
const GRACE_MS: i64 = 5_000;
const ADVANCE_MS: i64 = 5_000;
const SESSION_GAP_MS: i64 = 4_000;
/// The script's `INSERT … VALUES`.
const INSERTED: (&str, &str) = ("ann", "FR");

fn parts() -> [Value; 2] {
    let text = fs::read_to_string(data("c87f42cc-script.json")).expect("the input");
    serde_json::from_str(&text).expect("two parts")
}

fn list<'a>(part: &'a Value, topic: &str) -> &'a [Value] {
    part[topic].as_array().expect("a list of records")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

#[derive(Clone, Copy)]
struct Order<'a> {
    customer: &'a str,
    placed_ms: i64,
    item: &'a str,
    units: i64,
    /// Weights and prices are multiples of a quarter, so their sums are exact.
    weight: f64,
    price: f64,
}

fn orders_of(part: &Value) -> Vec<Order<'_>> {
    let mut orders = Vec::new();
    for record in list(part, "orders") {
        let value = &record["value"];
        orders.push(Order {
            customer: text(&record["key"]),
            placed_ms: value["placed"].as_i64().expect("a time"),
            item: text(&value["item"]),
            units: value["units"].as_i64().expect("units"),
            weight: value["weight"].as_f64().expect("a weight"),
            price: value["price"].as_f64().expect("a price"),
        });
    }
    orders
}

fn by_customer<'a>(orders: &[Order<'a>]) -> BTreeMap<&'a str, Vec<Order<'a>>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for order in orders {
        groups.entry(order.customer).or_default().push(*order);
    }
    groups
}

/// What a query has written to the topic of its table.
#[derive(Debug, Default, PartialEq)]
struct Table {
    /// The current rows, sorted by name and window.
    rows: Vec<Value>,
    /// The number of records apart from tombstones. A result that is written twice shows here.
    updates: usize,
}

fn totals(orders: &[Order<'_>]) -> Table {
    let mut rows = Vec::new();
    for (customer, orders) in by_customer(orders) {
        let mut items = Vec::new();
        let mut counts = BTreeMap::<_, i64>::new();
        for order in &orders {
            if !items.contains(&order.item) {
                items.push(order.item);
            }
            *counts.entry(order.item).or_default() += 1;
        }

        let units: Vec<_> = orders.iter().map(|order| order.units).collect();
        let mut top = units.clone();
        top.sort_unstable_by(|left, right| right.cmp(left));
        let mut top_distinct = top.clone();
        top_distinct.dedup();
        top.truncate(2);
        top_distinct.truncate(2);

        let count = f64::from(u8::try_from(orders.len()).expect("few orders"));
        rows.push(json!({
            "NAME": customer,
            "N": orders.len(),
            "UNITS": units.iter().sum::<i64>(),
            "PAID": orders.iter().map(|order| order.price).sum::<f64>(),
            "WEIGHT": orders.iter().map(|order| order.weight).sum::<f64>() / count,
            "CHEAPEST": orders.iter().map(|order| order.price).reduce(f64::min),
            "HEAVIEST": orders.iter().map(|order| order.weight).reduce(f64::max),
            "KINDS": items.len(),
            "FIRST_ITEM": orders.first().map(|order| order.item),
            "LAST_ITEM": orders.last().map(|order| order.item),
            "ALL_UNITS": units,
            "ITEMS": items,
            "TOP": top,
            "TOP_DISTINCT": top_distinct,
            "COUNTS": counts,
        }));
    }
    Table { rows, updates: orders.len() }
}

fn window_row(orders: &[Order<'_>], start_ms: i64, end_ms: i64) -> Value {
    let units: i64 = orders.iter().map(|order| order.units).sum();
    let items: BTreeSet<_> = orders.iter().map(|order| order.item).collect();
    json!({"NAME": orders[0].customer, "SINCE": start_ms, "TILL": end_ms, "UNITS": units, "KINDS": items.len()})
}

/// The windows of `WINDOW_MS` that start at the multiples of `advance_ms`.
fn fixed_windows(orders: &[Order<'_>], advance_ms: i64) -> Table {
    let mut windows = BTreeMap::<_, Vec<_>>::new();
    for order in orders {
        let mut start_ms = order.placed_ms - order.placed_ms % advance_ms;
        while start_ms >= 0 && order.placed_ms < start_ms + WINDOW_MS {
            windows.entry((order.customer, start_ms)).or_default().push(*order);
            start_ms -= advance_ms;
        }
    }

    let mut table = Table::default();
    for ((_, start_ms), orders) in windows {
        table.rows.push(window_row(&orders, start_ms, start_ms + WINDOW_MS));
        table.updates += orders.len();
    }
    table
}

/// The closed tumbling windows, without the orders that arrived after their window had closed.
fn tumbling(orders: &[Order<'_>]) -> Table {
    let closing_ms = |order: &Order<'_>| order.placed_ms - order.placed_ms % WINDOW_MS + WINDOW_MS + GRACE_MS;
    let mut stream_time_ms = 0;
    let mut counted = Vec::new();
    for order in orders {
        stream_time_ms = stream_time_ms.max(order.placed_ms);
        if stream_time_ms < closing_ms(order) {
            counted.push(*order);
        }
    }
    counted.retain(|order| closing_ms(order) <= stream_time_ms);

    let rows = fixed_windows(&counted, WINDOW_MS).rows;
    Table { updates: rows.len(), rows }
}

fn sessions(orders: &[Order<'_>]) -> Table {
    let mut rows = Vec::new();
    for mut orders in by_customer(orders).into_values() {
        orders.sort_by_key(|order| order.placed_ms);
        for session in orders.chunk_by(|earlier, later| later.placed_ms - earlier.placed_ms <= SESSION_GAP_MS)
        {
            rows.push(window_row(session, session[0].placed_ms, session[session.len() - 1].placed_ms));
        }
    }
    Table { rows, updates: orders.len() }
}

/// The tables by their topics, once the script has processed these parts one after the other.
fn expected_tables(parts: &[Value]) -> BTreeMap<&'static str, Table> {
    let mut orders = Vec::new();
    let mut customers = BTreeMap::from([INSERTED]);
    let mut units_by_country = BTreeMap::<_, i64>::new();
    let mut countries = Table::default();
    let mut abroad = Table::default();
    for part in parts {
        for record in list(part, "customers") {
            let id = text(&record["key"]);
            if let Some(country) = record["value"]["country"].as_str() {
                customers.insert(id, country);
                abroad.updates += usize::from(country != "FR");
            } else if record["value"].is_null() {
                customers.remove(id);
            }
        }

        // An order is joined with the country that its customer has in the same part.
        for order in orders_of(part) {
            if let Some(country) = customers.get(order.customer) {
                *units_by_country.entry(*country).or_default() += order.units;
                countries.updates += 1;
            }
            orders.push(order);
        }
    }

    for (country, units) in units_by_country {
        countries.rows.push(json!({"NAME": country, "UNITS": units}));
    }
    for (id, country) in customers.into_iter().filter(|(_, country)| *country != "FR") {
        abroad.rows.push(json!({"NAME": id, "COUNTRY": country}));
    }
    BTreeMap::from([
        ("abroad", abroad),
        ("countries", countries),
        ("hopping", fixed_windows(&orders, ADVANCE_MS)),
        ("sessions", sessions(&orders)),
        ("totals", totals(&orders)),
        ("tumbling", tumbling(&orders)),
    ])
}

/// A broker on the archive.
struct Shop {
    broker: Klamm,
    scratch: Fixture,
    _directory: Fixture,
}

impl Shop {
    fn open() -> Self {
        let directory = Fixture::unpack("c87f42cc-script");
        // The tests count the records of compacted topics.
        let uncompacted = format!("--override=log.cleaner.min.compaction.lag.ms={CENTURY_MS}");
        let broker = directory.serve(&[&schemas::option(), &uncompacted]);
        Self { broker, scratch: Fixture::empty(), _directory: directory }
    }

    fn run(&self, line: &str, input: &str) {
        let (code, output) = tool(line, self.broker.bootstrap(), "", input);
        assert_eq!(code, Some(0), "klamm {line}: {output}");
    }

    /// Runs a command whose last argument is a file with this content.
    fn run_with_file(&self, line: &str, content: &Value) {
        let file = self.scratch.path().join("argument.json");
        fs::write(&file, content.to_string()).expect("a file");
        self.run(&format!("{line} {}", file.display()), "");
    }

    fn run_script(&self, options: &str) {
        let script = data("c87f42cc-script.sql");
        let registry = self.broker.registry_url();
        self.run(
            &format!("sql --file {} --name shop --schema-registry {registry} {options}", script.display()),
            "",
        );
    }

    fn write_second_part(&self) {
        let [first, part] = &parts();
        for topic in ["customers", "orders"] {
            let lines: Vec<_> = list(part, topic)
                .iter()
                .map(|record| format!("{}\t{}", text(&record["key"]), record["value"]))
                .collect();
            let options = "--reader-property=parse.key=true --reader-property=null.marker=null";
            self.run(&format!("produce {topic} {options}"), &lines.join("\n"));
        }

        let versions = json!([{"schema": first["schema"]}, {"schema": part["schema"]}]);
        self.run_with_file("seed", &json!({"schemas": {"payments-value": {"versions": versions}}}));
        let lines: Vec<_> = list(part, "payments").iter().map(Value::to_string).collect();
        self.run(
            &format!("produce payments --schema-registry {}", self.broker.registry_url()),
            &lines.join("\n"),
        );
    }

    /// The committed records of a partition, as keys with JSON values. A tombstone has the value `null`.
    fn records(&self, topic: &str, partition: i32) -> Vec<(Vec<u8>, Value)> {
        let connection = &mut connect(self.broker.bootstrap());
        let mut records = Vec::new();
        for record in read_from(connection, topic, partition, 0).expect("the records").records {
            let value =
                record.value.map_or(Value::Null, |bytes| serde_json::from_slice(&bytes).expect("JSON"));
            records.push((record.key.unwrap_or_default().to_vec(), value));
        }
        records
    }

    fn values(&self, topic: &str) -> Vec<Value> {
        self.records(topic, 0).into_iter().map(|(_, value)| value).collect()
    }

    fn table(&self, topic: &str) -> Table {
        let records = self.records(topic, 0);
        let updates = records.iter().filter(|(_, value)| !value.is_null()).count();
        let newest: BTreeMap<_, _> = records.into_iter().collect();

        let mut rows: Vec<_> = newest.into_values().filter(|value| !value.is_null()).collect();
        rows.sort_by_key(|row| (text(&row["NAME"]).to_owned(), row["SINCE"].as_i64()));
        Table { rows, updates }
    }

    /// The query and the reason of each skipped record.
    fn skipped(&self) -> Vec<String> {
        let entries = self.values("shop.skipped");
        let mut skipped: Vec<_> = entries
            .iter()
            .map(|entry| format!("{} {}", text(&entry["query"]), text(&entry["reason"])))
            .collect();
        skipped.sort_unstable();
        skipped
    }

    /// Checks that `customers` has the inserted row only once.
    fn check_customers(&self, parts: &[Value]) {
        let mut expected = Vec::new();
        for record in parts.iter().flat_map(|part| list(part, "customers")) {
            expected.push((text(&record["key"]).as_bytes().to_vec(), record["value"].clone()));
        }
        let (id, country) = INSERTED;
        expected.insert(list(&parts[0], "customers").len(), (id.into(), json!({"COUNTRY": country})));
        assert_eq!(self.records("customers", 0), expected);
    }

    fn check_results(&self, parts: &[Value]) {
        for (topic, expected) in expected_tables(parts) {
            assert_eq!(self.table(topic), expected, "{topic}");
        }
        self.check_customers(parts);

        // The stored columns lack the field that the second part's schema adds.
        let payments = parts.iter().flat_map(|part| list(part, "payments"));
        let expected: Vec<_> = payments.map(|payment| json!({"CENTS": payment["cents"]})).collect();
        assert_eq!(self.values("paid"), expected);
    }

    fn check_continuation(&self) {
        self.write_second_part();
        self.run_script("--until-end");
        self.check_results(&parts());

        // The second part's first order is late only by the stored stream time.
        assert_eq!(self.skipped(), ["ABROAD undecodable", "CUSTOMERS undecodable", "TUMBLING late"]);
    }
}

#[test]
fn the_archive_has_the_first_part_and_its_results() {
    let [first, _] = parts();
    let shop = Shop::open();
    let connection = &mut connect(shop.broker.bootstrap());

    let names: Vec<_> = topics(connection).into_iter().map(|(name, _)| name).collect();
    let expected = "_klamm_sql_shop _schemas abroad countries customers hopping orders paid payments sessions \
                    shop.skipped totals tumbling";
    assert_eq!(names.join(" "), expected);

    let positions = committed(connection, "klamm-sql-shop");
    let mut orders = Vec::new();
    for partition in 0..2 {
        let records = shop.records("orders", partition);
        let end = i64::try_from(records.len()).expect("an offset");
        assert!(
            end > 0 && positions.contains(&("orders".to_owned(), partition, end, String::new())),
            "{positions:?}"
        );
        for (key, value) in records {
            orders.push(json!({"key": String::from_utf8_lossy(&key), "value": value}));
        }
    }
    orders.sort_by_key(|order| order["value"]["placed"].as_i64());
    assert_eq!(orders, list(&first, "orders"));

    shop.check_results(&[first]);
    assert_eq!(shop.skipped(), ["ABROAD undecodable", "CUSTOMERS undecodable"]);
}

#[test]
fn the_script_continues_without_reading_its_input_again() {
    let mut shop = Shop::open();
    shop.broker.kill9();
    shop.broker.restart();

    // The state says that this table's keys stay in one partition.
    shop.run("topics --alter --topic totals --partitions 3", "");
    shop.check_continuation();
}

#[test]
fn the_script_continues_from_its_state_alone() {
    let shop = Shop::open();
    let ends = [0, 1].map(|partition| json!({"topic": "orders", "partition": partition, "offset": -1}));
    shop.run_with_file("delete-records --offset-json-file", &json!({"version": 1, "partitions": ends}));

    let connection = &mut connect(shop.broker.bootstrap());
    for partition in 0..2 {
        assert!(read(connection, "orders", partition, COMMITTED).records.is_empty());
    }
    shop.check_continuation();
}

#[test]
fn a_reset_does_not_repeat_the_stored_insert() {
    let shop = Shop::open();
    shop.run_script("--until-end --reset=append");
    shop.check_customers(&parts()[..1]);
}

/// Shows that the tests above would notice.
#[test]
fn every_table_differs_if_the_first_part_is_lost_or_read_twice() {
    let [first, second] = parts();
    let lost = expected_tables(std::slice::from_ref(&second));
    let repeated = expected_tables(&[first.clone(), first.clone(), second.clone()]);

    for (topic, correct) in expected_tables(&[first, second]) {
        assert_ne!(lost[topic].rows, correct.rows, "{topic}");
        assert_ne!(repeated[topic], correct, "{topic}");
    }
}
