//! Code that all our programs share: logs, escaping, metrics, secrets, listening sockets and signals.
//!
//! A program first calls [`install_crypto_provider`], then [`init_logging`]. It creates one [`Metrics`] and gives
//! parts of its registry to its components; there is no global registry. Secrets are wrapped in [`Secret`], which
//! does not print them. [`listen`] opens a port for IPv4 and IPv6, because the kubelet and Prometheus may use
//! either.

mod escape;
mod listen;
mod logging;
mod metrics;
#[cfg(target_os = "linux")]
mod process;
mod provider;
mod secret;
mod stop_signals;

pub use escape::{PrintableJson, is_printable, printable};
pub use listen::listen;
pub use logging::{LogFormat, LoggingError, init_logging, init_warnings};
pub use metrics::{CONTENT_TYPE, EncodeError, Metrics};
pub use provider::{ProviderError, install_crypto_provider};
pub use secret::Secret;
pub use stop_signals::{StopSignals, stop_on_signal};
