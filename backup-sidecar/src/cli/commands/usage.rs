//! `usage`: shows what fills a database.

use std::ffi::{OsStr, OsString};

use archive::choosing::moment::Moment;
use archive::formats::layout::LATEST;
use archive_reader::{RestorePlan, Sizes, Target, parse_key};

use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::flags::etcd_prefix::EtcdPrefixArgs;
use crate::reading::moment::blocking;
use crate::reading::opened::{Opened, temporary_folder};
use crate::reading::usage::{self, By, Measured, Question, Report};
use crate::terminal::output::{self, bytes, counted};
use crate::terminal::progress::Bar;

#[derive(Debug, clap::Args)]
pub(crate) struct UsageArgs {
    /// The backup to measure. The change log is not used, because it does not show how etcd's file is laid out
    #[arg(long, value_name = "ID", default_value = LATEST)]
    pub backup: String,

    /// How keys are grouped. Default: for Kubernetes, the first of resource, namespace and prefix that no flag selects;
    /// otherwise, and with --prefix, by prefix
    #[arg(long, value_enum)]
    pub by: Option<By>,

    /// Group only the keys with this prefix
    #[arg(long, value_name = "PREFIX")]
    pub prefix: Option<OsString>,

    /// Group only the Kubernetes objects of this type, written as this command prints it: secrets, widgets.example.com
    #[arg(long, value_name = "TYPE")]
    pub resource: Option<OsString>,

    /// Group only the Kubernetes objects in this namespace. This is not --namespace, nor the -n of `kubectl etcd`,
    /// which are the namespace of the backed-up cluster
    #[arg(short = 'n', long, value_name = "NAMESPACE")]
    pub object_namespace: Option<OsString>,

    /// List the N largest groups, at most 1000
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub top: u16,

    #[command(flatten)]
    pub prefixes: EtcdPrefixArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: UsageArgs) -> anyhow::Result<()> {
    let typed = |text: &OsStr| parse_key(text.as_encoded_bytes());
    let question = Question {
        by: args.by,
        prefix: args.prefix.as_deref().map_or_default(typed),
        resource: args.resource.as_deref().map(typed),
        namespace: args.object_namespace.as_deref().map(typed),
        top: args.top.into(),
    };
    let mut opened = usage::open(&args.store, &args.scope).await?;
    let backup = opened.backup(&args.backup).await?;
    opened.narrow_to(&backup.archive);
    let plan = opened.plan(Target::new(Some(backup.id), None)).await?;
    output::note(format!("using {plan}"));
    let later = Box::pin(later_changes(&opened, &plan)).await;

    let folder = temporary_folder()?;
    let bar = Bar::new(&format!("reading revision {}", plan.revision), opened.is_quiet);
    let on_progress = |done, total| bar.bytes(done, total);
    let names = args.prefixes.names()?;
    let mut measured =
        Measured::new(&opened.reader, plan, names, folder.path(), &on_progress).await?;
    drop(folder);
    let mut report = blocking(move || measured.report(&question)).await?;
    drop(bar);

    report.warnings.extend(later);
    if report.found.group_count == 0 && report.all.bytes() > 0 {
        let advice =
            "no key matches; check --prefix, --resource, --object-namespace and --etcd-prefix";
        report.warnings.push(advice.to_owned());
    }
    report.warnings.iter().for_each(output::warn);
    if args.store.json { output::json(&report) } else { print(&report) }
}

/// A warning if the change log goes on after the backup.
async fn later_changes(opened: &Opened, plan: &RestorePlan) -> Option<String> {
    let mut latest = Target::new(Some(plan.manifest.id), Some(Moment::Latest));
    latest.or_earlier = true;
    // The backup can be measured whatever is wrong with the log.
    let end = opened.reader.plan(latest).await.ok()?.revision;
    (end > plan.revision).then(|| {
        format!("the changes since this backup, up to revision {end}, are not counted; take a backup to include them")
    })
}

fn print(report: &Report) -> anyhow::Result<()> {
    let share = |part: u64| format!("{}%", (part * 100 + report.size / 2) / report.size);
    let part = |name: &str, size: u64| [name.to_owned(), bytes(size), share(size)];
    let all = report.all;
    let mut parts = vec![
        part(&counted(all.keys, "live key"), all.live_bytes),
        part(&counted(all.old_revisions, "old revision"), all.old_bytes),
    ];
    if report.lease_bytes > 0 {
        parts.push(part(&counted(report.leases, "lease"), report.lease_bytes));
    }
    parts.extend([
        part("overhead", report.overhead_bytes.saturating_sub(report.lease_bytes)),
        part("free", report.free_bytes),
        part("database", report.size),
    ]);
    output::table(["PART", "SIZE", "SHARE"], &parts)?;

    let (heading, unnamed) = match report.by {
        By::Prefix => ("PREFIX", ""),
        By::Resource => ("RESOURCE", "(other keys)"),
        By::Namespace => ("NAMESPACE", "(no namespace)"),
    };
    let row = |name: &str, sizes: Sizes| {
        [
            share(sizes.bytes()),
            sizes.keys.to_string(),
            bytes(sizes.live_bytes),
            sizes.old_revisions.to_string(),
            bytes(sizes.old_bytes),
            name.to_owned(),
        ]
    };
    let found = &report.found;
    let listed = found.groups.iter().map(|it| row(it.name.as_deref().unwrap_or(unnamed), it.sizes));
    let mut rows: Vec<_> = listed.collect();
    let unlisted = found.group_count - u64::try_from(rows.len())?;
    rows.extend((unlisted > 0).then(|| row(&format!("({unlisted} more)"), found.rest)));
    if !rows.is_empty() {
        output::line("")?;
        output::table(["SHARE", "KEYS", "LIVE", "OLD REVISIONS", "OLD", heading], &rows)?;
    }

    output::line("")?;
    report.advice.iter().try_for_each(|advice| output::line(&advice.text))
}
