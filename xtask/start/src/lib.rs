//! What `cargo xtask` does before it compiles any dependency. It therefore uses only the standard library.

pub mod checkout;
pub mod compiler;
pub mod demo_etcd;
mod error;
pub mod fast;
pub mod machine;
pub mod program;
pub mod small_demo;
pub mod suite_build;
