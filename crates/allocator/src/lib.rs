//! The global allocator of the `klamm` binary.
//!
//! Every allocation calls functions that are compiled where the allocator is declared. This crate can be optimized when
//! the root package is not. Only `main.rs` names it, so programs that embed klamm keep their own allocator.

use std::thread;
use std::time::Duration;

/// Under load, a longer interval raises the peak RSS, and a shorter one costs page faults for large requests.
const PURGE_INTERVAL: Duration = Duration::from_secs(1);

// Also used by RocksDB. A small request costs a fifth less CPU than with the C library's allocator.
// This defines `PURGE` too.
klamm_base::linux_allocator!(mimalloc::MiMalloc, purge: || mimalloc::collect(true));

/// Starts a thread that returns free memory to the system. mimalloc does so only after many allocations, which an idle
/// process does not make.
pub fn purge_in_background() {
    let Some(purge) = PURGE else { return };

    // Without the thread, the process only keeps more memory.
    let _ = thread::Builder::new().name("klamm-purge".to_owned()).spawn(move || {
        loop {
            thread::sleep(PURGE_INTERVAL);
            purge();
        }
    });
}
