//! `undelete`: brings back the backups and change logs that delete markers hide.

use anyhow::{Context, bail};
use archive::{
    hidden::{self, Report},
    layout::{ArchivePath, BackupId, VERSION},
};
use serde_json::json;

use crate::cli::args::{ScopeArgs, StoreArgs};
use crate::cli::{config, output};
use crate::store_timeouts;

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
    let store = config::location(&args.store.store)?.open(store_timeouts::from_env()?).await?;
    let [namespace, cluster, uid] = [&args.scope.namespace, &args.scope.cluster, &args.scope.uid]
        .map(|name| name.as_deref().filter(|name| !name.is_empty()));
    let folder = match namespace.zip(cluster) {
        Some((namespace, cluster)) => ArchivePath::folder_of_name(namespace, cluster)?,
        None => VERSION.parse()?,
    };
    let is_selected = |archive: &ArchivePath| {
        [(namespace, archive.namespace()), (cluster, archive.cluster()), (uid, archive.uid())]
            .into_iter()
            .all(|(wanted, name)| wanted.is_none_or(|wanted| wanted == name))
    };
    let report = if args.dry_run {
        hidden::find(&*store, &folder, &is_selected).await?
    } else {
        let done = hidden::undelete(&*store, &folder, &is_selected).await;
        done.context("not everything was brought back")?
    };
    if args.store.json {
        print_json(&report, args.dry_run)?;
    } else {
        print_text(&report, args.dry_run, &store.name())?;
    }
    match report.lost.first() {
        Some((_, id)) => bail!(
            "{} cannot be brought back because the data was deleted permanently, such as {id}",
            count(report.lost.len(), "backup")
        ),
        None => Ok(()),
    }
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
        return output::line(format!("found no hidden objects in {store}"));
    }
    let verb = if is_dry_run { "would bring back" } else { "brought back" };
    let (backups, objects) =
        (count(report.backups.len(), "backup"), count(report.objects, "object"));
    output::line(format!("{verb} {backups}; {objects} in total, change logs included"))
}

fn count(number: impl std::fmt::Display, noun: &str) -> String {
    let number = number.to_string();
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}
