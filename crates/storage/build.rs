//! Tells the linker where RocksDB is. `scripts/rocksdb.sh` replaces the build script of librocksdb-sys with a fixed
//! configuration, which cannot read the environment.

fn main() {
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    if let Some(directory) = std::env::var_os("ROCKSDB_LIB_DIR") {
        println!("cargo::rustc-link-search=native={}", directory.display());
    }
}
