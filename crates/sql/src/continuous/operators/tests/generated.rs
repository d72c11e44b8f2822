//! Compares generated queries with a batch computation that keeps every record, and shares no accumulator.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::{AMPLE_MEMORY, Schedule, TINY_MEMORY, parse_input, plan, run};

const COLUMNS: &str = "count(*), count(x), sum(x), avg(x), min(x), max(x), count_distinct(x), count_distinct(x / 3), \
    earliest_by_offset(x), latest_by_offset(x, 3, false), topk(x, 3), topkdistinct(x, 3), histogram(CAST(x AS STRING))";

#[derive(Clone, Copy, Debug)]
struct Event {
    offset: usize,
    timestamp: i64,
    key: i64,
    value: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
enum Windowing {
    None,
    Hopping { size: i64, advance: i64 },
    Session { gap: i64 },
}

#[derive(Clone, Copy, Debug)]
struct GeneratedQuery {
    windowing: Windowing,
    grace: i64,
    emits_final: bool,
    has_having: bool,
}

/// The events of one group in one window.
struct Bucket {
    start: i64,
    end: i64,
    events: Vec<Event>,
}

impl GeneratedQuery {
    fn random(random: &mut StdRng) -> Self {
        let size = random.random_range(1..20);
        let windowing = match random.random_range(0..6) {
            0 => Windowing::None,
            1 => Windowing::Hopping { size, advance: size },
            2 => Windowing::Hopping { size, advance: random.random_range(1..=size) },
            _ => Windowing::Session { gap: random.random_range(1..8) },
        };

        Self {
            windowing,
            grace: [0, 5, 20, 1_000][random.random_range(0..4)],
            emits_final: !matches!(windowing, Windowing::None) && random.random_ratio(1, 3),
            has_having: random.random(),
        }
    }

    fn script(self) -> String {
        let grace = format!("GRACE PERIOD {} MILLISECONDS", self.grace);
        let window = match self.windowing {
            Windowing::None => String::new(),
            Windowing::Hopping { size, advance } => {
                format!(
                    "WINDOW HOPPING (SIZE {size} MILLISECONDS, ADVANCE BY {advance} MILLISECONDS, {grace})"
                )
            }
            Windowing::Session { gap } => format!("WINDOW SESSION ({gap} MILLISECONDS, {grace})"),
        };

        format!(
            "CREATE STREAM s (k INT KEY, x INT) WITH (kafka_topic='s', value_format='JSON');
             CREATE TABLE out AS SELECT k, {COLUMNS} FROM s {window} GROUP BY k {} EMIT {};",
            if self.has_having { "HAVING sum(x) > 0" } else { "" },
            if self.emits_final { "FINAL" } else { "CHANGES" },
        )
    }

    fn is_closed(self, end: i64, stream_time: i64) -> bool {
        match self.windowing {
            Windowing::None => false,
            Windowing::Hopping { .. } => stream_time >= end + self.grace,
            Windowing::Session { gap } => stream_time > end + gap + self.grace,
        }
    }

    /// The buckets that an event starts, before they are merged with others.
    fn new_buckets(self, event: Event) -> Vec<Bucket> {
        let bucket = |start, end| Bucket { start, end, events: vec![event] };
        match self.windowing {
            Windowing::None => vec![bucket(0, 0)],
            Windowing::Hopping { size, advance } => (0..=event.timestamp)
                .filter(|start| start % advance == 0 && event.timestamp < start + size)
                .map(|start| bucket(start, start + size))
                .collect(),
            Windowing::Session { .. } => vec![bucket(event.timestamp, event.timestamp)],
        }
    }

    fn belong_together(self, old: &Bucket, new: &Bucket) -> bool {
        let is_same_window = match self.windowing {
            Windowing::None | Windowing::Hopping { .. } => old.start == new.start,
            Windowing::Session { gap } => (old.start - gap..=old.end + gap).contains(&new.start),
        };
        is_same_window && old.events[0].key == new.events[0].key
    }

    fn expected(self, events: &[Event]) -> FoldedOutput {
        let mut folded = FoldedOutput::default();
        let mut buckets: Vec<Bucket> = Vec::new();
        let mut stream_time = 0;

        for event in events {
            stream_time = event.timestamp.max(stream_time);
            for mut new in self.new_buckets(*event) {
                let joined: Vec<_> = buckets
                    .extract_if(.., |old| {
                        self.belong_together(old, &new) && !self.is_closed(old.end, stream_time)
                    })
                    .collect();
                for old in joined {
                    new.start = new.start.min(old.start);
                    new.end = new.end.max(old.end);
                    new.events.extend(old.events);
                }

                if self.is_closed(new.end, stream_time) {
                    folded.skipped.push(format!("late {}..{}", new.start, new.end));
                } else {
                    buckets.push(new);
                }
            }
        }

        for mut bucket in buckets {
            bucket.events.sort_by_key(|event| event.offset);
            let sum: i64 = bucket.events.iter().filter_map(|event| event.value).sum();
            if (self.has_having && sum <= 0) || (self.emits_final && !self.is_closed(bucket.end, stream_time))
            {
                continue;
            }

            let mut key = format!("[{}]", bucket.events[0].key);
            if !matches!(self.windowing, Windowing::None) {
                key += &format!("{}..{}", bucket.start, bucket.end);
            }
            let timestamp = bucket.events.iter().map(|event| event.timestamp).max().expect("an event");
            folded.rows.insert(key, format!("{timestamp} {}", results(&bucket.events)));
        }
        folded
    }
}

/// The values of [`COLUMNS`].
fn results(events: &[Event]) -> serde_json::Value {
    let with_nulls: Vec<_> = events.iter().map(|event| event.value).collect();
    let values: Vec<_> = with_nulls.iter().copied().flatten().collect();
    let sum = values.iter().copied().reduce(|sum, value| sum + value);
    let distinct: BTreeSet<_> = values.iter().collect();

    let mut descending = values.clone();
    descending.sort_by(|left, right| right.cmp(left));
    descending.truncate(3);

    let mut histogram = BTreeMap::new();
    for value in &values {
        *histogram.entry(value.to_string()).or_insert(0) += 1;
    }

    json!([
        events.len(),
        values.len(),
        sum,
        sum.map(|sum| sum as f64 / values.len() as f64),
        distinct.first(),
        distinct.last(),
        distinct.len(),
        values.iter().map(|value| value / 3).collect::<BTreeSet<_>>().len(),
        values.first(),
        with_nulls[with_nulls.len().saturating_sub(3)..],
        descending,
        distinct.iter().rev().take(3).collect::<Vec<_>>(),
        histogram,
    ])
}

#[derive(Debug, Default, PartialEq)]
struct FoldedOutput {
    /// The timestamp and the value, by key and window.
    rows: BTreeMap<String, String>,
    skipped: Vec<String>,
}

fn fold(output: &[String], emits_final: bool) -> FoldedOutput {
    let mut folded = FoldedOutput::default();
    for line in output {
        let words: Vec<_> = line.split(' ').collect();
        let [timestamp, key, value, window @ ..] = &words[..] else {
            folded.skipped.push(line.clone());
            continue;
        };

        let key = format!("{key}{}", window.concat());
        if *value == "null" {
            assert!(folded.rows.remove(&key).is_some(), "a tombstone for an unwritten row: {line}");
        } else {
            let replaced = folded.rows.insert(key, format!("{timestamp} {value}"));
            assert!(replaced.is_none() || !emits_final, "a second final result: {line}");
        }
    }
    folded
}

/// Timestamps that advance, but lag by different amounts.
fn random_events(random: &mut StdRng) -> Vec<Event> {
    let mut events = Vec::new();
    let mut now = 0_i64;
    for offset in 0..80 {
        now += random.random_range(0..4);
        let lag = if random.random() { random.random_range(0..40) } else { 0 };
        let value = random.random_ratio(5, 6).then(|| random.random_range(-6..8));
        events.push(Event { offset, timestamp: (now - lag).max(0), key: random.random_range(0..3), value });
    }
    events
}

#[test]
fn the_folded_output_equals_a_batch_computation() {
    let mut late_records = 0;
    for seed in 0..90 {
        let mut random = StdRng::seed_from_u64(seed);
        let query = GeneratedQuery::random(&mut random);
        let events = random_events(&mut random);
        let schedule = Schedule {
            memory_bytes: [0, TINY_MEMORY, 8 * TINY_MEMORY, AMPLE_MEMORY][random.random_range(0..4)],
            records_per_round: random.random_range(1..20),
            records_per_start: random.random_range(5..90),
        };

        let mut input = String::new();
        for event in &events {
            input += &format!("s {} [{}] [{}]\n", event.timestamp, event.key, json!(event.value));
        }
        let plan = plan(&query.script());
        let finished = run(&plan, &parse_input(&plan, &input), schedule);

        let expected = query.expected(&events);
        assert_eq!(
            fold(&finished.output, query.emits_final),
            expected,
            "seed {seed}: {query:?}, {schedule:?}"
        );
        late_records += expected.skipped.len();
    }
    assert!(late_records > 500, "only {late_records} records were late");
}

#[test]
fn closed_windows_leave_no_state() {
    for seed in 0..30 {
        let mut random = StdRng::seed_from_u64(seed);
        let query = GeneratedQuery::random(&mut random);
        if matches!(query.windowing, Windowing::None) {
            continue;
        }

        let mut input = String::new();
        for event in random_events(&mut random) {
            input += &format!("s {} [{}] [{}]\n", event.timestamp, event.key, json!(event.value));
        }
        let last_record = "s 100000 [0] [null]";
        let plan = plan(&query.script());
        let schedule =
            Schedule { memory_bytes: 8 * TINY_MEMORY, records_per_round: 7, records_per_start: 30 };

        let after_all = run(&plan, &parse_input(&plan, &(input + last_record)), schedule).log.compacted;
        let after_last = run(&plan, &parse_input(&plan, last_record), schedule).log.compacted;
        assert!(after_all.keys().eq(after_last.keys()), "seed {seed}: {query:?}");
    }
}
