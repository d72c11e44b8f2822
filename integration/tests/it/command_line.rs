//! klamm's commands as a user types them: how they find their cluster, the short forms, and the hints.

use std::process::Command;

use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::{Klamm, binary};

/// Runs a line with the broker in the variable and in `$B`. Returns success, standard output and standard error.
pub fn run(broker: &Klamm, line: &str) -> (bool, String, String) {
    let script = format!("klamm() {{ \"$0\" \"$@\"; }}; {line}");
    let variables = ["B", "KLAMM_BOOTSTRAP_SERVER"].map(|name| (name, broker.bootstrap()));
    let output =
        Command::new("bash").args(["-c", &script]).arg(binary()).envs(variables).output().expect("a shell");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    (output.status.success(), text(output.stdout), text(output.stderr))
}

#[test]
fn only_a_change_to_an_implied_cluster_names_it() {
    let broker = Klamm::spawn(&["--topic", "a,b:2"]);
    assert_eq!(run(&broker, "klamm topics --list"), (true, "a\nb\n".to_owned(), String::new()));
    let named = format!("Using the cluster at {}.\n", broker.bootstrap());
    assert_eq!(run(&broker, "klamm topics --delete --topic a").2, named);
    assert_eq!(run(&broker, "klamm topics --delete --topic b -b $B").2, "");
    assert_eq!(run(&broker, "echo x | klamm produce c").2, named);
}

#[test]
fn an_option_or_a_properties_file_wins_over_the_variable() {
    let (broker, other) = (Klamm::spawn(&[]), Klamm::spawn(&["--topic", "other"]));
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, format!("bootstrap.servers={}", other.bootstrap())).expect("a file");
    for option in [format!("-b {}", other.bootstrap()), format!("--command-config {}", file.path().display())]
    {
        assert_eq!(run(&broker, &format!("klamm topics --list {option}")).1, "other\n");
    }
    let doctor = run(&broker, &format!("klamm doctor --command-config {}", file.path().display())).1;
    assert_eq!(doctor, run(&broker, "klamm doctor $B").1, "it has never read the address from the file");
    let provided = "--command-property 'bootstrap.servers=${env:B}' config.providers=env config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider";
    assert!(run(&broker, &format!("klamm producer-perf-test --topic p --num-records 1 --record-size 1 --throughput -1 {provided}")).0);
    assert!(run(&broker, "klamm transactions list -b $B && klamm help kafka-cluster").0);
    let (is_ok, _, error) = run(&broker, r#"exec -a kafka-topics.sh "$0" --list"#);
    assert!(!is_ok && error.contains("--bootstrap-server"), "Kafka's script has no default: {error}");
}

#[test]
fn consume_prints_what_produce_wrote() {
    let broker = Klamm::spawn(&[]);
    let read = run(&broker, "printf 'one\\ntwo\\n' | klamm produce t && klamm consume t --max-messages 2");
    assert_eq!((read.0, &*read.1), (true, "one\ntwo\n"), "{}", read.2);
    let named = "echo x | klamm produce --topic=u && klamm consume --topic=u --partition 0 --max-messages 1";
    assert_eq!(run(&broker, named).1, "x\n");
    let typo = run(&broker, "klamm consume --topic typo --timeout-ms 300; klamm topics --list");
    assert!(typo.2.contains("typo does not exist") && !typo.1.contains("typo"), "{typo:?}");
    let late = "exec 3< <(klamm consume late --from-end --max-messages 1 --timeout-ms 60000 2>&1); read -u 3; echo first | klamm produce late; cat <&3";
    assert!(run(&broker, late).1.contains("first"));
    assert!(run(&broker, "klamm sql 'select count(*) * 21 from t'").1.contains("42"));
}

#[test]
fn a_wrong_port_is_explained() {
    let broker = Klamm::spawn(&[]);
    let taken = run(&broker, "klamm --ephemeral --listen $B");
    assert!(!taken.0 && taken.2.contains("--listen"), "{taken:?}");
    let http = run(&broker, &format!("klamm doctor -b {}", broker.admin_url().trim_start_matches("http://")));
    assert!(!http.0 && format!("{http:?}").contains("HTTP"), "{http:?}");
}

#[test]
fn bash_completes_commands_and_their_options() {
    let broker = Klamm::spawn(&[]);
    for (words, expected) in [("reb", "rebalance\n"), ("topics --lis", "--list\n")] {
        let line = format!(
            "source <(klamm completions bash); COMP_WORDS=(klamm {words}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
             _klamm klamm ${{COMP_WORDS[-1]}} ${{COMP_WORDS[-2]}}; echo ${{COMPREPLY[@]}}"
        );
        assert_eq!(run(&broker, &line).1, expected);
    }
}

#[test]
fn records_are_deleted_although_another_leader_is_unreachable() {
    let mut cluster =
        Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed).with("broker.session.timeout.ms", "600000"));
    cluster.routes().create_topic("t", 3, 1, &[]);
    cluster.await_in_sync("t");
    // Leaders are asked in the order of their ids.
    let lost = if cluster.controller() == 1 { 2 } else { 1 };
    cluster.kill9(lost);
    let partitions =
        [0, 1, 2].map(|index| format!(r#"{{"topic":"t","partition":{index},"offset":0}}"#)).join(",");
    let line = format!(
        r#"klamm delete-records -b {} --command-config <(echo default.api.timeout.ms=5000; echo request.timeout.ms=5000) --offset-json-file <(echo '{{"version":1,"partitions":[{partitions}]}}')"#,
        cluster.node(3).address()
    );
    let output = run(&Klamm::spawn(&[]), &line);
    assert_eq!(output.1.matches("low_watermark: 0").count(), 2, "{output:?}");
}

#[test]
fn produce_names_the_oversized_line_and_writes_only_the_earlier_ones() {
    let broker = Klamm::spawn(&[]);
    // 30,000 lines take several reads of standard input.
    for (topic, options, earlier_lines) in [("first", "", 0), ("late", "", 30_000), ("sync", "--sync", 2)] {
        let input = format!("seq {earlier_lines}; seq -s x 100; echo later");
        let line =
            format!("klamm produce {topic} {options} --command-property max.request.size=200 < <({input})");

        let (is_ok, _, error) = run(&broker, &line);
        assert!(!is_ok, "{line}");
        assert!(error.contains(&format!("Could not write line {}: ", earlier_lines + 1)), "{line}: {error}");
        assert!(error.contains("Neither it nor a later line was sent."), "{line}: {error}");

        let (_, offsets, _) = run(&broker, &format!("klamm get-offsets --topic {topic}"));
        assert_eq!(offsets.trim(), format!("{topic}:0:{earlier_lines}"));
    }
}

#[test]
fn produce_reports_the_loss_of_an_earlier_line_instead_of_a_later_error() {
    let broker = Klamm::spawn(&[]);
    assert!(run(&broker, "klamm topics --create --topic t --config max.message.bytes=200").0);

    // The broker refuses the first line, which lingers until the second one has ended the tool.
    let options = "--timeout 600000 --property parse.key=true --command-property max.request.size=1000";
    for second_line in ["echo no key", "echo -e \"k\\t$(seq -s x 500)\""] {
        let input = format!("echo -e \"k\\t$(seq -s x 100)\"; {second_line}");
        let (is_ok, _, error) = run(&broker, &format!("klamm produce t {options} < <({input})"));
        assert!(!is_ok && error.contains("Line 1 was not written"), "{second_line}: {error}");
    }

    // Of several losses, the first is reported. A batch has 70 bytes more than its only value.
    let (_, _, error) =
        run(&broker, r"printf '%03000d\n%05000d\n%07000d\n' | klamm produce t --batch-size 1");
    assert!(error.contains("3070 bytes"), "{error}");

    let (is_ok, _, error) = run(&broker, "klamm produce t --sync < <(echo a; seq -s x 100)");
    assert!(!is_ok && error.contains("Line 2 was not written"), "{error}");
}

#[test]
fn produce_names_the_line_that_the_broker_rejects_and_the_first_that_is_lost() {
    let broker = Klamm::spawn(&["--topic", "t:1:cleanup.policy=compact"]);
    let options =
        "--timeout 600000 --property parse.key=true --property key.separator=: --property null.marker=N";

    // A compacted topic rejects a batch for a record without a key.
    let input = "seq -f %g:v 30000; echo N:v; echo later:v";
    let (is_ok, _, error) = run(&broker, &format!("klamm produce t {options} < <({input})"));
    assert!(!is_ok && error.contains("Line 30001: topic t: "), "{error}");

    let (_, offsets, _) = run(&broker, "klamm get-offsets --topic t");
    let stored: u32 = offsets.trim().trim_start_matches("t:0:").parse().expect("an offset");
    assert!(error.contains(&format!("Lines {} to 30002 were not written", stored + 1)), "{stored}: {error}");
}

#[test]
fn produce_names_the_first_lost_line_of_all_partitions() {
    let broker = Klamm::spawn(&["--topic", "t:8:max.message.bytes=200"]);
    let options = "--timeout 600000 --property parse.key=true --property key.separator=:";

    // Line 2 lingers, while line 3 fills a batch of another partition and fails first.
    let input = r"printf 'a:v\nb:%0300d\nc:%020000d\n'";
    let (is_ok, _, error) = run(&broker, &format!("klamm produce t {options} < <({input})"));

    assert!(!is_ok && error.contains("Lines 2 to 3 were not written"), "{error}");
}

#[test]
fn produce_sends_no_line_that_waited_for_the_buffer_of_a_lost_one() {
    let broker = Klamm::spawn(&["--topic", "t:1:max.message.bytes=200"]);

    // One read returns all lines, and each takes the whole buffer.
    let line = r#"klamm produce t --max-memory-bytes 1 <<< "$(printf '%0300d\nb\nc')""#;
    let (is_ok, _, error) = run(&broker, line);

    assert!(!is_ok && error.contains("Line 1 was not written"), "{error}");
    assert_eq!(run(&broker, "klamm get-offsets --topic t").1.trim(), "t:0:0");
}

#[test]
fn produce_names_the_last_line_that_it_wrote_before_a_signal() {
    let broker = Klamm::spawn(&["--topic", "t:1"]);
    // The input stays open, so only the signal ends the tool.
    let line = r#"input=$(mktemp -u); mkfifo $input; "$0" produce t --batch-size 0 < $input & exec 3> $input; rm $input
                  seq 3 >&3; klamm consume t --max-messages 3; kill $!; wait"#;

    let (_, _, error) = run(&broker, line);

    assert!(error.contains("The lines up to line 3 were written."), "{error}");
}

#[test]
fn produce_drops_the_partial_line_of_a_source_that_the_same_signal_ended() {
    let broker = Klamm::spawn(&["--topic", "t:1"]);
    // The tool is suspended, so that it finds the end of its input and the signal at the same time.
    let line = r#"input=$(mktemp -u); mkfifo $input; "$0" produce t --batch-size 0 < $input & exec 3> $input; rm $input
                  printf 'whole\npart' >&3
                  until [ "$(klamm get-offsets --topic t)" = t:0:$1 ]; do :; done
                  kill -STOP $!; kill $!; exec 3>&-; kill -CONT $!; wait"#;

    for round in 1..=10 {
        let (_, _, error) = run(&broker, &format!("set {round}; {line}"));
        assert!(error.contains("was not sent (4 bytes)"), "round {round}: {error}");
    }
}

#[test]
fn produce_warns_once_of_each_change_to_its_input() {
    let broker = Klamm::spawn(&[]);

    let (is_ok, _, error) = run(&broker, r"klamm produce t < <(echo a; yes $'caf\xe9\rb' | head -30000)");

    assert!(is_ok && error.contains("line 2 is not UTF-8"), "{error}");
    assert!(error.contains("line 2 ends with a carriage return"), "{error}");
    assert_eq!(error.matches("Warning: ").count(), 2, "{error}");
}

#[test]
fn likely_mistakes_are_refused_with_the_right_form() {
    let broker = Klamm::spawn(&[]);
    for (line, tip) in [
        ("topics create t", "use --create"),
        ("produce t --command-property max.request.size=100 < <(seq -s x 100)", "max.request.size"),
        (
            "produce t --property parse.key=true < <(printf 'k\\ta\\rb\\n')",
            "line 1 ends with a carriage return",
        ),
        ("produce t --property parse.headers=true --property null.marker=N <<< $'N:a\\tb'", "line number 1"),
        ("topics --describe t", "such as --topic"),
        ("topics --list --user a:b", "file of --command-config"),
        ("produce a,b <<< x", "topic a,b: "),
        ("consume nope --partition 0", "nope-0: "),
        ("consume t --partition 7 --offset 1", "t-7: "),
        ("consume t --print-key", "print.key=true"),
        ("produce t --reader-property value.schema.file=a.avsc", "--line-reader"),
        (&format!("cluster --data-dir {}", broker.data_dir().display()), "data of a single node"),
    ] {
        let (is_ok, _, error) = run(&broker, &format!("klamm {line}"));
        assert!(!is_ok && error.contains(tip), "{line}: {error}");
    }
}
