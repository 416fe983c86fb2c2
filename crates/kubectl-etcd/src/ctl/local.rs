//! Runs the user's etcdctl. It shares the plugin's input, output and terminal.

use std::io::{ErrorKind, Write};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tempfile::{NamedTempFile, TempPath};

use super::command::Command;
use super::secrets::{Certificate, User};
use super::tunnel::Tunnel;
use crate::sidecar::Exited;

const DOWNLOAD: &str = "get it from https://github.com/etcd-io/etcd/releases";
/// For the plugin's own questions. etcdctl gives up sooner.
const TIMEOUT: Duration = Duration::from_secs(30);
/// etcd's answers to a client that has not logged in. They are part of its API (`rpctypes`).
const REFUSALS: [&str; 3] = ["user name is empty", "user name not found", "permission denied"];
/// The default of 2 seconds is short for a detour through Kubernetes. The user's flags come later, so they win.
const DIAL_TIMEOUT: &str = "--dial-timeout=10s";
/// Ctrl-C also reaches etcdctl, which then needs the connection to release a lock.
const GRACE: Duration = Duration::from_secs(5);
/// The exit code of a shell's command after Ctrl-C.
const INTERRUPTED: u8 = 130;

pub(super) async fn check_version(command: &Command<'_>) -> Result<()> {
    // From 3.5.22 on, etcdctl 3.5 ignores the proxy that leads to the other members.
    let minor = if command.needs_3_6() || command.visits_all_members() { 6 } else { 5 };
    let needs = format!("this command needs etcdctl 3.{minor} or newer on your machine");
    let mut etcdctl = program();
    let asking = Box::pin(etcdctl.arg("version").stdin(Stdio::null()).output());
    let answer = tokio::time::timeout(TIMEOUT, asking).await;
    let printed = match answer.context("`etcdctl version` did not finish within 30 s")? {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            bail!("{needs}, but there is none on the PATH; {DOWNLOAD}")
        }
        finished => finished.context("cannot run etcdctl")?.stdout,
    };
    ensure!(
        version(&String::from_utf8_lossy(&printed)) >= Some((3, minor)),
        "{needs}, but the one on the PATH is older; {DOWNLOAD}"
    );
    Ok(())
}

/// Before 3.4, etcdctl has no command `version` by default.
fn version(printed: &str) -> Option<(u32, u32)> {
    let mut numbers = printed.strip_prefix("etcdctl version: ")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// Asks etcd, because authentication can also be turned on by hand or come with a backup. `None` if it does not say.
/// A serializable read needs no quorum.
pub(super) async fn needs_login(tunnel: &Tunnel<'_>) -> Result<Option<bool>> {
    let mut etcdctl = program();
    etcdctl.arg(format!("--endpoints=http://{}", tunnel.address)).arg(DIAL_TIMEOUT);
    etcdctl.args(["get", "kubectl-etcd", "--consistency=s", "--keys-only"]).stdin(Stdio::null());
    let answer = tokio::select! {
        answer = tokio::time::timeout(TIMEOUT, Box::pin(etcdctl.output())) => answer,
        error = Box::pin(tunnel.serve()) => return Err(error),
    };
    let answer = answer.context("the member does not answer; choose another with --member")??;
    let complaint = String::from_utf8_lossy(&answer.stderr);
    let is_refused = REFUSALS.into_iter().any(|it| complaint.contains(it));
    Ok((is_refused || answer.status.success()).then_some(is_refused))
}

/// Without the user's `ETCDCTL_` variables, which are meant for another etcd, and those that log requests with their
/// passwords. Windows ignores the case of names.
fn program() -> tokio::process::Command {
    let mut etcdctl = tokio::process::Command::new("etcdctl");
    for (name, _) in std::env::vars_os() {
        let upper = name.to_string_lossy().to_uppercase();
        if ["ETCDCTL_", "GODEBUG", "GRPC_"].into_iter().any(|it| upper.starts_with(it)) {
            etcdctl.env_remove(name);
        }
    }
    etcdctl.kill_on_drop(true);
    etcdctl
}

pub(super) async fn run(
    command: &Command<'_>,
    tunnel: &Tunnel<'_>,
    certificate: Option<&Certificate>,
    user: Option<&User>,
) -> Result<()> {
    let mut running = Box::pin(execute(command, tunnel, certificate, user));
    // The signals are caught before the key is written. Dropping `running` removes it, and kills etcdctl.
    let code = tokio::select! {
        biased;
        signal = signalled() => {
            let code = signal?;
            let grace = if code == INTERRUPTED { GRACE } else { Duration::ZERO };
            let ended = tokio::time::timeout(grace, &mut running).await;
            ended.ok().and_then(|status| status.ok()?.code()).unwrap_or(code.into())
        }
        status = &mut running => {
            let status = status?;
            status.code().with_context(|| format!("etcdctl was killed ({status})"))?
        }
    };
    if code == 0 { Ok(()) } else { Err(Exited(code.try_into().unwrap_or(u8::MAX)).into()) }
}

/// Takes as long as the user's command does.
async fn execute(
    command: &Command<'_>,
    tunnel: &Tunnel<'_>,
    certificate: Option<&Certificate>,
    user: Option<&User>,
) -> Result<ExitStatus> {
    let (mut etcdctl, address) = (program(), tunnel.address);
    let scheme = if certificate.is_some() { "https" } else { "http" };
    etcdctl.arg(format!("--endpoints={scheme}://{address}")).arg(DIAL_TIMEOUT);
    let mut files = Vec::new();
    if let Some(Certificate { chain, key, ca }) = certificate {
        for (flag, content) in [("cert", Some(chain)), ("key", Some(key)), ("cacert", ca.as_ref())]
        {
            let Some(content) = content else { continue };
            let file = private_file(content).context("cannot write a temporary file")?;
            etcdctl.arg(format!("--{flag}={}", file.display()));
            files.push(file);
        }
        if ca.is_none() {
            // Kubernetes vouches for the pod at the other end.
            etcdctl.arg("--insecure-skip-tls-verify");
        }
    }
    if let Some(User { name, password }) = user {
        etcdctl.env("ETCDCTL_USER", name).env("ETCDCTL_PASSWORD", password);
    }
    if command.visits_all_members() {
        etcdctl.env("HTTPS_PROXY", format!("http://{address}"));
        etcdctl.env_remove("NO_PROXY").env_remove("no_proxy");
    }
    let mut child = etcdctl.args(command.line()).spawn().context("cannot run etcdctl")?;
    let status = tokio::select! {
        status = child.wait() => status?,
        error = Box::pin(tunnel.serve()) => return Err(error),
    };
    drop(files);
    Ok(status)
}

/// Only its owner can read it.
fn private_file(content: &str) -> std::io::Result<TempPath> {
    let mut file = NamedTempFile::new()?;
    file.write_all(content.as_bytes())?;
    Ok(file.into_temp_path())
}

/// Waits for a signal that would end the plugin, and returns the exit code that a shell gives it.
#[cfg(unix)]
async fn signalled() -> std::io::Result<u8> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut hangup = signal(SignalKind::hangup())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut quit = signal(SignalKind::quit())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(tokio::select! {
        _ = hangup.recv() => 129,
        _ = interrupt.recv() => INTERRUPTED,
        _ = quit.recv() => 131,
        _ = terminate.recv() => 143,
    })
}

#[cfg(not(unix))]
async fn signalled() -> std::io::Result<u8> {
    tokio::signal::ctrl_c().await.map(|()| INTERRUPTED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_read() {
        assert_eq!(version("etcdctl version: 3.6.16\nAPI version: 3.6\n"), Some((3, 6)));
        assert_eq!(version("No help topic for 'version'\n"), None);
    }

    #[cfg(unix)]
    #[test]
    fn a_key_is_private_and_removed() {
        use std::os::unix::fs::PermissionsExt;

        let file = private_file("key").unwrap();
        let path = file.to_path_buf();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        drop(file);
        assert!(!path.exists());
    }
}
