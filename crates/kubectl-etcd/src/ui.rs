//! `ui`: runs `etcd-backup-sidecar ui` in the sidecar's pod, and forwards a port on localhost to it.

use std::io::IsTerminal;
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use k8s_openapi::api::core::v1::Pod;
use kube::api::Portforwarder;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::args::UiArgs;
use crate::kubernetes::Kubernetes;
use crate::output;
use crate::sidecar::{self, Exited, Sidecar};

/// The server opens the store before it listens.
const START_TIMEOUT: Duration = Duration::from_mins(1);
const ADDRESS: &str = "http://127.0.0.1:";

pub(crate) async fn run(kubernetes: &Kubernetes, args: &UiArgs) -> Result<()> {
    let cluster = kubernetes.backed_up(&args.cluster).await?;
    let listening = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port)).await;
    let listener = listening
        .with_context(|| format!("cannot listen on port {}; pass another --port", args.port))?;
    let sidecar = Sidecar::of(kubernetes, &cluster).await?;
    let command = ["ui".to_owned(), format!("--plugin-command={}", kubernetes.command())];
    // The server exits when its standard input closes, which it does with this process.
    let mut server =
        sidecar.start(&[&command[..], &sidecar::scope(&cluster)].concat(), true, false).await?;
    let (_stdin, stdout, stderr) = (server.stdin(), server.stdout(), server.stderr());
    let (stdout, mut stderr) = stdout.zip(stderr).context("the server has no output")?;
    let errors =
        tokio::spawn(async move { tokio::io::copy(&mut stderr, &mut tokio::io::stderr()).await });
    let (mut stdout, mut line) = (BufReader::new(stdout.take(4096)), String::new());
    let started = tokio::time::timeout(START_TIMEOUT, stdout.read_line(&mut line)).await;
    started.context("the server did not start within a minute")??;
    let Some((port, path)) =
        line.trim().strip_prefix(ADDRESS).and_then(|rest| rest.split_once('/'))
    else {
        drop(tokio::time::timeout(Duration::from_secs(2), errors).await);
        return Err(Exited(1).into());
    };
    let port: u16 = port.parse().context("the server has named no port")?;
    let pods = kubernetes.api::<Pod>();
    let forward = async || {
        kubernetes
            .call("get and create pods/portforward", pods.portforward(&sidecar.pod, &[port]))
            .await
    };
    // A missing right shows here, and not in the browser.
    forward().await?.abort();
    let url = format!("{ADDRESS}{}/{path}", listener.local_addr()?.port());
    output::line(&url)?;
    output::note("Serving until you press Ctrl-C.");
    if !args.no_browser && std::io::stdout().is_terminal() {
        open(&url);
    }
    let serving = async {
        loop {
            let (connection, _) = listener.accept().await?;
            match forward().await {
                Ok(forwarder) => drop(tokio::spawn(relay(connection, forwarder, port))),
                Err(error) => output::warn(&format!("{error:#}")),
            }
        }
    };
    tokio::select! {
        failed = serving => failed,
        _ = server.join() => bail!("the backup sidecar was restarted or is unreachable; run the command again"),
        _ = tokio::signal::ctrl_c() => Ok(()),
    }
}

async fn relay(mut connection: TcpStream, mut forwarder: Portforwarder, port: u16) {
    if let Some(mut pod) = forwarder.take_stream(port) {
        // The browser reports a request that fails.
        drop(tokio::io::copy_bidirectional(&mut connection, &mut pod).await);
    }
    forwarder.abort();
}

/// The address is printed anyway, so a machine without a browser is no error.
fn open(url: &str) {
    let (program, args): (_, &[&str]) = match std::env::consts::OS {
        "macos" => ("open", &[]),
        "windows" => ("rundll32", &["url.dll,FileProtocolHandler"]),
        _ => ("xdg-open", &[]),
    };
    drop(
        Command::new(program)
            .args(args)
            .arg(url)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn(),
    );
}
