//! Makes local files for `--encryption-config` readable in the sidecar.
//!
//! Their keys must not appear in a command line, which the audit log records, or on the node's disk. Standard input is
//! taken by the prompt of `put-back`. So a second command, `hold`, receives each file and keeps it in memory.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use tokio::io::AsyncReadExt;

use crate::sidecar::{self, Exited, Running, Sidecar};

pub(crate) const FLAG: &str = "--encryption-config";
const MAX_SIZE: u64 = 1 << 20;

/// The files stay readable until this is dropped.
pub(crate) struct Held(Vec<Running>);

impl Held {
    pub async fn send(sidecar: &Sidecar<'_>, files: &[PathBuf]) -> Result<Self> {
        let mut holders = Vec::new();
        for file in files {
            let content = read(file).await?;
            let hold = ["hold".to_owned(), format!("--size={}", content.len())];
            match Box::pin(sidecar.start(&hold, content)).await {
                Err(error) if matches!(error.downcast_ref(), Some(Exited(2))) => {
                    bail!("this sidecar is too old for {FLAG}; upgrade the operator")
                }
                holder => holders.push(holder?),
            }
        }
        Ok(Self(holders))
    }

    /// The flags for a command in the same container.
    pub fn flags(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|holder| format!("{FLAG}={}", holder.first_line))
    }
}

async fn read(file: &Path) -> Result<Vec<u8>> {
    // An error about such a name would print the keys.
    let is_content = file.to_string_lossy().contains(['\n', '{']) && !file.exists();
    ensure!(!is_content, "{FLAG} takes the name of a file, not its content");
    let mut content = Vec::new();
    let read = sidecar::input(file).await?.take(MAX_SIZE + 1).read_to_end(&mut content).await;
    let size = read.with_context(|| format!("cannot read {}", file.display()))?;
    ensure!(
        u64::try_from(size)? <= MAX_SIZE,
        "{} is over 1 MiB; pass the API server's EncryptionConfiguration",
        file.display()
    );
    Ok(content)
}
