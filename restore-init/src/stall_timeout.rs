//! The timeout for a disk or a child process without progress.

use archive_reader::StallTimeout;

/// The stall timeout. In builds with debug assertions, tests can shorten it by an environment variable.
#[cfg(debug_assertions)]
pub(crate) fn limit() -> StallTimeout {
    let set = std::env::var("ETCD_RESTORE_INIT_STALLED_AFTER_MS").ok();
    set.and_then(|text| text.parse().ok())
        .map_or_default(|it| std::time::Duration::from_millis(it).into())
}

#[cfg(not(debug_assertions))]
pub(crate) fn limit() -> StallTimeout {
    StallTimeout::default()
}
