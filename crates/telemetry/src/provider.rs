//! The one TLS provider of the process.

use rustls::crypto::{CryptoProvider, aws_lc_rs};

/// Another provider is already installed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "another TLS provider is already installed; install aws-lc-rs once, at the start of main, and check with `cargo \
     tree -i ring` that no other is linked"
)]
pub struct ProviderError;

/// Installs aws-lc-rs as the TLS provider of the process. Without this rustls panics at the first connection if two
/// providers are linked. Fails if a provider is already installed.
pub fn install_crypto_provider() -> Result<(), ProviderError> {
    // rustls installs a provider itself at the first use of TLS. Such a provider is an error too.
    if CryptoProvider::get_default().is_some() {
        return Err(ProviderError);
    }
    aws_lc_rs::default_provider().install_default().map_err(|_| ProviderError)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_provider_is_installed_once_and_a_second_time_is_refused() {
        assert_eq!(install_crypto_provider(), Ok(()));
        assert!(CryptoProvider::get_default().is_some());
        assert_eq!(install_crypto_provider(), Err(ProviderError));
    }
}
