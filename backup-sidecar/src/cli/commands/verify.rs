//! `verify`: reads backups back, checks every byte and stores the results.

mod change_log;

use anyhow::{Context, bail, ensure};
use archive::{catalogue::Listed, layout::BackupId};

use super::{database::BadLog, opened::OpenStore};
use crate::cli::args::{ScopeArgs, StoreArgs};
use crate::cli::{output, progress};
use crate::clock::now;
use crate::verification;
use crate::verification::Finding;

#[derive(Debug, clap::Args)]
pub(crate) struct VerifyArgs {
    /// The backup, as `list` shows it, or `latest`
    #[arg(required_unless_present = "all", conflicts_with = "all")]
    pub id: Option<String>,
    /// Verify all backups
    #[arg(long)]
    pub all: bool,
    /// Also compute the hash that `etcdutl snapshot status` prints; needs space for the database in TMPDIR
    #[arg(long)]
    pub hash: bool,
    /// Also rebuild the backup from the one before it and the change log, and compare all rows; needs space for both in TMPDIR
    #[arg(long)]
    pub change_log: bool,
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: VerifyArgs) -> anyhow::Result<()> {
    let opened = OpenStore::new(&args.store).await?;
    let backups = match &args.id {
        Some(id) => vec![opened.find(id, &args.scope).await?],
        None => opened.list(&args.scope).await?,
    };
    if backups.is_empty() {
        bail!("no backups of that in {}, so nothing was verified", opened.store.name());
    }
    let all = if args.change_log { opened.list(&args.scope).await? } else { Vec::new() };
    let (mut results, mut bad, mut logs) = (Vec::new(), 0, Vec::new());
    for listed in &backups {
        let finding = verify(&opened, listed, &args).await?;
        bad += usize::from(!finding.is_success());
        let (mut line, mut result) = (result_line(listed, &finding), json(listed, &finding));
        if args.change_log && matches!(finding, Finding::Good { .. }) {
            let compare = || Box::pin(change_log::compare(&opened, &all, listed, args.store.json));
            let compared = match compare().await {
                // Retry once: pieces were merged or a backup was pruned during the comparison.
                Err(error) if matches!(error.downcast_ref(), Some(archive::Error::NotFound(_))) => {
                    compare().await
                }
                compared => compared,
            };
            let (found, message) = log_result(&compared);
            line = format!("{line}; {message}");
            if let Some(fields) = result.as_object_mut() {
                fields.insert(
                    "changeLog".into(),
                    serde_json::json!({"found": found, "message": message}),
                );
            }
            logs.extend(compared.transpose());
        }
        if !args.store.json {
            output::line(line)?;
        }
        results.push(result);
    }
    if args.store.json {
        output::json(&results)?;
    }
    let count = results.len();
    ensure!(
        bad == 0,
        "{bad} of {count} backups could not be found good; keep the others and look at these"
    );
    ensure!(
        !logs.iter().any(|log| log.as_ref().is_err_and(anyhow::Error::is::<BadLog>)),
        "the change log could not be found good; restore backups and no revisions between them"
    );
    ensure!(
        logs.iter().all(Result::is_ok),
        "the change log was not checked; correct the store or TMPDIR"
    );
    ensure!(
        !args.change_log || !logs.is_empty(),
        "no change log leads from one backup to the next, so none was verified"
    );
    Ok(())
}

fn log_result(compared: &anyhow::Result<Option<BackupId>>) -> (&'static str, String) {
    match compared {
        Ok(Some(before)) => ("good", format!("the change log leads to it from {before}")),
        Ok(None) => ("none", "no change log leads to it".to_owned()),
        Err(error) if error.is::<BadLog>() => ("failed", format!("{error:#}")),
        Err(error) => ("unknown", format!("the change log was not checked: {error:#}")),
    }
}

async fn verify(opened: &OpenStore, listed: &Listed, args: &VerifyArgs) -> anyhow::Result<Finding> {
    // The temporary file has no name, so the kernel removes it with the process.
    let spool = args.hash.then(tempfile::tempfile).transpose();
    let spool = spool
        .context("no temporary file can be created; set TMPDIR to a folder with write access")?;
    let counts = verification::Counts::default();
    let on_progress = |received, total| counts.set(received, total);
    let work = verification::verify(&opened.store, listed, &on_progress, spool, now);
    let id = listed.id.to_string();
    Ok(progress::show(&id, args.store.json, || counts.get(), work).await)
}

fn result_line(listed: &Listed, finding: &Finding) -> String {
    match finding {
        Finding::Good { hash: None } => format!("{}  good", listed.id),
        Finding::Good { hash: Some(hash) } => {
            format!("{}  good, {}", listed.id, output::hash(*hash))
        }
        Finding::Removed => format!("{}  was deleted meanwhile", listed.id),
        Finding::Damaged(problem) => format!("{}  DAMAGED: {problem}", listed.id),
        Finding::Unknown(error) => format!("{}  could not be read: {error}", listed.id),
    }
}

fn json(listed: &Listed, finding: &Finding) -> serde_json::Value {
    let (word, problem) = match finding {
        Finding::Good { .. } => ("good", None),
        Finding::Removed => ("deleted", None),
        Finding::Damaged(problem) => ("damaged", Some(problem.clone())),
        Finding::Unknown(error) => ("unknown", Some(error.to_string())),
    };
    let archive = listed.archive.to_string();
    let hash = if let Finding::Good { hash } = finding { *hash } else { None };
    serde_json::json!({
        "id": listed.id, "archive": archive, "found": word, "problem": problem, "hash": hash
    })
}
