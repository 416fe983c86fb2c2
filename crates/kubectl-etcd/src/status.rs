//! `status`: the state of a cluster on one screen.

mod deletion;
mod evidence;
mod external;
mod outlook;
mod overview;
mod placement;
mod rebuild;
mod screen;
#[cfg(test)]
mod tests;
mod text;
mod verdict;

use anyhow::Result;
use api::names::condition::BACKUP_HEALTHY;
use api::names::labels::REHEARSAL;
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::{BackupServiceStatus, ClusterStatus, Health, MemberStatus, Phase};
use console::style;
use jiff::Timestamp;
use kube::ResourceExt;

use self::deletion::Protection;
use self::placement::Zones;
use crate::args::StatusArgs;
use crate::kubernetes::Kubernetes;
use crate::output::{self, plain, span};
use crate::sidecar::Exited;
use crate::target::Target;

pub(crate) async fn run(kubernetes: &Kubernetes, args: &StatusArgs) -> Result<()> {
    let needs_attention = match &args.cluster {
        None => Box::pin(overview::run(kubernetes, args)).await?,
        Some(name) => match Box::pin(Target::find(kubernetes, name)).await? {
            Target::Cluster(cluster) => Box::pin(of_cluster(kubernetes, cluster, args)).await?,
            Target::External(it) => Box::pin(external::run(kubernetes, &it, args.output)).await?,
        },
    };
    if args.strict && needs_attention { Err(Exited(1).into()) } else { Ok(()) }
}

async fn of_cluster(
    kubernetes: &Kubernetes,
    mut cluster: Box<Cluster>,
    args: &StatusArgs,
) -> Result<bool> {
    let all = std::slice::from_ref(&*cluster);
    let (zones, protection, doubts) = tokio::join!(
        Box::pin(placement::zones(kubernetes, &cluster)),
        Box::pin(Protection::read(kubernetes, all)),
        Box::pin(evidence::doubts(kubernetes, all, kubernetes.api().await?)),
    );
    let status = verdict::complete(
        &cluster,
        doubts.into_iter().flatten().chain(protection.problem(&cluster)),
    );
    let (plugin, now) = (kubernetes.command(), output::now());
    let Some(format) = args.output else {
        output::line(&screen(&cluster, &status, &zones, &protection, &plugin, now))?;
        return Ok(status.problems.iter().any(api::resources::status::Problem::needs_attention));
    };
    let rebuild = rebuild::command(&cluster, &status);
    cluster.metadata.managed_fields = None;
    let (mut object, attention) =
        (serde_json::to_value(&cluster)?, verdict::of(&cluster, &status, &plugin).attention);
    if let Some(fields) = object.as_object_mut() {
        fields.insert("attention".into(), attention.as_slice().into());
        fields.insert("deletionProtection".into(), protection.name().into());
        fields.insert(
            "ifYouLose".into(),
            serde_json::to_value(outlook::answers(&cluster, &status, &zones, now))?,
        );
        fields.extend(rebuild.map(|command| ("rebuild".into(), command.into())));
    }
    output::object(format, &object).map(|()| !attention.is_empty())
}

/// `plugin` is the start of a command of this plugin.
fn screen(
    cluster: &Cluster,
    status: &ClusterStatus,
    zones: &Zones,
    protection: &Protection,
    plugin: &str,
    now: Timestamp,
) -> String {
    let (verdict, is_outdated) =
        (verdict::of(cluster, status, plugin), verdict::is_outdated(status));
    let phase = style(status.phase.map_or("Unknown", Phase::as_str)).bold();
    let is_green = status.phase == Some(Phase::Running) && verdict.attention.is_empty();
    let phase = if is_green { phase.green() } else { phase.yellow() };
    let text = |it: &Option<String>| plain(it.as_deref().unwrap_or("unknown"));
    let state = if is_outdated {
        style("unknown").bold().yellow().to_string()
    } else {
        format!("{phase}, {} ready", text(&status.ready))
    };
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let rehearsal = if cluster.labels().contains_key(REHEARSAL) { " (a rehearsal)" } else { "" };
    let title =
        format!("{namespace}/{name}{rehearsal}: {state}, etcd {}", text(&status.current_version));
    let is_hibernated = verdict::is_hibernated(cluster, status);
    let mut details = if is_outdated { Vec::new() } else { members(status, is_hibernated) };
    let mut facts = if status.served { facts(cluster, status, now) } else { source(status) };
    facts.extend(rebuild::facts(cluster, status));
    facts.extend(protection.fact());
    if !facts.is_empty() {
        details.extend(text::facts(&facts));
    }
    if status.served && rehearsal.is_empty() {
        let mut answers = outlook::answers(cluster, status, zones, now);
        answers.retain(|it| !is_hibernated || outlook::concerns_stopped_cluster(it));
        details.extend(text::facts(&outlook::table(&answers)));
    }
    verdict.screen(title, details)
}

/// The table of members, and why some are not healthy.
fn members(status: &ClusterStatus, is_hibernated: bool) -> Vec<String> {
    let rows = &status.member_statuses;
    let has_quorum = rows.iter().any(|it| it.health == Health::Healthy)
        && status.problem(Reason::NoQuorum).is_none();
    let cells = |it: &MemberStatus| {
        let is_stopped = is_hibernated && it.health != Health::Healthy;
        let health = match it.surviving_revision {
            _ if is_stopped => "Stopped".into(),
            Some(revision) => format!("Survivor at revision {revision}"),
            None => format!("{:?}", it.health),
        };
        let role = if has_quorum && !is_stopped { format!("{:?}", it.role) } else { "-".into() };
        let [size, in_use] = [it.db_size_bytes, it.db_size_in_use_bytes]
            .map(|bytes| bytes.map_or_default(output::bytes));
        [
            it.name.clone(),
            role,
            health,
            it.version.clone().unwrap_or_default(),
            size,
            in_use,
            it.node.clone().unwrap_or_default(),
        ]
    };
    let table = text::table(
        ["MEMBER", "ROLE", "HEALTH", "VERSION", "SIZE", "IN USE", "NODE"],
        rows.iter().map(cells),
    );
    let troubles = rows
        .iter()
        .filter(|_| !is_hibernated)
        .filter_map(|it| Some(plain(&format!("{}: {}", it.name, it.message.as_ref()?))));
    table.into_iter().chain(troubles).chain([String::new()]).filter(|_| !rows.is_empty()).collect()
}

/// The backup that a cluster will start from.
fn source(status: &ClusterStatus) -> Vec<text::Fact> {
    let chosen = status.restore.as_ref().and_then(|it| it.backup.as_ref()).map(|it| it.id.clone());
    let found = chosen.or_else(|| status.records().start?.found_backup);
    found.map(|id| ("Found", format!("backup {id}"))).into_iter().collect()
}

fn facts(cluster: &Cluster, status: &ClusterStatus, now: Timestamp) -> Vec<text::Fact> {
    let Some(policy) = &cluster.spec.backup else { return vec![("Backups", "none".into())] };
    let service = status.backup_service_status.clone().unwrap_or_default();
    let restorable = match policy.change_log() {
        _ if service.recent_backup.is_none() => "nothing".into(),
        _ if status.problems.iter().any(|it| text::refutes_range(it.reason.name())) => {
            text::NOT_PROVEN.into()
        }
        Some(_) if service.change_log.is_none() => {
            "only the backups; the change log is paused or has not started".into()
        }
        Some(_) => restorable(&service, end_of_log(status), now),
        None => "only the backups; spec.backup.changeLog.enabled is false".into(),
    };
    let mut facts = vec![("Backups", backups(&service, now)), ("Restorable", restorable)];
    if policy.suspend {
        facts.push((
            "Suspended",
            "no scheduled backups are taken while spec.backup.suspend is true".into(),
        ));
    }
    facts.extend(service.copy.as_ref().map(|copy| {
        let backups = usize::try_from(copy.backups).unwrap_or_default();
        let behind_since = copy.behind_since.as_ref().map(|since| since.0);
        ("Copy", text::copy(backups, behind_since, now))
    }));
    facts.extend(status.drills.iter().map(|row| ("Last drill", text::drill(row, now))));
    if status.drills.is_empty() {
        facts.push((
            "Last drill",
            if policy.drill.is_some() { "none yet" } else { "none; set spec.backup.drill" }.into(),
        ));
    }
    facts.extend(status.last_restore.as_ref().map(|last| {
        let message = last.message.as_deref().unwrap_or_default();
        ("Last restore", format!("{} ago: {message}", span(now.duration_since(last.time.0))))
    }));
    facts
}

fn backups(service: &BackupServiceStatus, now: Timestamp) -> String {
    let Some(recent) = &service.recent_backup else { return "none yet".into() };
    let next = match &service.next {
        _ if service.suspended => "; the schedule is suspended".to_owned(),
        Some(next) if next.0 > now => format!("; the next in {}", span(next.0.duration_since(now))),
        _ => String::new(),
    };
    let size = match service.backup_size {
        size if size < 0.1 => "under 0.1".to_owned(),
        size => format!("{size:.1}"),
    };
    format!(
        "{} stored ({} MB); the newest {} at revision {}{next}",
        service.backups,
        size,
        text::age(&recent.creation_time, now),
        recent.revision
    )
}

/// Where a log ends that has reported no problem.
fn end_of_log(status: &ClusterStatus) -> &'static str {
    match status.problem_of(BACKUP_HEALTHY).map(|it| it.reason) {
        _ if verdict::is_outdated(status) => "an unknown time",
        Some(Reason::SidecarUnreachable) => "when the sidecar stopped answering",
        Some(_) => "an unknown time",
        None => "now",
    }
}

fn restorable(service: &BackupServiceStatus, end: &str, now: Timestamp) -> String {
    let log = service.change_log.as_ref();
    let Some((log, since)) = log.and_then(|log| Some((log, log.since.as_ref()?))) else {
        return text::LOG_NOT_STARTED.into();
    };
    let until = log.until.as_ref().map_or_else(|| end.into(), |until| until.0.to_string());
    text::range(since.0, &until, log.holes.iter().map(|hole| (hole.from.0, hole.to.0)), now)
}
