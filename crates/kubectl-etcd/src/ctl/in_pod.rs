//! Runs the etcdctl of a member's image. It shares the member's memory limit, so its input and its answer are bounded.

use anyhow::{Context, Result};
use api::names::ports;
use kube::api::AttachParams;
use tokio::io::AsyncReadExt;

use super::command::Command;
use super::member::{CONTAINER, Member, Port};
use crate::kubernetes::Kubernetes;
use crate::output;
use crate::sidecar::Exited;
use crate::streams::{self, Input};

const CERTIFICATES: &str = "/etc/etcdtls/member/server-tls";
/// etcdctl sends no larger request, so it refuses an input that was cut off here.
const MAX_BYTES: u64 = 2 << 20;

pub(super) fn can_run(member: &Member, command: &Command<'_>) -> bool {
    let Port { serves_plain, serves_tls, has_client_pair } = member.port;
    let needs_tls = !serves_plain || serves_tls && command.visits_all_members();
    // Not every etcdctl 3.5 has --max-recv-bytes.
    let is_too_old = member.is_before_3_6 && (command.needs_3_6() || !command.has_short_answer());
    (has_client_pair || !needs_tls) && !is_too_old && !command.must_run_locally()
}

pub(super) async fn run(
    kubernetes: &Kubernetes,
    member: &Member,
    command: &Command<'_>,
) -> Result<()> {
    let scheme = if member.port.has_client_pair { "https" } else { "http" };
    let endpoint = format!("--endpoints={scheme}://127.0.0.1:{}", ports::CLIENT);
    let mut line = vec!["etcdctl".to_owned(), endpoint];
    if member.port.has_client_pair {
        let files = [("cacert", "ca.crt"), ("cert", "client.crt"), ("key", "client.key")];
        line.extend(files.map(|(flag, file)| format!("--{flag}={CERTIFICATES}/{file}")));
    }
    line.extend((!member.is_before_3_6).then(|| format!("--max-recv-bytes={MAX_BYTES}")));
    line.extend(command.line());
    let stdin = tokio::io::stdin().take(MAX_BYTES);
    let input = if command.reads_input() { Input::File(Box::pin(stdin)) } else { Input::None };
    let params = AttachParams::default().container(CONTAINER).stdin(command.reads_input());
    let pod = &member.name;
    let connection = kubernetes.stream("exec", |pods| pods.exec(pod, line, &params)).await?;
    let (mut stdout, mut stderr) = (tokio::io::stdout(), tokio::io::stderr());
    let status = Box::pin(streams::exec(connection, input, &mut stdout, &mut stderr)).await?;
    let code = streams::exit_code(&status).with_context(|| {
        format!("cannot run etcdctl in the pod {pod}: {}", status.message.unwrap_or_default())
    })?;
    if code == 0 {
        return Ok(());
    }
    output::note("etcdctl ran in the pod. For a login or over 2 MiB, install it on your machine.");
    Err(Exited(code).into())
}
