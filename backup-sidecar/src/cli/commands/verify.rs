//! `verify`: reads backups and the change log after them, checks every byte and stores the results.

mod log;
mod runs;
mod unrecorded;

use std::{collections::BTreeMap, sync::Arc};

use anyhow::{Context, bail, ensure};
use archive::formats::layout::{ArchivePath, LATEST};
use archive::formats::{attachments::Files, manifest::ImportedFile};
use archive::restoring::attachments;
use archive_reader::{Backup, FileSource, Finding, Target};
use futures::future::join_all;
use serde_json::json;

use super::list::check_folders;
use crate::backup::verification;
use crate::cluster_archive::small_backups;
use crate::copy::escrowed;
use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::reading::opened::{OpenStore, Opened};
use crate::retention::how_to_retire;
use crate::terminal::output;
use crate::terminal::progress::Bar;
use log::{Depth, LogState, log_of, replaced_at};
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
    let mut backups = select(&opened, &args).await?;
    let (mut results, mut bad, mut logs, mut timelines) =
        (Vec::new(), 0, Vec::new(), BTreeMap::new());
    let is_named = args.id.as_deref().is_some_and(|id| id != LATEST);
    let mut has_good = false;
    let mut verified = Vec::new().into_iter();
    while let Some(backup) = &backups.get(results.len()).cloned() {
        if verified.len() == 0 {
            let mut rest = backups.get(results.len()..).unwrap_or_default();
            let batch = small_backups::next_batch(&mut rest, |_| true);
            let is_quiet = opened.is_quiet || batch.len() > 1;
            let verifying: Vec<_> =
                batch.iter().map(|it| Box::pin(verify(&opened, it, &args, is_quiet))).collect();
            verified = join_all(verifying).await.into_iter();
        }
        let Some((finding, problems)) = verified.next().transpose()? else { break };
        let is_good = matches!(finding, Finding::Good { .. });
        // Retention may delete a backup while this reads for hours. It then has stored a newer one.
        let is_replaced = !is_named && matches!(finding, Finding::Removed);
        has_good |= is_good;
        if is_replaced && !has_good {
            let mut newer = select(&opened, &args).await?;
            newer.retain(|new| {
                backups.iter().all(|it| (it.id, &it.archive) != (new.id, &new.archive))
            });
            backups.extend(newer);
        }
        bad += usize::from(!is_good && !is_replaced || !problems.is_empty());
        let (mut line, mut result) = describe(backup, &finding);
        for Problem { field, part, error } in problems {
            line = format!("{line}, but not {part}: {error}");
            result = output::merged(result, json!({field: error.to_string()}));
        }
        if is_good {
            let replaced = replaced_at(backup, &backups);
            let depth = Depth { is_one_of_all: args.all, rebuilds: args.change_log };
            let checking = log_of(&opened, backup, replaced, depth, &mut timelines);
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
        if !args.store.json {
            output::line(line)?;
        }
        results.push(result);
    }
    if args.store.json {
        output::json(&results)?;
    }
    if args.all && !Box::pin(runs::are_intact(&opened)).await? {
        logs.push(LogState::Failed);
    }
    let count = results.len();
    ensure!(
        bad == 0,
        "{bad} of {count} backups failed verification; keep the others and inspect these"
    );
    let (skipped, own) = (opened.reader.source().skipped_folders(), timelines.keys().next());
    let own = own.map(ArchivePath::folder).transpose()?;
    if !is_named || own.is_some_and(|own| skipped.iter().any(|it| it.below(&own).is_some())) {
        check_folders(&opened, "verified")?;
    }
    check_logs(&logs, args.change_log)?;
    // `latest` passes over a backup that is known to be damaged.
    if !is_named && !args.all {
        let plan = opened.reader.plan(Target { or_earlier: true, ..Target::default() }).await?;
        plan.inexact.map_or(Ok(()), |why| Err(anyhow::anyhow!("{why}; take a new backup")))?;
    }
    Ok(())
}

async fn select(opened: &OpenStore, args: &VerifyArgs) -> anyhow::Result<Vec<Arc<Backup>>> {
    let backups = match &args.id {
        Some(id) => vec![opened.for_reading().backup(id).await?],
        None => opened.reader.catalog().await?.backups,
    };
    if backups.is_empty() {
        bail!("{}; nothing was verified", opened.reader.source().why_empty().await);
    }
    Ok(backups)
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

/// A problem with an object beside a backup's data. It does not mark the backup, whose data can still be restored.
struct Problem {
    /// Its name in JSON.
    field: &'static str,
    part: &'static str,
    error: archive::Error,
}

async fn verify(
    opened: &OpenStore,
    backup: &Backup,
    args: &VerifyArgs,
    is_quiet: bool,
) -> anyhow::Result<(Finding, Vec<Problem>)> {
    let (store, Backup { archive, id, .. }) = (&opened.store, backup);
    let spool = spool(args)?;
    let bar = Bar::new(&id.to_string(), is_quiet);
    let on_progress = |received, total| bar.bytes(received, total);
    let (finding, unrecorded) = verification::check(store, archive, *id, spool, &on_progress).await;
    drop(bar);
    unrecorded.iter().for_each(warn_of_unrecorded);
    let is_plain =
        backup.encryption.is_none() && !archive.uid().starts_with(FileSource::UID_PREFIX);
    if is_plain || !matches!(finding, Finding::Good { .. }) {
        return Ok((finding, Vec::new()));
    }
    let checking = async {
        let manifest = opened.reader.source().manifest(archive, *id).await?.manifest;
        // The bytes of an imported file can be intact although its data is doubtful.
        manifest.file.valid().and_then(ImportedFile::caveat).iter().for_each(output::warn);
        let escrow = escrowed(&**store, archive, *id, manifest.encryption.valid()).await.err();
        let files = attachments::read(&**store, &manifest).await;
        if let Some(text) = files.iter().flatten().find_map(Files::problem) {
            output::warn(format!("backup {id} lacks attachments: {text}"));
        }
        // Retention deletes the manifest first, so this shows whether it has deleted those objects.
        store.head(&archive.manifest(*id)?).await?;
        let found = [
            ("escrowProblem", "with an escrow key", escrow),
            ("attachmentProblem", "its attachments", files.err()),
        ];
        Ok(found
            .into_iter()
            .filter_map(|(field, part, it)| Some(Problem { field, part, error: it? })))
    };
    Ok(match checking.await {
        Ok(problems) => (finding, problems.collect()),
        Err(archive::Error::NotFound(_)) => (Finding::Removed, Vec::new()),
        Err(error) => (error.into(), Vec::new()),
    })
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
