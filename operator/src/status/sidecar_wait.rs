//! Says what the user must do while the members wait for a backup sidecar that cannot start. Pure.

use planner::{Archive, Observed, Phase, Plan};

use crate::error::Error;
use crate::k8s::is_unacceptable;
use crate::sidecar::state::{BackupState, DesiredBackup};

/// This plan, whose message begins with that cause. The planner knows only that the sidecar does not answer.
#[must_use]
pub fn with_sidecar_cause(plan: Plan, observed: &Observed, backups: &BackupState) -> Plan {
    let is_needed = matches!(plan.phase, Phase::QuorumLost | Phase::Recovering)
        || observed.record.order_id().is_some();
    if !is_needed || !matches!(observed.archive, Archive::Unknown(_)) {
        return plan;
    }
    let cause = match (&backups.wanted, backups.lasting_error()) {
        (DesiredBackup::Invalid(why), _) => Some(why.clone()),
        (_, Some(error)) if needs_user(error) => Some(error.message()),
        _ => backups.refusal.clone().or_else(|| backups.stranded.clone()),
    };
    let Some(cause) = cause.filter(|cause| !plan.message.contains(cause)) else { return plan };
    Plan { message: format!("{cause}; {}", plan.message), ..plan }
}

fn needs_user(error: &Error) -> bool {
    matches!(
        error,
        Error::Missing { .. }
            | Error::Unusable { .. }
            | Error::KeyMissing { .. }
            | Error::Clash { .. }
    ) || is_unacceptable(error)
}

#[cfg(test)]
mod tests {
    use planner::Requeue;

    use super::*;
    use crate::sidecar::watch::SidecarReport;

    #[test]
    fn a_recovery_that_waits_for_the_sidecar_names_its_missing_secret() {
        let missing =
            || Error::Missing { kind: "Secret", name: "s3".into(), remedy: "create it".into() };
        assert_eq!(said(Phase::QuorumLost, missing()), "Secret s3 is missing; create it; waiting");
        assert_eq!(said(Phase::Healing, missing()), "waiting");
    }

    #[test]
    fn it_also_names_a_policy_that_refuses_the_new_sidecar() {
        let status = kube::core::Status::failure("denied the request", "Forbidden").with_code(403);
        let source = Box::new(kube::Error::Api(status.boxed()));
        let refused = Error::Kubernetes { what: "applying an object", is_creation: false, source };
        let message = said(Phase::QuorumLost, refused);
        assert!(
            message.contains("denied the request") && message.ends_with("; waiting"),
            "{message}"
        );
    }

    fn said(phase: Phase, error: Error) -> String {
        let backups = BackupState {
            wanted: DesiredBackup::Nothing,
            seen: SidecarReport::default(),
            error: Some(error),
            shortage: None,
            volume_lost: false,
            follows_spec: true,
            refusal: None,
            stranded: None,
            spread: jiff::SignedDuration::ZERO,
        };
        let observed =
            Observed { archive: Archive::Unknown("refused".into()), ..Observed::default() };
        let plan = Plan {
            phase,
            message: "waiting".into(),
            step: None,
            image_to_pull: None,
            prospects: Vec::new(),
            must_stay: [].into(),
            question: None,
            requeue: Requeue::Later,
        };
        with_sidecar_cause(plan, &observed, &backups).message
    }
}
