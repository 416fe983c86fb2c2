//! Reads the Cluster's spec and Secrets that were saved with its backups, for `export`.
//!
//! An encrypted backup's attachments are files with the spec and with each entry of the saved Secrets, such as
//! `secrets/root/password`. Messages call them "attached files".
//!
//! If the user restores an earlier moment, two backups matter. A password that the operator does not set must match the
//! *restored* backup. The declared users, the clients' credentials, the stores and the volumes must be those that were
//! last in use, so they come from the newest backup.

use std::collections::BTreeMap;

use anyhow::{Context, anyhow};
use api::resources::ClusterSpec;
use api::sidecar_protocol::attachments::{SPEC, SavedSecret};
use archive::Error;
use archive::formats::{layout::BackupId, manifest::Manifest};
use archive::listing::{catalogue::Listed, inventory::Usability};
use archive::restoring::attachments;
use archive_reader::Backup;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;

use super::args::ExportArgs;
use super::choice::ChosenData;

/// The attachments of one backup, by name.
type Files = BTreeMap<String, Bytes>;

/// The settings of the restored backup, with the backup policy, TLS, volumes and users of the newest one.
pub(super) struct SavedConfig {
    /// The spec as JSON, which also keeps the fields that only later releases know.
    pub spec: Value,
    /// The same spec, parsed.
    pub typed: ClusterSpec,
    /// The attachments of the restored backup.
    restored: Files,
    /// The attachments of the newest backup. Empty if the latest data is restored, or with `--files-from`.
    newest: Files,
    /// The backup that `--files-from` names. It takes the place of both the restored and the newest backup.
    files_from: Option<BackupId>,
}

impl SavedConfig {
    /// Reads the spec and the attachments. Returns `None` if the restored backup has no spec.
    pub(super) async fn read(
        args: &ExportArgs,
        chosen: &ChosenData,
    ) -> anyhow::Result<Option<Self>> {
        let restored_manifest = match args.files_from {
            Some(id) => read_manifest(chosen, id).await?,
            None => chosen.plan.manifest.clone(),
        };
        let mut restored = read_attachments(chosen, &restored_manifest).await?;
        let Some(mut spec) = spec_of(&restored_manifest, &restored)? else { return Ok(None) };
        let mut newest = Files::new();
        // `is_latest` is false if `--at` names a revision, a time or a backup. Otherwise the restored backup also
        // serves as the newest.
        if args.files_from.is_none() && !chosen.plan.target.is_latest() {
            let newest_manifest = newest_authentic(chosen).await?;
            newest = read_attachments(chosen, &newest_manifest).await?;
            let newest_spec = spec_of(&newest_manifest, &newest)?.unwrap_or_default();
            // What the newest spec lacks or turns off stays, so data that was served over TLS returns with TLS.
            for field in ["backup", "TLS", "storage"] {
                let value = newest_spec.get(field).filter(|it| it["enabled"] != false);
                if let (Some(fields), Some(value)) = (spec.as_object_mut(), value) {
                    fields.insert(field.to_owned(), value.clone());
                }
            }
            take_users(&mut spec, &newest_spec);
            if newest_spec.pointer("/backup/encryption/includeSecrets") != Some(&Value::Bool(true))
            {
                // They may have been rotated since backups stopped including them.
                let has_own_client = spec.pointer("/auth/enabled") == Some(&Value::Bool(true));
                let rotated = [SavedSecret::ClientCa, SavedSecret::Users].into_iter();
                let rotated = rotated.chain(has_own_client.then_some(SavedSecret::Connection));
                for name in rotated.flat_map(SavedSecret::attachments) {
                    restored.remove(&name);
                }
            }
        }
        let typed = ClusterSpec::deserialize(&spec)
            .with_context(|| unreadable_spec(restored_manifest.id))?;
        Ok(Some(Self { spec, typed, restored, newest, files_from: args.files_from }))
    }

    /// Returns the saved `spec.restore` if it has `ifNoBackup`. Unlike a one-time restore, that setting is meant to
    /// stay in the Cluster.
    pub(super) fn permanent_restore(&self) -> Option<&Value> {
        self.spec.get("restore").filter(|restore| restore.get("ifNoBackup").is_some())
    }

    /// Rebuilds each saved Secret as a Kubernetes object. Its entries come from the newest backup if that has the
    /// Secret, except for the logins that the operator does not set in a restored etcd.
    pub(super) fn secrets(&self, cluster: &str) -> serde_json::Result<Vec<Value>> {
        let rebuild = |secret: SavedSecret| {
            // A certificate must match its private key, so decide once for the whole Secret, not for each entry.
            let is_in_newest =
                secret.attachments().iter().any(|name| self.newest.contains_key(name));
            let read = |name: &str| {
                let is_login = (name.ends_with("/username") || name.ends_with("/password"))
                    && (secret == SavedSecret::Root || !self.typed.enables_auth());
                let files = if is_in_newest && !is_login { &self.newest } else { &self.restored };
                files.get(name).map(|content| content.to_vec())
            };
            secret.rebuild(cluster, &self.typed, read)
        };
        SavedSecret::ALL.into_iter().filter_map(rebuild).map(serde_json::to_value).collect()
    }

    /// Returns a warning for each credential that the backups lack, and one for `--files-from`. `is_auth_enabled` says
    /// whether etcd required authentication when the backup was taken.
    pub(super) fn caveats(&self, cluster: &str, is_auth_enabled: bool) -> Vec<String> {
        let has_entry = |files: &Files, secret: SavedSecret, entry: &str| {
            secret
                .attachments()
                .iter()
                .any(|name| name.ends_with(entry) && files.contains_key(name))
        };
        let mut caveats = Vec::new();
        let has_ca = |files| has_entry(files, SavedSecret::ClientCa, "/tls.key");
        let has_auto_tls = self.typed.tls.as_ref().is_some_and(|tls| tls.auto.is_some());
        if has_auto_tls && !has_ca(&self.restored) && !has_ca(&self.newest) {
            caveats.push(
                "the backup has no client CA, so clients will need new certificates; \
                 spec.backup.encryption.includeSecrets saves it"
                    .to_owned(),
            );
        }
        let has_auth = self.typed.auth.is_some() && is_auth_enabled;
        // With automatic TLS, the operator logs in with a certificate and needs no password.
        if has_auth && !has_auto_tls && !has_entry(&self.restored, SavedSecret::Root, "/password") {
            let name = SavedSecret::Root.name(cluster, &self.typed).unwrap_or_default();
            caveats.push(format!(
                "the backup has no password of root, which the operator needs; create the Secret {name} with the old one"
            ));
        }
        // The operator creates a user for clients only with `auth.enabled`. Otherwise clients log in as users that the
        // operator does not manage, as after a migration.
        let has_client_user =
            self.typed.auth.as_ref().is_some_and(|auth| auth.enabled == Some(true));
        if has_auth
            && has_client_user
            && ![&self.restored, &self.newest]
                .iter()
                .any(|it| has_entry(it, SavedSecret::Connection, "/password"))
        {
            caveats
                .push("the backup has no password for clients, so they may need a new one".into());
        }
        caveats.extend(self.files_from.map(|id| {
            format!("the spec and the Secrets are from backup {id}, so its passwords may not match the restored users")
        }));
        caveats.into_iter().map(|caveat| format!("warning: {caveat}")).collect()
    }
}

/// Replaces the declared users, so that one who was removed since does not come back.
fn take_users(spec: &mut Value, newest: &Value) {
    let users = newest.pointer("/auth/users");
    let Some(fields) = spec.as_object_mut() else { return };
    if users.is_some() {
        fields.entry("auth").or_insert_with(|| serde_json::Map::new().into());
    }
    let Some(Value::Object(auth)) = fields.get_mut("auth") else { return };
    auth.remove("users");
    if let Some(users) = users {
        auth.extend([("enabled".to_owned(), true.into()), ("users".to_owned(), users.clone())]);
    }
}

async fn read_manifest(chosen: &ChosenData, id: BackupId) -> archive::Result<Manifest> {
    Ok(chosen.reader.source().manifest(&chosen.plan.archive, id).await?.manifest)
}

/// Returns the newest manifest of the chosen cluster that can be read and authenticated, or else that of the restored
/// backup.
async fn newest_authentic(chosen: &ChosenData) -> archive::Result<Manifest> {
    // The listing has the backups of all UIDs of the name. Within one archive, the highest revision comes first. That
    // is the newest backup unless a volume was reverted, because the operator's restores raise the revision.
    for backup in
        chosen.listing.backups.iter().filter(|backup| backup.archive == chosen.plan.archive)
    {
        match read_manifest(chosen, backup.id).await {
            Err(Error::NotFound(_)) => {}
            // `Usability::of` is `Some` if the error concerns only this manifest, not the whole store.
            Err(error) if Usability::of(&error).is_some() => {}
            read => return read,
        }
    }
    Ok(chosen.plan.manifest.clone())
}

/// Returns a backup's spec: from its attachments, or for an unencrypted backup, from its manifest.
fn spec_of(manifest: &Manifest, files: &Files) -> anyhow::Result<Option<Value>> {
    let Some(file) = files.get(SPEC) else {
        return Ok(manifest.spec.clone().filter(Value::is_object));
    };
    serde_json::from_slice(file).with_context(|| unreadable_spec(manifest.id))
}

fn unreadable_spec(id: BackupId) -> String {
    format!(
        "cannot read the spec in backup {id}; use the release that wrote it, or pass --key-only"
    )
}

/// Reads a backup's attachments, if it was stored with any. If they are incomplete, missing or damaged, the error
/// suggests another backup that has all of them.
async fn read_attachments(chosen: &ChosenData, manifest: &Manifest) -> anyhow::Result<Files> {
    let problem = match attachments::read(&*chosen.store, manifest).await {
        Ok(None) => return Ok(Files::new()),
        Ok(Some(files)) => match files.problem() {
            Some(problem) => format!("are incomplete ({problem})"),
            None => {
                return Ok(files
                    .contents()
                    .map(|(name, content)| (name.to_string(), content.clone()))
                    .collect());
            }
        },
        Err(Error::NotFound(_)) => "are missing".to_owned(),
        Err(Error::Damaged { .. }) => "were altered or damaged".to_owned(),
        Err(error) => return Err(error.into()),
    };
    let id = manifest.id;
    // An alternative's manifest records no missing attachment, and the store still lists its attachments.
    let is_alternative = |backup: &Backup| {
        backup.id != id
            && backup.attachments.as_ref().is_some_and(|attached| attached.missing.is_empty())
            && backup.listed.as_ref().is_some_and(Listed::has_attachments)
    };
    // The catalog has the backups of the chosen UID. It only improves the advice, so a failure to read it is ignored.
    let catalog = chosen.reader.catalog().await.unwrap_or_default();
    let other = catalog.backups.iter().find(|backup| is_alternative(backup));
    let other =
        other.map(|backup| format!("--files-from {} to use another backup's, or ", backup.id));
    Err(anyhow!(
        "the attached files of backup {id} {problem}; pass {}--key-only to get only the backup key",
        other.unwrap_or_default()
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_password_that_the_operator_has_created_can_be_missing() {
        for (enabled, warnings) in [(None, 0), (Some(false), 0), (Some(true), 1)] {
            let spec = json!({"size": 3, "auth": {"rootSecret": "old", "enabled": enabled}});
            let typed = ClusterSpec::deserialize(&spec).unwrap();
            let restored = Files::from([("secrets/root/password".to_owned(), Bytes::new())]);
            let saved =
                SavedConfig { spec, typed, restored, newest: Files::new(), files_from: None };
            assert_eq!(saved.caveats("kv", true).len(), warnings, "{enabled:?}");
        }
    }
}
