//! Keeps a selected backup from being pruned before the restore has read it. A first member can wait days for a node.
//!
//! A sidecar that answers a request for a manifest notes the time, and no sidecar prunes that backup for a day. So the
//! operator requests the manifest before it records the selection, and again while the restore has not read the backup.

use api::sidecar_protocol::StoredBackup;
use jiff::{SignedDuration, Timestamp};
use planner::BackupRef;
use sha2::{Digest, Sha256};

use crate::sidecar::client::SidecarClient;
use crate::spec::origin::uid_in;

/// Much less than the day for which a backup is kept.
const AGAIN: SignedDuration = SignedDuration::from_hours(1);
const AGAIN_AFTER_FAILURE: SignedDuration = SignedDuration::from_mins(1);

/// The backup that a cluster's restore has pinned. After a restart of the operator it is pinned again.
#[derive(Default)]
pub struct BackupPin(Option<Pin>);

struct Pin {
    id: String,
    due: Timestamp,
    before: Option<String>,
}

impl BackupPin {
    pub fn is_due(&self, id: &str, now: Timestamp) -> bool {
        self.get(id).is_none_or(|pin| now >= pin.due)
    }

    pub fn before(&self, id: &str) -> Option<String> {
        self.get(id)?.before.clone()
    }

    pub fn pinned(&mut self, id: &str, before: Option<String>, now: Timestamp) {
        self.0 = Some(Pin { id: id.into(), due: after(now, AGAIN), before });
    }

    pub fn failed(&mut self, id: &str, now: Timestamp) {
        let before = self.before(id);
        self.0 = Some(Pin { id: id.into(), due: after(now, AGAIN_AFTER_FAILURE), before });
    }

    fn get(&self, id: &str) -> Option<&Pin> {
        self.0.as_ref().filter(|pin| pin.id == id)
    }
}

fn after(now: Timestamp, pause: SignedDuration) -> Timestamp {
    now.checked_add(pause).unwrap_or(now)
}

/// Pins a backup on the restore server, if the backup is still the same that was listed.
pub async fn pin(server: &SidecarClient, backup: &BackupRef) -> Result<(), String> {
    let id = &backup.id;
    let manifest = server.manifest(id, uid_in(&backup.location).as_deref()).await;
    let manifest = manifest.map_err(|error| {
        format!("backup {id} was selected, but it may be pruned before it is read: {error}")
    })?;
    if sha256(&manifest) != backup.manifest_digest {
        return Err(format!("backup {id} was replaced by another one since it was listed"));
    }
    Ok(())
}

/// The ID of the backup before this one: of the same cluster, and not known to be damaged.
pub fn before(backup: &BackupRef, all: &[StoredBackup]) -> Option<String> {
    let uid = uid_in(&backup.location);
    let same_cluster = all.iter().filter(|other| Some(&other.cluster_uid) == uid.as_ref());
    let sound = same_cluster.filter(|other| other.damaged.is_none());
    let older = sound.filter(|other| (other.revision, &other.id) < (backup.revision, &backup.id));
    older.max_by_key(|other| (other.revision, &other.id)).map(|other| other.id.clone())
}

fn sha256(bytes: &[u8]) -> String {
    let digest = Sha256::digest(bytes);
    let high = digest.first_chunk().map_or(0, |half| u128::from_be_bytes(*half));
    let low = digest.last_chunk().map_or(0, |half| u128::from_be_bytes(*half));
    format!("{high:032x}{low:032x}")
}

pub fn cluster_in(location: &str) -> Option<&str> {
    location.rsplit_once("/snapshots/")?.0.rsplit('/').nth(1)
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::extract::RawQuery;
    use axum::routing::get;

    use super::*;
    use crate::certificates::x509::ca::{CertificateAuthority, OF_SIDECARS};
    use crate::clock;
    use crate::observe::backups::archive;
    use crate::sidecar::client::tests::{client, sidecar};

    /// Of `{"format":1}`.
    const DIGEST: &str = "3f0a99256beeb89a6b9f2793885291a6454928fd74903159ab2e51452b13df6f";

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_795_000_000 + second).unwrap()
    }

    fn backup(digest: &str) -> BackupRef {
        serde_json::from_value::<StoredBackup>(serde_json::json!({
            "id": "b-2", "clusterUid": "u-7", "reason": "scheduled", "etcdVersion": "3.6.16",
            "revision": 20, "compactRevision": 0, "rawSize": 9, "storedSize": 9,
            "manifestDigest": digest, "startTime": "2026-11-24T02:00:00Z",
            "finishTime": "2026-11-24T03:00:00Z",
            "location": "s3://b/v1/shop/orders/u-7/snapshots/b-2",
        }))
        .map(|stored| archive::reference(&stored))
        .unwrap()
    }

    #[tokio::test]
    async fn a_backup_is_pinned_if_it_is_still_the_same() {
        let ca = CertificateAuthority::first(&OF_SIDECARS, clock::now()).unwrap();
        let manifest = |RawQuery(query): RawQuery| async move {
            assert_eq!(query.as_deref(), Some("uid=u-7"));
            "{\"format\":1}"
        };
        let routes = Router::new().route("/v1/backups/b-2/manifest", get(manifest));
        let (address, _server) = sidecar(&ca, routes).await;
        let server = client(address, &ca);
        assert_eq!(pin(&server, &backup(DIGEST)).await, Ok(()));
        let other = pin(&server, &backup("ab")).await.unwrap_err();
        assert!(other.contains("was replaced by another one"), "{other}");
        let gone = BackupRef { id: "b-3".into(), ..backup(DIGEST) };
        let gone = pin(&server, &gone).await.unwrap_err();
        assert!(gone.contains("b-3 was selected"), "{gone}");
    }

    #[test]
    fn a_backup_is_pinned_again_long_before_a_day_is_over() {
        let mut pins = BackupPin::default();
        assert!(pins.is_due("b-2", at(0)), "after a restart");
        pins.pinned("b-2", Some("b-1".into()), at(0));
        assert!(!pins.is_due("b-2", at(3_599)) && pins.is_due("b-2", at(3_600)));
        assert!(pins.is_due("b-9", at(1)), "another one was selected");
        pins.failed("b-2", at(3_600));
        assert!(!pins.is_due("b-2", at(3_601)) && pins.is_due("b-2", at(3_660)));
        assert_eq!(pins.before("b-2").as_deref(), Some("b-1"));
        assert_eq!(pins.before("b-9"), None);
    }

    #[test]
    fn the_backup_before_is_of_the_same_cluster_and_sound() {
        let stored = |uid: &str, id: &str, revision: i64, damaged: Option<&str>| StoredBackup {
            damaged: damaged.map(str::to_owned),
            ..serde_json::from_value(serde_json::json!({
                "id": id, "clusterUid": uid, "reason": "scheduled", "etcdVersion": "3.6.16",
                "revision": revision, "compactRevision": 0, "rawSize": 9, "storedSize": 9,
                "manifestDigest": "ab", "startTime": "2026-11-24T02:00:00Z",
                "finishTime": "2026-11-24T03:00:00Z", "location": "s3://b",
            }))
            .unwrap()
        };
        let mut all = vec![
            stored("u-7", "b-3", 30, None),
            stored("u-7", "b-2", 20, None),
            stored("u-7", "b-1", 15, Some("page 7")),
            stored("u-9", "x", 19, None),
        ];
        assert_eq!(before(&backup(DIGEST), &all), None);
        all.push(stored("u-7", "b-0", 10, None));
        assert_eq!(before(&backup(DIGEST), &all).as_deref(), Some("b-0"));
    }
}
