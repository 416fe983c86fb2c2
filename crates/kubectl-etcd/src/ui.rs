//! `ui`: runs `etcd-backup-sidecar ui` in the sidecar's pod, and forwards a port on localhost to it.

use std::io::IsTerminal;
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use tokio::net::TcpListener;

use crate::args::UiArgs;
use crate::encryption_config::Held;
use crate::kubernetes::Kubernetes;
use crate::target::Target;
use crate::{output, streams};

const ADDRESS: &str = "http://127.0.0.1:";

pub(crate) async fn run(kubernetes: &Kubernetes, args: &UiArgs) -> Result<()> {
    let target = Box::pin(Target::backed_up(kubernetes, &args.cluster)).await?;
    let listening = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port)).await;
    let listener = listening
        .with_context(|| format!("cannot listen on port {}; pass another --port", args.port))?;
    let sidecar = Box::pin(target.sidecar(kubernetes)).await?;
    let held = Held::send(&sidecar, &args.encryption_config).await?;
    let mut command =
        vec!["ui".to_owned(), format!("--plugin-command={}", kubernetes.pinned_command())];
    if let Target::External(installation) = &target {
        command.push(format!("--plugin-installation={}", installation.full_name()));
    }
    command.extend(Box::pin(target.scope(kubernetes)).await?);
    command.extend(held.flags());
    command.extend(args.etcd_prefix.iter().map(|prefix| format!("--etcd-prefix={prefix}")));
    let mut server = sidecar.start(&command, Vec::new()).await?;
    // The server has read the files before it listens.
    drop(held);
    let address = server.first_line.strip_prefix(ADDRESS).and_then(|rest| rest.split_once('/'));
    let (port, path) = address.context("the server has printed no address")?;
    let port: u16 = port.parse().context("the server has named no port")?;
    // A missing right shows here, and not in the browser.
    drop(sidecar.forward(port).await?);
    let url = format!("{ADDRESS}{}/{path}", listener.local_addr()?.port());
    output::line(&url)?;
    output::note("Serving until you press Ctrl-C.");
    if !args.no_browser && std::io::stdout().is_terminal() {
        open(&url);
    }
    let serving = async {
        loop {
            let (connection, _) = listener.accept().await?;
            match sidecar.forward(port).await {
                // The browser reports a request that fails.
                Ok(pod) => drop(tokio::spawn(streams::forward(pod, connection))),
                Err(error) => output::warn(&format!("{error:#}")),
            }
        }
    };
    tokio::select! {
        failed = serving => failed,
        _ = server.ended() => bail!("the backup sidecar was restarted or is unreachable; run the command again"),
        _ = tokio::signal::ctrl_c() => Ok(()),
    }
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
