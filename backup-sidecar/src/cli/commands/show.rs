//! `show`: prints everything that is known about one backup.

mod changes;

use archive::{
    catalogue::{self, Listed},
    layout::LATEST,
    log::Place,
    manifest::Manifest,
    store::Span,
    timeline::Moment,
    verification::Verification,
};

use super::opened::OpenStore;
use crate::cli::args::{ScopeArgs, StoreArgs};
use crate::cli::output;
use crate::stored_backup;

/// The record of a verification has some hundred bytes.
const MAX_VERIFICATION_SIZE: u64 = 1 << 16;

#[derive(Debug, clap::Args)]
pub(crate) struct ShowArgs {
    /// The backup, as `list` shows it, or `latest`
    #[arg(required_unless_present_any = ["revision", "time"])]
    pub id: Option<String>,

    /// The changes around this revision, from the change log
    #[arg(long, value_name = "N", conflicts_with = "time")]
    pub revision: Option<u64>,

    /// The changes around this time, such as 2026-11-24T03:00:00Z
    #[arg(long, value_name = "TIME", conflicts_with = "id")]
    pub time: Option<jiff::Timestamp>,

    /// How many revisions are shown up to that moment, and after it
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub around: u64,

    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: ShowArgs) -> anyhow::Result<()> {
    let opened = OpenStore::new(&args.store).await?;
    if let Some(moment) = args.revision.map(Moment::Revision).or(args.time.map(Moment::Time)) {
        return changes::show(&opened, &args, moment).await;
    }
    let listed = opened.find(args.id.as_deref().unwrap_or(LATEST), &args.scope).await?;
    let committed = catalogue::read(&*opened.store, &listed.archive, listed.id).await?;
    let manifest = &committed.manifest;
    let store_url = opened.location.to_string();
    let data = listed.archive.object(listed.id, &manifest.stored.object)?;
    let data = stored_backup::object_url(&store_url, &data);
    let hash = hash(&opened, &listed).await;
    if args.store.json {
        let found = stored_backup::describe(&store_url, &listed, &Ok(committed.clone()));
        return output::json(&serde_json::json!({
            "backup": found, "manifest": manifest, "hash": hash
        }));
    }
    let found = match (listed.flaw(Some(manifest.stored.size)), listed.verified) {
        (Some(flaw), _) => format!("DAMAGED: {flaw}"),
        (_, Some(time)) => format!("found good {}", output::time(time)),
        _ => "not yet".to_owned(),
    };
    let facts = facts(manifest).into_iter().chain([
        ("manifest digest", committed.digest.to_string()),
        ("read back", found),
        ("kept for good", if listed.is_kept { "yes" } else { "no" }.to_owned()),
        ("etcdutl's hash", hash.map_or_else(unhashed, |hash| format!("{hash:x}"))),
        ("data", data),
    ]);
    for (what, value) in facts {
        output::line(format!("{what:<16} {value}"))?;
    }
    output::line("")?;
    members(manifest)
}

fn unhashed() -> String {
    "not known; `verify --hash` computes it".to_owned()
}

/// The hash that `etcdutl snapshot status` prints, if the last verification has computed it.
async fn hash(opened: &OpenStore, listed: &Listed) -> Option<u32> {
    let key = listed.archive.verification(listed.id, listed.verified?, true).ok()?;
    let reading = opened.store.get(&key, Span::ALL).await.ok()?;
    let bytes = reading.bytes(MAX_VERIFICATION_SIZE).await.ok()?;
    Verification::from_bytes(key.as_str(), &bytes).ok()?.hash
}

fn facts(manifest: &Manifest) -> Vec<(&'static str, String)> {
    let Manifest { cluster, source, raw, stored, counts, .. } = manifest;
    let version =
        |version: &Option<String>| version.clone().unwrap_or_else(|| "unknown".to_owned());
    let keys = counts.live_keys.map_or_else(|| "not counted".to_owned(), |keys| keys.to_string());
    let mut facts = vec![
        ("id", manifest.id.to_string()),
        ("cluster", format!("{}/{} (UID {})", cluster.namespace, cluster.name, cluster.uid)),
        ("etcd cluster", String::from(cluster.etcd_cluster_id)),
        ("reason", stored_backup::reason_name(manifest.reason).to_owned()),
        ("started", output::time(manifest.started)),
        ("finished", output::time(manifest.finished)),
        ("revisions", format!("{} to {}", manifest.compact_revision.max(1), manifest.revision)),
        ("raft index", manifest.raft_applied_index.to_string()),
        ("live keys", keys),
        ("taken from", format!("{} ({})", source.member, String::from(source.member_id))),
        ("etcd", source.etcd_version.clone()),
        ("cluster version", version(&source.cluster_version)),
        ("storage version", version(&source.storage_version)),
        ("authentication", if manifest.auth_enabled { "on" } else { "off" }.to_owned()),
        ("database", format!("{} bytes, SHA-256 {}", raw.size, raw.sha256)),
        ("stored", format!("{} bytes, SHA-256 {}", stored.size, stored.sha256)),
        ("encodings", stored.encodings.join(", ")),
    ];
    let place =
        |it: &Place| format!("run {}, revision {}, chain {}", it.run, it.revision, it.chain);
    facts.extend(manifest.log.as_ref().map(|log| ("change log", place(log))));
    facts.extend(manifest.locked_until.map(|time| ("locked until", output::time(time))));
    facts.extend(manifest.request.clone().map(|request| ("request", request)));
    facts
}

fn members(manifest: &Manifest) -> anyhow::Result<()> {
    let row = |member: &archive::manifest::Member| {
        let role = if member.is_learner { "learner" } else { "voter" };
        let name = if member.name.is_empty() { "(never started)" } else { &member.name };
        [name.to_owned(), String::from(member.id), role.to_owned(), member.peer_urls.join(",")]
    };
    let rows: Vec<_> = manifest.members.iter().map(row).collect();
    output::table(["MEMBER", "ID", "ROLE", "PEER URLS"], &rows)
}
