//! `backup` for an installation: runs `once` in its pod, whose variables name the keys and the attachments.

use anyhow::{Context, Result, bail};
use serde::Deserialize;
use serde_json::Value;

use crate::args::BackupArgs;
use crate::installation::Installation;
use crate::kubernetes::Kubernetes;
use crate::output;
use crate::sidecar::Exited;
use crate::streams::Input;

/// What `once` prints.
#[derive(Deserialize)]
struct Manifest {
    id: String,
    revision: i64,
    stored: Stored,
}

#[derive(Deserialize)]
struct Stored {
    size: i64,
}

pub(super) async fn run(
    kubernetes: &Kubernetes,
    installation: &Installation,
    args: &BackupArgs,
) -> Result<()> {
    let name = installation.full_name();
    if args.name.is_some() {
        output::error(&format!("{name} has no Backup objects; omit --name"));
        return Err(Exited(2).into());
    }
    let sidecar = installation.sidecar(kubernetes).await?;
    let mut once = vec!["once".to_owned(), "--json".to_owned()];
    once.extend(args.keep.then(|| "--keep".to_owned()));
    let limit = args.following.timeout;
    let goes_on = format!("it continues: see `{} status {name}`", kubernetes.command());
    let mut printed = Vec::new();
    let ended = tokio::select! {
        ended = sidecar.run(&once, Input::None, &mut printed) => ended,
        () = tokio::time::sleep(limit.unsigned_abs()) => bail!("not finished after {limit:#}, but {goes_on}"),
        _ = tokio::signal::ctrl_c() => bail!("stopped waiting, but {goes_on}"),
    };
    // `once` also fails if it has stored the backup without one of its attachments.
    let shown = show(&printed, args);
    ended.and(shown)
}

fn show(printed: &[u8], args: &BackupArgs) -> Result<()> {
    const INVALID: &str = "cannot read the pod's answer; use the plugin of the chart's release";
    let manifest: Value = serde_json::from_slice(printed).context(INVALID)?;
    if let Some(format) = args.following.output {
        return output::object(format, &manifest);
    }
    let Manifest { id, revision, stored } = serde_json::from_value(manifest).context(INVALID)?;
    let size = output::bytes(stored.size);
    output::line(&output::plain(&format!("Backup {id} is stored: revision {revision}, {size}")))
}
