//! Settings that make a first build quicker.

use std::process::Command;

/// The settings of rustc's allocator.
const JEMALLOC: &str = "MALLOC_CONF";

/// Incremental data and debug information only pay off while you edit.
pub fn compile_once(cargo: &mut Command) {
    cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false");
}

/// rustc needs about a tenth less CPU time with huge pages. Many kernels hand them out only on request.
pub fn use_huge_pages(cargo: &mut Command) {
    let mode = std::fs::read_to_string("/sys/kernel/mm/transparent_hugepage/enabled");
    if mode.is_ok_and(|mode| mode.contains("[madvise]")) && std::env::var_os(JEMALLOC).is_none() {
        cargo.env(JEMALLOC, "thp:always,metadata_thp:always");
    }
}
