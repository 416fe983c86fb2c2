//! One method for each route.

use std::time::Duration;

use api::init_protocol::drill::Verdict;
use api::sidecar_protocol::corruption::{NamedMember, SuspectBackup};
use api::sidecar_protocol::later_data::{Comparison, Origin};
use api::sidecar_protocol::provenance::Rival;
use api::sidecar_protocol::survey::Survey;
use api::sidecar_protocol::{
    Announcement, BackupList, BackupOrder, BackupRequest, CheckedPoint, Purpose, Selection,
    SidecarStatus, StoredBackup,
};
use reqwest::{Method, StatusCode};
use serde::de::DeserializeOwned;

use crate::connection::{Body, SidecarClient};
use crate::error::SidecarError;

/// For an answer that the sidecar has at once.
const ANSWER: Duration = Duration::from_secs(10);
/// The clients of a restored cluster wait meanwhile, and the caller repeats an announcement.
const ANNOUNCEMENT: Duration = Duration::from_secs(1);
/// How long the sidecar may wait for a new status.
pub(crate) const WAIT: Duration = Duration::from_secs(30);
/// How much longer than that a call may take.
pub(crate) const SLACK: Duration = Duration::from_secs(10);
/// A store that works takes a few MiB within this time. A restore does not wait longer for one that does not.
const FLUSH: Duration = Duration::from_secs(15);
/// The sidecar lists its backups and writes an empty marker, while a cluster waits for its restore.
const RESTORE_RECORD: Duration = Duration::from_secs(5);
/// The sidecar deletes many objects.
const REMOVAL: Duration = Duration::from_secs(30);
/// Backups in one answer: some 3 MB.
const PAGE: usize = 4000;
/// The sidecar lists thousands of pieces.
const LOG: Duration = Duration::from_secs(90);
/// The sidecar reads a whole backup, perhaps of 8 GB from a slow store.
const CHECK: Duration = Duration::from_mins(30);

pub(crate) fn waiting_path(after: u64, wait: Duration) -> String {
    format!("/v1/status?after={after}&wait={}s", wait.as_secs())
}

impl SidecarClient {
    /// The status: at once, or as soon as its number is no longer `after`.
    pub async fn status(&self, after: Option<u64>) -> Result<SidecarStatus, SidecarError> {
        match after {
            None => self.read(Method::GET, "/v1/status", None, ANSWER).await,
            Some(number) => {
                self.read(Method::GET, &waiting_path(number, WAIT), None, WAIT + SLACK).await
            }
        }
    }

    /// The stored backups of this cluster, newest first.
    pub async fn backups(&self) -> Result<Vec<StoredBackup>, SidecarError> {
        self.list().await.map(|list| list.backups)
    }

    /// The same, with the URL of the store.
    pub async fn list(&self) -> Result<BackupList, SidecarError> {
        self.pages("").await
    }

    /// The same for all clusters that have had this name.
    pub async fn all_backups(&self) -> Result<BackupList, SidecarError> {
        self.pages("&all=true").await
    }

    /// A whole list. With a backup each minute it has tens of thousands of entries after a month.
    async fn pages(&self, which: &str) -> Result<BackupList, SidecarError> {
        let page = async |which: &str| {
            let path = format!("/v1/backups?limit={PAGE}{which}");
            self.read::<BackupList>(Method::GET, &path, None, ANSWER + SLACK).await
        };
        let mut list = page(which).await?;
        while let Some(mark) = list.next.take() {
            let more = page(&format!("&page={mark}")).await?;
            list.backups.extend(more.backups);
            list.next = more.next;
        }
        Ok(list)
    }

    /// One stored backup of the cluster with this UID; `None` if no store has it.
    pub async fn backup(&self, id: &str, uid: &str) -> Result<Option<StoredBackup>, SidecarError> {
        let path = format!("/v1/backups/{id}?uid={uid}");
        match self.read(Method::GET, &path, None, ANSWER + SLACK).await {
            Err(SidecarError::Refused { status: StatusCode::NOT_FOUND, .. }) => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// What the stores hold that is later than this data. After this call it is not pruned for a day.
    pub async fn later(&self, origin: &Origin) -> Result<Comparison, SidecarError> {
        let body = serde_json::to_vec(origin)
            .map_err(|error| SidecarError::Unreadable(error.to_string()))?;
        self.read(Method::POST, "/v1/later", Some(body), LOG).await
    }

    /// The other clusters of the name that keep a rebuild from restoring this one.
    pub async fn other_data(&self) -> Result<Vec<Rival>, SidecarError> {
        self.read(Method::GET, "/v1/other-data?export=true", None, LOG).await
    }

    /// The manifest of a stored backup of the cluster with this UID, byte for byte. After this call the backup is not
    /// pruned for a day.
    pub async fn manifest(&self, id: &str, uid: Option<&str>) -> Result<Vec<u8>, SidecarError> {
        let query = query(uid);
        self.call(Method::GET, &format!("/v1/backups/{id}/manifest{query}"), None, ANSWER + SLACK)
            .await
    }

    /// The stored bytes of a backup, from this offset on.
    pub async fn data(&self, id: &str, uid: Option<&str>, from: u64) -> Result<Body, SidecarError> {
        self.open(Method::GET, &format!("/v1/backups/{id}/data{}", query(uid)), Some(from)).await
    }

    /// The headers of [`Self::data`] alone.
    pub async fn data_headers(&self, id: &str, uid: Option<&str>) -> Result<Body, SidecarError> {
        self.open(Method::HEAD, &format!("/v1/backups/{id}/data{}", query(uid)), None).await
    }

    /// The runs of the change log. The caller names their type, which belongs to the stored format.
    pub async fn log<T: DeserializeOwned>(&self, uid: Option<&str>) -> Result<T, SidecarError> {
        self.read(Method::GET, &format!("/v1/log{}", query(uid)), None, LOG).await
    }

    /// The stored bytes of a piece of the change log.
    pub async fn piece(
        &self,
        run: &str,
        piece: &str,
        uid: Option<&str>,
    ) -> Result<Body, SidecarError> {
        self.open(Method::GET, &format!("/v1/log/{run}/{piece}{}", query(uid)), None).await
    }

    /// Orders a backup under this ID, and waits up to `wait` for its end. A second call with the same ID returns the state
    /// of the same order.
    pub async fn order(
        &self,
        id: &str,
        order: &BackupOrder,
        wait: Duration,
    ) -> Result<BackupRequest, SidecarError> {
        let body = serde_json::to_vec(order)
            .map_err(|error| SidecarError::Unreadable(error.to_string()))?;
        let path = match wait.as_secs() {
            0 => format!("/v1/requests/{id}"),
            seconds => format!("/v1/requests/{id}?wait={seconds}s"),
        };
        self.read(Method::PUT, &path, Some(body), ANSWER + wait).await
    }

    /// Tells the sidecar which etcd cluster to back up.
    pub async fn announce(&self, announcement: &Announcement) -> Result<(), SidecarError> {
        let body = serde_json::to_vec(announcement)
            .map_err(|error| SidecarError::Unreadable(error.to_string()))?;
        self.call(Method::PUT, "/v1/etcd", Some(body), ANNOUNCEMENT).await.map(drop)
    }

    /// The state of an order; `None` if the sidecar does not know it. A sidecar forgets an order if it ends before it has
    /// begun the backup.
    pub async fn request(&self, id: &str) -> Result<Option<BackupRequest>, SidecarError> {
        match self.read(Method::GET, &format!("/v1/requests/{id}"), None, ANSWER).await {
            Ok(request) => Ok(Some(request)),
            Err(SidecarError::Refused { status: StatusCode::NOT_FOUND, .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The data that a restore of a moment means. Without a UID, all clusters of the name count.
    pub async fn selection(
        &self,
        moment: &str,
        uid: Option<&str>,
        purpose: Purpose,
    ) -> Result<Selection, SidecarError> {
        let uid = uid.unwrap_or_default();
        let path = format!("/v1/selection/{moment}?for={}&uid={uid}", purpose.name());
        self.read(Method::GET, &path, None, LOG).await
    }

    /// What each store holds under the cluster's name, and the selection for a new cluster.
    pub async fn survey(&self, moment: &str, uid: Option<&str>) -> Result<Survey, SidecarError> {
        let path = format!("/v1/survey/{moment}?uid={}", uid.unwrap_or_default());
        self.read(Method::GET, &path, None, LOG).await
    }

    /// Lets the sidecar read all data of a moment, and check that this version of etcd can start on it.
    pub async fn check(
        &self,
        moment: &str,
        uid: &str,
        version: &str,
        allow_inexact: bool,
        without_passwords: bool,
        check_locks: bool,
    ) -> Result<CheckedPoint, SidecarError> {
        let path = format!(
            "/v1/moments/{moment}/check?uid={uid}&etcdVersion={version}&allowInexact={allow_inexact}\
             &withoutPasswords={without_passwords}&checkLocks={check_locks}"
        );
        self.read(Method::GET, &path, None, CHECK).await
    }

    /// Stores the changes of etcd that the sidecar has received. Succeeds if it writes no change log.
    pub async fn flush_log(&self) -> Result<(), SidecarError> {
        self.flushed_revision().await.map(drop)
    }

    /// Like [`Self::flush_log`], and returns the last stored revision if a change log is written.
    pub async fn flushed_revision(&self) -> Result<Option<u64>, SidecarError> {
        let none = [StatusCode::NOT_FOUND, StatusCode::CONFLICT];
        match self.read::<serde_json::Value>(Method::POST, "/v1/log/flush", None, FLUSH).await {
            Err(SidecarError::Refused { status, .. }) if none.contains(&status) => Ok(None),
            answer => Ok(answer?.get("revision").and_then(serde_json::Value::as_u64)),
        }
    }

    /// Fingerprints of the running etcd's keys from `from` on and before `until`, at a revision. They come from one of
    /// [`Self::live_members`]. The caller names their type, which belongs to the client of etcd.
    pub async fn live_of<T: DeserializeOwned>(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        revision: u64,
        member: &NamedMember,
    ) -> Result<T, SidecarError> {
        let (id, from) = (&member.id, hex::encode(from));
        let until = hex::encode(until.unwrap_or_default());
        let path = format!("/v1/live?revision={revision}&member={id}&until={until}&from={from}");
        self.read(Method::GET, &path, None, LOG).await
    }

    /// The voters of the running etcd that answer.
    pub async fn live_members(&self) -> Result<Vec<NamedMember>, SidecarError> {
        self.read(Method::GET, "/v1/live/members", None, LOG).await
    }

    /// The usable backups that were taken from these members, leaving out the `refused` ones.
    pub async fn suspects(
        &self,
        members: &[&str],
        refused: &[&str],
    ) -> Result<Vec<SuspectBackup>, SidecarError> {
        let path =
            format!("/v1/suspects?members={}&refused={}", members.join(","), refused.join(","));
        self.read(Method::GET, &path, None, ANSWER + SLACK).await
    }

    /// Records what a drill has found out about a backup. Succeeds if the backup is gone.
    pub async fn record_drill(&self, id: &str, verdict: &Verdict) -> Result<(), SidecarError> {
        let body = serde_json::to_vec(verdict)
            .map_err(|error| SidecarError::Unreadable(error.to_string()))?;
        match self.call(Method::PUT, &format!("/v1/backups/{id}/drill"), Some(body), ANSWER).await {
            Ok(_) | Err(SidecarError::Refused { status: StatusCode::NOT_FOUND, .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns the revision at which the restore with the unique name `by` may continue from this backup.
    pub async fn reserve_revisions(
        &self,
        id: &str,
        uid: Option<&str>,
        by: &str,
    ) -> Result<i64, SidecarError> {
        let path = format!("/v1/backups/{id}/raised?by={by}&uid={}", uid.unwrap_or_default());
        self.read(Method::PUT, &path, None, ANSWER + SLACK).await
    }

    /// Records that the sidecar's own cluster continues at this revision after a restore.
    pub async fn record_own_restore(&self, revision: i64) -> Result<(), SidecarError> {
        let path = format!("/v1/raised?revision={revision}");
        self.call(Method::PUT, &path, None, RESTORE_RECORD).await.map(drop)
    }

    /// Removes one stored backup, if it exists.
    pub async fn remove(&self, id: &str) -> Result<(), SidecarError> {
        self.delete(&format!("/v1/backups/{id}"), ANSWER).await
    }

    /// Keeps a stored backup of the cluster with this UID for good, or leaves it to retention again.
    pub async fn set_kept(
        &self,
        id: &str,
        uid: Option<&str>,
        is_kept: bool,
    ) -> Result<(), SidecarError> {
        let method = if is_kept { Method::PUT } else { Method::DELETE };
        let query = query(uid);
        let path = format!("/v1/backups/{id}/keep{query}");
        self.call(method, &path, None, ANSWER).await.map(drop)
    }

    /// Removes all stored backups of this cluster.
    pub async fn remove_archive(&self) -> Result<(), SidecarError> {
        self.delete("/v1/archive", REMOVAL).await
    }

    async fn delete(&self, path: &str, limit: Duration) -> Result<(), SidecarError> {
        match self.call(Method::DELETE, path, None, limit).await {
            Ok(_) | Err(SidecarError::Refused { status: StatusCode::NOT_FOUND, .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

fn query(uid: Option<&str>) -> String {
    uid.map_or_default(|uid| format!("?uid={uid}"))
}
