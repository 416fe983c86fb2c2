//! Measures the room in a store that is a folder.

use std::path::PathBuf;
use std::time::Duration;

use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(15);

/// The free bytes and all bytes of the store's file system.
pub(super) async fn space(url: &str) -> Option<(u64, u64)> {
    let folder = folder(url)?;
    let asking = tokio::task::spawn_blocking(move || rustix::fs::statvfs(folder));
    let space = timeout(TIMEOUT, asking).await.ok()?.ok()?.ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(space.f_frsize);
    // Some network file systems report no size at all.
    (space.f_blocks > 0).then(|| (bytes(space.f_bavail), bytes(space.f_blocks)))
}

fn folder(url: &str) -> Option<PathBuf> {
    match url::Url::parse(url) {
        Ok(url) if url.scheme() == "file" => url.to_file_path().ok(),
        Ok(_) => None,
        Err(_) => Some(url.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_folder_has_free_bytes() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().display();
        assert!(space(&format!("file://{path}")).await.is_some());
        assert!(space(&path.to_string()).await.is_some());
        assert_eq!(space("s3://localhost/tmp").await, None);
    }
}
