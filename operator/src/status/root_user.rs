//! What the status says about the operator's user in etcd. Pure.

use api::decisions::render::Draft;
use api::names::condition::{AUTH_READY, status::TRUE};
use api::names::objects;
use api::names::reason::Reason;
use api::resources::status::Problem;
use etcd::User;

use crate::observe::state::ClusterState;

/// `AuthReady`: whether authentication is on as the spec says, and etcd accepts the user in the Secret.
pub fn find(draft: &mut Draft, current: &ClusterState) {
    let auth = current.cluster.spec.auth.clone().unwrap_or_default();
    let is_enabled = auth.enabled == Some(true);
    let secret =
        auth.root_secret.or_else(|| is_enabled.then(|| objects::root_secret(&current.name.name)));
    let refusal =
        secret.as_ref().filter(|_| current.refuses_operator()).map(|it| refused(current, it));
    draft.add(refusal.map(|it| Problem::new(Reason::AuthRequired, it)));
    let is_in_doubt = draft.status.problems.iter().any(|it| {
        it.condition() == AUTH_READY
            && !matches!(
                it.reason,
                Reason::ApplyingUsers | Reason::UsersNotApplied | Reason::UserExists
            )
    });
    draft.status.records_mut().is_authenticated = is_enabled && !is_in_doubt;
    let Some(secret) = secret else { return };
    let (reason, message) = if is_enabled {
        (Reason::AuthEnabled, "etcd's authentication is on".to_owned())
    } else if current.certificates.users.is_some() {
        (Reason::SecretRead, "etcd's user was read from its Secret".to_owned())
    } else {
        let connection = objects::connection(&current.name.name);
        let message = format!(
            "etcd's user was read from its Secret; Secret {connection} has no password, so clients log in with their \
             own users"
        );
        (Reason::SecretRead, message)
    };
    draft.state(AUTH_READY, TRUE, reason, message + &line_break(current, &secret));
}

/// The message if the operator has a password, and etcd refuses it.
pub fn refusal(current: &ClusterState) -> Option<String> {
    let certificates = &current.certificates;
    let has_user = certificates.connections.as_ref().is_some_and(|it| it.user.is_some());
    let secret =
        certificates.tls.user.as_ref().filter(|_| has_user && current.refuses_operator())?;
    Some(refused(current, secret))
}

fn refused(current: &ClusterState, secret: &str) -> String {
    format!(
        "etcd refuses the user and password in Secret {secret}, so the operator cannot heal or back up the cluster: \
         put the password that etcd has for root into the Secret{}",
        line_break(current, secret)
    )
}

fn line_break(current: &ClusterState, secret: &str) -> String {
    let certificates = &current.certificates;
    let own = certificates.connections.as_ref().and_then(|it| it.user.as_ref());
    let root = own.or(certificates.users.as_ref().map(|users| &users.root));
    if root.is_some_and(User::has_line_break) {
        format!(
            "; the password in Secret {secret} ends with a line break, which counts as part of it"
        )
    } else {
        String::new()
    }
}
