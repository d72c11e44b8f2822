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
        "cd $dir; for n in {1000..1999}; do : > $n.log; printf '\\0\\0\\0\\1\\0\\0\\0\\0' > $n.index; done; echo >> 1999.index
         klamm dump-log --index-sanity-check --files $(echo *.index | tr ' ' ,)",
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
fn curl_still_fails_for_an_http_error() {
    let broker = Klamm::spawn(&[]);
    let line =
        format!("klamm container curl -si --fail-with-body {}/missing >&4; echo $?", broker.admin_url());

    assert_eq!(run_with_closed_pipe(&broker, &line), "22\n");
}

#[test]
fn a_producer_that_cannot_report_a_loss_writes_the_other_records_and_fails() {
    let broker = Klamm::spawn(&[]);
    let input = "{ printf '%02000d\\n' 0; seq 20; } > $dir/lines";
    let producers = [
        "klamm console-producer --topic $topic --batch-size 0 < $dir/lines",
        "klamm console-producer --topic $topic --command-property max.request.size=1000 < $dir/lines",
        "klamm producer-perf-test --topic $topic --num-records 100 --throughput 200 --payload-file $dir/lines \\
         --command-property batch.size=0",
    ];

    for (number, producer) in producers.into_iter().enumerate() {
        let attempt = |name: &str, stderr: &str| {
            let line = format!(
                "topic={name}{number}; {input}
                 klamm topics --create --topic $topic --config max.message.bytes=1000 > /dev/null
                 {producer} > /dev/null 2>{stderr}; echo $? $(klamm get-offsets --topic $topic | cut -d: -f3)"
            );
            run_with_closed_pipe(&broker, &line)
        };

        let reported = attempt("open", "/dev/null");
        let count = reported.strip_prefix("0 ").expect("exit code 0");
        assert_eq!(attempt("closed", "&4"), format!("1 {count}"), "{producer}");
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
    let line = "printf 'a\\n\\0\\0\\0\\1' | klamm produce t
                klamm consume t --max-messages 2 --command-property typo=1 \\
                  --value-deserializer int32 --skip-message-on-error 2>&4; echo $?";

    assert_eq!(run_with_closed_pipe(&broker, line), "1\n0\n");
}

#[test]
fn consumers_stop_and_leave_the_records_to_their_group() {
    let broker = Klamm::spawn(&["--topic", "t:1", "--override", "group.initial.rebalance.delay.ms=0"]);
    assert!(run(&broker, "echo a | klamm produce t").0);
    let consumers = [
        "klamm consume t --group $group",
        "klamm consume t --group $group --value-deserializer int32 --skip-message-on-error --timeout-ms 20000",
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
                consume() { klamm console-share-consumer --topic t --group g --timeout-ms 20000 $@; }
                consume >&4 2>&4; echo $?
                consume --value-deserializer int32 --reject-message-on-error >&4 2>&4; echo $?
                consume --max-messages 1";

    assert_eq!(run_with_closed_pipe(&broker, line), "0\n0\na\n");
}

#[test]
fn endless_commands_stop() {
    let broker = Klamm::spawn(&[]);
    let admin = broker.admin_url().replace("http://", "");
    let commands = [
        "verifiable-producer --topic t".to_owned(),
        format!("container rpk cluster health --watch -X admin.hosts={admin}"),
    ];

    for command in commands {
        let line = format!(r#"timeout 20 "$0" {command} >&4; echo $?"#);
        assert_eq!(run_with_closed_pipe(&broker, &line), "0\n", "{command}");
    }
}
