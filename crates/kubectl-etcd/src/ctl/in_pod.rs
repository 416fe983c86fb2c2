//! Runs the etcdctl of a member's image.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::names::ports;
use kube::api::AttachParams;
use tokio::io::AsyncWrite;

use super::command::Command;
use super::member::{CONTAINER, Member};
use super::route::Login;
use crate::kubernetes::Kubernetes;
use crate::sidecar::Exited;
use crate::streams::{self, Input};

const CERTIFICATES: &str = "/etc/etcdtls/member/server-tls";
/// etcdctl gives up by itself after 5 seconds.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
/// etcd's answers to a client that has not logged in. They are part of its API (`rpctypes`).
const REFUSALS: [&str; 3] = ["user name is empty", "user name not found", "permission denied"];

pub(super) async fn run(
    kubernetes: &Kubernetes,
    member: &Member,
    command: &Command<'_>,
) -> Result<()> {
    let input =
        if command.reads_input() { Input::File(Box::pin(tokio::io::stdin())) } else { Input::None };
    let (mut stdout, mut stderr) = (tokio::io::stdout(), tokio::io::stderr());
    match Box::pin(exec(kubernetes, member, command.args, input, &mut stdout, &mut stderr)).await? {
        0 => Ok(()),
        code => Err(Exited(code).into()),
    }
}

/// Asks etcd whether it wants a login, because authentication can also be turned on by hand or come with a backup.
/// A serializable read needs no quorum.
pub(super) async fn login(
    kubernetes: &Kubernetes,
    member: &Member,
    spec_has_auth: bool,
) -> Result<Login> {
    if !member.port.serves_plain && !member.port.has_client_pair {
        return Ok(Login::Unknown);
    }
    let read = ["get", "kubectl-etcd", "--consistency=s", "--keys-only"].map(str::to_owned);
    let (mut stdout, mut stderr) = (tokio::io::sink(), Vec::<u8>::new());
    let asking = Box::pin(exec(kubernetes, member, &read, Input::None, &mut stdout, &mut stderr));
    let code = tokio::time::timeout(PROBE_TIMEOUT, asking).await.with_context(|| {
        format!("the pod {} does not answer; choose another with --member", member.name)
    })??;
    let complaint = String::from_utf8_lossy(&stderr);
    Ok(if code != 0 && REFUSALS.into_iter().any(|it| complaint.contains(it)) {
        Login::Needed
    } else if code != 0 && spec_has_auth {
        Login::Unknown
    } else {
        Login::NotNeeded
    })
}

/// Returns the exit code.
async fn exec(
    kubernetes: &Kubernetes,
    member: &Member,
    args: &[String],
    input: Input,
    stdout: &mut (impl AsyncWrite + Unpin),
    stderr: &mut (impl AsyncWrite + Unpin),
) -> Result<u8> {
    let scheme = if member.port.has_client_pair { "https" } else { "http" };
    let endpoint = format!("--endpoints={scheme}://127.0.0.1:{}", ports::CLIENT);
    let mut line = vec!["etcdctl".to_owned(), endpoint];
    if member.port.has_client_pair {
        let files = [("cacert", "ca.crt"), ("cert", "client.crt"), ("key", "client.key")];
        line.extend(files.map(|(flag, file)| format!("--{flag}={CERTIFICATES}/{file}")));
    }
    line.extend_from_slice(args);
    let params = AttachParams::default().container(CONTAINER).stdin(!matches!(input, Input::None));
    let pod = &member.name;
    let connection = kubernetes.stream("exec", |pods| pods.exec(pod, line, &params)).await?;
    let status = Box::pin(streams::exec(connection, input, stdout, stderr)).await?;
    let Some(code) = streams::exit_code(&status) else {
        bail!("cannot run etcdctl in the pod {pod}: {}", status.message.unwrap_or_default())
    };
    Ok(code)
}
