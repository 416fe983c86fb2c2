//! `status`: the state of a cluster on one screen. It needs only the right to read the Cluster.

mod deletion;
mod external;
mod freshness;
mod outlook;
mod placement;
mod rebuild;
#[cfg(test)]
mod tests;
mod text;

use anyhow::Result;
use api::cluster::Cluster;
use api::condition::{self, reason};
use api::current::{ClusterStatus, DroppedChanges, LostChanges};
use api::v1beta1::{BackupServiceStatus, Health, MemberStatus, Phase};
use console::style;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;

use self::deletion::Protection;
use self::freshness::overdue;
use self::placement::Placement;
use crate::args::{Format, StatusArgs};
use crate::kubernetes::Kubernetes;
use crate::output::{self, plain, span};
use crate::sidecar::Exited;
use crate::target::Target;

/// Conditions that report a problem when they are True.
const BAD_IF_TRUE: [&str; 9] = [
    condition::UNRECOVERABLE,
    condition::DEGRADED,
    condition::STALLED,
    condition::UNSUPPORTED_VERSION,
    condition::UNSUPPORTED_FIELD,
    condition::IGNORED_FIELD,
    condition::STARTED_EMPTY,
    condition::LATER_DATA,
    condition::MEMBERS_TOGETHER,
];
/// While these are Unknown, nobody can say that the data is safe.
const BAD_IF_UNKNOWN: [&str; 2] = [condition::BACKUP_HEALTHY, condition::LATER_DATA];
const BAD_IF_FALSE: [&str; 6] = [
    condition::AVAILABLE,
    condition::BACKUP_HEALTHY,
    condition::RESTORE_PROVEN,
    condition::TLS_READY,
    condition::AUTH_READY,
    condition::STORAGE_READY,
];

pub(crate) async fn run(kubernetes: &Kubernetes, args: &StatusArgs) -> Result<()> {
    let needs_attention = match Box::pin(Target::find(kubernetes, &args.cluster)).await? {
        Target::Cluster(mut cluster) => {
            cluster.metadata.managed_fields = None;
            let now = output::now();
            let placement = Box::pin(Placement::read(kubernetes, &cluster)).await;
            let protection = Box::pin(Protection::read(kubernetes, &cluster)).await;
            print(&cluster, &placement, &protection, args.output, now)?;
            !attention(&cluster, &protection, now).is_empty()
        }
        Target::External(installation) => {
            Box::pin(external::run(kubernetes, &installation, args.output)).await?
        }
    };
    if args.strict && needs_attention { Err(Exited(1).into()) } else { Ok(()) }
}

fn print(
    cluster: &Cluster,
    placement: &Placement,
    protection: &Protection,
    format: Option<Format>,
    now: Timestamp,
) -> Result<()> {
    let Some(format) = format else {
        return output::line(&screen(cluster, placement, protection, now));
    };
    let mut object = serde_json::to_value(cluster)?;
    if let Some(fields) = object.as_object_mut() {
        fields.insert("attention".into(), attention(cluster, protection, now).into());
        fields.insert("deletionProtection".into(), protection.name().into());
        let answers = outlook::answers(cluster, placement, now);
        fields.insert("ifYouLose".into(), serde_json::to_value(answers)?);
        let command = rebuild::command(cluster, placement);
        fields.extend(command.map(|command| ("rebuild".into(), command.into())));
    }
    output::object(format, &object)
}

fn screen(
    cluster: &Cluster,
    placement: &Placement,
    protection: &Protection,
    now: Timestamp,
) -> String {
    let status = cluster.status.clone().unwrap_or_default();
    let phase = style(status.phase.map_or("Unknown", Phase::as_str)).bold();
    let phase = if status.phase == Some(Phase::Running) { phase.green() } else { phase.yellow() };
    let text = |it: &Option<String>| plain(it.as_deref().unwrap_or("unknown"));
    let mut lines = vec![
        format!(
            "{}/{}: {phase}, {} ready, etcd {}",
            cluster.namespace().unwrap_or_default(),
            cluster.name_any(),
            text(&status.ready),
            text(&status.current_version)
        ),
        plain(status.message.as_deref().unwrap_or("the operator has not reported yet")),
        String::new(),
    ];
    if !status.member_statuses.is_empty() {
        lines.extend(table(&status.member_statuses));
        lines.push(String::new());
    }
    let mut facts = facts(cluster, &status, now);
    facts.extend(rebuild::facts(cluster, placement));
    facts.extend(protection.fact());
    lines.extend(text::facts(&facts));
    lines.extend(text::facts(&outlook::table(&outlook::answers(cluster, placement, now))));
    lines.extend(text::verdict(&attention(cluster, protection, now)));
    lines.join("\n")
}

fn table(members: &[MemberStatus]) -> Vec<String> {
    let row = |it: &MemberStatus| {
        let size = |bytes: Option<i64>| bytes.map(output::bytes).unwrap_or_default();
        let (role, health) = (format!("{:?}", it.role), format!("{:?}", it.health));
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

fn facts(cluster: &Cluster, status: &ClusterStatus, now: Timestamp) -> Vec<text::Fact> {
    let Some(policy) = &cluster.spec.backup else { return vec![("Backups", "none".into())] };
    let service = status.backup_service_status.clone().unwrap_or_default();
    let restorable = match policy.change_log {
        _ if status.conditions.iter().any(|it| text::refutes_range(&it.reason)) => {
            text::NOT_PROVEN.into()
        }
        Some(_) => restorable(&service, end_of_log(status), now),
        None => "only the backups; set spec.backup.changeLog".into(),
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

/// A recovery that has lost changes needs attention for a day.
fn within_a_day(time: Option<&Time>, now: Timestamp) -> Option<Timestamp> {
    time.map(|time| time.0).filter(|time| now.duration_since(*time).as_hours() < 24)
}

fn lost_changes(lost: &LostChanges, now: Timestamp) -> Option<String> {
    let time = within_a_day(lost.time.as_ref(), now)?;
    Some(format!(
        "the recovery at {time} lost the changes after revision {}, up to at least {}; check what your applications \
         have lost",
        lost.restored, lost.seen
    ))
}

fn dropped_changes(dropped: &DroppedChanges, now: Timestamp) -> Option<String> {
    let time = within_a_day(dropped.time.as_ref(), now)?;
    let stored = dropped
        .stored
        .map(|it| format!(", and at least revision {it} was stored"))
        .unwrap_or_default();
    Some(format!(
        "the recovery at {time} dropped stored changes: it ended at revision {}{stored}; check what your applications \
         have lost",
        dropped.restored
    ))
}

/// What the user should look at, each problem once.
fn attention(cluster: &Cluster, protection: &Protection, now: Timestamp) -> Vec<String> {
    let status = cluster.status.clone().unwrap_or_default();
    let mut all = Vec::new();
    if status.observed_generation != cluster.metadata.generation {
        all.push(
            "the operator has not seen the last change of the spec; check that it is running"
                .to_owned(),
        );
    }
    if cluster.spec.paused {
        all.push("spec.paused is true, so no member is replaced".to_owned());
    }
    let records = status.records();
    all.extend(records.dropped_changes.as_ref().and_then(|it| dropped_changes(it, now)));
    all.extend(records.lost_changes.as_ref().and_then(|it| lost_changes(it, now)));
    let mut said: Vec<&str> = Vec::new();
    for it in &status.conditions {
        let is_bad = match it.status.as_str() {
            "True" => {
                BAD_IF_TRUE.contains(&it.type_.as_str())
                    || it.reason == reason::CERTIFICATE_ENDING
                    || it.type_ == condition::BACKUP_HEALTHY && records.backups_lost.is_some()
            }
            "False" => BAD_IF_FALSE.contains(&it.type_.as_str()) && it.reason != reason::HIBERNATED,
            _ => BAD_IF_UNKNOWN.contains(&it.type_.as_str()),
        };
        if is_bad && !said.contains(&it.message.as_str()) {
            said.push(&it.message);
            all.push(format!("{} is {} ({}): {}", it.type_, it.status, it.reason, it.message));
        }
    }
    let ailing = status
        .member_statuses
        .iter()
        .filter(|it| it.health != Health::Healthy && !cluster.spec.hibernated);
    all.extend(ailing.map(|it| {
        format!("{}: {}", it.name, it.message.as_deref().unwrap_or("it is not healthy"))
    }));
    if cluster.spec.backup.is_none() {
        all.push("there are no backups; set spec.backup".to_owned());
    } else if status.conditions.iter().all(|it| it.type_ != condition::BACKUP_HEALTHY) {
        all.push("the operator has not reported on the backups yet".to_owned());
    }
    if let Some(late) = overdue(&status, now) {
        all.push(format!(
            "the next backup was due {} ago; check that the operator is running",
            span(late)
        ));
    }
    all.extend(protection.problem());
    all
}
