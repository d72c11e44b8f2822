//! The global allocator of the `klamm` binary. Systems other than Linux keep their own.
//!
//! Every allocation calls functions that are compiled where the allocator is declared. This crate can be optimized when
//! the root package is not. Only `main.rs` names it, so programs that embed klamm keep their own allocator.

use klamm_base::on_linux;

on_linux! {
    mod linux;
}

/// Makes the allocator return free memory to the system soon, even if the process is idle.
pub fn enable_purging() {
    on_linux! {
        linux::enable_purging();
    }
}
