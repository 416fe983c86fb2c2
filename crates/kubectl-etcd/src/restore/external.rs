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
    let at = args.at.as_ref().or(args.backup.as_ref()).context("pass --at or --backup")?;
    let sidecar = installation.sidecar(kubernetes).await.context(
        "cannot look up the moment; `helm get notes` prints steps that work without the pod",
    )?;
    let scope = Box::pin(installation.scope(&sidecar)).await;
    let moment = Box::pin(Moment::find(&sidecar, &scope, at, args)).await?;
    let backup = moment.backup.as_ref().context("the pod has named no backup")?;
    let selection = if moment.is_doubtful {
        // Naming the backup would settle the doubt for `--strict`, which only the user may do.
        output::warn(
            "the steps refuse this data until you choose; pass --backup with the one that you mean",
        );
        format!("--at {}", shlex::try_quote(at)?)
    } else {
        // Another history may have the same revision.
        format!("--at {} --backup {backup}", moment.revision)
    };
    let steps = steps.replace(LATEST, &selection);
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
        ("--as", args.as_name.is_some()),
        ("--without-passwords", args.without_passwords),
        ("--yes", args.yes),
        ("--no-wait", args.no_wait),
    ];
    flags.into_iter().find_map(|(flag, is_set)| is_set.then_some(flag))
}
