//! Has no code: only its `Cargo.toml` matters.
//!
//! The small demo does not select the whole workspace, because `api` would then need the Kubernetes client. It selects
//! this package instead, without compiling it. Its libraries thus get the same features as in the tests, which reuse them.
