//! Whether etcd has a user with the common name of the server certificate.

use jiff::{SignedDuration, Timestamp};
use planner::TlsMode;

use crate::observe::state::ClusterState;
use crate::spec::Spec;

/// Reading a user adds an entry to etcd's log.
const ASK_AGAIN_AFTER: SignedDuration = SignedDuration::from_mins(1);

/// etcd's last answer.
#[derive(Default)]
pub struct KnownUser(Option<Answer>);

struct Answer {
    name: String,
    at: Timestamp,
    exists: bool,
}

impl KnownUser {
    /// `None` if etcd has never answered for this name. It is asked only while members may have to serve both schemes.
    pub async fn exists(
        &mut self,
        spec: &Spec,
        current: &ClusterState,
        now: Timestamp,
    ) -> Option<bool> {
        let is_needed =
            spec.tls_progress.wanted == TlsMode::Both || spec.tls_progress.is_starting();
        let gateway = current.certificates.gateway.as_ref().filter(|_| is_needed)?;
        let Some(name) = gateway.common_name.as_deref() else { return Some(false) };
        self.0.take_if(|answer| answer.name != name);
        let is_due = self.0.as_ref().is_none_or(|it| now.duration_since(it.at) >= ASK_AGAIN_AFTER);
        if let Some((_, member)) = current.etcd.list.as_ref().filter(|_| is_due)
            && let Ok(roles) = Box::pin(member.roles(name)).await
        {
            self.0 = Some(Answer { name: name.to_owned(), at: now, exists: roles.is_some() });
        }
        self.0.as_ref().map(|answer| answer.exists)
    }
}
