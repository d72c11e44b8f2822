//! Parsers of texts and bytes from clients and files: they refuse what they cannot read, and never panic.

use proptest::prelude::*;

use crate::every_parser::{PARSERS, read};

/// Valid texts, which the properties damage.
const SAMPLES: [&str; 9] = [
    r#"KafkaServer { a.A required u="${a}${{b}}${/}" /* c */ p=q; b.B optional; }; // d"#,
    r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="a" user_a="b\"c";"#,
    r#"{"keys":[{"kty":"RSA","kid":"1","n":"AQAB","e":"AQAB"}]}"#,
    "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIiwiZXhwIjo5OTk5OTk5OTk5fQ.",
    "RULE:^CN=(.*?),OU=(.*)$/$1@$2/L,DEFAULT",
    "alice: read orders-*, write topic payments, group app",
    "n,,n=alice,r=abcdef,tokenauth=true",
    "SCRAM-SHA-256=[name=alice,password=secret,iterations=4096]",
    "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----",
];

/// A sample with some bytes replaced, removed or repeated.
fn damaged() -> impl Strategy<Value = Vec<u8>> {
    let changes = prop::collection::vec((any::<prop::sample::Index>(), any::<u8>(), 0_u8..3), 0..6);
    (prop::sample::select(&SAMPLES[..]), changes).prop_map(|(sample, changes)| {
        let mut bytes = sample.as_bytes().to_vec();
        for (place, byte, kind) in changes {
            if bytes.is_empty() {
                break;
            }
            let place = place.index(bytes.len());
            match kind {
                0 => bytes[place] = byte,
                1 => drop(bytes.remove(place)),
                _ => bytes.extend_from_within(place..),
            }
        }
        bytes
    })
}

proptest! {
    #![proptest_config(klamm_base::testing::properties(512))]

    #[test]
    fn parsers_survive_damaged_input(bytes in prop_oneof![damaged(), prop::collection::vec(any::<u8>(), 0..200)]) {
        (0..PARSERS).for_each(|parser| read(parser, &bytes));
    }
}
