//! The spec and the Secrets that backups carry.

use std::collections::BTreeMap;

use anyhow::{Context, anyhow};
use api::saved::{SPEC, SavedSecret};
use api::v1beta1::ClusterSpec;
use archive::{
    Error, attachments, catalogue::Listed, inventory::Usability, layout::BackupId,
    manifest::Manifest,
};
use archive_reader::Backup;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;

use super::args::ExportArgs;
use super::choice::Chosen;

type Files = BTreeMap<String, Bytes>;

/// The settings of the restored backup, with the backup policy, TLS and volumes of the newest one.
pub(super) struct Saved {
    /// With the fields of later releases.
    pub spec: Value,
    pub typed: ClusterSpec,
    /// Its passwords match the restored users.
    restored: Files,
    /// Its certificates are the ones that clients have.
    newest: Files,
    /// The backup that stands in for both.
    substitute: Option<BackupId>,
}

impl Saved {
    /// `None` if the restored backup has no spec.
    pub(super) async fn read(args: &ExportArgs, chosen: &Chosen) -> anyhow::Result<Option<Self>> {
        let own = match args.files_from {
            Some(id) => manifest(chosen, id).await?,
            None => chosen.plan.manifest.clone(),
        };
        let restored = files(chosen, &own).await?;
        let Some(mut spec) = spec_of(&own, &restored)? else { return Ok(None) };
        let mut newest = Files::new();
        if args.files_from.is_none() && !chosen.plan.target.is_latest() {
            let last = newest_authentic(chosen).await?;
            newest = files(chosen, &last).await?;
            let latest = spec_of(&last, &newest)?.unwrap_or_default();
            for field in ["backup", "TLS", "storage"] {
                if let (Some(fields), Some(value)) = (spec.as_object_mut(), latest.get(field)) {
                    fields.insert(field.to_owned(), value.clone());
                }
            }
        }
        let typed = ClusterSpec::deserialize(&spec).with_context(|| unreadable(own.id))?;
        Ok(Some(Self { spec, typed, restored, newest, substitute: args.files_from }))
    }

    /// The saved `spec.restore`, if it is meant to stay in the manifest.
    pub(super) fn lasting_restore(&self) -> Option<&Value> {
        self.spec.get("restore").filter(|restore| restore.get("ifNoBackup").is_some())
    }

    pub(super) fn secrets(&self, cluster: &str) -> serde_json::Result<Vec<Value>> {
        let rebuild = |secret: SavedSecret| {
            // The entries of a CA belong together, so they all come from one backup.
            let has_it = secret.attachments().iter().any(|name| self.newest.contains_key(name));
            let read = |name: &str| {
                let is_login = name.ends_with("/username") || name.ends_with("/password");
                let files = if has_it && !is_login { &self.newest } else { &self.restored };
                files.get(name).map(|content| content.to_vec())
            };
            secret.rebuild(cluster, &self.typed, read)
        };
        SavedSecret::ALL.into_iter().filter_map(rebuild).map(serde_json::to_value).collect()
    }

    /// What the backups lack, and what that means for clients.
    pub(super) fn caveats(&self, cluster: &str, is_auth_enabled: bool) -> Vec<String> {
        let has = |files: &Files, secret: SavedSecret, entry: &str| {
            secret.attachments().iter().any(|it| it.ends_with(entry) && files.contains_key(it))
        };
        let mut caveats = Vec::new();
        let has_ca = |files| has(files, SavedSecret::ClientCa, "/tls.key");
        let is_auto = self.typed.tls.as_ref().is_some_and(|tls| tls.auto.is_some());
        if is_auto && !has_ca(&self.restored) && !has_ca(&self.newest) {
            caveats.push(
                "the backup has no client CA, so clients will need new certificates; \
                 spec.backup.encryption.includeSecrets saves it"
                    .to_owned(),
            );
        }
        let has_auth = self.typed.auth.is_some() && is_auth_enabled;
        if has_auth && !is_auto && !has(&self.restored, SavedSecret::Root, "/password") {
            let name = SavedSecret::Root.name(cluster, &self.typed).unwrap_or_default();
            caveats.push(format!(
                "the backup has no password of root, which the operator needs; create the Secret {name} with the old one"
            ));
        }
        // Otherwise the operator has created no user for clients. They have their own, as after a migration.
        let has_client_user =
            self.typed.auth.as_ref().is_some_and(|auth| auth.enabled == Some(true));
        if has_auth && has_client_user && !has(&self.restored, SavedSecret::Connection, "/password")
        {
            caveats
                .push("the backup has no password for clients, so they may need a new one".into());
        }
        caveats.extend(self.substitute.map(|id| {
            format!("the spec and the Secrets are from backup {id}, so its passwords may not match the restored users")
        }));
        caveats.into_iter().map(|caveat| format!("warning: {caveat}")).collect()
    }
}

async fn manifest(chosen: &Chosen, id: BackupId) -> archive::Result<Manifest> {
    Ok(chosen.reader.source().manifest(&chosen.plan.archive, id).await?.manifest)
}

/// Passes over the backups whose manifests are damaged or that none of the keys has signed.
async fn newest_authentic(chosen: &Chosen) -> archive::Result<Manifest> {
    for one in chosen.listing.backups.iter().filter(|one| one.archive == chosen.plan.archive) {
        match manifest(chosen, one.id).await {
            Err(Error::NotFound(_)) => {}
            Err(error) if Usability::of(&error).is_some() => {}
            read => return read,
        }
    }
    Ok(chosen.plan.manifest.clone())
}

/// An unencrypted backup has its spec in the manifest.
fn spec_of(manifest: &Manifest, files: &Files) -> anyhow::Result<Option<Value>> {
    let Some(file) = files.get(SPEC) else {
        return Ok(manifest.spec.clone().filter(Value::is_object));
    };
    serde_json::from_slice(file).with_context(|| unreadable(manifest.id))
}

fn unreadable(id: BackupId) -> String {
    format!(
        "cannot read the spec in backup {id}; use the release that wrote it, or pass --key-only"
    )
}

async fn files(chosen: &Chosen, manifest: &Manifest) -> anyhow::Result<Files> {
    let problem = match attachments::read(&*chosen.store, manifest).await {
        Ok(None) => return Ok(Files::new()),
        Ok(Some(files)) => match files.problem() {
            Some(problem) => format!("are incomplete ({problem})"),
            None => {
                return Ok(files
                    .contents()
                    .map(|(name, it)| (name.to_string(), it.clone()))
                    .collect());
            }
        },
        Err(Error::NotFound(_)) => "are missing".to_owned(),
        Err(Error::Damaged { .. }) => "were altered or damaged".to_owned(),
        Err(error) => return Err(error.into()),
    };
    let id = manifest.id;
    let is_complete = |one: &Backup| {
        one.id != id
            && one.attachments.as_ref().is_some_and(|attached| attached.missing.is_empty())
            && one.listed.as_ref().is_some_and(Listed::has_attachments)
    };
    let catalog = chosen.reader.catalog().await.unwrap_or_default();
    let other = catalog.backups.iter().find(|one| is_complete(one));
    let other = other.map(|one| format!("--files-from {} to use another backup's, or ", one.id));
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
            let saved = Saved { spec, typed, restored, newest: Files::new(), substitute: None };
            assert_eq!(saved.caveats("kv", true).len(), warnings, "{enabled:?}");
        }
    }
}
