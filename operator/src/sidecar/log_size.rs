//! How much of the change log follows a backup.

use std::time::Duration;

use serde::Deserialize;
use tokio::time::timeout;

use crate::sidecar::client::SidecarClient;

/// A reconcile waits for this.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
struct Listing {
    runs: Vec<Run>,
}

#[derive(Deserialize)]
struct Run {
    pieces: Vec<Piece>,
}

#[derive(Deserialize)]
struct Piece {
    name: String,
    size: u64,
}

/// The stored bytes of the pieces after the backup with this ID. `None` if the sidecar does not tell.
pub async fn after(sidecar: &SidecarClient, backup: &str) -> Option<u64> {
    let listing: Listing = timeout(TIMEOUT, sidecar.log(None)).await.ok()?.ok()?;
    Some(listing.bytes_after(backup))
}

impl Listing {
    /// A backup's ID begins with its revision, and a piece's name with its first and last one. All have 16 hexadecimal
    /// digits, so they sort as text.
    fn bytes_after(&self, backup: &str) -> u64 {
        let revision = backup.split('-').next();
        let pieces = self.runs.iter().flat_map(|run| &run.pieces);
        let later = pieces.filter(|piece| piece.name.split('-').nth(1) > revision);
        later.fold(0, |sum, piece| sum.saturating_add(piece.size))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_pieces_after_the_backup_count() {
        let listing: Listing = serde_json::from_value(json!({"runs": [{"pieces": [
            {"name": "0000000000000005-0000000000000007-20261226T182134Z.gz", "size": 100},
            {"name": "0000000000000008-000000000000000a-20261226T182142Z.gz", "size": 20},
        ]}]}))
        .unwrap();
        assert_eq!(listing.bytes_after("0000000000000007-20261226T182139Z"), 20);
    }
}
