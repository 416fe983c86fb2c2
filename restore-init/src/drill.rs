//! Proves that a backup can be restored, by restoring it.
//!
//! ```text
//! restore, as a recovery does ─> start etcd ─> write ─> compare the keys with the running etcd
//! └──────────────── the restore time ──────────────┘
//! ```
//!
//! If that fails and a change log was used, the backup is tried alone, so that a good backup is not blamed for its log.

pub(crate) mod args;
mod certificates;
mod compare;
mod failure;
mod live;
mod server;
mod votes;

use std::path::Path;
use std::time::{Duration, Instant};

use api::init_protocol::drill::{Blame, COPY, DrillReport, DrillResult};
use archive::choosing::compatibility;
use archive::formats::manifest::Manifest;
use archive_reader::{RestorePlan, ScratchFolder};
use args::DrillArgs;
use compare::{Reference, Restored};
use etcd::MemberClient;
use failure::Failure;
use live::Live;
use server::{Ports, Server};

use crate::data_dir::{etcdutl::is_3_4, member::MemberArgs, program};
use crate::output::{self, print};
use crate::problem::RestoreError;
use crate::restore::{self, Waits, config::Config, config::From, source};
use crate::stop_signals::StopSignals;

/// The kubelet keeps 4096 bytes of a termination message.
const MAX_MESSAGE: usize = 900;
/// A log has a gap for a moment while its pieces are written or copied in parallel.
const PAUSES_FOR_GAP: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(8)];

const NO_WITNESS: &str = "there is no member other than the backup's source to compare with, so corruption in that \
                          member would go unnoticed";
const FULL: &str =
    "the database is full or nearly so: a restored cluster needs a larger quota, or fewer keys";

/// Returns the report and the exit code.
pub(crate) async fn run(args: DrillArgs) -> (DrillReport, u8) {
    let mut report = DrillReport::default();
    let drilling = async {
        let mut signals = StopSignals::new()?;
        tokio::select! {
            _ = signals.next() => Err(Failure::Undecided("the drill was stopped by a signal".into())),
            ended = Box::pin(drill(&args, &mut report)) => ended,
        }
    };
    let (ended, mut exit) = (drilling.await, None);
    output::set_quiet(false);
    let rto = args.rto.filter(|rto| report.seconds > Some(rto.as_secs_f64()));
    let (result, message) = match (ended, rto) {
        (Ok(summary), None) => (DrillResult::Proven, summary),
        (Ok(summary), Some(rto)) => {
            (DrillResult::TooSlow, format!("the restore took longer than {rto:#}: {summary}"))
        }
        (Err(Failure::Disproven(blame, why)), _) => {
            report.blame = Some(blame);
            (DrillResult::Disproven, why)
        }
        (Err(Failure::Undecided(why)), _) => (DrillResult::Undecided, why),
        (Err(Failure::Usage(why)), _) => {
            exit = Some(api::init_protocol::restore_report::EXIT_USAGE);
            (DrillResult::Undecided, why)
        }
    };
    (report.result, report.message) = (result, message.chars().take(MAX_MESSAGE).collect());
    (report, exit.unwrap_or(result.exit_code()))
}

/// Returns a summary.
async fn drill(args: &DrillArgs, report: &mut DrillReport) -> Result<String, Failure> {
    let config = config(args, Path::new("unused"), "unused")?;
    let etcdutl = config.etcdutl.clone().unwrap_or_else(|| program::locate("etcdutl"));
    let beside = Some(etcdutl.with_file_name("etcd")).filter(|it| it.is_file());
    let etcd = args.etcd.clone().or(beside).unwrap_or_else(|| program::locate("etcd"));
    if !etcd.is_file() {
        return Err(Failure::Usage(format!(
            "{} does not exist; pass etcd with --etcd",
            etcd.display()
        )));
    }
    if let From::File(path) = &config.from
        && (path == Path::new("-") || path.metadata().is_ok_and(|it| !it.is_file()))
    {
        let why = "a drill reads the snapshot twice, so it cannot use a pipe; pass a file";
        return Err(Failure::Undecided(why.to_owned()));
    }
    let sidecar = match &config.from {
        From::Sidecar { url, tls_dir, .. } => Some(source::sidecar(url, tls_dir)?),
        From::Store { .. } | From::File(_) => None,
    };
    // The copy lags behind by design.
    let stored = match sidecar.as_ref().filter(|_| args.common.only.as_deref() != Some(COPY)) {
        Some(sidecar) => sidecar.flushed_revision().await.ok().flatten(),
        None => None,
    };
    let live = Live::of_members(&args.live)?.or(sidecar.map(Live::Sidecar));
    let with_log = config.target.is_latest();
    let plan = Box::pin(plan(&config, args.at.is_some(), stored.filter(|_| with_log))).await?;
    report.backup = Some(plan.manifest.id.to_string());
    if live.is_some() && plan.manifest.is_from_file() {
        let why = "a snapshot file does not record its cluster, so it cannot be compared; omit --endpoints";
        return Err(Failure::Usage(why.to_owned()));
    }
    plan.warnings.iter().for_each(output::warn);
    if let Some(why) = plan.inexact {
        let blame = if matches!(config.from, From::File(_)) { Blame::Bytes } else { Blame::Log };
        return Err(Failure::Disproven(blame, why));
    }
    let etcd = Box::pin(choose_etcd(&etcd, args.fallback_etcd.as_deref(), &plan.manifest)).await?;
    let trial = Trial { args, etcd, live: live.as_ref(), plan: &plan };
    let why = match Box::pin(trial.run(with_log, report)).await {
        Err(Failure::Disproven(Blame::Backup, why))
            if report.revision > Some(plan.manifest.revision) =>
        {
            why
        }
        Err(failure) => return Err(failure),
        Ok(summary) => {
            let of_manifest = plan.manifest.warnings(&format!("backup {}", plan.manifest.id));
            let of_plan = plan.warnings.iter().map(ToString::to_string).collect();
            return Ok([vec![summary], of_plan, of_manifest].concat().join("; "));
        }
    };
    print("trying the backup without its change log");
    let (first, last) = (plan.manifest.revision + 1, report.revision.unwrap_or_default());
    Err(match Box::pin(trial.run(false, &mut DrillReport::default())).await {
        Err(Failure::Disproven(blame, why)) => Failure::Disproven(blame, why),
        Ok(_) => Failure::Disproven(
            Blame::Log,
            format!(
                "{why}; the backup alone is good, so the change log of revisions {first} to {last} is at fault"
            ),
        ),
        Err(_) => Failure::Disproven(Blame::Log, why),
    })
}

/// Returns `usual` unless only `fallback` can read the backup. If neither can, the restore says what to set.
async fn choose_etcd<'a>(
    usual: &'a Path,
    fallback: Option<&'a Path>,
    manifest: &Manifest,
) -> Result<&'a Path, Failure> {
    let Some(fallback) = fallback else { return Ok(usual) };
    let reads = |version: &str| compatibility::check(version, &manifest.source).is_ok();
    if program::etcd_version(usual).await.as_deref().is_none_or(reads) {
        return Ok(usual);
    }
    let version = program::etcd_version(fallback).await.ok_or_else(|| {
        let shown = fallback.display();
        Failure::Usage(format!("{shown} prints no etcd version; check --fallback-etcd"))
    })?;
    Ok(if reads(&version) { fallback } else { usual })
}

/// Chooses the backup. The plan is inexact if the log has a gap, or ends before the revision `stored`.
async fn plan(
    config: &Config,
    has_moment: bool,
    stored: Option<u64>,
) -> Result<RestorePlan, Failure> {
    let (reader, mut pauses) = (source::open(config).await?, PAUSES_FOR_GAP.into_iter());
    if let Some(id) = config.target.backup.filter(|_| !has_moment)
        && let Some(why) = reader.ambiguity_of_backup(id).await.map_err(RestoreError::from)?
    {
        return Err(Failure::Usage(why));
    }
    loop {
        let mut plan = reader.plan(config.target).await.map_err(RestoreError::from)?;
        // `run` would refuse this data. The operator, which reads from a sidecar, makes its own choice.
        if let Some(objection) =
            reader.objection(&plan).filter(|_| matches!(config.from, From::Store { .. }))
        {
            return Err(Failure::Undecided(objection));
        }
        if let Some(stored) = stored.filter(|stored| plan.revision < *stored) {
            let end = plan.revision;
            let why = format!(
                "the change log ends at revision {end}, but the sidecar has stored revision {stored}"
            );
            plan.inexact.get_or_insert(why);
        }
        let may_close = plan.inexact.is_some() && !matches!(config.from, From::File(_));
        match pauses.next().filter(|_| may_close) {
            Some(pause) => tokio::time::sleep(pause).await,
            None => return Ok(plan),
        }
    }
}

fn config(args: &DrillArgs, data_dir: &Path, peer_url: &str) -> Result<Config, RestoreError> {
    let (name, urls) = (Some(server::MEMBER.to_owned()), Some(peer_url.to_owned()));
    let initial_cluster = Some(format!("{}={peer_url}", server::MEMBER));
    let member = MemberArgs {
        name,
        initial_advertise_peer_urls: urls,
        initial_cluster,
        ..MemberArgs::default()
    };
    Config::of_drill(&args.common, args.at, data_dir, &member)
}

struct Trial<'a> {
    args: &'a DrillArgs,
    etcd: &'a Path,
    live: Option<&'a Live>,
    plan: &'a RestorePlan,
}

impl Trial<'_> {
    async fn run(&self, with_log: bool, report: &mut DrillReport) -> Result<String, Failure> {
        let within = self.args.work_dir.clone().unwrap_or_else(std::env::temp_dir);
        let folder = ScratchFolder::new(&within, "etcd-drill-")
            .map_err(Failure::undecided("cannot create a temporary folder; check --work-dir"))?;
        let ports = Ports::reserve().map_err(Failure::undecided("cannot reserve two ports"))?;
        let mut config = config(self.args, &folder.path().join("data"), &ports.peer_url)?;
        config.etcd = Some(self.etcd.to_owned());
        let start = Instant::now();
        let (revision, first, waits) =
            Box::pin(self.restore(&mut config, with_log, report)).await?;
        let server = Server::start(self.etcd, folder.path(), &config.data_dir, ports);
        let mut server = server.map_err(Failure::undecided("cannot start etcd"))?;
        let checking = async {
            let client = server.write().await?;
            let seconds = (start.elapsed().as_secs_f64() * 1e3).round() / 1e3;
            report.seconds = Some(seconds);
            let status = client
                .status()
                .await
                .map_err(Failure::undecided("cannot read the restored etcd"))?;
            let written = format!("etcd {} accepted a write after {seconds:.1} s", status.version);
            print(&written);
            // etcd 3.4 has no call that says whether authentication is on.
            if !is_3_4(&status.version) {
                check_authentication(&client, &self.plan.manifest).await?;
            }
            let compared = Box::pin(self.compare(&client, revision, first, report)).await?;
            print(&compared);
            let is_slow = self.args.rto.is_some_and(|rto| seconds > rto.as_secs_f64());
            let why = is_slow.then(|| format!("the restore {waits}"));
            let full = (status.db_size > config.quota.max_size()).then(|| FULL.to_owned());
            if let Some(full) = &full {
                output::warn(full);
            }
            Ok([written, compared]
                .into_iter()
                .chain(why)
                .chain(full)
                .collect::<Vec<_>>()
                .join("; "))
        };
        let checked = Box::pin(checking).await;
        // An exit explains the error of a call.
        let checked = if checked.is_ok() { checked } else { server.check_running().and(checked) };
        server.stop().await;
        checked
    }

    /// Returns the last restored revision, the revision that the restored etcd has for it, and where the time went.
    async fn restore(
        &self,
        config: &mut Config,
        with_log: bool,
        report: &mut DrillReport,
    ) -> Result<(u64, u64, Waits), Failure> {
        let id = self.plan.manifest.id;
        config.follow(self.plan, with_log);
        let (mut restored, start) = (restore::Report::after(&self.plan.warnings), Instant::now());
        output::set_quiet(true);
        let ended = Box::pin(restore::restore(config, &mut restored)).await;
        output::set_quiet(false);
        let (waits, restored) = (restored.waits.of_total(start.elapsed()), restored.known());
        report.revision = restored.revision;
        if let Err(RestoreError::Incompatible(why)) = &ended
            && let Some(setting) = &self.args.version_setting
        {
            let version = &self.plan.manifest.source.etcd_version;
            return Err(Failure::Undecided(format!("{why}; set {setting} to {version}")));
        }
        ended?;
        if let Some(why) = &restored.log_refused {
            return Err(Failure::Disproven(Blame::Log, why.clone()));
        }
        let revision = restored.revision.unwrap_or_default();
        let log = if revision > id.revision() { " and its change log" } else { "" };
        print(format_args!("restored backup {id}{log} up to revision {revision}"));
        Ok((revision, restored.bumped_revision.unwrap_or(revision), waits))
    }

    async fn compare(
        &self,
        client: &MemberClient,
        revision: u64,
        first: u64,
        report: &mut DrillReport,
    ) -> Result<String, Failure> {
        let Some(live) = self.live else {
            let keys = Box::pin(Restored::new(client, first).count()).await?;
            report.keys = Some(keys);
            return Ok(if keys == 0 {
                format!("{}; it was not compared", self.describe_empty(revision))
            } else if keys == 1 {
                "1 key was restored but not compared; pass --endpoints to compare it".to_owned()
            } else {
                format!(
                    "{keys} keys were restored but not compared; pass --endpoints to compare them"
                )
            });
        };
        let Manifest { cluster, source, .. } = &self.plan.manifest;
        let cluster_id = String::from(cluster.etcd_cluster_id);
        let reference = Reference { live, revision, cluster_id, source: source.member_id.0 };
        let (compare::Counts { keys, compared }, is_independent) =
            Box::pin(reference.compare(client, first, report)).await?;
        (report.keys, report.compared) = (Some(keys), Some(compared));
        let matching =
            if keys == 0 { self.describe_empty(revision) } else { describe_match(keys, compared) };
        Ok(if is_independent { matching } else { format!("{matching}; {NO_WITNESS}") })
    }

    /// The time explains why the running etcd may have keys although nothing differs at this revision.
    fn describe_empty(&self, revision: u64) -> String {
        let logged = self.plan.time.filter(|_| revision == self.plan.revision);
        let time = logged.unwrap_or(self.plan.manifest.started);
        format!(
            "the restored data is empty, because etcd had no keys at revision {revision}, as of {time:.0}"
        )
    }
}

/// The result of a comparison without a difference. A key that etcd has changed and compacted cannot be compared.
fn describe_match(keys: u64, compared: u64) -> String {
    let matching = format!("{compared} of {compared} keys match the running etcd");
    let others = keys.saturating_sub(compared);
    if others == 0 {
        matching
    } else if compared == 0 {
        "no key could be compared, because clients have changed all of them since the backup"
            .to_owned()
    } else {
        format!(
            "no key differs: {matching}, not counting {others} that clients have changed since the backup"
        )
    }
}

/// Users and roles have no revision at which they could be compared.
async fn check_authentication(client: &MemberClient, manifest: &Manifest) -> Result<(), Failure> {
    let state =
        client.auth_state().await.map_err(Failure::undecided("cannot read the restored etcd"))?;
    if state.is_enabled == manifest.auth_enabled {
        return Ok(());
    }
    let [is, was] =
        [state.is_enabled, manifest.auth_enabled].map(|is_on| if is_on { "on" } else { "off" });
    Err(Failure::Disproven(
        Blame::Backup,
        format!("authentication is {is} in the restored etcd, but was {was}"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_that_a_busy_etcd_has_changed_do_not_read_as_differences() {
        assert_eq!(describe_match(2, 2), "2 of 2 keys match the running etcd");
        let busy = describe_match(165, 51);
        assert!(busy.starts_with("no key differs: 51 of 51 keys match"), "{busy}");
        assert!(busy.contains("not counting 114 "), "{busy}");
        assert!(describe_match(165, 0).starts_with("no key could be compared"));
    }
}
