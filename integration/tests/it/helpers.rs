//! One table of scenarios for the test helpers of all languages: see `integration/helpers`.

use std::io::{self, Write as _};
use std::path::Path;
use std::process::Command;

use integration::{binary, report};
use klamm::embedded::{EmbeddedBroker, Error};

const NAME: &str = "helpers::no_helper_overrides_or_drops_a_setting";
/// Settings of a scenario, one per line. With them, this test is the driver for Rust.
const SETTINGS: &str = "KLAMM_DRIVER_SETTINGS";

fn drive(settings: &str) -> Result<(), Error> {
    let mut builder = EmbeddedBroker::builder();
    for line in settings.lines() {
        builder = match line.splitn(3, '=').collect::<Vec<_>>()[..] {
            ["config", key, value] => builder.config(key, value),
            ["map", name, partitions] => builder.topic(name, partitions.parse()?),
            _ => return Err(format!("unknown setting {line}").into()),
        };
    }
    let broker = builder.start()?;
    writeln!(io::stdout(), "\nready {}", broker.bootstrap_servers())?;
    io::copy(&mut io::stdin(), &mut io::sink())?;
    Ok(())
}

#[test]
fn no_helper_overrides_or_drops_a_setting() {
    if let Ok(settings) = std::env::var(SETTINGS) {
        return drive(&settings).unwrap_or_else(|error| panic!("{error}"));
    }
    let tests = std::env::current_exe().expect("path of the test binary");
    let run = |program: &str, arguments: &[&str]| {
        let mut command = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("helpers").join(program));
        command.args(arguments).env("KLAMM_BIN", binary());
        let output = command.env("KLAMM_RUST_DRIVER", &tests).env("KLAMM_RUST_TEST", NAME).output();
        let output = output.unwrap_or_else(|error| panic!("{program}: {error}"));
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success(), "{program}:\n{text}");
        text
    };
    run("setup", &[]);
    report(&format!("helpers: {}", run("run", &["-n", "2"]).lines().last().unwrap_or_default()));
}
