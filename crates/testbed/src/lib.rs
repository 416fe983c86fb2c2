//! Real servers for tests. etcd and the stores are child processes, on loopback by default, and are killed by their
//! process IDs.
//!
//! Each etcd member gets its own loopback address, made of the test process's ID and a counter. The member's ports are
//! chosen by binding port 0 on that address. So no other test and no outgoing connection can take the ports before the
//! member starts.

#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::large_futures,
    clippy::missing_panics_doc,
    reason = "this is a part of tests: they fail by panicking, and their futures need not be small"
)]

mod alone;
pub mod azurite;
pub mod canned;
pub mod cluster;
mod endless;
mod etcdctl;
mod forward_proxy;
pub mod kubeadm;
pub mod member;
pub mod minio;
mod noise;
pub mod programs;
pub mod s3;
pub mod sidecar;
mod store_process;
mod thorough;
pub mod tls;
mod v1_certificate;
mod waiting;

pub use alone::alone;
pub use endless::endless;
pub use forward_proxy::ForwardProxy;
pub use noise::noise;
pub use thorough::sample_or_all;
pub use v1_certificate::{V1_CA, V1_CERTIFICATE, V1_KEY};
pub use waiting::{DEADLINE, TIMEOUT, eventually, until, within};

/// Makes three tests of one async function that takes a version of etcd. CI runs all three.
#[macro_export]
macro_rules! on_each_version {
    ($($name:ident),+ $(,)?) => { $(
        mod $name {
            use $crate::programs::Version;

            #[tokio::test]
            #[ignore = "needs etcd"]
            async fn on_etcd_3_5() {
                super::$name(Version::V3_5).await;
            }

            #[tokio::test]
            #[ignore = "needs etcd"]
            async fn on_etcd_3_6() {
                super::$name(Version::V3_6).await;
            }

            #[tokio::test]
            #[ignore = "needs etcd"]
            async fn on_etcd_3_7() {
                super::$name(Version::V3_7).await;
            }
        }
    )+ };
}

/// Like [`on_each_version`], for a test that does not depend on the version. CI runs it on the default version. The
/// others are in a module `with_all`, whose tests run only with `cargo xtask test --all`.
#[macro_export]
macro_rules! on_default_version {
    ($($name:ident),+ $(,)?) => { $(
        mod $name {
            #[tokio::test]
            #[ignore = "needs etcd"]
            async fn on_etcd_3_6() {
                super::$name($crate::programs::Version::V3_6).await;
            }

            mod with_all {
                #[tokio::test]
                #[ignore = "needs etcd; runs with --all"]
                async fn on_etcd_3_5() {
                    super::super::$name($crate::programs::Version::V3_5).await;
                }

                #[tokio::test]
                #[ignore = "needs etcd; runs with --all"]
                async fn on_etcd_3_7() {
                    super::super::$name($crate::programs::Version::V3_7).await;
                }
            }
        }
    )+ };
}
