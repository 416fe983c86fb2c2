//! `restore` for an installation: changes nothing, and prints the steps that the chart has written for its distribution.

use anyhow::{Context, Result};
use serde_json::json;

use super::moment::Moment;
use crate::args::RestoreArgs;
use crate::installation::Installation;
use crate::kubernetes::Kubernetes;
use crate::output;
use crate::sidecar::Exited;

/// How the chart's steps select the data.
const LATEST: &str = "--at latest";

pub(super) async fn run(
    kubernetes: &Kubernetes,
    installation: &Installation,
    args: &RestoreArgs,
) -> Result<()> {
    let name = installation.full_name();
    if let Some(flag) = unsupported(args) {
        output::error(&format!("for {name}, `restore` only prints the steps; omit {flag}"));
        return Err(Exited(2).into());
    }
    let steps = installation.restore_steps().filter(|steps| steps.contains(LATEST));
    let steps = steps.context("the Deployment has no restore steps; see `helm get notes`")?;
    let sidecar = installation.sidecar(kubernetes).await.context(
        "cannot look up the moment; `helm get notes` prints steps that work without the pod",
    )?;
    let scope = match &args.uid {
        Some(uid) => vec![format!("--uid={uid}")],
        None => Box::pin(installation.scope(&sidecar)).await,
    };
    let moment = Box::pin(Moment::find(&sidecar, &scope, args.backup.as_deref(), args)).await?;
    let backup = moment.backup.as_ref().context("the pod has named no backup")?;
    // Another history may have the same revision.
    let mut selection = format!("--at {} --backup {backup}", moment.revision);
    if let Some(uid) = &args.uid {
        selection = format!("{selection} --uid {}", shlex::try_quote(uid)?);
    }
    let choice = args.skips_leased().map_or_default(|skips| format!(" --skip-leased={skips}"));
    let filled = |line: &str| {
        // `fetch` takes that flag only when it writes the database.
        let choice = if line.contains("--files-to") { "" } else { &choice };
        line.replace(LATEST, &format!("{selection}{choice}"))
    };
    let steps: String = steps.split_inclusive('\n').map(filled).collect();
    if let Some(format) = args.following.output {
        let object = json!({"revision": moment.revision, "backup": backup, "steps": steps});
        return output::object(format, &object);
    }
    let (namespace, name) = (&kubernetes.namespace, &installation.name);
    output::note(&format!(
        "Nothing was changed. These steps restore {namespace}/{name} to {moment}:"
    ));
    steps.lines().try_for_each(|line| output::line(&output::plain(line)))
}

/// With `--yes` or `--no-wait`, a script would take the exit code 0 for a restore.
fn unsupported(args: &RestoreArgs) -> Option<&'static str> {
    let flags = [
        ("--from-file", args.from_file.is_some()),
        ("--into", args.into.is_some()),
        ("--without-passwords", args.without_passwords),
        ("--yes", args.yes),
        ("--no-wait", args.no_wait),
    ];
    flags.into_iter().find_map(|(flag, is_set)| is_set.then_some(flag))
}
