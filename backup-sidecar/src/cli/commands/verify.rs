//! `verify`: reads backups and the change log after them, checks every byte and stores the results.

mod log;
mod unrecorded;

use std::collections::BTreeMap;

use anyhow::{Context, bail, ensure};
use archive::restoring::attachments;
use archive_reader::{Backup, FileSource, Finding, Target};
use serde_json::json;

use crate::backup::verification;
use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::reading::opened::{OpenStore, Opened};
use crate::retention::how_to_retire;
use crate::terminal::output;
use crate::terminal::progress::Bar;
use log::{Extent, LogState, log_of, replaced_at, warn_of_unknown_runs};
use unrecorded::warn_of_unrecorded;

#[derive(Debug, clap::Args)]
pub(crate) struct VerifyArgs {
    /// The backup, as `list` shows it, or `latest`
    #[arg(required_unless_present_any = ["all", "file"], conflicts_with_all = ["all", "file"])]
    pub id: Option<String>,
    /// Verify all backups
    #[arg(long)]
    pub all: bool,
    /// Also compute the hash that `etcdutl snapshot status` prints; needs space for the database in TMPDIR
    #[arg(long)]
    pub hash: bool,
    /// Also rebuild each backup from the one before it and the change log and compare all rows, and rebuild the end of
    /// the log; needs space for two databases in TMPDIR. The change log is read and checked without this flag, too
    #[arg(long, conflicts_with = "file")]
    pub change_log: bool,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: VerifyArgs) -> anyhow::Result<()> {
    if args.store.file.is_some() {
        return verify_file(&args).await;
    }
    let opened = OpenStore::new(&args.store.of_store(), &args.scope).await?;
    let backups = match &args.id {
        Some(id) => vec![opened.for_reading().backup(id).await?],
        None => opened.reader.catalog().await?.backups,
    };
    if backups.is_empty() {
        bail!("{}; nothing was verified", opened.reader.source().why_empty().await);
    }
    let (mut results, mut bad, mut logs, mut timelines) =
        (Vec::new(), 0, Vec::new(), BTreeMap::new());
    for backup in &backups {
        let finding = verify(&opened, backup, &args).await?;
        // Retention may delete a backup while `--all` reads for hours.
        let is_good = matches!(finding, Finding::Good { .. });
        let mut is_bad = !(is_good || args.all && matches!(finding, Finding::Removed));
        let (mut line, mut result) = describe(backup, &finding);
        if is_good {
            warn_of_file(&opened, backup).await;
            if let Err(error) = check_escrow(&opened, backup).await {
                is_bad = true;
                line = format!("{line}, but not with an escrow key: {error}");
                result = output::merged(result, json!({"escrowProblem": error.to_string()}));
            }
            if let Some(AttachmentProblem { text, is_failure }) =
                Box::pin(check_attachments(&opened, backup)).await
            {
                if is_failure {
                    is_bad = true;
                    line = format!("{line}, but not its attachments: {text}");
                } else {
                    output::warn(format!("backup {} lacks attachments: {text}", backup.id));
                }
                result = output::merged(result, json!({"attachmentProblem": text}));
            }
            let replaced = replaced_at(backup, &backups);
            let extent = Extent { all: args.all, change_log: args.change_log };
            let checking = log_of(&opened, backup, replaced, extent, &mut timelines);
            let (before, after) = Box::pin(checking).await;
            if let Some(before) = &before {
                line = format!("{line}; {}", before.message);
                result = output::merged(result, json!({"changeLog": before}));
            }
            if let Some(after) = &after {
                line = format!("{line}\n  {}", after.message);
                result = output::merged(result, json!({"logAfter": after}));
            }
            logs.extend(before.into_iter().chain(after).map(|it| it.found));
        }
        bad += usize::from(is_bad);
        if !args.store.json {
            output::line(line)?;
        }
        results.push(result);
    }
    if args.store.json {
        output::json(&results)?;
    }
    if args.all {
        opened.for_reading().warn_of_later_data().await;
        warn_of_unknown_runs(&timelines);
    }
    let count = results.len();
    ensure!(
        bad == 0,
        "{bad} of {count} backups failed verification; keep the others and inspect these"
    );
    if args.all
        && let Some(folder) = opened.reader.source().skipped_folders().first()
    {
        bail!("the folder {folder} cannot be read, so it was not verified");
    }
    check_logs(&logs, args.change_log)
}

fn check_logs(logs: &[LogState], is_log_required: bool) -> anyhow::Result<()> {
    ensure!(
        !logs.contains(&LogState::Failed),
        "the change log failed verification, or contradicts a backup; take a new backup, and run `list` to see what \
         can be restored"
    );
    ensure!(
        !logs.contains(&LogState::Unknown),
        "the change log was not checked; fix the store or TMPDIR"
    );
    ensure!(
        !is_log_required || logs.contains(&LogState::Good),
        "no change log is connected to a backup, so none was verified"
    );
    Ok(())
}

async fn verify(opened: &OpenStore, backup: &Backup, args: &VerifyArgs) -> anyhow::Result<Finding> {
    let spool = spool(args)?;
    let bar = Bar::new(&backup.id.to_string(), opened.is_quiet);
    let on_progress = |received, total| bar.bytes(received, total);
    let (finding, unrecorded) =
        verification::check(&opened.store, &backup.archive, backup.id, spool, &on_progress).await;
    if let Some(error) = unrecorded {
        bar.clear();
        warn_of_unrecorded(&error);
    }
    Ok(finding)
}

/// The bytes of an imported file can be intact although its data is doubtful.
async fn warn_of_file(opened: &OpenStore, backup: &Backup) {
    if !backup.archive.uid().starts_with(FileSource::UID_PREFIX) {
        return;
    }
    match opened.reader.source().manifest(&backup.archive, backup.id).await {
        Ok(committed) => {
            let file = committed.manifest.file.into_valid();
            file.and_then(|file| file.caveat()).iter().for_each(output::warn);
        }
        Err(error) => {
            output::warn(format!("cannot read the manifest of {} again: {error}", backup.id));
        }
    }
}

/// A failure does not mark the backup, because the cluster's key still restores it.
async fn check_escrow(opened: &OpenStore, backup: &Backup) -> archive::Result<()> {
    if backup.encryption.as_ref().is_none_or(|it| it.escrow.is_none()) {
        return Ok(());
    }
    let committed = opened.reader.source().manifest(&backup.archive, backup.id).await?;
    let encryption = committed.manifest.encryption.valid();
    crate::copy::escrowed(&*opened.store, &backup.archive, backup.id, encryption).await.map(drop)
}

struct AttachmentProblem {
    text: String,
    /// False for attachments that are only absent, as in a copy that an earlier release has made.
    is_failure: bool,
}

/// No problem marks the backup, because its data can still be restored.
async fn check_attachments(opened: &OpenStore, backup: &Backup) -> Option<AttachmentProblem> {
    backup.attachments.as_ref()?;
    let reading = async {
        let committed = opened.reader.source().manifest(&backup.archive, backup.id).await?;
        attachments::read(&*opened.store, &committed.manifest).await
    };
    let (text, is_failure) = match reading.await {
        Ok(files) => (files?.problem()?, false),
        Err(error @ archive::Error::NotFound(_)) => {
            (format!("{error}; `copy` adds it if another store has it"), false)
        }
        Err(error) => (error.to_string(), true),
    };
    Some(AttachmentProblem { text, is_failure })
}

/// Opening the file checks it.
async fn verify_file(args: &VerifyArgs) -> anyhow::Result<()> {
    let reader = Opened::new(&args.store, &args.scope).await?.reader;
    let plan = reader.plan(Target::default()).await?;
    if let Some(why) = &plan.inexact {
        bail!("{why}. To restore or import it anyway, pass --allow-inexact to those commands");
    }
    let hash = match spool(args)? {
        None => None,
        spool => match reader.verify(&plan.archive, plan.manifest.id, spool, &|_, _| ()).await.0 {
            Finding::Good { hash } => hash,
            Finding::Unknown(error) => return Err(error.into()),
            _ => bail!("the file has changed while it was read; try again"),
        },
    };
    plan.warnings.iter().for_each(output::warn);
    if let Some(entry) = plan.manifest.file.valid().and_then(|file| file.entry.as_ref()) {
        output::note(format!("using the entry {entry:?}"));
    }
    let (file, revision) = (reader.source().name(), plan.revision);
    if args.store.json {
        let result = json!({"file": file, "found": "good", "revision": revision, "hash": hash});
        return output::json(&[result]);
    }
    let hash = hash.map_or_default(|hash| format!(", {}", output::hash(hash)));
    output::line(format!("{file}  good, revision {revision}{hash}"))
}

/// The temporary file has no name, so the kernel removes it with the process.
fn spool(args: &VerifyArgs) -> anyhow::Result<Option<std::fs::File>> {
    let spool = args.hash.then(tempfile::tempfile).transpose();
    spool.context("cannot create a temporary file; set TMPDIR to a writable folder")
}

fn describe(backup: &Backup, finding: &Finding) -> (String, serde_json::Value) {
    let (word, text, problem, hash) = match finding {
        Finding::Good { hash: None } => ("good", "good".to_owned(), None, None),
        Finding::Good { hash: Some(hash) } => {
            ("good", format!("good, {}", output::hash(*hash)), None, Some(hash))
        }
        Finding::Damaged(problem) => {
            ("damaged", format!("DAMAGED: {problem}"), Some(problem.clone()), None)
        }
        Finding::Unknown(error) => {
            let text = format!("could not be read: {error}{}", how_to_retire(backup));
            ("unknown", text, Some(error.to_string()), None)
        }
        _ => ("deleted", "was deleted in the meantime".to_owned(), None, None),
    };
    let (id, archive) = (backup.id, backup.archive.to_string());
    (
        format!("{id}  {text}"),
        json!({"id": id, "archive": archive, "found": word, "problem": problem, "hash": hash}),
    )
}
