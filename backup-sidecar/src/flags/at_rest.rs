//! The flag for the keys with which a Kubernetes API server encrypts values at rest.

use std::ffi::{OsStr, OsString};
use std::io;

use anyhow::{Context, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use credentials::{TextFile, at_home};
use encryption::AtRest;

#[derive(Debug, clap::Args)]
pub(crate) struct AtRestArgs {
    /// Decrypt Kubernetes objects with the keys in the API server's --encryption-provider-config; - means standard
    /// input. Can be repeated, for keys that have been rotated out
    #[arg(
        long,
        value_name = "FILE",
        env = "ETCD_BACKUP_ENCRYPTION_CONFIG",
        hide_env_values = true
    )]
    pub encryption_config: Vec<OsString>,
}

impl AtRestArgs {
    pub fn read(&self) -> anyhow::Result<AtRest> {
        let mut at_rest = AtRest::default();
        // An empty variable counts as unset.
        for path in self.encryption_config.iter().filter(|path| !path.is_empty()) {
            let name = format!("the encryption configuration {}", path.display());
            let file = if path == "-" {
                TextFile::from_reader(io::stdin())
            } else {
                TextFile::read(at_home(path))
            };
            let bytes = file.map(TextFile::into_bytes);
            ensure!(
                bytes.is_ok() || !may_be_secret(path),
                "cannot read the encryption configuration; pass the path of the file, and not its contents or a key"
            );
            at_rest.add(&name, &bytes.with_context(|| format!("cannot read {name}"))?)?;
        }
        Ok(at_rest)
    }
}

/// Whether the argument looks like a configuration, or like a key or a configuration in Base64.
fn may_be_secret(argument: &OsStr) -> bool {
    let text = argument.to_string_lossy();
    text.contains(['\n', '{'])
        || text.contains("secret:")
        || STANDARD.decode(text.trim()).is_ok_and(|bytes| bytes.len() >= 16)
}
