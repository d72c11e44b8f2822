//! Reads arbitrary bytes as everything that comes from clients and files for a login.
#![no_main]

// The included sources of the broker refer to each other by the crate's name.
extern crate self as klamm;

#[path = "../../../src/security/every_parser.rs"]
mod every_parser;
#[path = "../../../src/security/mod.rs"]
#[allow(dead_code, unused_imports, reason = "parts are used only by the broker")]
pub mod security;
#[path = "."]
pub mod process {
    #[path = "../../../src/process/shell.rs"]
    pub mod shell;
}

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    if let Some((parser, bytes)) = input.split_first() {
        every_parser::read(*parser, bytes);
    }
});
