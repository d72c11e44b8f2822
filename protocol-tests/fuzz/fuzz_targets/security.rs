//! Reads arbitrary bytes as everything that comes from clients and files for a login.
#![no_main]

use klamm_security::every_parser;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    if let Some((parser, bytes)) = input.split_first() {
        every_parser::read(*parser, bytes);
    }
});
