//! Changes to a small crate that must, or must not, break the promise of its Rust API.

use std::fs;

use super::{RustApi, rust_api};

const RELEASED: &str = "
    macro_rules! records {
        ($($name:ident { $($field:ident: $type:ty),* })*) => {$(
            pub struct $name { $(pub $field: $type,)* }
            impl $name { pub fn encode(&self) {} }
        )*};
    }
    records! { Header { size: u32, crc: u32 } }
    pub use inner::{Store, open};
    mod inner {
        use std::io;
        #[derive(Clone, Debug)]
        pub struct Store { pub name: String, private: u8 }
        impl Store {
            pub const fn len(&self) -> usize { 0 }
            pub fn health(&self) -> Health { Health::Sound }
            pub(crate) fn internal(&self) {}
        }
        pub enum Health { Sound, Full { bytes: u64 }, Broken(u8) }
        pub fn open(path: &str) -> io::Result<Store> { loop {} }
        pub fn unreachable() {}
    }
    pub trait Recover: Send { fn recover(&self) {} }
    impl Recover for u8 {}
";

fn api(source: &str) -> RustApi {
    workspace_api(source, "")
}

/// API of a root package that depends on the crate `klamm_inner`.
fn workspace_api(root: &str, inner: &str) -> RustApi {
    let workspace = tempfile::TempDir::new().expect("a temporary directory");
    for (directory, source) in [("src", root), ("crates/inner/src", inner)] {
        let directory = workspace.path().join(directory);
        fs::create_dir_all(&directory).expect("a directory");
        fs::write(directory.join("lib.rs"), source).expect("a source file");
    }
    rust_api(&workspace.path().join("src"))
}

/// Released lines that are gone after a replacement in the source.
fn broken_by(old: &str, new: &str) -> Vec<String> {
    assert!(RELEASED.contains(old), "{old}");
    let now = api(&RELEASED.replacen(old, new, 1));
    let is_gone = |line: &String| !now.lines.contains(line) && !now.aliases.contains(line);
    api(RELEASED).lines.into_iter().filter(is_gone).collect()
}

#[test]
fn removals_and_changes_break_the_promise() {
    for (old, new, line) in [
        ("{Store, open}", "Store", "klamm::open fn (&str) -> Result<Store>"),
        ("path: &str", "path: String", "klamm::open fn (&str) -> Result<Store>"),
        ("pub fn open", "pub async fn open", "klamm::open fn (&str) -> Result<Store>"),
        ("pub name", "pub(crate) name", "klamm::Store::name field String"),
        ("Clone, ", "", "klamm::Store impl Clone"),
        ("pub const fn", "pub fn", "klamm::Store::len is const"),
        ("pub const fn len", "#[cfg(test)] pub const fn len", "klamm::Store::len fn (&Self) -> usize"),
        ("bytes: u64", "bytes: u32", "_::Health::Full::bytes field u64"),
        (", Broken(u8)", "", "_::Health::Broken variant (u8)"),
        (", crc: u32", "", "klamm::Header::crc field u32"),
        ("pub fn encode", "fn encode", "klamm::Header::encode fn (&Self)"),
        (": Send", ": Send + Sync", "klamm::Recover trait Send"),
        ("recover(&self) {}", "recover(&self);", "klamm::Recover::recover has a default"),
        ("impl Recover for u8 {}", "", "klamm::Recover impl Recover for u8"),
    ] {
        let broken = broken_by(old, new);
        assert!(broken.iter().any(|gone| gone == line), "{old} becomes {new}: {broken:?}");
    }
}

#[test]
fn deprecated_aliases_are_not_promised() {
    let aliases = "mod deprecated { pub type Old = u8; } pub use crate::deprecated::*;";
    assert_eq!(api(&format!("{RELEASED} {aliases}")).lines, api(RELEASED).lines);
}

#[test]
fn additions_and_private_changes_are_free() {
    for (old, new) in [
        ("path: &str", "directory: &str"),
        ("io::Result", "std::io::Result"),
        ("private: u8", "pub more: u16"),
        ("pub(crate) fn internal(&self) {}", "pub fn more(&self) {}"),
        ("pub fn unreachable() {}", ""),
        ("pub fn open", "pub const fn open"),
        ("Sound, ", "Sound, Slow, "),
        ("{Store, open}", "*"),
        ("#[derive(Clone, Debug)]", "impl Clone for Store {} #[derive(Debug)]"),
    ] {
        assert_eq!(broken_by(old, new), [""; 0], "{old} becomes {new}");
    }
}

#[test]
fn only_embedded_and_internal_crates_may_grow() {
    let root = "pub use klamm_inner::Store; pub struct Own; pub mod embedded {}";
    let listed = workspace_api(root, "pub struct Store;").lines;
    let inner = "#[derive(Clone)] pub struct Store { pub more: More } pub struct More;";
    for (new, forbidden) in [
        ("{ pub fn more() {} }", &[][..]),
        ("{} pub use klamm_inner::More;", &["klamm::More struct"]),
        ("{} pub mod more {}", &["klamm::more mod"]),
        ("{} impl Own { pub fn more() {} }", &["klamm::Own::more fn ()"]),
    ] {
        assert_eq!(workspace_api(&root.replace("{}", new), inner).forbidden_exports(&listed), forbidden);
    }
}
