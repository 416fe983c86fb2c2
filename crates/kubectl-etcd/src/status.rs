//! `status`: the state of a cluster on one screen. It needs only the right to read the Cluster.

mod causes;
mod conditions;
mod deletion;
mod external;
mod findings;
mod freshness;
mod outlook;
mod placement;
mod rebuild;
mod state;
mod stuck_pods;
#[cfg(test)]
mod tests;
mod text;
mod verdict;

use anyhow::Result;
use api::names::condition::{AVAILABLE, reason};
use api::resources::Cluster;
use api::resources::status::{BackupServiceStatus, ClusterStatus, Health, MemberStatus, Phase};
use console::style;
use jiff::Timestamp;
use kube::ResourceExt;

use self::deletion::Protection;
use self::placement::Placement;
use self::state::State;
use crate::args::{Format, StatusArgs};
use crate::kubernetes::Kubernetes;
use crate::output::{self, plain, span};
use crate::sidecar::Exited;
use crate::target::Target;

pub(crate) async fn run(kubernetes: &Kubernetes, args: &StatusArgs) -> Result<()> {
    let has_entries = match Box::pin(Target::find(kubernetes, &args.cluster)).await? {
        Target::Cluster(mut cluster) => {
            cluster.metadata.managed_fields = None;
            let placement = Box::pin(Placement::read(kubernetes, &cluster)).await;
            let protection = Box::pin(Protection::read(kubernetes, &cluster)).await;
            let mut state = State::of(&cluster, output::now());
            if state.work().is_some() {
                state.stuck_pods =
                    Box::pin(stuck_pods::read(kubernetes, &cluster, state.now)).await;
            }
            match args.output {
                Some(format) => print(&state, &placement, &protection, format)?,
                None => {
                    output::line(&screen(&state, &placement, &protection, &kubernetes.command()))?;
                }
            }
            !causes::findings(&state, &protection).attention.is_empty()
        }
        Target::External(installation) => {
            Box::pin(external::run(kubernetes, &installation, args.output)).await?
        }
    };
    if args.strict && has_entries { Err(Exited(1).into()) } else { Ok(()) }
}

fn print(
    state: &State<'_>,
    placement: &Placement,
    protection: &Protection,
    format: Format,
) -> Result<()> {
    let mut object = serde_json::to_value(state.cluster)?;
    if let Some(fields) = object.as_object_mut() {
        fields.insert("attention".into(), causes::findings(state, protection).attention.into());
        fields.insert("deletionProtection".into(), protection.name().into());
        let answers = outlook::answers(state.cluster, placement, state.now);
        fields.insert("ifYouLose".into(), serde_json::to_value(answers)?);
        let command = rebuild::command(state.cluster, placement);
        fields.extend(command.map(|command| ("rebuild".into(), command.into())));
    }
    output::object(format, &object)
}

/// `plugin` is the start of a command of this plugin.
fn screen(
    state: &State<'_>,
    placement: &Placement,
    protection: &Protection,
    plugin: &str,
) -> String {
    let (cluster, status, now) = (state.cluster, &state.status, state.now);
    let findings = causes::findings(state, protection);
    let phase = style(status.phase.map_or("Unknown", Phase::as_str)).bold();
    let is_green = status.phase == Some(Phase::Running) && findings.attention.is_empty();
    let phase = if is_green { phase.green() } else { phase.yellow() };
    let text = |it: &Option<String>| plain(it.as_deref().unwrap_or("unknown"));
    let title = format!(
        "{}/{}: {phase}, {} ready, etcd {}",
        cluster.namespace().unwrap_or_default(),
        cluster.name_any(),
        text(&status.ready),
        text(&status.current_version)
    );
    let mut details = members(state);
    let mut facts = if state.has_started() { facts(cluster, status, now) } else { source(status) };
    facts.extend(rebuild::facts(cluster, placement));
    facts.extend(protection.fact());
    if !facts.is_empty() {
        details.extend(text::facts(&facts));
    }
    if state.has_started() {
        let mut answers = outlook::answers(cluster, placement, now);
        if state.is_hibernated() {
            answers.retain(outlook::concerns_stopped_cluster);
        }
        details.extend(text::facts(&outlook::table(&answers)));
    }
    state.verdict(plugin).screen(title, &findings, details)
}

/// The table of members. Without a quorum, each member may be down for a reason of its own.
fn members(state: &State<'_>) -> Vec<String> {
    if state.status.member_statuses.is_empty() {
        return Vec::new();
    }
    let mut lines = table(&state.status.member_statuses, state.is_hibernated());
    if state.reason(AVAILABLE) == reason::NO_QUORUM {
        lines.extend(causes::ailing(state).into_iter().map(|row| plain(&causes::describe(row))));
    }
    lines.push(String::new());
    lines
}

fn table(members: &[MemberStatus], is_hibernated: bool) -> Vec<String> {
    let row = |it: &MemberStatus| {
        let size = |bytes: Option<i64>| bytes.map_or_default(output::bytes);
        let (role, health) = if is_hibernated && it.health != Health::Healthy {
            ("-".to_owned(), "Stopped".to_owned())
        } else {
            (format!("{:?}", it.role), format!("{:?}", it.health))
        };
        let (version, node) =
            (it.version.clone().unwrap_or_default(), it.node.clone().unwrap_or_default());
        [
            it.name.clone(),
            role,
            health,
            version,
            size(it.db_size_bytes),
            size(it.db_size_in_use_bytes),
            node,
        ]
    };
    let head = ["MEMBER", "ROLE", "HEALTH", "VERSION", "SIZE", "IN USE", "NODE"].map(str::to_owned);
    let rows: Vec<_> = std::iter::once(head).chain(members.iter().map(row)).collect();
    let width = |column: usize| {
        rows.iter().filter_map(|row| row.get(column)).map(String::len).max().unwrap_or(0)
    };
    let line = |row: &[String; 7]| {
        let cells = row
            .iter()
            .enumerate()
            .map(|(column, cell)| format!("{:<1$}", plain(cell), width(column)));
        cells.collect::<Vec<_>>().join("   ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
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
        _ if status.conditions.iter().any(|it| text::refutes_range(&it.reason)) => {
            text::NOT_PROVEN.into()
        }
        Some(_) if service.change_log.is_none() && service.recent_backup.is_some() => {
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
        Some(next) => format!("; the next in {}", span(next.0.duration_since(now))),
        None => String::new(),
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
    let is_silent = status.conditions.iter().any(|it| it.reason == reason::SIDECAR_UNREACHABLE);
    if is_silent { "when the sidecar stopped answering" } else { "now" }
}

fn restorable(service: &BackupServiceStatus, end: &str, now: Timestamp) -> String {
    let log = service.change_log.as_ref();
    let Some((log, since)) = log.and_then(|log| Some((log, log.since.as_ref()?))) else {
        return text::LOG_NOT_STARTED.into();
    };
    let until = log.until.as_ref().map_or_else(|| end.into(), |until| until.0.to_string());
    text::range(since.0, &until, log.holes.iter().map(|hole| (hole.from.0, hole.to.0)), now)
}
