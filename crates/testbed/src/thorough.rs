//! CI tries a sample of the cases of long tests.

/// Returns `all` with `THOROUGH_TESTS`, which `cargo xtask test --all` sets, and otherwise `sample`.
pub fn sample_or_all<T>(sample: T, all: T) -> T {
    if std::env::var_os("THOROUGH_TESTS").is_some() { all } else { sample }
}
