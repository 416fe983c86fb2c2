//! Whether etcd grants anything to the user in the Secret `<cluster>-connection`.
//!
//! A restored cluster has the users of its backup, and an administrator may enable authentication by hand. In both
//! cases the members are healthy while every client is refused.

use api::names::objects;
use api::names::reason::Reason;
use api::resources::status::Problem;
use etcd::{Login, MemberClient, User};
use jiff::{SignedDuration, Timestamp};
use planner::etcdctl_command;

use crate::observe::state::ClusterState;
use crate::spec::modes::TlsProgress;

#[derive(Default)]
pub struct ClientAccess(Option<Check>);

struct Check {
    at: Timestamp,
    /// Since when the result has been the same.
    since: Timestamp,
    /// The ID of the etcd cluster and the generation of the spec. If either changes, the check is repeated at once.
    of: (u64, Option<i64>),
    access: Access,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Access {
    Open,
    Granted,
    Refused,
}

impl Check {
    /// The time until the next check. Reading a user adds an entry to etcd's log; a login that is not needed does not.
    fn lasts(&self) -> SignedDuration {
        match self.access {
            Access::Open => SignedDuration::from_mins(1),
            Access::Granted => SignedDuration::from_hours(1),
            // At first the user is probably correcting it.
            Access::Refused => (self.at.duration_since(self.since) / 4)
                .clamp(SignedDuration::from_secs(20), SignedDuration::from_mins(10)),
        }
    }
}

impl ClientAccess {
    /// The problem, if the Secret names a user by a certificate or a password, and etcd refuses that user.
    pub async fn problem(&mut self, current: &ClusterState, now: Timestamp) -> Option<Problem> {
        let (spec, name) = (&current.cluster.spec, &current.name.name);
        let has_certificate = current.cluster.tls().is_some_and(|tls| tls.auto.is_some())
            && !TlsProgress::of(&current.cluster).is_starting();
        let serves = current.observed.has_served() && current.observed.record.restore.is_none();
        if !serves || !has_certificate && current.certificates.users.is_none() {
            return None;
        }
        let user = objects::client_user(name);
        if let Some((list, member)) = current.etcd.list.as_ref().filter(|_| !spec.paused) {
            let of = (list.cluster_id.0, current.cluster.metadata.generation);
            let is_recent = |it: &Check| it.of == of && now.duration_since(it.at) < it.lasts();
            if !self.0.as_ref().is_some_and(is_recent)
                && let Ok(access) = Box::pin(check(member, &user)).await
            {
                let since =
                    self.0.as_ref().filter(|it| it.access == access).map_or(now, |it| it.since);
                self.0 = Some(Check { at: now, since, of, access });
            }
        }
        self.0.as_ref().filter(|check| check.access == Access::Refused)?;
        let remedy = if spec.auth.as_ref().is_some_and(|auth| auth.enabled == Some(true)) {
            let grant = etcdctl_command(&current.name, &format!("user grant-role {user} ROLE"));
            format!("give it a role with {grant}")
        } else {
            "set spec.auth.enabled to true so that the operator creates it, or create it yourself"
                .to_owned()
        };
        let message = format!(
            "etcd rejects clients that use Secret {}, because their user {user} is missing or has no \
             permissions: {remedy}",
            objects::connection(name)
        );
        Some(Problem::new(Reason::ClientsRefused, message))
    }
}

async fn check(member: &MemberClient, user: &str) -> Result<Access, etcd::Error> {
    if member.try_login(&User::new("etcd-operator-probe", "none")).await? == Login::Off {
        return Ok(Access::Open);
    }
    Ok(if member.has_permissions(user).await? { Access::Granted } else { Access::Refused })
}
