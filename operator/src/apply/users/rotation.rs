//! Follows a request for a rotation until a backup has its result.
//!
//! A request has begun once `<cluster>-users` has its value, and is complete once the status has it.

use std::collections::BTreeMap;
use std::time::Duration;

use api::names::annotations::{ROTATE, ROTATE_USER};
use api::names::objects;
use api::names::reason::Reason;
use api::resources::status::Problem;
use api::sidecar_protocol::{BackupOrder, RequestState};
use etcd::ClusterId;
use kube::ResourceExt;
use planner::Phase;

use super::{Users, UsersState};
use crate::certificates::logins::{Leaked, Logins, StoredLogins};
use crate::certificates::secrets::new_password;
use crate::certificates::{ca_secrets, connection};
use crate::error::Error;
use crate::record::records;
use crate::sidecar::state::BackupState;

impl Users<'_> {
    /// The requests that are not complete.
    pub(super) fn open_requests(&self) -> BTreeMap<String, String> {
        let (mut open, records) = (self.requests(), records(&self.current.cluster));
        open.retain(|key, value| records.is_none_or(|it| it.rotations.get(key) != Some(value)));
        open
    }

    pub(super) fn waiting(&self, until: &str) -> Option<Problem> {
        let message = || format!("replacing credentials, and waiting {until}");
        (!self.open_requests().is_empty()).then(|| Problem::new(Reason::Rotating, message()))
    }

    /// An annotation that stays in Git must not replace the credentials that a new cluster has just issued.
    pub(super) async fn skip_first_rotation(&self) -> Result<(), Error> {
        let request = self.current.cluster.annotations().get(ROTATE);
        let Some(request) = request.filter(|_| !self.current.pods.is_empty()) else {
            return Ok(());
        };
        let (cluster, store) = (&self.current.name.name, self.store());
        let mut stored = self.read().await?;
        if stored.exists() || self.current.certificates.life.is_none() {
            return Ok(());
        }
        let created = self.current.cluster.creation_timestamp();
        let (ca, _) = ca_secrets::stored(&store, &objects::client_ca(cluster)).await?;
        let connection = store.get(&objects::connection(cluster)).await?;
        if connection.is_some_and(|it| it.creation_timestamp() < created)
            || created.is_none_or(|time| ca.is_older_than(time.0))
        {
            return Ok(());
        }
        let mut logins = Logins::default();
        logins.requests.insert(ROTATE.to_owned(), request.clone());
        stored.write(logins).await
    }

    /// Retires the client CA and replaces all passwords, if that is newly requested. Returns whether it did.
    pub(super) async fn begin_rotation(
        &self,
        stored: &mut StoredLogins<'_>,
    ) -> Result<bool, Error> {
        let (current, store) = (self.current, self.store());
        let (has_ca, has_passwords) =
            (current.certificates.life.is_some(), current.cluster.spec.enables_auth());
        let request = current.cluster.annotations().get(ROTATE);
        let request = request.filter(|value| stored.logins.requests.get(ROTATE) != Some(value));
        if let Some(request) =
            request.filter(|_| has_ca == self.has_generated_ca() && (has_ca || has_passwords))
        {
            let mut logins = stored.logins.clone();
            logins.requests.insert(ROTATE.to_owned(), request.clone());
            logins.is_rotating = true;
            logins.leaked.extend(has_ca.then_some(Leaked::ClientCa));
            if has_passwords {
                logins.leaked.insert(Leaked::ConnectionPassword);
                for login in logins.users.values_mut() {
                    login.password = new_password()?;
                }
                logins.restarts = current.pods.values().filter_map(|pod| pod.uid()).collect();
            }
            stored.write(logins).await?;
        }
        // Each is recorded by itself, so that a write that is refused does not repeat the other.
        let has_begun = !stored.logins.leaked.is_empty();
        let mut logins = stored.logins.clone();
        while let Some(leaked) = logins.leaked.pop_first() {
            self.certificates.forget(&self.at.cluster.uid);
            match leaked {
                Leaked::ClientCa => {
                    ca_secrets::retire(&store, &objects::client_ca(&current.name.name)).await?;
                }
                Leaked::ConnectionPassword => {
                    connection::replace_password(&store, self.at.cluster).await?;
                }
            }
            stored.write(logins).await?;
            logins = stored.logins.clone();
        }
        Ok(has_begun)
    }

    fn has_generated_ca(&self) -> bool {
        self.current.cluster.tls().is_some_and(|tls| tls.auto.is_some())
    }

    /// Call this once the logins are in force, and in the users' Secrets.
    pub(super) async fn finish_rotation(
        &mut self,
        stored: &mut StoredLogins<'_>,
        phase: Phase,
        backups: &BackupState,
        state: &mut UsersState,
    ) -> Result<(), Error> {
        let (begun, others): (BTreeMap<_, _>, BTreeMap<_, _>) = self
            .open_requests()
            .into_iter()
            .partition(|(key, value)| stored.logins.requests.get(key) == Some(value));
        state.problems.extend(others.keys().map(|key| self.not_begun(key)));
        if begun.is_empty() {
            return Ok(());
        }
        let certificates = &self.current.certificates;
        let until = if certificates.is_retiring || certificates.problem().is_some() {
            Some("until no member trusts the old CA".to_owned())
        } else if self.has_outdated_pods() || phase != Phase::Running {
            Some("until the members have restarted, which ends the old watches".to_owned())
        } else {
            // The new version tells the sidecar's files of now from those of before the last change of the CA.
            let mut logins = stored.logins.clone();
            logins.is_rotating = false;
            stored.write(logins).await?;
            self.applied.logins = stored.logins.clone();
            Box::pin(self.back_up(backups))
                .await
                .unwrap_or_else(|error| Some(format!("for a backup: {}", error.message())))
        };
        if let Some(until) = until {
            state.problems.extend(self.waiting(&until));
            state.is_busy = true;
        } else {
            let mut complete = self.requests();
            complete.retain(|key, _| !others.contains_key(key));
            state.rotations = Some(complete);
        }
        Ok(())
    }

    fn not_begun(&self, key: &str) -> Problem {
        let why = match key.strip_prefix(ROTATE_USER) {
            Some(name) if name == objects::client_user(&self.current.name.name) => {
                format!("the cluster's own client is rotated with the CA; set {ROTATE} instead")
            }
            Some(name) => format!(
                "the operator has no user {name} from spec.auth.users; correct or remove it"
            ),
            None if self.has_generated_ca() => {
                return Problem::new(
                    Reason::Rotating,
                    "the client CA will be replaced once all members use TLS with valid certificates",
                );
            }
            None => "the cluster has neither TLS.auto nor auth.enabled; remove it".to_owned(),
        };
        Problem::new(
            Reason::RotationRefused,
            format!("the annotation {key} rotates nothing, because {why}"),
        )
    }

    /// Orders a backup of the result. Returns what is still awaited.
    async fn back_up(&mut self, backups: &BackupState) -> Result<Option<String>, Error> {
        let Some(policy) = &self.current.cluster.spec.backup else { return Ok(None) };
        let (version, awaited) =
            (&self.applied.logins.version, "for a backup of the new credentials");
        let includes_secrets = policy.encryption.as_ref().is_some_and(|it| it.include_secrets);
        let report = backups.seen.status.as_deref();
        let has_files = !includes_secrets
            || report.is_some_and(|it| it.users_version.as_ref() == Some(version));
        let sidecar = self.at.sidecar().await?.filter(|_| has_files);
        let Some((sidecar, desired)) = sidecar.zip(self.applied.desired.as_ref()) else {
            return Ok(Some(awaited.into()));
        };
        let etcd = ClusterId(desired.cluster_id);
        let order = BackupOrder {
            reason: "on-demand".into(),
            member: None,
            etcd_cluster_id: Some(etcd.to_string()),
        };
        // The same ID gives the same backup. The prefix is that of all backups for declared users.
        let id = format!("users-{version:.16}-{etcd}-{}", self.applied.failed_backups);
        let request = sidecar
            .order(&id, &order, Duration::ZERO)
            .await
            .map_err(Error::sidecar("ordering it"))?;
        self.applied.failed_backups += u32::from(request.state == RequestState::Failed);
        let cause = request.message.map_or_default(|why| format!(": {why}"));
        Ok((request.state != RequestState::Stored).then(|| format!("{awaited}{cause}")))
    }
}
