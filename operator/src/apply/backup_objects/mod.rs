//! Keeps one `Backup` object for each stored backup of a cluster, as long as the backup is stored.
//!
//! [`diff`] is pure. The objects have no owner: they outlive the cluster, so that a restore can
//! name them.

pub mod diff;

use std::sync::Arc;

use api::names::{annotations, labels, objects};
use api::resources::{Backup, BackupSpec, BackupStatus};
use api::sidecar_protocol::{BackupList, Report, StoredBackup};
use jiff::Timestamp;
use kube::Client;
use kube::runtime::reflector::ObjectRef;

use crate::apply::backup_objects::diff::{
    ObjectDiff, StoreLocation, diff, lost_backups, status_in,
};
use crate::clock;
use crate::error::Error;
use crate::k8s::is_namespace_ending;
use crate::k8s::objects::Objects;
use crate::k8s::watches::Caches;
use crate::sidecar::client::SidecarClient;
use crate::spec::{Effective, store_url};
use crate::status::ready;

/// One reconcile makes at most this many changes of each kind. The next reconcile follows at once.
const AT_A_TIME: usize = 20;

/// Keeps the `Backup` objects of one cluster in line with its store.
pub struct BackupObjects<'a> {
    pub client: &'a Client,
    pub caches: &'a Caches,
    pub cluster: &'a Effective,
    /// The store that the policy names. Objects of backups in another store stay, and say so.
    pub store: String,
    /// What the sidecar has reported last.
    pub status: Option<&'a Report>,
}

impl BackupObjects<'_> {
    /// Brings the objects in line with the stored backups. Returns whether changes are left. A list
    /// of another store, from a sidecar with an earlier policy, changes nothing.
    pub async fn apply(&self, list: &BackupList, sidecar: &SidecarClient) -> Result<bool, Error> {
        if list.store != self.store {
            return Ok(false);
        }
        let existing = self.existing();
        let mut todo = self.diff(&list.backups, &existing);
        let fresh;
        if !todo.remove.is_empty() {
            // The list may be older than the objects, so it is read again before an object is
            // deleted.
            fresh = sidecar.list().await.map_err(Error::sidecar("listing the backups"))?;
            if fresh.store != self.store {
                return Ok(false);
            }
            todo = self.diff(&fresh.backups, &existing);
        }
        self.carry_out(&todo).await
    }

    /// Creates the missing objects for the backups of an earlier cluster of this name. Returns whether some are left.
    pub async fn record_all_of(&self, uid: &str, sidecar: &SidecarClient) -> Result<bool, Error> {
        let all = sidecar.all_backups().await;
        let all = all.map_err(Error::sidecar("listing the backups"))?;
        if all.store != self.store {
            return Ok(true);
        }
        let existing = self.existing();
        let place =
            StoreLocation { store: &all.store, volume_created: None, proven: &[], copied: None };
        let missing = diff(&self.cluster.name.name, uid, &place, &all.backups, &existing).create;
        match self.carry_out(&ObjectDiff { create: missing, ..ObjectDiff::default() }).await {
            // The controller of Backups has looked one up in the meantime.
            Err(Error::Conflict { .. }) => Ok(true),
            outcome => outcome,
        }
    }

    pub fn lost(&self) -> Option<String> {
        lost_backups(&self.cluster.uid, &self.existing())
    }

    fn diff<'b>(&self, stored: &'b [StoredBackup], existing: &'b [Arc<Backup>]) -> ObjectDiff<'b> {
        let copied = self.status.and_then(Report::copied_backups);
        let place = StoreLocation {
            store: &self.store,
            volume_created: self.volume_created(),
            proven: &self.proven(),
            copied,
        };
        diff(&self.cluster.name.name, &self.cluster.uid, &place, stored, existing)
    }

    /// The backups of the last successful drills.
    fn proven(&self) -> Vec<String> {
        let key = ObjectRef::new(&self.cluster.name.name).within(&self.cluster.name.namespace);
        let cluster = self.caches.clusters.get(&key);
        let status = cluster.as_ref().and_then(|it| it.0.as_ref().ok()?.status.as_ref());
        let rows =
            status.iter().flat_map(|it| &it.drills).filter(|row| row.time == row.last_proven);
        rows.filter_map(|row| row.backup.clone()).collect()
    }

    fn volume_created(&self) -> Option<Timestamp> {
        let name = objects::backup_claim(&self.cluster.name.name);
        let key = ObjectRef::new(&name).within(&self.cluster.name.namespace);
        let claim = self.caches.claims.get(&key).filter(|_| self.store == store_url::volume())?;
        claim.metadata.creation_timestamp.as_ref().map(|time| time.0)
    }

    fn existing(&self) -> Vec<Arc<Backup>> {
        let here = self.caches.backups.of_cluster(&self.cluster.name);
        let readable = here.iter().filter_map(|backup| backup.0.clone().ok());
        readable
            .filter(|backup| backup.spec.cluster_name == self.cluster.name.name)
            .map(Arc::new)
            .collect()
    }

    async fn carry_out(&self, todo: &ObjectDiff<'_>) -> Result<bool, Error> {
        for stored in todo.create.iter().take(AT_A_TIME) {
            match self.create(stored).await {
                Err(error) if is_namespace_ending(&error) => return Ok(false),
                outcome => outcome?,
            }
        }
        for (backup, status) in todo.refresh.iter().take(AT_A_TIME) {
            write_status(self.client, backup, status.clone()).await?;
        }
        for backup in todo.remove.iter().take(AT_A_TIME) {
            self.delete(backup).await?;
        }
        let longest = todo.create.len().max(todo.refresh.len()).max(todo.remove.len());
        Ok(longest > AT_A_TIME)
    }

    /// An object that exists already, from an earlier attempt, gets its status in the next
    /// reconcile.
    async fn create(&self, stored: &StoredBackup) -> Result<(), Error> {
        match self.objects().create(&self.record(stored), "recording a backup").await {
            Ok(created) => {
                write_status(self.client, &created, status_in(&self.store, stored)).await
            }
            Err(Error::Conflict { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn record(&self, stored: &StoredBackup) -> Backup {
        let cluster = &self.cluster.name.name;
        let spec = BackupSpec { cluster_name: cluster.clone(), ..BackupSpec::default() };
        let mut backup = Backup::new(&objects::backup_record(cluster, &stored.id), spec);
        backup.metadata.namespace = Some(self.cluster.name.namespace.clone());
        let labels = labels::without_owner(labels::of_cluster(cluster, &stored.cluster_uid));
        backup.metadata.labels = Some(labels);
        let id = (annotations::BACKUP_ID.to_owned(), stored.id.clone());
        backup.metadata.annotations = Some([id].into());
        backup
    }

    async fn delete(&self, backup: &Backup) -> Result<(), Error> {
        self.objects().delete_unchanged(backup, "deleting a record").await
    }

    fn objects(&self) -> Objects<Backup> {
        Objects::new(self.client, &self.cluster.name.namespace)
    }
}

/// Replaces the status of a `Backup`, with the conditions that follow from it.
pub async fn write_status(
    client: &Client,
    backup: &Backup,
    status: BackupStatus,
) -> Result<(), Error> {
    let status = Some(ready::of_backup(backup, status, clock::now()));
    let changed = Backup { status, ..backup.clone() };
    let backups = Objects::in_namespace_of(client, backup);
    backups.replace_status(&changed, "writing a backup's status").await.map(drop)
}
