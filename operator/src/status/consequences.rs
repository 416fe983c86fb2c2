//! Marks the problems that only follow from another, so that a user sees each cause once. Pure.

use api::names::condition::{AUTH_READY, BACKUP_HEALTHY, LATER_DATA, TLS_READY};
use api::names::reason::{Need, Rank, Reason as R};
use api::resources::status::ClusterStatus;
use planner::{Archive, Phase};

use crate::error::Error;
use crate::sidecar::state::DesiredBackup;
use crate::status::situation::Situation;

/// These say why the operator's work does not go on.
const OBSTACLES: [R; 12] = [
    R::NoSpace,
    R::Corrupt,
    R::FailedCreate,
    R::MemberKept,
    R::UpgradeStopped,
    R::SecretMissing,
    R::VolumePending,
    R::ForeignData,
    R::RestoreStoreFails,
    R::RestoreDiskFails,
    R::RestoreVersionUnfit,
    R::RestoreFails,
];

/// A cause takes over the rank and the need of the work that it holds up.
pub fn mark(status: &mut ClusterStatus, situation: &Situation<'_>) {
    let all = &status.problems.clone();
    let has = |reasons: &[R]| all.iter().any(|it| reasons.contains(&it.reason));
    let has_any = |conditions: &[&str]| {
        all.iter()
            .any(|it| conditions.contains(&it.condition()) && it.reason != R::CertificateEnding)
    };
    let is_down = !status.serves() && !has(&[R::NoSpace]);
    let current = situation.current;
    let is_new = !current.observed.has_served();
    // In this phase, the plan's message is that of the blocking problem.
    let blocker = (situation.answers.blocked())
        .filter(|it| situation.plan.phase == Phase::Failed && situation.plan.message == it.message);
    let awaits_sidecar = has_any(&[BACKUP_HEALTHY]) && awaits_blocked_sidecar(situation);
    for problem in &mut status.problems {
        let is_work = matches!(
            problem.reason,
            R::Creating | R::Scaling | R::Upgrading | R::Healing | R::Restoring | R::QuorumLost
        );
        problem.follows |= match problem.reason {
            R::QuorumLost if problem.need == Need::User => has(&[R::NoUsableBackup]),
            _ if is_work => has(&OBSTACLES) || awaits_sidecar,
            R::NoQuorum => has(&[R::Corrupt]),
            R::Waiting => blocker.is_some_and(|it| it.message == problem.message),
            R::LoginMissing => has_any(&[TLS_READY, AUTH_READY]),
            R::MemberUnhealthy | R::MemberMissing => {
                has(&OBSTACLES) || has(&[R::Creating, R::Scaling, R::Upgrading, R::Healing])
            }
            R::KubernetesRefused => has(&[R::FailedCreate, R::ServiceMissing]),
            R::CertificateMissing
            | R::SecretUnusable
            | R::TokenKeyUnusable
            | R::KeyMissing
            | R::Missing => has(&[R::SecretMissing]),
            R::ServiceMissing | R::EtcdUnreachable | R::NoFitMember | R::LogBehind => is_down,
            R::BackupNoSpace | R::BackupCorrupt => has(&[R::NoSpace, R::Corrupt]),
            R::BackupLoginRefused => has(&[R::AuthRequired]),
            R::BackupsDisappeared => has(&[R::BackupsLost]),
            R::DrillOverdue => is_down || has_any(&[BACKUP_HEALTHY]),
            R::NotCompared => has_any(&[BACKUP_HEALTHY]),
            R::NoHealthyBackup => has_any(&[BACKUP_HEALTHY, LATER_DATA]) || has(&[R::DrillFailed]),
            _ => false,
        };
        if awaits_sidecar && problem.condition() == BACKUP_HEALTHY {
            problem.need = problem.need.min(Need::Arrival);
        } else if !is_new && blocker.is_some_and(|it| it.reason == problem.reason) {
            problem.need = Need::User;
        }
    }
    let hidden = status.problems.iter().any(|it| it.follows && it.stops_etcd());
    for cause in status.problems.iter_mut().filter(|it| hidden && !it.follows && it.holds_up()) {
        cause.rank = Rank::Outage;
    }
}

/// Whether the members wait for a sidecar that cannot start. The planner knows only that it does not answer.
fn awaits_blocked_sidecar(situation: &Situation<'_>) -> bool {
    let (observed, backups) = (&situation.current.observed, situation.backups);
    let is_needed = matches!(situation.plan.phase, Phase::QuorumLost | Phase::Recovering)
        || observed.record.order_id().is_some();
    let is_blocked = matches!(backups.wanted, DesiredBackup::Invalid(_))
        || backups.lasting_error().is_some_and(|it| !matches!(it, Error::Sidecar { .. }))
        || backups.refusal.is_some()
        || backups.stranded.is_some();
    is_needed && is_blocked && matches!(observed.archive, Archive::Unknown(_))
}
