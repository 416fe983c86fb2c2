//! Makes etcd's users, and their Secrets, match `spec.auth.users`.
//!
//! ```text
//! spec, annotations ──> Secret <cluster>-users ──> etcd ──> Secrets <cluster>-user-<name>
//!                                                    └────> new pods, if a watch has to end
//! ```
//!
//! A user's Secret is written last, so its certificate never has the rights of a user that was made by hand. Every step can
//! be repeated.

mod accounts;
mod in_etcd;
mod rotation;
mod secrets;

use std::collections::BTreeMap;
use std::sync::Arc;

use api::names::annotations::{ROTATE, ROTATE_USER, TAKE_USERS};
use api::names::reason::{Need, Reason};
use api::resources::Cluster;
use api::resources::status::Problem;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::{Phase, list};

use self::accounts::update_password;
use crate::apply::sidecar::BackupContext;
use crate::certificates::cache::CertificateCache;
use crate::certificates::logins::{Logins, StoredLogins};
use crate::certificates::secrets::SecretStore;
use crate::error::Error;
use crate::k8s::events::EventRecorder;
use crate::k8s::objects::Objects;
use crate::observe::clients::declared_users::{AppliedUsers, DesiredUsers};
use crate::observe::pods::restore::report_of;
use crate::observe::state::ClusterState;
use crate::record::records;
use crate::sidecar::state::BackupState;
use crate::spec::question;
use crate::status::outcome::StepOutcome;

/// What the status says about the declared users.
#[derive(Default)]
pub struct UsersState {
    pub problems: Vec<Problem>,
    /// `status.records.rotations`, if a rotation has just been completed.
    pub rotations: Option<BTreeMap<String, String>>,
    /// Whether the next reconcile has more to do.
    pub is_busy: bool,
}

impl UsersState {
    fn wait(&mut self, message: &str) {
        self.problems.push(Problem::new(Reason::ApplyingUsers, message));
        self.is_busy = true;
    }
}

pub struct Users<'a> {
    pub at: BackupContext<'a>,
    pub current: &'a ClusterState,
    pub certificates: &'a CertificateCache,
    pub events: &'a EventRecorder,
    pub applied: &'a mut AppliedUsers,
}

impl<'a> Users<'a> {
    /// Puts the present users and passwords in force in a first member, which no client can reach yet. It may be admitted
    /// if the result is `None`.
    pub async fn before_clients(mut self) -> Result<Option<StepOutcome>, Error> {
        let current = self.current;
        // Restored data may have marked users although the spec has no authentication.
        let has_users = |pod: &Arc<Pod>| report_of(pod).auth_enabled == Some(true);
        if !current.cluster.spec.enables_auth() && !current.pods.values().any(has_users) {
            return Ok(None);
        }
        let Some((members, member)) = &current.etcd.list else {
            return Ok(Some(StepOutcome::NotYet("etcd does not answer".into())));
        };
        let desired = self.desired(members.cluster_id.0);
        let root = self.current.certificates.users.as_ref().filter(|_| desired.own.is_some());
        if let Some(users) = root {
            update_password(member, &users.root)
                .await
                .map_err(Error::etcd("setting root's password"))?;
        }
        let mut stored = self.read().await?;
        Box::pin(self.update_etcd(&mut stored, member, desired, None)).await.map(|()| None)
    }

    /// `is_on`: whether authentication is known to be on, if the spec asks for that.
    pub async fn follow_spec(
        mut self,
        phase: Phase,
        is_on: bool,
        backups: &BackupState,
    ) -> UsersState {
        let (current, mut state) = (self.current, UsersState::default());
        let declared = current.cluster.spec.declared_users();
        let has_users = !declared.is_empty();
        let is_enabled = current.cluster.spec.enables_auth();
        let is_ready = is_on || !is_enabled;
        let followed = if phase == Phase::Paused {
            Ok(())
        } else if !current.observed.has_served() {
            Box::pin(self.skip_first_rotation()).await
        } else if is_ready {
            Box::pin(self.follow(phase, backups, &mut state)).await
        } else {
            Ok(())
        };
        match followed {
            // The operator only looks for marked users then, and tries again.
            Err(error)
                if !has_users
                    && self.requests().is_empty()
                    && self.applied.logins == Logins::default() =>
            {
                tracing::debug!(
                    name = current.name.name,
                    error = error.message(),
                    "cannot check etcd's users"
                );
            }
            Err(Error::Conflict { .. }) => state.wait("applying spec.auth.users"),
            Err(error) => {
                state.problems.push(Problem::new(Reason::UsersNotApplied, error.message()));
            }
            Ok(())
                if has_users
                    && !is_ready
                    && self.applied.desired.is_none()
                    && phase == Phase::Running =>
            {
                state
                    .wait("the users in spec.auth.users will be created once authentication is on");
            }
            Ok(())
                if is_enabled
                    && self.applied.desired.as_ref().is_some_and(|it| it.declared != declared) =>
            {
                let message = "spec.auth.users will be applied once the members serve and the cluster is not paused";
                state
                    .problems
                    .push(Problem::new(Reason::ApplyingUsers, message).needing(Need::Time));
            }
            Ok(()) if self.has_outdated_pods() && self.open_requests().is_empty() => {
                let message =
                    "restarting the members, to end the watches of users who have lost access";
                let need = if phase == Phase::Paused { Need::Time } else { Need::Work };
                state.problems.push(Problem::new(Reason::ApplyingUsers, message).needing(need));
            }
            Ok(()) => {}
        }
        state.problems.extend(self.clash());
        state
    }

    async fn follow(
        &mut self,
        phase: Phase,
        backups: &BackupState,
        state: &mut UsersState,
    ) -> Result<(), Error> {
        let current = self.current;
        let is_serving = current.members().is_some() && current.observed.record.restore.is_none();
        let Some((members, member)) =
            current.etcd.list.as_ref().filter(|_| is_serving && !current.refuses_operator())
        else {
            state.problems.extend(self.waiting("until the members serve"));
            return Ok(());
        };
        let is_managed = current.certificates.users.is_some();
        let is_rotating = !self.requests().is_empty() || current.certificates.is_retiring;
        if !is_managed && (!is_rotating || current.cluster.spec.enables_auth()) {
            state.problems.extend(self.waiting("for the Secrets with etcd's users"));
            return Ok(());
        }
        let desired = self.desired(members.cluster_id.0);
        let revision = Box::pin(self.auth_revision()).await;
        let is_applied = self.applied.desired.as_ref() == Some(&desired)
            && revision.is_none_or(|_| revision == self.applied.revision);
        if !is_applied || self.are_secrets_due() || !self.open_requests().is_empty() {
            if self.applied.desired.as_ref() != Some(&desired) {
                Box::pin(self.confirm_spec()).await?;
            }
            let mut stored = self.read().await?;
            if Box::pin(self.begin_rotation(&mut stored)).await? {
                state.is_busy = true;
                state.problems.extend(self.waiting("until etcd has the new passwords"));
                return Ok(());
            }
            if !is_managed {
                (self.applied.desired, self.applied.logins) =
                    (Some(desired), stored.logins.clone());
            } else if !is_applied || stored.logins != self.applied.logins {
                let was_in_force = self.applied.desired.as_ref() == Some(&desired);
                match Box::pin(self.update_etcd(&mut stored, member, desired, revision)).await {
                    // A member that does not answer now is asked again.
                    Err(Error::Etcd { .. }) if was_in_force && phase != Phase::Running => {
                        state.problems.extend(self.waiting("until the members answer"));
                        return Ok(());
                    }
                    updated => updated?,
                }
            }
            if self.are_secrets_due() {
                Box::pin(self.update_secrets(&mut stored)).await?;
            }
            Box::pin(self.finish_rotation(&mut stored, phase, backups, state)).await?;
        }
        state.is_busy |=
            self.has_outdated_pods() || revision.is_some() && self.applied.revision.is_none();
        if let Err(error) = Box::pin(self.announce()).await {
            tracing::warn!(
                name = current.name.name,
                error = error.message(),
                "the sidecar may follow late"
            );
        }
        Ok(())
    }

    /// An outdated Cluster from the cache would delete a new user, or repeat a rotation.
    async fn confirm_spec(&self) -> Result<(), Error> {
        let (cached, what) = (&self.current.cluster, "reading the Cluster");
        let fresh = Objects::<Cluster>::in_namespace_of(self.at.client, cached.as_ref());
        let fresh = fresh.get(&self.current.name.name, what).await?;
        let is_same = |it: Cluster| {
            it.spec.auth == cached.spec.auth && it.annotations() == cached.annotations()
        };
        if fresh.is_some_and(is_same) { Ok(()) } else { Err(Error::Conflict { what }) }
    }

    fn desired(&self, cluster_id: u64) -> DesiredUsers {
        let (cluster, mut annotations) = (&self.current.cluster, self.requests());
        annotations.extend(
            cluster.annotations().get(TAKE_USERS).map(|it| (TAKE_USERS.to_owned(), it.clone())),
        );
        let users =
            self.current.certificates.users.as_ref().filter(|_| cluster.spec.enables_auth());
        let declared = cluster.spec.declared_users().to_vec();
        DesiredUsers { cluster_id, declared, annotations, own: users.map(|it| it.clients.clone()) }
    }

    /// The annotations that request a rotation.
    fn requests(&self) -> BTreeMap<String, String> {
        let mut all = self.current.cluster.annotations().clone();
        all.retain(|key, _| key == ROTATE || key.starts_with(ROTATE_USER));
        all
    }

    fn store(&self) -> SecretStore<'a> {
        SecretStore::new(self.at.client, self.at.cluster)
    }

    async fn read(&self) -> Result<StoredLogins<'a>, Error> {
        let is_needed =
            !self.current.cluster.spec.declared_users().is_empty() || !self.requests().is_empty();
        let mut stored =
            Box::pin(StoredLogins::read(self.store(), &self.current.name.name, is_needed)).await?;
        // A deleted Secret must not repeat the rotations whose annotations are still there.
        if let Some(records) = records(&self.current.cluster).filter(|_| !stored.exists()) {
            stored.logins.requests.clone_from(&records.rotations);
        }
        Ok(stored)
    }

    fn has_outdated_pods(&self) -> bool {
        let is_outdated = |uid: String| self.applied.logins.restarts.contains(&uid);
        self.current.pods.values().filter_map(|pod| pod.uid()).any(is_outdated)
    }

    fn clash(&self) -> Option<Problem> {
        let is_declared = |name: &&String| {
            self.current.cluster.spec.declared_users().iter().any(|it| it.name == **name)
        };
        let names: Vec<_> = self.applied.clashes.iter().filter(is_declared).cloned().collect();
        let all = (!names.is_empty()).then(|| list(&names))?;
        let problem =
            format!("spec.auth.users names {all}, which somebody has created in etcd by hand");
        let effect = format!(
            "the operator takes over {all}, and sets the declared permissions and a new password"
        );
        let choice = question::choice(
            TAKE_USERS,
            names.join(","),
            effect,
            "their present passwords and roles".into(),
        );
        let message = format!(
            "{problem}; choose another name, or run {}",
            question::command(&self.current.cluster)
        );
        Some(
            Problem::new(Reason::UserExists, message)
                .asking(Some(question::question(problem, vec![choice]))),
        )
    }
}
