//! Writes the initial corpora of the fuzzer: the golden requests as frames into `corpus/requests`, and texts of users, tokens and
//! rules into `corpus/security`. Runs in `protocol-tests/.fuzz` and needs only rustc.

use std::fs;
use std::path::Path;
use std::process::Command;

/// Texts for `fuzz_targets/security.rs`, after the number of their parser.
const SECURITY: [(u8, &str); 10] = [
    (0, r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="a" user_a="b\"c";"#),
    (1, r#"{"keys":[{"kty":"RSA","kid":"1","n":"AQAB","e":"AQAB"}]}"#),
    (2, "alice: read orders-*, write topic payments, group app"),
    (3, "SCRAM-SHA-256=[name=alice,password=secret,iterations=4096]"),
    (4, "User:alice"),
    (5, "RULE:^CN=(.*?),OU=(.*)$/$1@$2/L,DEFAULT"),
    (7, "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----"),
    (12, "n,,n=alice,r=abcdef,tokenauth=true\nc=biws,r=abcdefnonce,p=AAAA"),
    (12, "n,,\u{1}auth=Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIiwiZXhwIjo5OTk5OTk5OTk5fQ.\u{1}\u{1}"),
    (13, r#"KafkaServer { a.A required u="${a}${{b}}${/}" /* c */ p=q; b.B optional; }; // d"#),
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let here = Path::new(".");
    let security = here.join("corpus/security");
    fs::create_dir_all(&security)?;
    for (number, (parser, text)) in SECURITY.iter().enumerate() {
        fs::write(security.join(number.to_string()), [&[*parser], text.as_bytes()].concat())?;
    }
    let request = "req -x509 -newkey ed25519 -nodes -keyout /dev/null -outform DER -subj /CN=*.example.com \
                   -addext subjectAltName=IP:::1";
    let certificate = Command::new("openssl").args(request.split_whitespace()).output()?.stdout;
    let name_constraints = b"\x30\x11\xa0\x0f\x30\x0d\x82\x0bexample.com";
    fs::write(security.join("subject"), [&[6], &*certificate].concat())?;
    fs::write(security.join("names"), [&[14], &*certificate, name_constraints].concat())?;
    let corpus = here.join("corpus/requests");
    fs::create_dir_all(&corpus)?;
    for (name, key) in names_and_keys(here)? {
        let samples = fs::read_to_string(here.join(format!("../golden/messages/{name}.txt")));
        for (line_number, line) in samples.unwrap_or_default().lines().enumerate() {
            let words: Vec<&str> = line.split(' ').collect();
            if let ["request", version, header_version, hex] = words[..] {
                let mut frame = key.to_be_bytes().to_vec();
                frame.extend(version.parse::<i16>()?.to_be_bytes());
                frame.extend([0, 0, 0, 7, 0, 1, b'c']);
                frame.extend((header_version == "2").then_some(0));
                for digits in hex.trim_matches('-').as_bytes().chunks(2) {
                    frame.push(u8::from_str_radix(str::from_utf8(digits)?, 16)?);
                }
                fs::write(corpus.join(format!("{name}-{line_number}")), frame)?;
            }
        }
    }
    Ok(())
}

/// Reads names and keys of APIs from the start of each line in the table of message shapes.
fn names_and_keys(here: &Path) -> Result<Vec<(String, i16)>, std::io::Error> {
    let shapes = fs::read_to_string(here.join("../../crates/protocol/src/guard/shapes.rs"))?;
    let lines = shapes.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        let key = words.next()?.parse().ok()?;
        Some((words.next()?.to_owned(), key))
    });
    Ok(lines.collect())
}
