//! Names the users and roles that a restore changes.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use api::names::objects::{self, DECLARED_ROLE};
use api::resources::Cluster;
use api::sidecar_protocol::users::UsersAndRoles;
use kube::ResourceExt;

use crate::kubernetes::Kubernetes;
use crate::restore::source::Source;
use crate::sidecar::Sidecar;

/// etcd returns no passwords, so they cannot be compared.
const PASSWORDS: &str = "Passwords also come from the backup, so one that you have changed by hand since is valid again.";

/// Those of the running cluster.
pub(super) async fn live(kubernetes: &Kubernetes, cluster: &Cluster) -> Result<UsersAndRoles> {
    let sidecar = Sidecar::of(kubernetes, cluster).await?;
    let all = sidecar.json(&["users", "--json"].map(str::to_owned), None).await?;
    Ok(without_declared(all, cluster))
}

/// Those that the restore brings.
pub(super) async fn stored(
    kubernetes: &Kubernetes,
    cluster: &Cluster,
    source: &Source,
) -> Result<UsersAndRoles> {
    let sidecar = Sidecar::of(kubernetes, cluster).await?;
    Ok(without_declared(source.read(&sidecar, "users --json").await?, cluster))
}

/// Leaves out what the operator sets again after any restore.
fn without_declared(mut all: UsersAndRoles, cluster: &Cluster) -> UsersAndRoles {
    for (role, _) in all.roles.extract_if(.., |role, _| role.starts_with(DECLARED_ROLE)) {
        all.users.remove(role.strip_prefix(DECLARED_ROLE).unwrap_or_default());
    }
    let own = objects::client_user(&cluster.name_any());
    if cluster.spec.declared_users().iter().any(|it| it.name == own) {
        all.users.remove(&own);
        all.roles.remove(&own);
    }
    all
}

/// The differences under a heading. Nothing for a cluster that has never had users.
pub(super) fn lines(heading: &str, before: &UsersAndRoles, after: &UsersAndRoles) -> Vec<String> {
    let mut changes = differences("user", "roles", &before.users, &after.users);
    changes.extend(differences("role", "permissions", &before.roles, &after.roles));
    if before.auth_enabled != after.auth_enabled {
        let state = if after.auth_enabled { "on" } else { "off" };
        changes.push(format!("  authentication is {state} in the restored data"));
    }
    let heading = (!changes.is_empty()).then(|| heading.to_owned());
    let keeps_a_user = before.users.keys().any(|name| after.users.contains_key(name));
    heading.into_iter().chain(changes).chain(keeps_a_user.then(|| PASSWORDS.to_owned())).collect()
}

fn differences(
    kind: &str,
    parts: &str,
    before: &BTreeMap<String, BTreeSet<String>>,
    after: &BTreeMap<String, BTreeSet<String>>,
) -> Vec<String> {
    let listed = |all: &BTreeSet<String>| {
        if all.is_empty() {
            return "none".to_owned();
        }
        all.iter().map(String::as_str).collect::<Vec<_>>().join(", ")
    };
    let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let line = |name: &String| match (before.get(name), after.get(name)) {
        (None, Some(new)) => Some(format!("  add     {kind} {name} ({parts}: {})", listed(new))),
        (Some(_), None) => Some(format!("  delete  {kind} {name}")),
        (Some(old), Some(new)) if old != new => Some(format!(
            "  change  {kind} {name} ({parts}: {}; before: {})",
            listed(new),
            listed(old)
        )),
        _ => None,
    };
    names.into_iter().filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn declared_users_are_not_listed_because_no_restore_changes_them() {
        let auth = json!({"enabled": true, "users": [{"name": "blue"}, {"name": "kv-client"}]});
        let cluster =
            from_value(json!({"metadata": {"name": "kv"}, "spec": {"size": 1, "auth": auth}}))
                .unwrap();
        let stored = json!({
            "users": {"gone": ["declared:gone"], "kv-client": ["kv-client"], "admin": ["declared:gone"]},
            "roles": {"declared:gone": [], "kv-client": ["read all keys"], "root": []},
        });
        let left = without_declared(from_value(stored).unwrap(), &cluster);
        assert!(left.users.keys().eq(["admin"]) && left.roles.keys().eq(["root"]));
    }

    #[test]
    fn every_user_and_role_that_differs_is_named() {
        let before = json!({
            "users": {"root": ["root"], "new": [], "app": ["reader"]},
            "roles": {"root": [], "reader": ["read /a"]},
        });
        let after = json!({
            "users": {"root": ["root"], "leaver": ["root"], "app": ["reader", "root"]},
            "roles": {"root": [], "reader": ["read all keys"]},
        });
        let [before, after] = [before, after].map(|it| from_value::<UsersAndRoles>(it).unwrap());
        let expected = [
            "Users:",
            "  change  user app (roles: reader, root; before: reader)",
            "  add     user leaver (roles: root)",
            "  delete  user new",
            "  change  role reader (permissions: read all keys; before: read /a)",
            PASSWORDS,
        ];
        assert_eq!(lines("Users:", &before, &after), expected);
        assert_eq!(lines("Users:", &before, &before), [PASSWORDS]);
        let none = UsersAndRoles::default();
        assert!(lines("Users:", &none, &none).is_empty());
    }
}
