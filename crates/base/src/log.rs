//! Logging at a level that depends on the event.

/// Logs at the level INFO if the first argument is true, and else at DEBUG. The default log has only what its reader may
/// act on, and some events are routine on a single node or for a single consumer.
#[macro_export]
macro_rules! info_if {
    ($is_notable:expr, $($event:tt)+) => {
        if $is_notable { ::tracing::info!($($event)+) } else { ::tracing::debug!($($event)+) }
    };
}
