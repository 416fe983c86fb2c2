//! `rotate`: asks the operator to replace credentials, and follows it.

use std::io::{self, IsTerminal};

use anyhow::{Result, bail};
use api::names::annotations::{ROTATE, ROTATE_USER};
use api::names::objects;
use api::names::reason::Reason;
use api::resources::Cluster;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::args::RotateArgs;
use crate::kubernetes::{Kubernetes, Progress};
use crate::{output, release};

/// More names would bury the rest of the plan.
const LISTED_SECRETS: usize = 10;

pub(crate) async fn run(kubernetes: &Kubernetes, args: &RotateArgs) -> Result<()> {
    let (name, user) = (&args.cluster, args.user.as_deref());
    let cluster = kubernetes.get::<Cluster>(name).await?;
    release::warn_of_mismatch(&cluster);
    for line in plan(&cluster, user)? {
        output::note(&line);
    }
    if !args.yes && io::stdin().is_terminal() {
        output::confirm("Rotate now?")?;
    }
    let key = user.map_or_else(|| ROTATE.to_owned(), |user| format!("{ROTATE_USER}{user}"));
    let change =
        Patch::Merge(json!({"metadata": {"annotations": {&key: output::now().to_string()}}}));
    let (clusters, params) = (kubernetes.api::<Cluster>().await?, PatchParams::default());
    kubernetes
        .call("patch clusters.etcd.coreos.com", clusters.patch(name, &params, &change))
        .await?;
    kubernetes.follow(&cluster, args.timeout, |it| progress(it, &key)).await?;
    let saved = if cluster.spec.backup.is_some() { ", and a backup has the result" } else { "" };
    output::line(&format!("The old credentials no longer work{saved}."))
}

/// What will be replaced, and who must reload.
fn plan(cluster: &Cluster, user: Option<&str>) -> Result<Vec<String>> {
    let (name, spec) = (cluster.name_any(), &cluster.spec);
    let own = objects::client_user(&name);
    let users: Vec<_> =
        spec.declared_users().iter().map(|it| it.name.as_str()).filter(|it| *it != own).collect();
    let tls = cluster.tls().unwrap_or_default();
    if spec.paused || spec.hibernated {
        bail!(
            "Cluster {name} is paused or hibernated, so nothing would be rotated; resume it first"
        );
    }
    let what = match (user, tls.auto.is_some(), spec.enables_auth()) {
        (Some(user), ..) if user == own => {
            bail!(
                "{own} is the cluster's own client, and is rotated with the CA; run this without a user"
            )
        }
        (Some(user), ..) if !users.contains(&user) => {
            bail!(
                "spec.auth.users of Cluster {name} has no user {user:?}; to rotate all clients, run this without a user"
            )
        }
        (Some(user), ..) => {
            format!("The user {user} gets a new name in etcd, and new credentials.")
        }
        (None, true, true) => "The client CA and all clients' passwords are replaced.".to_owned(),
        (None, true, false) => "The client CA is replaced.".to_owned(),
        (None, false, true) => "All clients' passwords are replaced.".to_owned(),
        (None, false, false) => {
            bail!(
                "Cluster {name} has neither TLS.auto nor auth.enabled, so the operator has issued no credentials"
            )
        }
    };
    let mut secrets = Vec::new();
    if user.is_none() {
        secrets.push(objects::connection(&name));
        secrets.extend(tls.auto.is_some().then(|| objects::client_tls(&name)));
    }
    secrets.extend(
        users
            .iter()
            .filter(|it| user.is_none_or(|user| user == **it))
            .map(|it| objects::user(&name, it)),
    );
    if secrets.len() > LISTED_SECRETS {
        let more = secrets.split_off(LISTED_SECRETS - 1).len();
        secrets.push(format!("and those of {more} more users"));
    }
    let mut lines = vec![
        what,
        format!("Clients must reload these Secrets, and any copy of them: {}", secrets.join(", ")),
    ];
    if user.is_none() && tls.auto.is_some() {
        lines.push("Certificates that you have signed with the client CA stop working too.".into());
    } else if user.is_none() && tls.static_tls.is_some() {
        lines.push(
            "Your own certificates keep working: see docs/tls.md#your-own-certificates.".into(),
        );
    }
    lines.push("The members restart one at a time, which ends all open watches.".into());
    Ok(lines)
}

/// Another user may have replaced the request. That rotation began later, so it counts too.
fn progress(cluster: &Cluster, key: &str) -> Progress {
    let status = cluster.status.clone().unwrap_or_default();
    let request = cluster.annotations().get(key);
    if request.is_some() && status.records().rotations.get(key) == request {
        return Progress::Ended;
    }
    let causes = [Reason::UsersNotApplied, Reason::Rotating, Reason::RotationRefused];
    let cause = causes.into_iter().find_map(|reason| status.problem(reason));
    Progress::Working(
        cause.map_or_else(|| "waiting for the operator".into(), |it| it.message.clone()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_names_the_secrets_to_reload_and_refuses_what_would_replace_nothing() {
        let plan = |spec: &serde_json::Value, user| {
            let cluster = json!({"apiVersion": "etcd.coreos.com/v1", "kind": "Cluster", "metadata": {"name": "kv"}, "spec": spec});
            plan(&serde_json::from_value(cluster).unwrap(), user)
                .map_or_else(|it| it.to_string(), |it| it.join("\n"))
        };
        let users = ["blue", "red", "kv-client"].map(|name| json!({"name": name}));
        let spec =
            json!({"size": 3, "TLS": {"auto": {}}, "auth": {"enabled": true, "users": users}});
        let open = json!({"size": 3, "TLS": {"enabled": false}});
        for (spec, user, expected) in [
            (&spec, Some("blue"), "copy of them: kv-user-blue\n"),
            (
                &spec,
                None,
                "copy of them: kv-connection, kv-client-tls, kv-user-blue, kv-user-red\n",
            ),
            (&spec, Some("green"), "has no user \"green\""),
            (&spec, Some("kv-client"), "run this without a user"),
            (&open, None, "has issued no credentials"),
        ] {
            let said = plan(spec, user);
            assert!(said.contains(expected), "{said}");
        }
    }
}
