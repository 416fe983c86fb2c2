//! Collects the final report during the restore.

use std::collections::BTreeSet;
use std::time::Duration;

use api::init_protocol::restore_report::{
    EXIT_AGAIN, EXIT_REFUSED, EXIT_USAGE, Fault, RESTORED, RestoreReport,
};
use archive::formats::manifest::Manifest;
use archive_reader::{Code, RestorePlan, Warning};

use super::waits::{Waits, rounded};
use crate::data_dir::etcdutl::Bump;
use crate::data_dir::marker::AlarmRemarks;
use crate::output::{self, print};
use crate::problem::RestoreError;
use crate::progress;

/// The kubelet keeps 4096 bytes of a termination message.
const MAX_MESSAGE: usize = 2048;
/// The bytes of warnings that become remarks, which that message has twice.
const MAX_WARNINGS: usize = 700;
const MORE_WARNINGS: &str = "standard error has more warnings";

#[derive(Debug)]
pub(crate) struct Outcome {
    pub report: RestoreReport,
    /// Only if this run has restored the data.
    pub waited: Option<Waits>,
    /// Only if this run has selected data, or the marker has them.
    pub warning_codes: Option<BTreeSet<Code>>,
    pub alarm_remarks: AlarmRemarks,
    pub exit: u8,
}

#[derive(Debug, Default)]
pub(crate) struct Report {
    known: RestoreReport,
    bump: Option<u64>,
    remarks: Vec<String>,
    pub alarm_remarks: AlarmRemarks,
    /// The warnings that were printed.
    warned: Vec<String>,
    pub warning_codes: Option<BTreeSet<Code>>,
    pub waits: Waits,
}

impl Report {
    /// A report that does not repeat these warnings.
    pub(crate) fn after(warned: &[Warning]) -> Self {
        Self { warned: warned.iter().map(ToString::to_string).collect(), ..Self::default() }
    }

    /// Prints the plan's new warnings, and adds them to the remarks.
    pub(crate) fn warn(&mut self, plan: &RestorePlan) {
        self.warning_codes = Some(plan.warning_codes());
        // `archive` logs these, but this program prints no log events.
        let of_manifest = plan.manifest.warnings(&format!("backup {}", plan.manifest.id));
        for warning in plan.warnings.iter().map(|it| &it.text).chain(&of_manifest) {
            if self.warned.contains(warning) {
                continue;
            }
            output::warn(warning);
            self.warned.push(warning.clone());
            if self.warned.iter().map(String::len).sum::<usize>() <= MAX_WARNINGS {
                self.remarks.push(warning.clone());
            } else if !self.remarks.iter().any(|remark| remark == MORE_WARNINGS) {
                self.remarks.push(MORE_WARNINGS.to_owned());
            }
        }
    }

    /// Adds the facts about the backup, and logs them.
    pub(crate) fn planned(&mut self, plan: &RestorePlan, bump: Bump) -> Result<(), RestoreError> {
        let Manifest { id, cluster, .. } = &plan.manifest;
        self.known.backup = Some(id.to_string());
        self.known.cluster_uid = Some(cluster.uid.clone());
        self.known.manifest_digest = Some(plan.digest.to_string());
        self.known.auth_enabled = Some(plan.manifest.auth_enabled);
        self.known.auth_revision = plan.manifest.auth_revision.valid().copied();
        self.bump = bump.by;
        self.remarks.extend(bump.remark.map(str::to_owned));
        self.warn(plan);
        if !plan.manifest.is_from_file() {
            announce(plan);
        }
        self.set_revision(plan)
    }

    /// Takes the revision from the plan, which damage in the change log may have lowered.
    pub(crate) fn set_revision(&mut self, plan: &RestorePlan) -> Result<(), RestoreError> {
        self.known.revision = Some(plan.revision);
        self.known.bumped_revision = self.bump.map(|by| bumped(plan.revision, by)).transpose()?;
        self.known.log_refused.clone_from(&plan.inexact);
        Ok(())
    }

    /// Says which data is restored. That is certain only after the change log was read.
    pub(crate) fn written(&mut self, plan: &RestorePlan) {
        if let Some(why) = &plan.inexact {
            output::warn(why);
            self.remarks.push(why.clone());
        }
        print(format_args!("using {plan}"));
        print(self.revisions(plan.manifest.compact_revision));
    }

    fn revisions(&self, compacted: u64) -> String {
        let last = self.known.revision.unwrap_or_default();
        match self.known.bumped_revision {
            Some(bumped) => format!(
                "the data is from revision {last} (the backup has history from {compacted}, which will be compacted); \
                 the restored etcd continues from revision {bumped}"
            ),
            None => format!(
                "revisions {compacted} to {last} keep their numbers; a client that saw later ones will miss changes"
            ),
        }
    }

    /// Remarks for the message of a successful restore.
    pub(crate) fn add_remarks(&mut self, remarks: Vec<String>) {
        self.remarks.extend(remarks);
    }

    pub(crate) fn add_alarm_remarks(&mut self, remarks: Vec<(&str, String)>) {
        for (alarm, remark) in remarks {
            self.alarm_remarks.insert(alarm.to_owned(), self.remarks.len());
            self.remarks.push(remark);
        }
    }

    pub(crate) fn remarks(&self) -> &[String] {
        &self.remarks
    }

    /// Takes the report of an earlier run from the marker.
    pub(crate) fn was_restored_before(&mut self, earlier: RestoreReport, remarks: Vec<String>) {
        self.remarks = remarks;
        self.known = RestoreReport { already_restored: true, ..earlier };
    }

    pub(crate) fn known(&self) -> &RestoreReport {
        &self.known
    }

    pub(crate) fn finish(self, result: Result<(), RestoreError>, took: Duration) -> Outcome {
        let known = RestoreReport { seconds: Some(rounded(took)), ..self.known };
        let warning_codes = self.warning_codes;
        match result {
            Ok(()) => {
                let waited = (!known.already_restored).then(|| self.waits.of_total(took));
                Outcome {
                    report: success(known, &self.remarks),
                    waited,
                    warning_codes,
                    alarm_remarks: self.alarm_remarks,
                    exit: 0,
                }
            }
            Err(problem) => Outcome {
                exit: exit_code(&problem),
                report: failure(known, &problem),
                waited: None,
                alarm_remarks: AlarmRemarks::new(),
                warning_codes,
            },
        }
    }
}

fn announce(plan: &RestorePlan) {
    let Manifest { id, cluster, source, started, raw, stored, .. } = &plan.manifest;
    let how = match plan.target.backup {
        Some(_) => "as requested",
        None if plan.target.is_latest() => "the newest",
        None => "the closest to that moment",
    };
    let key = plan.manifest.encryption.valid().map(|it| format!(", encrypted with key {}", it.key));
    let [raw, stored] = [raw.size, stored.size].map(progress::size);
    print(format_args!(
        "restoring backup {id} ({how}) of {}/{} (UID {}), taken at {started} from etcd {}: {raw}, {stored} \
         compressed{}",
        cluster.namespace,
        cluster.name,
        cluster.uid,
        source.etcd_version,
        key.unwrap_or_default(),
    ));
}

/// The first revision of the restored data. The highest revision in etcd is 2⁶³ - 1.
fn bumped(revision: u64, by: u64) -> Result<u64, RestoreError> {
    revision.checked_add(by).filter(|sum| i64::try_from(*sum).is_ok()).ok_or_else(|| {
        RestoreError::Usage(format!(
            "revision {revision} plus {by} exceeds etcd's highest revision; pass a smaller value"
        ))
    })
}

fn success(known: RestoreReport, remarks: &[String]) -> RestoreReport {
    let backup = known.backup.as_deref().unwrap_or("?");
    let verb = if known.already_restored { "was already restored" } else { "is restored" };
    let revisions = match (known.revision, known.bumped_revision) {
        (Some(last), Some(bumped)) => {
            format!(": the data of revision {last}, as revision {bumped}")
        }
        (Some(last), None) => format!(" up to revision {last}"),
        (None, _) => String::new(),
    };
    let auth = match known.auth_enabled {
        Some(true) => "; etcd will require users and passwords, as before",
        _ => "",
    };
    let first = format!("backup {backup} {verb}{revisions}{auth}");
    let message = [&[first], remarks].concat().join("; ");
    RestoreReport { reason: RESTORED.to_owned(), message, remarks: remarks.to_vec(), ..known }
}

fn failure(known: RestoreReport, problem: &RestoreError) -> RestoreReport {
    RestoreReport {
        reason: problem.reason().to_owned(),
        message: problem.to_string().chars().take(MAX_MESSAGE).collect(),
        retryable: problem.is_retryable(),
        fault: Some(problem.fault()),
        bumped_revision: None,
        ..known
    }
}

fn exit_code(problem: &RestoreError) -> u8 {
    match problem {
        RestoreError::Signal(number) => 128 + number,
        _ if problem.fault() == Fault::Usage => EXIT_USAGE,
        _ if problem.is_retryable() => EXIT_AGAIN,
        _ => EXIT_REFUSED,
    }
}
