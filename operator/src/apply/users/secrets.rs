//! Keeps the users' own Secrets, and the sidecar's copy of the spec and the Secrets, up to date.

use api::names::annotations::CREDENTIALS;
use api::names::{labels, objects};
use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;

use super::Users;
use crate::certificates::cache::REREAD;
use crate::certificates::connection::UserSecrets;
use crate::certificates::logins::{Logins, StoredLogins};
use crate::clock::now;
use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::pace::Pace;
use crate::spec::pod_template::hash;

const PARALLEL_SECRETS: usize = 8;

impl Users<'_> {
    /// Changes with all that the users' Secrets and the sidecar's files are made from.
    fn stamp(&self) -> String {
        let (certificates, spec) = (&self.current.certificates, &self.current.cluster.spec);
        let is_encrypted = certificates.connections.as_ref().map(|it| it.reach.encrypted);
        let tls = json!([certificates.tls.trusts, certificates.is_retiring, is_encrypted]);
        hash(&json!([self.applied.logins.version, spec.declared_users(), tls]).to_string())
    }

    pub(super) fn are_secrets_due(&self) -> bool {
        let (logins, certificates) = (&self.applied.logins, &self.current.certificates);
        let usual = Pace::now().stretch(REREAD);
        let interval = certificates.life.map_or(usual, |life| usual.min(life / 10));
        let is_recent = |(time, stamp): &(_, String)| {
            now().duration_since(*time) < fault::Timer::SecretReread.length(interval)
                && *stamp == self.stamp()
        };
        let has_any = !logins.users.is_empty() || !logins.leaving.is_empty();
        has_any
            && certificates.problem().is_none()
            && !self.applied.published.as_ref().is_some_and(is_recent)
    }

    /// One Secret that cannot be written does not hold up the others.
    pub(super) async fn update_secrets(
        &mut self,
        stored: &mut StoredLogins<'_>,
    ) -> Result<(), Error> {
        let (store, cluster) = (self.store(), &self.current.name.name);
        let mut logins = stored.logins.clone();
        let secrets =
            Box::pin(UserSecrets::new(store, cluster, self.current.certificates.life)).await?;
        let writing: Vec<_> =
            logins.users.iter().map(|(name, login)| secrets.write(name, login, now())).collect();
        let results: Vec<_> = stream::iter(writing).buffered(PARALLEL_SECRETS).collect().await;
        for name in std::mem::take(&mut logins.leaving) {
            store.delete(&objects::user(cluster, &name)).await?;
        }
        stored.write(logins).await?;
        self.applied.logins = stored.logins.clone();
        results.into_iter().collect::<Result<(), _>>()?;
        self.applied.published = Some((now(), self.stamp()));
        Ok(())
    }

    /// The kubelet updates a pod's Secrets and `ConfigMaps` within a minute or two, or at once if the pod changes.
    pub(super) async fn announce(&mut self) -> Result<(), Error> {
        let (cluster, stamp) = (self.at.cluster, self.stamp());
        let has_changes = self.applied.logins != Logins::default()
            || !self.current.cluster.spec.declared_users().is_empty();
        if !has_changes || self.applied.announced.as_ref() == Some(&stamp) {
            return Ok(());
        }
        let (pods, what) = (
            Objects::<Pod>::new(self.at.client, &cluster.name.namespace),
            "updating the sidecar's files",
        );
        for pod in pods
            .list(&labels::sidecar_selector_text(&cluster.name.name, &cluster.uid), what)
            .await?
        {
            if pod.annotations().get(CREDENTIALS) != Some(&stamp) {
                pods.patch_if_there(
                    &pod,
                    json!({"metadata": {"annotations": {CREDENTIALS: stamp}}}),
                    what,
                )
                .await?;
            }
        }
        self.applied.announced = Some(stamp);
        Ok(())
    }
}
