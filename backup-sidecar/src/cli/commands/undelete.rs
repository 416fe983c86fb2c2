//! `undelete`: brings back the backups and change logs that delete markers hide.

use anyhow::{Context, bail};
use archive::deleting::hidden::{self, Report};
use archive::formats::layout::{ArchivePath, BackupId};
use serde_json::json;

use crate::flags::args::{ScopeArgs, StoreArgs};
use crate::reading::opened::OpenStore;
use crate::terminal::output::{self, counted};
use crate::terminal::progress::Bar;

#[derive(Debug, clap::Args)]
pub(crate) struct UndeleteArgs {
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,

    /// Only print what would be brought back
    #[arg(long)]
    pub dry_run: bool,
}

pub(super) async fn run(args: UndeleteArgs) -> anyhow::Result<()> {
    let OpenStore { store, scope, is_quiet, .. } = OpenStore::new(&args.store, &args.scope).await?;
    let (folder, is_selected) = (scope.folder()?, |archive: &ArchivePath| scope.contains(archive));
    let bar = Bar::new("looking for hidden objects", is_quiet);
    let report = if args.dry_run {
        hidden::find(&*store, &folder, &is_selected).await?
    } else {
        let done = hidden::undelete(&*store, &folder, &is_selected).await;
        done.context("not everything was brought back")?
    };
    drop(bar);
    if args.store.json {
        print_json(&report, args.dry_run)?;
    } else {
        print_text(&report, args.dry_run, &store.name())?;
    }
    if let Some((_, id)) = report.lost.first() {
        bail!(
            "{} cannot be brought back because the data was deleted permanently, such as {id}",
            counted(report.lost.len(), "backup")
        );
    }
    if report.objects > 0 {
        output::note(if args.dry_run {
            "nothing was changed; to bring these back, run it again without --dry-run"
        } else {
            "all of these are back; next, check them with `verify --all`"
        });
    }
    Ok(())
}

fn print_json(report: &Report, is_dry_run: bool) -> anyhow::Result<()> {
    let describe = |(archive, id): &(ArchivePath, BackupId)| {
        json!({
            "id": id, "namespace": archive.namespace(), "cluster": archive.cluster(), "clusterUid": archive.uid()
        })
    };
    let [backups, lost] =
        [&report.backups, &report.lost].map(|all| all.iter().map(describe).collect::<Vec<_>>());
    output::json(
        &json!({"dryRun": is_dry_run, "backups": backups, "objects": report.objects, "lost": lost}),
    )
}

fn print_text(report: &Report, is_dry_run: bool, store: &str) -> anyhow::Result<()> {
    let state = if is_dry_run { "hidden" } else { "undeleted" };
    let backups = report.backups.iter().map(|one| (one, state));
    let all = backups.chain(report.lost.iter().map(|one| (one, "lost")));
    let rows: Vec<_> = all
        .map(|((archive, id), state)| [id.to_string(), archive.to_string(), state.to_owned()])
        .collect();
    if !rows.is_empty() {
        output::table(["ID", "CLUSTER", "STATE"], &rows)?;
    } else if report.objects == 0 {
        return output::line(format!(
            "found no hidden objects in {store} that match --namespace, --cluster and --uid"
        ));
    }
    let verb = if is_dry_run { "would bring back" } else { "brought back" };
    let (backups, objects) =
        (counted(report.backups.len(), "backup"), counted(report.objects, "object"));
    output::line(format!("{verb} {backups}; {objects} in total, change logs included"))
}
