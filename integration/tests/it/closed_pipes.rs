//! Commands whose standard output or standard error is a pipe without a reader, as after `| head`.

use integration::Klamm;

use crate::command_line::run;

/// Runs a line in which descriptor 4 is such a pipe, and `$dir` is an empty directory. Returns standard output.
fn run_with_closed_pipe(broker: &Klamm, line: &str) -> String {
    let directory = tempfile::tempdir().expect("a directory");
    let setup = "mkfifo $dir/closed; : < $dir/closed & exec 4> $dir/closed; wait";
    run(broker, &format!("dir={}; {setup}; {line}", directory.path().display())).1
}

#[test]
fn producers_write_all_records() {
    let broker = Klamm::spawn(&[]);
    let producers = [
        "seq 3 | klamm produce $topic --command-property typo=1",
        "seq 3 | klamm console-producer --topic $topic --producer-property acks=all",
        "seq 3 | klamm container rpk topic produce $topic --brokers $B",
        "klamm verifiable-producer --topic $topic --max-messages 3",
        "klamm producer-perf-test --topic $topic --num-records 3 --record-size 1 --throughput -1 --producer-props acks=0",
    ];

    for (number, producer) in producers.into_iter().enumerate() {
        let line = format!("topic=t{number}; {producer} >&4 2>&4; echo $?; klamm get-offsets --topic $topic");
        assert_eq!(run_with_closed_pipe(&broker, &line), format!("0\nt{number}:0:3\n"), "{producer}");
    }
}

#[test]
fn a_change_is_made_after_a_warning() {
    let broker = Klamm::spawn(&["--topic", "t:1"]);
    let line = "echo typo=1 > $dir/client.properties
                klamm topics --create --topic a --command-config $dir/client.properties >&4 2>&4; echo $?
                klamm container rpk topic create c --topic-config write.caching=true --brokers $B >&4 2>&4; echo $?
                klamm topics --list";

    assert_eq!(run_with_closed_pipe(&broker, line), "0\n0\na\nc\nt\n");
}

#[test]
fn a_failure_shows_in_the_exit_code() {
    let broker = Klamm::spawn(&["--topic", "t:1"]);
    let failures = [
        "klamm features upgrade --feature unknown.version=1",
        // Exit code 0 needs a printed report of the loss.
        "printf %0200d 0 | klamm console-producer --topic t --command-property max.request.size=100",
    ];

    for failure in failures {
        assert_eq!(
            run_with_closed_pipe(&broker, &format!("{failure} >&4 2>&4; echo $?")),
            "1\n",
            "{failure}"
        );
    }
}

#[test]
fn an_interrupted_producer_ends_by_its_signal() {
    let broker = Klamm::spawn(&["--topic", "t:1"]);
    let line = r#"mkfifo $dir/in; "$0" produce t --batch-size 0 < $dir/in 2>&4 & exec 3> $dir/in
                  echo a >&3; klamm consume t --max-messages 1 > /dev/null; kill $!; wait $!; echo $?"#;

    assert_eq!(run_with_closed_pipe(&broker, line), "143\n");
}

#[test]
fn a_consumer_prints_its_records_without_standard_error() {
    let broker = Klamm::spawn(&["--topic", "t:1"]);
    let line =
        "echo a | klamm produce t; klamm consume t --max-messages 1 --command-property typo=1 2>&4; echo $?";

    assert_eq!(run_with_closed_pipe(&broker, line), "a\n0\n");
}

#[test]
fn consumers_stop_and_leave_the_records_to_their_group() {
    let broker = Klamm::spawn(&["--topic", "t:1", "--override", "group.initial.rebalance.delay.ms=0"]);
    assert!(run(&broker, "echo a | klamm produce t").0);
    let consumers = [
        "klamm consume t --group $group",
        "klamm console-consumer --topic t --group $group --from-beginning",
        "klamm container rpk topic consume t --group $group --brokers $B",
    ];

    for (number, consumer) in consumers.into_iter().enumerate() {
        let again = "klamm consume t --group $group --max-messages 1 --timeout-ms 20000";
        let line = format!("group=g{number}; {consumer} >&4 2>&4; echo $?; {again}");
        assert_eq!(run_with_closed_pipe(&broker, &line), "0\na\n", "{consumer}");
    }
}

#[test]
fn a_share_consumer_stops_and_leaves_the_records_to_its_group() {
    let broker = Klamm::spawn(&["--topic", "t:1"]);
    let line = "echo a | klamm produce t
                klamm configs --alter --group g --add-config share.auto.offset.reset=earliest > /dev/null
                klamm console-share-consumer --topic t --group g >&4 2>&4; echo $?
                klamm console-share-consumer --topic t --group g --max-messages 1 --timeout-ms 20000";

    assert_eq!(run_with_closed_pipe(&broker, line), "0\na\n");
}

#[test]
fn an_endless_producer_stops() {
    let broker = Klamm::spawn(&[]);

    assert_eq!(run_with_closed_pipe(&broker, "klamm verifiable-producer --topic t >&4; echo $?"), "0\n");
}
