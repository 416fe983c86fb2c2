//! Whether the user has agreed to the write, by flags or at the prompt.

use std::io::IsTerminal;

use anyhow::{Context, bail, ensure};
use archive::choosing::moment::Moment;
use archive_reader::{Code, RestorePlan, Target, Warning, show_key};

use super::args::PutBackArgs;
use crate::reading::moment::blocking;
use crate::reading::opened::Opened;
use crate::terminal::output;

/// Fails if the running etcd may be a different cluster, and the user has not accepted that.
pub(super) fn check_cluster(
    args: &PutBackArgs,
    cluster_mismatch: Option<&str>,
) -> anyhow::Result<()> {
    if let Some(cluster_mismatch) = cluster_mismatch.filter(|_| !args.allow_other_cluster) {
        bail!(
            "{cluster_mismatch}. Check the endpoints; to write to it anyway, pass --allow-other-cluster"
        );
    }
    Ok(())
}

/// The flags that select the previewed data again, if the user's `--at` can move. They accept nothing new.
pub(super) async fn fixed_moment(
    args: &PutBackArgs,
    opened: &Opened,
    plan: &RestorePlan,
) -> String {
    let moves = !matches!(args.at.and_then(|at| at.moment), None | Some(Moment::Revision(_)));
    let by_revision = Target::new(plan.target.backup, Some(Moment::Revision(plan.revision)));
    let is_ambiguous =
        moves && !opened.reader.plan(by_revision).await.is_ok_and(|it| it.inexact.is_none());
    let flags = [
        moves.then(|| format!("--at {} (in place of your --at) ", plan.revision)),
        is_ambiguous.then(|| format!("--backup {} ", plan.manifest.id)),
    ];
    flags.into_iter().flatten().collect()
}

/// `--strict` passes keys with leases, because only `--skip-leased=false` changes them.
pub(super) fn warn_or_refuse(warnings: &[Warning], is_strict: bool) -> anyhow::Result<()> {
    let (doubts, others): (Vec<_>, Vec<_>) =
        warnings.iter().partition(|it| is_strict && it.code != Code::LeasedKeys);
    others.into_iter().for_each(output::warn);
    let doubts: Vec<_> = doubts.into_iter().map(|it| it.text.as_str()).collect();
    ensure!(
        doubts.is_empty(),
        "{}. To go ahead anyway, pass --strict=false",
        doubts.join(". Also, ")
    );
    Ok(())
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
