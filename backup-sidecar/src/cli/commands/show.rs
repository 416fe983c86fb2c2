//! `show`: prints everything that is known about one backup, or the changes around a moment.

use std::sync::Arc;

use anyhow::ensure;
use archive::choosing::moment::Moment;
use archive::formats::layout::LATEST;
use archive::formats::log::Place;
use archive::formats::manifest::{ImportedFile, Manifest};
use archive::formats::verification::Verification;
use archive::stores::{Span, Store};
use archive_reader::{Around, Backup, Target, input, object_url, reason_name};

use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::reading::moment::{self, ChoiceArgs, announce};
use crate::reading::opened::{Opened, temporary_folder};
use crate::terminal::output;

/// The record of a verification has some hundred bytes.
const MAX_VERIFICATION_SIZE: u64 = 1 << 16;

/// A name and a value.
type Fact = (&'static str, String);

#[derive(Debug, clap::Args)]
pub(crate) struct ShowArgs {
    /// The backup, as `list` shows it, or `latest` for the newest
    #[arg(required_unless_present_any = ["at", "backup", "file"])]
    pub id: Option<String>,

    /// Show the changes around this moment, from the change log: a revision, or a time such as 2026-11-24T03:00:00Z or
    /// '10m ago'
    #[arg(long, value_name = "MOMENT", value_parser = input::moment, allow_hyphen_values = true)]
    pub at: Option<Target>,

    /// Number of revisions to show on each side of that moment. With 0, only its revision is printed
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(0..=1000))]
    pub around: u64,

    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: ShowArgs) -> anyhow::Result<()> {
    let opened = Opened::choosing(&args.store, &args.scope, args.choice).await?;
    let target = args.choice.lenient(moment::combined(args.id.as_deref(), args.at)?)?;
    if args.at.is_some() {
        return changes(&opened, target, &args).await;
    }
    let id = target.backup.map_or_else(|| LATEST.to_owned(), |id| id.to_string());
    let mut backup = opened.backup(&id).await?;
    // The output has the URL of the data in the first store, so it must describe that data.
    if let Some(damage) = opened.substitutes.damage_in_first_store(&backup) {
        let stored = &mut Arc::make_mut(&mut backup).stored;
        stored.damaged = Some(damage.to_owned());
        stored.verified = None;
    }
    let committed = opened.reader.source().manifest(&backup.archive, backup.id).await?;
    let manifest = &committed.manifest;
    let file = manifest.file.valid();
    file.and_then(ImportedFile::caveat).iter().for_each(output::warn);
    let source = opened.reader.source();
    source.warnings().iter().chain(&source.inexact()).for_each(output::warn);
    let Some(store) = &opened.store else {
        if args.store.json {
            return output::json(&serde_json::json!({"manifest": manifest}));
        }
        return print(content(manifest, file), manifest);
    };
    let data = backup.archive.object(backup.id, &manifest.stored.object)?;
    let data = object_url(opened.reader.source().url(), &data);
    let hash = hash(&**store, &backup).await;
    if args.store.json {
        return output::json(&serde_json::json!({
            "backup": backup.stored, "manifest": manifest, "hash": hash
        }));
    }
    let found = match (&backup.stored.damaged, backup.stored.verified) {
        (Some(damage), _) => format!("DAMAGED: {damage}"),
        (_, Some(time)) => format!("found good {}", output::time(time)),
        _ => "not yet".to_owned(),
    };
    let facts = facts(manifest, file).into_iter().chain([
        ("manifest digest", committed.digest.to_string()),
        ("read back", found),
        ("kept for good", if backup.stored.is_kept { "yes" } else { "no" }.to_owned()),
        ("etcdutl's hash", hash.map_or_else(unhashed, |hash| format!("{hash:x}"))),
        ("data", data),
    ]);
    let facts = facts.chain(manifest.encryption.valid().map(|it| {
        let escrow = it.escrow.as_ref().map_or(0, |escrow| escrow.recipients.len());
        ("encrypted", format!("with key {}; escrow recipients: {escrow}", it.key))
    }));
    let facts = facts.chain(manifest.attachments.valid().map(|it| {
        let names = it.names().collect::<Vec<_>>().join(", ");
        let parts = Some(names).filter(|names| !names.is_empty()).into_iter().chain(it.problem());
        ("attachments", parts.collect::<Vec<_>>().join("; "))
    }));
    print(facts, manifest)
}

fn print(facts: impl IntoIterator<Item = Fact>, manifest: &Manifest) -> anyhow::Result<()> {
    for (what, value) in facts {
        output::line(format!("{what:<16} {value}"))?;
    }
    output::line("")?;
    members(manifest)
}

async fn changes(opened: &Opened, target: Target, args: &ShowArgs) -> anyhow::Result<()> {
    let plan = opened.plan(target).await?;
    opened.check(&plan, args.choice)?;
    let moment = |around: &[Around]| {
        serde_json::json!({
            "revision": plan.revision, "backup": plan.manifest.id, "time": plan.time, "inexact": plan.inexact,
            "uid": plan.archive.uid(), "around": around
        })
    };
    if args.around == 0 {
        if args.store.json {
            plan.warnings.iter().for_each(output::warn);
            return output::json(&moment(&[]));
        }
        announce("using", &plan);
        return output::line(plan.revision.to_string());
    }
    let all = opened.reader.around(&plan, args.around, temporary_folder()?.path()).await?;
    ensure!(
        !all.is_empty(),
        "no change log has changes around revision {}; use `history` or `diff` to search the backups",
        plan.revision
    );
    announce("using", &plan);
    if args.store.json {
        return output::json(&moment(&all));
    }
    output::table(
        ["REVISION", "TIME", "CHANGE", "KEY"],
        &all.iter().flat_map(rows).collect::<Vec<_>>(),
    )?;
    match target.moment {
        Some(Moment::Time(time)) => {
            output::line(format!("\n{time} means revision {}", plan.revision))
        }
        _ => Ok(()),
    }
}

fn rows(one: &Around) -> impl Iterator<Item = [String; 4]> {
    let shown = one.changes.iter().map(|it| (it.change.word(), it.key.key.clone()));
    let more = (one.more > 0).then(|| ("", format!("and {} more", one.more)));
    shown.chain(more).map(|(change, key)| {
        [one.revision.to_string(), one.time.map_or_default(output::time), change.to_owned(), key]
    })
}

fn unhashed() -> String {
    "unknown; `verify --hash` computes it".to_owned()
}

/// The hash that `etcdutl snapshot status` prints, if the last verification has computed it.
async fn hash(store: &dyn Store, backup: &Backup) -> Option<u32> {
    let key = backup.archive.verification(backup.id, backup.stored.verified?, true).ok()?;
    let reading = store.get(&key, Span::ALL).await.ok()?;
    let bytes = reading.bytes(MAX_VERIFICATION_SIZE).await.ok()?;
    Verification::from_bytes(key.as_str(), &bytes).ok()?.hash
}

/// What the database itself says, and where it is from.
fn content(manifest: &Manifest, file: Option<&ImportedFile>) -> Vec<Fact> {
    let Manifest { source, raw, counts, .. } = manifest;
    let version =
        |version: &Option<String>| version.clone().unwrap_or_else(|| "unknown".to_owned());
    let keys = counts.live_keys.map_or_else(|| "not counted".to_owned(), |keys| keys.to_string());
    let from = match file {
        Some(file) => format!("the file {:?}{}", file.name, file.entry_note()),
        None => format!("{} ({})", source.member, String::from(source.member_id)),
    };
    vec![
        ("revisions", format!("{} to {}", manifest.compact_revision.max(1), manifest.revision)),
        ("raft index", manifest.raft_applied_index.to_string()),
        ("live keys", keys),
        ("taken from", from),
        ("etcd", source.etcd_version.clone()),
        ("cluster version", version(&source.cluster_version)),
        ("storage version", version(&source.storage_version)),
        ("authentication", if manifest.auth_enabled { "on" } else { "off" }.to_owned()),
        ("database", format!("{} bytes, SHA-256 {}", raw.size, raw.sha256)),
    ]
}

fn facts(manifest: &Manifest, file: Option<&ImportedFile>) -> Vec<Fact> {
    let Manifest { cluster, stored, .. } = manifest;
    let etcd_cluster = match file {
        Some(_) => "unknown".to_owned(),
        None => String::from(cluster.etcd_cluster_id),
    };
    let mut facts = vec![
        ("id", manifest.id.to_string()),
        ("cluster", format!("{}/{} (UID {})", cluster.namespace, cluster.name, cluster.uid)),
        ("etcd cluster", etcd_cluster),
        ("reason", reason_name(manifest.reason).to_owned()),
        ("started", output::time(manifest.started)),
        ("finished", output::time(manifest.finished)),
    ];
    facts.extend(content(manifest, file));
    facts.push(("stored", format!("{} bytes, SHA-256 {}", stored.size, stored.sha256)));
    facts.push(("encodings", stored.encodings.join(", ")));
    let place =
        |it: &Place| format!("run {}, revision {}, chain {}", it.run, it.revision, it.chain);
    facts.extend(manifest.log.as_ref().map(|log| ("change log", place(log))));
    facts.extend(manifest.locked_until.map(|time| ("locked until", output::time(time))));
    facts.extend(manifest.request.clone().map(|request| ("request", request)));
    facts
}

fn members(manifest: &Manifest) -> anyhow::Result<()> {
    let row = |member: &archive::formats::manifest::Member| {
        let role = if member.is_learner { "learner" } else { "voter" };
        let name = if member.name.is_empty() { "(never started)" } else { &member.name };
        [name.to_owned(), String::from(member.id), role.to_owned(), member.peer_urls.join(",")]
    };
    let rows: Vec<_> = manifest.members.iter().map(row).collect();
    output::table(["MEMBER", "ID", "ROLE", "PEER URLS"], &rows)
}
