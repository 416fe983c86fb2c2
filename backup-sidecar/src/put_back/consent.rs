//! Whether the user has agreed to the write, by flags or at the prompt.

use std::io::IsTerminal;

use anyhow::{Context, bail};
use archive::choosing::moment::Moment;
use archive_reader::{Code, RestorePlan, Target, Warning, show_key};

use super::args::PutBackArgs;
use crate::reading::moment::blocking;
use crate::reading::opened::Opened;
use crate::terminal::output;

/// Fails if writing needs a flag that is missing.
pub(super) fn check_flags(
    args: &PutBackArgs,
    plan: &RestorePlan,
    cluster_mismatch: Option<&str>,
) -> anyhow::Result<()> {
    if let Some(cluster_mismatch) = cluster_mismatch.filter(|_| !args.allow_other_cluster) {
        bail!(
            "{cluster_mismatch}. Check the endpoints; to write to it anyway, pass --allow-other-cluster"
        );
    }
    args.choice.check(plan)
}

/// What the command needs besides `--yes`.
pub(super) async fn more_flags(
    args: &PutBackArgs,
    opened: &Opened,
    plan: &RestorePlan,
    has_cluster_mismatch: bool,
) -> String {
    let moves = !matches!(args.at.and_then(|at| at.moment), None | Some(Moment::Revision(_)));
    let by_revision = Target::new(plan.target.backup, Some(Moment::Revision(plan.revision)));
    let is_ambiguous =
        moves && !opened.reader.plan(by_revision).await.is_ok_and(|it| it.inexact.is_none());
    let flags = [
        moves.then(|| format!("--at {} (in place of your --at) ", plan.revision)),
        is_ambiguous.then(|| format!("--backup {} ", plan.manifest.id)),
        (plan.inexact.is_some() && !moves && !args.choice.allow_inexact)
            .then(|| "--allow-inexact ".to_owned()),
        (has_cluster_mismatch && !args.allow_other_cluster)
            .then(|| "--allow-other-cluster ".to_owned()),
    ];
    flags.into_iter().flatten().collect()
}

/// Keys with leases are part of any ordinary recovery, so `--strict` passes them.
pub(super) fn warn_or_refuse(warnings: &[Warning], is_strict: bool) -> anyhow::Result<()> {
    let refused = warnings.iter().find(|it| is_strict && it.code != Code::LeasedKeys);
    for warning in warnings.iter().filter(|it| Some(*it) != refused) {
        output::warn(&warning.text);
    }
    match refused {
        Some(Warning { text, .. }) => {
            bail!("--strict refuses this: {text}. To write it anyway, omit --strict")
        }
        None => Ok(()),
    }
}

/// Asks only if a person has seen the preview and can answer.
pub(super) async fn confirm(url: &str) -> anyhow::Result<bool> {
    if !(std::io::stdin().is_terminal() && std::io::stdout().is_terminal() && output::is_terminal())
    {
        return Ok(false);
    }
    eprint!("Make these changes in {}? [y/N] ", show_key(url.as_bytes()));
    blocking(|| {
        let mut answer = String::new();
        std::io::stdin().read_line(&mut answer).context("reading the answer")?;
        Ok(matches!(&*answer.trim().to_lowercase(), "y" | "yes"))
    })
    .await
}
