//! What the status says about the operator's user in etcd. Pure.

use api::names::condition::{self, reason, status};
use api::names::objects;
use api::resources::spec::AuthPolicy;
use etcd::User;

use crate::observe::state::ClusterState;
use crate::status::condition::ConditionValue;

/// `AuthReady`: whether authentication is on as the spec says, and etcd accepts the user in the Secret.
pub fn condition(current: &ClusterState, auth: &AuthPolicy) -> Option<ConditionValue> {
    let is_enabled = auth.enabled == Some(true);
    let default = is_enabled.then(|| objects::root_secret(&current.name.name));
    let secret = auth.root_secret.clone().or(default)?;
    if current.refuses_operator() {
        let message = refused(current, &secret);
        return Some((condition::AUTH_READY, status::FALSE, reason::AUTH_REQUIRED, message));
    }
    let (reason, message) = if is_enabled {
        (reason::AUTH_ENABLED, "etcd's authentication is on".to_owned())
    } else if current.certificates.users.is_some() {
        (reason::SECRET_READ, "etcd's user was read from its Secret".to_owned())
    } else {
        let connection = objects::connection(&current.name.name);
        let message = format!(
            "etcd's user was read from its Secret; Secret {connection} has no password, so clients log in with their \
             own users"
        );
        (reason::SECRET_READ, message)
    };
    let message = format!("{message}{}", line_break(current, &secret));
    Some((condition::AUTH_READY, status::TRUE, reason, message))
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
