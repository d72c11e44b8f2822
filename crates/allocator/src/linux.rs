//! mimalloc, which RocksDB uses too. A small request costs a fifth less CPU than with the C library's allocator.

use std::thread;
use std::time::Duration;

/// A shorter interval costs page faults for large requests.
const FORCED_PURGE_INTERVAL: Duration = Duration::from_secs(5);

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

pub(crate) fn enable_purging() {
    // Memory is then purged when it has been free for one second. The default of four raises the peak RSS.
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);

    // mimalloc purges only after many allocations, which an idle process does not make. Without the thread, the process
    // only keeps more memory.
    let _ = thread::Builder::new().name("klamm-purge".to_owned()).spawn(|| {
        loop {
            thread::sleep(FORCED_PURGE_INTERVAL);
            mimalloc::collect(true);
        }
    });
}
