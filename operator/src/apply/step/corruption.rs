//! What steps do about corrupt members, and about the alarms and warnings that come back with a backup.

use std::sync::Arc;

use api::sidecar_protocol::corruption::{NamedMember, SuspectBackup};
use etcd::{Alarm, AlarmKind, FREEZE, MemberId};
use planner::etcdctl_command;
use planner::names::ClusterName;

use crate::apply::corrupt_members;
use crate::apply::step::StepRunner;
use crate::error::Error;
use crate::observe::backups::suspects;
use crate::observe::members::databases::database;
use crate::observe::pods::restore::warning_about;
use crate::record::corrupt_members::{CorruptMember, read};

/// For users who remember that etcd refused writes when the backup was taken.
const WAS_FULL: &str =
    "the source etcd was full; its NOSPACE alarm was restored with the data and has been cleared";
const IS_FULL: &str = "the source etcd was full (alarm NOSPACE), and so is the restored one: raise \
                       spec.etcd.quotaBackendBytes, or delete keys";
const MAY_BE_CORRUPT: &str = "the data has a CORRUPT alarm and may be wrong, so etcd serves no clients: restore other data, \
                          or accept this with";
/// etcd's own form for data that may be wrong on any member. The planner never clears it.
const OF_UNKNOWN_MEMBER: Alarm = Alarm { member_id: MemberId(0), kind: AlarmKind::Corrupt };

impl StepRunner<'_> {
    /// Remembers a corrupt member. etcd serves nobody until the step is taken, so a refusal does not hold it up.
    pub(crate) async fn note_corrupt(&mut self, member: NamedMember) -> Result<(), Error> {
        match corrupt_members::note(self.client, &self.object, &[member]).await {
            Ok(Some(changed)) => self.object = Arc::new(changed),
            Ok(None) => {}
            Err(conflict @ Error::Conflict { .. }) => return Err(conflict),
            Err(error) => {
                let name = &self.cluster.name.name;
                tracing::warn!(name, error = error.message(), "a corrupt member was not recorded");
            }
        }
        Ok(())
    }

    /// Deals with the alarms that restore-init has left in the data, and corrects its `warnings` about them.
    ///
    /// etcd raises NOSPACE again if it applies, so that is cleared. Nothing would raise CORRUPT again, so that stays.
    pub async fn settle_restored_alarms(
        &self,
        number: u32,
        warnings: &mut Vec<String>,
    ) -> Result<(), Error> {
        let what = "handling alarms that came back with the data";
        let failed = Error::etcd(what);
        // The planner finishes a restore only with a member list.
        let Some((_, etcd)) = &self.current.etcd.list else { return Ok(()) };
        let answer = self.current.etcd.answers.get(&number);
        let status = answer.and_then(|answer| answer.status.as_ref().ok());
        let pod = self.current.pods.get(&number).map(AsRef::as_ref);
        let has_room = status.is_none_or(|status| database(pod, status).has_room());
        let alarms = etcd.alarms().await.map_err(failed)?;
        for &alarm in &alarms {
            let is_own = status.is_some_and(|it| it.member_id == alarm.member_id);
            let is_over = alarm.kind == AlarmKind::NoSpace && has_room;
            if alarm == OF_UNKNOWN_MEMBER || is_own && !is_over {
                continue;
            }
            // It names a member of the old cluster, and would be cleared as that of a removed member.
            if is_real_corruption(alarm) {
                etcd.raise(OF_UNKNOWN_MEMBER).await.map_err(failed)?;
            }
            etcd.disarm(alarm).await.map_err(failed)?;
        }
        correct(&self.current.name, warnings, &alarms, has_room, |alarm| {
            warning_about(pod?, alarm)
        });
        Ok(())
    }

    /// Says so if the restored backup was taken from a corrupt member, or if newer ones were skipped for that reason.
    pub async fn corruption_warnings(&self) -> Vec<String> {
        let restore = self.current.cluster.status.as_ref().and_then(|it| it.restore.as_ref());
        let (Some(backup), Some(sidecar)) =
            (restore.and_then(|it| it.backup.as_ref()), &self.sidecar)
        else {
            return Vec::new();
        };
        match suspects::ask(self.current, sidecar).await {
            Ok(suspects) => {
                warnings_about_suspects(&backup.id, &suspects, &read(&self.current.cluster))
            }
            Err(error) => {
                vec![format!(
                    "it is not known whether the backup was taken from a corrupt member: {error}"
                )]
            }
        }
    }
}

fn is_real_corruption(alarm: Alarm) -> bool {
    alarm.kind == AlarmKind::Corrupt && alarm != FREEZE
}

/// restore-init advises users who run etcd themselves.
fn correct(
    cluster: &ClusterName,
    warnings: &mut Vec<String>,
    alarms: &[Alarm],
    has_room: bool,
    about: impl Fn(&str) -> Option<String>,
) {
    if alarms.iter().any(|alarm| alarm.kind == AlarmKind::NoSpace) {
        warnings.retain(|warning| Some(warning) != about("NOSPACE").as_ref());
        warnings.push(if has_room { WAS_FULL } else { IS_FULL }.to_owned());
    }
    if alarms.iter().copied().any(is_real_corruption) {
        warnings.retain(|warning| Some(warning) != about("CORRUPT").as_ref());
        warnings.push(format!("{MAY_BE_CORRUPT} {}", etcdctl_command(cluster, "alarm disarm")));
    }
}

fn warnings_about_suspects(
    restored: &str,
    suspects: &[SuspectBackup],
    corrupt: &[CorruptMember],
) -> Vec<String> {
    let name = |suspect: &SuspectBackup| {
        let known = corrupt.iter().find(|one| one.member.id == suspect.member);
        known.map_or(&suspect.member, |one| &one.member.name).clone()
    };
    let mut warnings = Vec::new();
    if let Some(newest) = suspects.iter().find(|one| one.is_skipped && one.id.as_str() > restored) {
        warnings.push(format!(
            "newer backups up to {} were skipped, because they were taken from the corrupt member {}",
            newest.id,
            name(newest)
        ));
    }
    if let Some(used) = suspects.iter().find(|one| one.id == restored) {
        let state = if used.is_proven {
            "but it has passed a drill"
        } else {
            "and no drill has checked it, so some values may be wrong"
        };
        warnings.push(format!(
            "the restored backup was taken from {}, which was later found corrupt, {state}",
            name(used)
        ));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::k8s::containers::RESTORE_CONTAINER;

    #[test]
    fn the_remarks_about_alarms_say_what_the_operator_has_done() {
        let corrected = |alarm: Alarm, has_room| {
            let mut warnings = vec!["no room".to_owned()];
            let report = serde_json::json!({"remarks": warnings, "alarmRemarks": {"NOSPACE": 0}})
                .to_string();
            let container = serde_json::json!({"name": RESTORE_CONTAINER, "state": {"terminated": {"message": report}}});
            let pod = serde_json::json!({"status": {"initContainerStatuses": [container]}});
            let pod = serde_json::from_value(pod).unwrap();
            let cluster = ClusterName { namespace: "shop".into(), name: "kv".into() };
            correct(&cluster, &mut warnings, &[alarm], has_room, |alarm| {
                warning_about(&pod, alarm)
            });
            warnings
        };
        let full = Alarm { member_id: MemberId(7), kind: AlarmKind::NoSpace };
        assert_eq!(corrected(full, true), [WAS_FULL]);
        assert_eq!(corrected(full, false), [IS_FULL]);
        let corrupt = format!("{MAY_BE_CORRUPT} `kubectl etcd ctl kv -n shop -- alarm disarm`");
        assert_eq!(corrected(Alarm { kind: AlarmKind::Corrupt, ..full }, true)[1], corrupt);
        assert_eq!(corrected(FREEZE, true).len(), 1);
    }

    #[test]
    fn a_restore_names_the_corrupt_member_behind_its_backup() {
        let suspect = |id: &str, is_skipped| SuspectBackup {
            id: id.into(),
            member: "a".into(),
            is_skipped,
            ..SuspectBackup::default()
        };
        let suspects = [suspect("3", true), suspect("2", false)];
        let corrupt = [CorruptMember { member: NamedMember::new(10, "kv-0001"), backed_up: false }];
        let said = warnings_about_suspects("2", &suspects, &corrupt).join("; ");
        for words in ["up to 3 were skipped", "taken from kv-0001", "may be wrong"] {
            assert!(said.contains(words), "{said}");
        }
        assert!(warnings_about_suspects("4", &suspects, &corrupt).is_empty());
    }
}
