//! Records the logins that the spec asks for, and puts them in force in etcd.

use std::time::Duration;

use api::names::objects;
use etcd::MemberClient;
use kube::ResourceExt;

use super::Users;
use super::accounts::{Account, Changes, Names, update_password};
use crate::certificates::logins::StoredLogins;
use crate::error::Error;
use crate::k8s::events::ClusterEvent;
use crate::observe::clients::declared_users::DesiredUsers;

const METRICS_TIMEOUT: Duration = Duration::from_secs(2);

impl Users<'_> {
    /// Shows without a write whether somebody has changed a user.
    pub(super) async fn auth_revision(&self) -> Option<u64> {
        self.current.cluster.spec.declared_users().first()?;
        let voters = self.current.members()?.members.iter().filter(|it| it.healthy && !it.learner);
        let (endpoint, tls) =
            voters.filter_map(|it| it.number).find_map(|it| self.current.endpoint(it))?;
        etcd::auth_revision(&endpoint, tls, METRICS_TIMEOUT).await
    }

    /// `revision` is that of etcd's users before they are read.
    pub(super) async fn update_etcd(
        &mut self,
        stored: &mut StoredLogins<'_>,
        member: &MemberClient,
        desired: DesiredUsers,
        revision: Option<u64>,
    ) -> Result<(), Error> {
        let (current, failed) = (self.current, Error::etcd("applying spec.auth.users"));
        let is_same_etcd =
            self.applied.desired.as_ref().is_some_and(|it| it.cluster_id == desired.cluster_id);
        let has_drifted =
            self.applied.revision.take().zip(revision).is_some_and(|(last, now)| last != now);
        if !is_same_etcd || has_drifted {
            self.applied.accepted.clear();
        }
        let is_serving = current.observed.has_served() && current.observed.record.restore.is_none();
        let own_name = objects::client_user(&current.name.name);
        let names = Names::read(member).await.map_err(failed)?;
        let mut usernames = names.usernames(&own_name);
        let others: Vec<_> = desired
            .declared
            .iter()
            .map(|it| it.name.as_str())
            .filter(|it| *it != own_name)
            .collect();
        let mut logins = stored.logins.clone();
        logins.recognize_taken(&mut usernames, is_serving);
        let clashes = logins.follow(&others, &desired.annotations, &usernames)?;
        let accounts =
            desired.declared.iter().filter_map(|entry| match logins.users.get(&entry.name) {
                Some(login) => Some(Account::new(login.user(), entry)),
                None => desired
                    .own
                    .clone()
                    .filter(|_| entry.name == own_name)
                    .map(|own| Account::of_own_client(own, entry)),
            });
        let accounts: Vec<_> = accounts.collect();
        let accepted = &mut self.applied.accepted;
        if let Some(own) = desired.own.as_ref().filter(|own| !accepted.contains(own))
            && update_password(member, own).await.map_err(failed)?
            && is_serving
        {
            let note = format!(
                "etcd now accepts only the password in Secret {}",
                objects::connection(&current.name.name)
            );
            self.events
                .publish(current.cluster.as_ref(), &[ClusterEvent::normal("PasswordChanged", note)])
                .await;
        }
        let changes = Changes::find(member, (&names, usernames.marked), &accounts, accepted);
        let changes = Box::pin(changes).await.map_err(failed)?;
        if changes.ends_reading()
            && is_serving
            && current.cluster.spec.auth.as_ref().is_none_or(|it| it.enabled != Some(false))
        {
            logins.restarts = current.pods.values().filter_map(|pod| pod.uid()).collect();
        }
        stored.write(logins).await?;
        Box::pin(changes.apply(member)).await.map_err(failed)?;
        *accepted = accounts.iter().map(|it| it.user.clone()).chain(desired.own.clone()).collect();
        // After a change, one more pass finds what somebody else has changed meanwhile.
        self.applied.revision = revision.filter(|_| changes.is_empty());
        self.applied.logins = stored.logins.clone();
        (self.applied.desired, self.applied.clashes) = (Some(desired), clashes);
        Ok(())
    }
}
