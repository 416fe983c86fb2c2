//! SHA-256 of bulk data, by the library that is faster on this CPU.
//!
//! Without SHA instructions, `sha2` falls back to portable code. aws-lc has vector code for those CPUs, which is about
//! twice as fast.

#![allow(unexpected_cfgs, reason = "sha2_backend is a setting of the crate sha2")]

use std::fmt;

use sha2::{Digest as _, Sha256};

/// Computes a SHA-256 from pieces.
#[derive(Clone)]
pub struct Hasher(Library);

#[derive(Clone)]
enum Library {
    Sha2(Sha256),
    #[cfg(feature = "aws-lc")]
    AwsLc(aws_lc_rs::digest::Context),
}

impl Default for Hasher {
    fn default() -> Self {
        #[cfg(feature = "aws-lc")]
        if !sha2_is_accelerated() {
            return Self::aws_lc();
        }
        Self(Library::Sha2(Sha256::new()))
    }
}

impl Hasher {
    /// A hasher before the first byte.
    pub fn new() -> Self {
        Self::default()
    }

    #[cfg(feature = "aws-lc")]
    fn aws_lc() -> Self {
        Self(Library::AwsLc(aws_lc_rs::digest::Context::new(&aws_lc_rs::digest::SHA256)))
    }

    /// Takes the next piece.
    pub fn update(&mut self, bytes: &[u8]) {
        match &mut self.0 {
            Library::Sha2(hasher) => hasher.update(bytes),
            #[cfg(feature = "aws-lc")]
            Library::AwsLc(context) => context.update(bytes),
        }
    }

    /// The digest of all pieces.
    pub fn finish(self) -> [u8; 32] {
        match self.0 {
            Library::Sha2(hasher) => hasher.finalize().into(),
            #[cfg(feature = "aws-lc")]
            Library::AwsLc(context) => {
                let mut digest = [0; aws_lc_rs::digest::SHA256_OUTPUT_LEN];
                digest.copy_from_slice(context.finish().as_ref());
                digest
            }
        }
    }
}

impl fmt::Debug for Hasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hasher").finish_non_exhaustive()
    }
}

/// The benchmarks imitate a CPU without SHA instructions by compiling with `--cfg sha2_backend="soft"`.
#[cfg(feature = "aws-lc")]
fn sha2_is_accelerated() -> bool {
    let has_instructions = cfg_select! {
        target_arch = "x86_64" => { std::arch::is_x86_feature_detected!("sha") }
        target_arch = "aarch64" => { std::arch::is_aarch64_feature_detected!("sha2") }
        _ => { false }
    };
    has_instructions && !cfg!(sha2_backend = "soft")
}

#[cfg(all(test, feature = "aws-lc"))]
mod tests {
    use super::*;

    /// `Checker` takes the digest of the pages from a clone, and then continues.
    #[test]
    fn both_libraries_give_the_same_digest_after_every_piece() {
        let bytes: Vec<u8> = (0..=250).cycle().take(10_000).collect();
        for mut hasher in [Hasher::aws_lc(), Hasher(Library::Sha2(Sha256::new()))] {
            let mut length = 0;
            for piece in [0, 1, 54, 1, 8, 63, 4096, 5777] {
                hasher.update(&bytes[length..length + piece]);
                length += piece;
                assert_eq!(hasher.clone().finish(), Sha256::digest(&bytes[..length]).as_slice());
            }
        }
    }
}
