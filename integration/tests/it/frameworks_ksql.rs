//! The calls that ksqlDB makes of a broker, through Kafka's Java client and Kafka Streams. ksqlDB itself does not run.
//!
//! `KLAMM_TEST_CLUSTER=kafka` checks the expected answers against Apache Kafka.

use std::fs;
use std::time::Duration;

use integration::frameworks::{Framework, node};

const PATIENCE: Duration = Duration::from_secs(300);
/// Recorded from Apache Kafka 4.4.0.
const EXPECTED: &str = include_str!("../../frameworks/streams/ksql-calls.txt");

#[test]
fn the_calls_of_ksqldb_get_kafkas_answers() {
    let framework = Framework::new("streams");
    let cluster = node(&[]);
    let _ = framework.complete("calls", &format!("KsqlCalls {} answers.txt", cluster.bootstrap()), PATIENCE);
    let answers = fs::read_to_string(framework.scratch().join("answers.txt")).expect("the answers");
    for (answer, expected) in answers.lines().zip(EXPECTED.lines()) {
        assert_eq!(answer, expected);
    }
    assert_eq!(answers.lines().count(), EXPECTED.lines().count());
}
