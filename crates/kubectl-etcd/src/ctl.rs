//! `ctl`: runs etcdctl as root on the user's machine, or else in a member's pod.

mod command;
mod in_pod;
mod local;
mod member;
mod secrets;
mod tunnel;

use anyhow::{Result, ensure};
use api::resources::Cluster;

use self::command::Command;
use self::member::Members;
use self::secrets::Certificate;
use self::tunnel::Tunnel;
use crate::args::CtlArgs;
use crate::kubernetes::Kubernetes;
use crate::output;
use crate::sidecar::Exited;

pub(crate) async fn run(kubernetes: &Kubernetes, args: &CtlArgs) -> Result<()> {
    let command = Command::parse(&args.args).map_err(|refusal| {
        output::error(&refusal.to_string());
        Exited(2)
    })?;
    let cluster: Cluster = Box::pin(kubernetes.get(&args.cluster)).await?;
    let members = Box::pin(Members::find(kubernetes, &cluster, args.member.as_deref())).await?;
    let member = &members.chosen;
    member.check_memory(&command)?;
    if let Err(missing) = local::check_version(&command).await {
        ensure!(!cluster.spec.enables_auth() && in_pod::can_run(member, &command), missing);
        return Box::pin(in_pod::run(kubernetes, member, &command)).await;
    }

    let has_certificate = secrets::certificate_name(&cluster).is_some();
    let uses_tls = member.port.serves_tls && (has_certificate || !member.port.serves_plain);
    let certificate = if uses_tls {
        Some(Box::pin(Certificate::read(kubernetes, &cluster)).await?)
    } else {
        None
    };
    let tunnel = Box::pin(Tunnel::open(kubernetes, &members)).await?;
    let has_login =
        command.has_own_login() || certificate.as_ref().is_some_and(Certificate::is_root);
    // Only an anonymous client can find out whether etcd wants a login.
    let is_needed =
        if has_login || uses_tls { None } else { Box::pin(local::needs_login(&tunnel)).await? };
    // A login waits for a quorum even if authentication is off, so a password is never sent needlessly.
    let may_help = !has_login && !member.lacks_quorum && (uses_tls || cluster.spec.auth.is_some());
    let user = if is_needed.unwrap_or(may_help) {
        Box::pin(secrets::root(kubernetes, &cluster, is_needed.is_some())).await?
    } else {
        None
    };
    ensure!(
        user.is_none() || !command.reveals_environment(),
        "etcdctl would reveal root's password in its debug output or to the program that it starts; add \
         --user=NAME after `--`, and etcdctl asks for that user's password"
    );
    if user.is_some() && member.lacks_quorum {
        output::warn("the cluster has no quorum, which etcd needs for a login with a password");
    }
    Box::pin(local::run(&command, &tunnel, certificate.as_ref(), user.as_ref())).await
}
