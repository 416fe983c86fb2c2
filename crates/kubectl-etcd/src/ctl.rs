//! `ctl`: runs etcdctl as root, in a member's pod or on the user's machine.

mod command;
mod in_pod;
mod local;
mod member;
mod route;
mod secrets;
mod tunnel;

use anyhow::Result;
use api::resources::Cluster;

use self::command::Command;
use self::member::Members;
use self::route::{Facts, Login, Password, Route};
use self::secrets::Certificate;
use self::tunnel::Tunnel;
use crate::args::CtlArgs;
use crate::kubernetes::Kubernetes;
use crate::output;
use crate::sidecar::Exited;

pub(crate) async fn run(kubernetes: &Kubernetes, args: &CtlArgs) -> Result<()> {
    let command = Command::parse(&args.args);
    if command.names_endpoints() {
        output::error(
            "the plugin sets etcdctl's endpoints; to choose a member, pass --member POD before `--`",
        );
        return Err(Exited(2).into());
    }
    let cluster: Cluster = Box::pin(kubernetes.get(&args.cluster)).await?;
    let members = Box::pin(Members::find(kubernetes, &cluster, args.member.as_deref())).await?;
    let member = &members.chosen;
    // The operator's certificate is root's then, whatever the answer would be.
    let skips_probe = member.port.has_client_pair
        && secrets::certificate_name(&cluster).is_some()
        && command.must_run_locally();
    let login = if skips_probe {
        Login::Unknown
    } else {
        Box::pin(in_pod::login(kubernetes, member, cluster.spec.auth.is_some())).await?
    };
    let facts = Facts {
        port: member.port,
        login,
        has_certificate: secrets::certificate_name(&cluster).is_some(),
        lacks_quorum: member.lacks_quorum,
        is_before_3_6: member.is_before_3_6,
    };
    let Route::Local { uses_tls, password } = route::choose(&command, facts) else {
        return Box::pin(in_pod::run(kubernetes, member, &command)).await;
    };

    local::check_version(&command).await?;
    let certificate = if uses_tls {
        Some(Box::pin(Certificate::read(kubernetes, &cluster)).await?)
    } else {
        None
    };
    let is_root = certificate.as_ref().is_some_and(Certificate::is_root);
    let user = if is_root || password == Password::Unused {
        None
    } else {
        Box::pin(secrets::root(kubernetes, &cluster, password == Password::Required)).await?
    };
    if user.is_some() && member.lacks_quorum {
        output::warn("the cluster has no quorum, which etcd needs for a login with a password");
    }
    let tunnel = Box::pin(Tunnel::open(kubernetes, &members)).await?;
    Box::pin(local::run(&command, &tunnel, certificate.as_ref(), user.as_ref())).await
}
