//! Immediate exit of the process, whatever its threads do.
//!
//! An immediate exit is safe: everything acknowledged is in the write-ahead log, and the next start reads it from
//! there. So klamm also exits after a panic. A panic may leave the state in memory half changed, or end a task that
//! others wait for; the process would then respond wrongly or not at all, whereas one that exits is restarted by its
//! supervisor. Only code that reads bytes from outside and changes nothing may panic and be survived ([`catch_panic`]),
//! so that no client can end a broker with a request that cannot be read.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};

use super::{output, temporary};
use crate::platform::exit;

/// Exit code where klamm did not start, or a command failed.
pub const FAILED: i32 = 1;
/// Exit code after a panic, the same as that of other Rust programs.
pub const PANICKED: i32 = 101;
/// Exit code where the store cannot be written any more.
pub const STORE_BROKEN: i32 = 3;
/// Exit code where standard input was closed and `--end-with-stdin` is set.
pub const STDIN_CLOSED: i32 = 4;

thread_local! {
    /// True while a panic of this thread is caught by [`catch_panic`].
    static IS_CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// Exits at once, after the last lines are written and temporary directories removed.
pub fn end(code: i32) -> ! {
    temporary::remove_all();
    output::flush();
    // Exit handlers of C and C++ would wait for threads of the store.
    exit(code)
}

/// Makes a panic of any thread exit the process. Only for a process that does nothing but run klamm.
pub fn exit_on_panic() {
    panic::set_hook(Box::new(|panic| {
        if IS_CONTAINED.get() {
            tracing::error!(panic = %describe(panic), "panic while reading a request");
            return;
        }
        tracing::error!(panic = %describe(panic), "panic, exiting");
        end(PANICKED);
    }));
}

fn describe(panic: &PanicHookInfo<'_>) -> String {
    let message = panic.payload_as_str().unwrap_or("no message");
    let place = panic.location().map(|location| format!(" at {location}")).unwrap_or_default();
    // Empty unless RUST_BACKTRACE asks for it.
    let backtrace = std::backtrace::Backtrace::capture();
    let is_captured = backtrace.status() == std::backtrace::BacktraceStatus::Captured;
    let backtrace = if is_captured { format!("\n{backtrace}") } else { String::new() };
    format!("{message}{place}{backtrace}")
}

/// Calls `read`, which reads bytes from outside and changes nothing that outlives it. `None` if it panicked.
pub fn catch_panic<T>(read: impl FnOnce() -> T) -> Option<T> {
    let was_catching = IS_CONTAINED.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(read)).ok();
    IS_CONTAINED.set(was_catching);
    result
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const IS_CHILD: &str = "KLAMM_TEST_PANICS";

    /// Runs itself again in a child process, which exits.
    #[test]
    fn a_panic_exits_the_process_unless_it_is_contained() {
        if std::env::var_os(IS_CHILD).is_some() {
            exit_on_panic();
            assert_eq!(catch_panic(|| "x".parse::<i32>().expect("a number")), None);
            assert_eq!(catch_panic(|| 1), Some(1));
            let task = std::thread::spawn(|| panic!("a fault"));
            // The result of the thread is not looked at: the panic alone has to exit the process.
            while !task.is_finished() {
                std::thread::yield_now();
            }
            exit(0);
        }
        let name = "process::end::tests::a_panic_exits_the_process_unless_it_is_contained";
        let tests = std::env::current_exe().expect("path of the test binary");
        let child = Command::new(tests).args([name, "--exact", "--nocapture"]).env(IS_CHILD, "1").output();
        let child = child.expect("cannot run the test binary");
        assert_eq!(child.status.code(), Some(PANICKED), "{child:?}");
    }
}
