//! The global allocator of the `klamm` binary.
//!
//! Every allocation calls functions that are compiled where the allocator is declared. This crate can be optimized when
//! the root package is not. Only `main.rs` names it, so programs that embed klamm keep their own allocator.

// Also used by RocksDB. A small request costs a fifth less CPU than with the C library's allocator.
klamm_base::linux_allocator!(mimalloc::MiMalloc);
