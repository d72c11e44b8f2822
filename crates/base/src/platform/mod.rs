//! Everything that depends on the operating system. `checks/src/tidy.rs` keeps such code out of all other modules.
//!
//! [`files`], [`process`], [`signals`], [`machine`], [`mount`] and [`container`] serve every POSIX system. Where they read `/proc`,
//! they also work without it. `linux` has the system calls that only Linux offers, and `portable` has the same items
//! for other systems. The tests of `portable` run on Linux too.

mod container;
mod files;
#[cfg(target_os = "linux")]
mod linux;
mod machine;
mod memory;
mod mount;
#[cfg(any(test, not(target_os = "linux")))]
mod portable;
mod process;
mod signals;

#[cfg(target_os = "linux")]
use linux as system;
#[cfg(not(target_os = "linux"))]
use portable as system;

pub use std::os::fd::AsFd;
pub use std::os::unix::fs::FileExt;

pub use rustix::io::Errno;

pub use container::{Container, Network};
pub use files::{
    FSYNC_FLUSHES_DRIVE, MEMORY_DIRECTORY, Volume, allocate, file_options, is_same_file, mode,
    open_file_bytes, owner, try_record_lock_shared, volume,
};
pub(crate) use files::{directory_builder, permissions};
pub use machine::{boot_id, host_name, local_addresses, page_cache_id};
pub use memory::memory_limit;
pub use mount::{Mount, mount_table};
pub(crate) use process::is_use_denied;
pub use process::{
    IoCounters, command_in_own_group, is_write_denied, leave_process_group, replace_process, user_id,
};
pub(crate) use process::{OpenFilesLimit, exit, send_datagram};
pub(crate) use signals::stop_signals;
pub use signals::{Interrupts, terminate};
pub use system::{
    CAN_READ_CACHED, CAN_RESERVE_PORTS, bind_listener, limit_unsent_bytes, lower_thread_priority, read_ahead,
    read_cached, send_file,
};

/// Compiles an item or a statement only on Linux. It is for the global allocator, which only a program may choose.
#[macro_export]
macro_rules! on_linux {
    ($($code:tt)+) => {
        #[cfg(target_os = "linux")]
        $($code)+
    };
}
