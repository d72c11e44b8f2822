//! Chooses the memory budgets for writes that await a flush, and for requests that await their start.

use klamm_base::platform::memory_limit;
use klamm_config::{BrokerConfig, ConfigError};
use klamm_server::net::request_memory::RequestMemory;

const KEY: &str = "klamm.log.write.buffer.bytes";
const BYTES_MIN: u64 = 48 << 20;
const DEFAULT_BYTES_MAX: u64 = 128 << 20;
/// The default is at most this fraction of the memory limit, as the WAL takes as much again in the page cache.
const DEFAULT_DIVISOR: u64 = 8;
/// Large Produce requests may take this fraction of the memory limit, and those of slow clients twice as much again.
const REQUESTS_DIVISOR: u64 = 16;

pub(crate) fn requests(config: &BrokerConfig) -> RequestMemory {
    let bytes = config.queued_max_request_bytes;
    match memory_limit() {
        Some(limit) if bytes <= 0 => {
            return RequestMemory::by_default((limit / REQUESTS_DIVISOR).cast_signed());
        }
        Some(limit) if bytes.unsigned_abs() > limit / 4 => tracing::warn!(
            key = "queued.max.request.bytes",
            memory_limit = limit,
            "requests may exhaust the memory: remove the key, or lower it and socket.request.max.bytes to a quarter of the limit"
        ),
        _ => {}
    }
    RequestMemory::new(bytes)
}

pub(crate) fn write_buffer(config: &BrokerConfig, is_in_memory: bool) -> Result<u64, ConfigError> {
    let configured = config.klamm_log_write_buffer_bytes;
    if is_in_memory && configured.is_some() {
        tracing::warn!(key = KEY, "key has no effect, as this broker keeps its data in memory");
    }
    bytes(configured, memory_limit())
}

/// Returns the budget, given the value of [`KEY`] and the memory limit of the process.
fn bytes(configured: Option<i64>, memory_limit: Option<u64>) -> Result<u64, ConfigError> {
    let limit = memory_limit.unwrap_or(u64::MAX);
    match configured.map(i64::unsigned_abs) {
        None => Ok(DEFAULT_BYTES_MAX.min(limit / DEFAULT_DIVISOR)),
        Some(bytes) if bytes <= BYTES_MIN.max(limit / 3) => Ok(bytes),
        Some(bytes) => {
            let problem = format!(
                "this process may use {limit} bytes of memory: set at most a third of that, or remove the key"
            );
            Err(ConfigError::value(KEY, bytes, problem))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_respects_the_memory_limit() {
        assert_eq!(bytes(None, None).ok(), Some(128 << 20));
        assert_eq!(bytes(None, Some(512 << 20)).ok(), Some(64 << 20));
        assert_eq!(bytes(Some(1 << 30), Some(3 << 30)).ok(), Some(1 << 30));
        let error = bytes(Some(1 << 30), Some(2 << 30)).expect_err("half of the memory");
        assert!(error.to_string().contains("may use 2147483648 bytes"), "{error}");
    }
}
