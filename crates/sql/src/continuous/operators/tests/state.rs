//! The stored state: its format, its size, and what is refused.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::windows::script;
use super::{AMPLE_MEMORY, Schedule, UNINTERRUPTED, feed, lines, parse_input, plan, run};
use crate::continuous::operators::{CoreDatabases, QueryCore, QueryOutput};

/// It has each kind of key and of accumulator.
const EVERY_KIND: &str = "
    CREATE STREAM s (k STRING KEY, x INT, y DOUBLE, z BYTES) WITH (kafka_topic='s', value_format='JSON');
    CREATE TABLE t (k INT PRIMARY KEY, x INT) WITH (kafka_topic='t', value_format='JSON');
    CREATE TABLE a AS SELECT k, count(*), sum(x), avg(y), max(z), latest_by_offset(y) FROM s GROUP BY k;
    CREATE TABLE b AS SELECT k, collect_list(x), collect_set(x), histogram(k) FROM s
        WINDOW TUMBLING (SIZE 2 MILLISECONDS) GROUP BY k;
    CREATE TABLE c AS SELECT k, count_distinct(x) FROM s WINDOW SESSION (5 MILLISECONDS) GROUP BY k;
    CREATE TABLE d AS SELECT * FROM t WHERE x > 0;";

const EVERY_KIND_INPUT: &str = r#"s 3 ["a"] [-2,1.5,"/w=="]
                                  t 4 [64] [1]"#;

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Users have these bytes in their topics. Other bytes need another version.
#[test]
fn the_format_is_pinned() {
    let plan = plan(EVERY_KIND);
    let log = run(&plan, &parse_input(&plan, EVERY_KIND_INPUT), UNINTERRUPTED).log;
    let stored: Vec<_> =
        log.compacted.iter().map(|(key, value)| format!("{}={}", hex(key), hex(value))).collect();

    let expected = "
        01 64 02 02 00 0103 =
        01 66 03 018001 =
        01 67 00 030161 = 06 01 00  02  02 03 0100 00 0000 0000  02 00 010f 02 0000 0100  01 0401ff 0401ff  01 0102 023ff8000000000000
        01 70 00 = 00 00 02 00
        01 70 01 = 01 06 02 00
        01 70 02 = 01 06 02 02
        01 73 02 030161 8000000000000003 8000000000000003 = 06 01 02  02
        01 77 01 8000000000000002 030161 = 06 01 00  022d32  01 022d32  01 0161 02";
    assert_eq!(stored, lines(expected).map(|line| line.replace(' ', "")).collect::<Vec<_>>());
}

#[test]
fn other_versions_and_other_scripts_are_refused() {
    let plan = plan(EVERY_KIND);
    let databases = CoreDatabases::open(AMPLE_MEMORY).expect("the databases");
    let mut core = QueryCore::new(&databases, &plan).expect("a core");

    let error = core.restore(b"\x02p\x00", Some(&[0, 0, 0, 0])).expect_err("a newer version");
    assert!(error.to_string().contains("format version 2, but this klamm reads version 1"), "{error}");

    // An unknown query, an unknown kind, a kind that is never logged, the kinds of other queries, and a short value.
    for key in [b"\x01p\x04", b"\x01?\x00", b"\x01t\x00", b"\x01w\x00", b"\x01g\x03", b"\x01p\x00"] {
        let error = core.restore(key, Some(&[0])).expect_err("a foreign key");
        assert!(error.to_string().contains("start over with --reset"), "{error}");
    }
}

#[test]
fn damaged_state_never_panics() {
    let plan = plan(EVERY_KIND);
    let input = parse_input(&plan, EVERY_KIND_INPUT);
    let stored = run(&plan, &input, UNINTERRUPTED).log.records;
    let mut random = StdRng::seed_from_u64(94);

    let mut refused = 0;
    for _ in 0..300 {
        let mut records = stored.clone();
        let record = &mut records[random.random_range(0..stored.len())];
        let bytes = record.value.as_mut().filter(|value| !value.is_empty() && random.random());
        let bytes = bytes.unwrap_or(&mut record.key);
        let position = random.random_range(0..bytes.len());
        match random.random_range(0..3) {
            0 => bytes.truncate(position),
            1 => bytes.insert(position, random.random()),
            _ => bytes[position] = random.random(),
        }

        let databases = CoreDatabases::open(AMPLE_MEMORY).expect("the databases");
        let mut core = QueryCore::new(&databases, &plan).expect("a core");
        let mut output = QueryOutput::default();
        let mut result =
            records.iter().try_for_each(|record| core.restore(&record.key, record.value.as_deref()));
        for query in 0..3 {
            result = result.and_then(|()| core.process(query, input[0].source.clone(), &mut output));
            core.advance_stream_time(query, i64::MAX);
            result = result.and_then(|()| core.close_windows(query, &mut output));
        }
        refused += usize::from(result.is_err());
    }
    assert!(refused > 100, "only {refused} were refused");
}

#[test]
fn a_query_that_prints_stores_nothing_and_does_not_renumber_others() {
    let with_select = EVERY_KIND
        .replace("CREATE TABLE a", "SELECT k, count(*) FROM s GROUP BY k EMIT CHANGES; CREATE TABLE a");

    let [expected, actual] = [EVERY_KIND, &with_select].map(|script| {
        let plan = plan(script);
        run(&plan, &parse_input(&plan, EVERY_KIND_INPUT), UNINTERRUPTED).log.records
    });
    assert_eq!(actual, expected);
}

#[test]
fn count_distinct_logs_only_the_new_value() {
    let plan = plan(&script("count_distinct(x)", "SESSION (10 MS)", ""));
    let input: String = (0..500).map(|value| format!("s {value} [1] [{value}]\n")).collect();
    let log = run(&plan, &parse_input(&plan, &input), Schedule { records_per_round: 1, ..UNINTERRUPTED }).log;

    // The value, the old and the new session, and the stream time.
    assert_eq!(log.records.len(), 4 * 500 - 1);
    assert!(log.records.iter().flat_map(|record| &record.value).all(|value| value.len() < 16));
}

#[test]
fn a_round_without_records_changes_nothing() {
    let plan = plan(EVERY_KIND);
    let databases = CoreDatabases::open(AMPLE_MEMORY).expect("the databases");
    let mut core = QueryCore::new(&databases, &plan).expect("a core");
    for record in parse_input(&plan, EVERY_KIND_INPUT) {
        feed(&mut core, &plan, &record);
    }

    assert!(core.changed_bytes() > 0);
    assert_eq!(core.take_state_changes().expect("the changes").len(), 8);
    assert_eq!(core.take_state_changes().expect("the changes"), []);
}
