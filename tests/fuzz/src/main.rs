//! Gives libFuzzer's inputs to the target that `FUZZ_TARGET` names. `cargo xtask fuzz` builds and runs this.
#![no_main]

mod targets;

use std::alloc::System;
use std::sync::LazyLock;

/// No input is larger than 64 KiB, so a parser that needs more than this trusts a length in its input. libFuzzer's own
/// limit misses memory that is reserved but not touched.
#[global_allocator]
static MEMORY: cap::Cap<System> = cap::Cap::new(System, 128 << 20);

static TARGET: LazyLock<targets::Target> = LazyLock::new(|| {
    let wanted = std::env::var("FUZZ_TARGET").unwrap_or_default();
    let found = targets::ALL.iter().find(|(name, _)| *name == wanted);
    found.expect("FUZZ_TARGET must name a folder in tests/fuzz/seeds").1
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| TARGET(input));
