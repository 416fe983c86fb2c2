//! What only code written against earlier releases needs. See docs/compatibility.md.

#![allow(missing_docs, reason = "each deprecation note names the item that has the documentation")]

use jiff::Timestamp;

use crate::values::circumstances::{Circumstances, InPlace};
use crate::values::databases::Alarm;
use crate::values::desired::Desired;
use crate::values::observed::{Members, Observed};
use crate::values::plan::{Plan, RecordChange, Step};
use crate::values::record::{FailedTemplate, Restore};
use crate::values::revision::{Image, Rollout};

#[deprecated(note = "use `RestoreCause`")]
pub type Cause = crate::values::record::RestoreCause;
#[deprecated(note = "use `ImageChange`")]
pub type Change = crate::values::revision::ImageChange;
#[deprecated(note = "use `RunningTask`")]
pub type Chore = crate::values::databases::RunningTask;
#[deprecated(note = "use `MemberVolume`")]
pub type Claim = crate::values::observed::MemberVolume;
#[deprecated(note = "use `DataPosition`")]
pub type Extent = crate::values::backups::DataPosition;
#[deprecated(note = "use `StartFailure`")]
pub type Failing = crate::values::revision::StartFailure;
#[deprecated(note = "use `FailedTask`")]
pub type Failure = crate::values::databases::FailedTask;
#[deprecated(note = "use `UnusableBackup`")]
pub type Flawed = crate::values::backups::UnusableBackup;
#[deprecated(note = "use `FailedTemplate`")]
pub type GivenUp = crate::values::record::FailedTemplate;
#[deprecated(note = "use `RecordedMember`")]
pub type LastSeen = crate::values::record::RecordedMember;
#[deprecated(note = "use `OrderState`")]
pub type Order = crate::values::backups::OrderState;
#[deprecated(note = "use `MemberPod`")]
pub type Pod = crate::values::observed::MemberPod;
#[deprecated(note = "use `QuorumLossPolicy`")]
pub type QuorumLoss = crate::values::desired::QuorumLossPolicy;
#[deprecated(note = "use `Requeue`")]
pub type Recheck = crate::values::plan::Requeue;
#[deprecated(note = "use `Restore`")]
pub type RestoreRecord = crate::values::record::Restore;
#[deprecated(note = "use `PodRole`")]
pub type Role = crate::values::observed::PodRole;
#[deprecated(note = "use `MemberRevision`")]
pub type Runs = crate::values::revision::MemberRevision;
#[deprecated(note = "use `RestoreSource`")]
pub type Source = crate::values::backups::RestoreSource;
#[deprecated(note = "use `DatabaseState`")]
pub type Space = crate::values::databases::DatabaseState;
#[deprecated(note = "use `RestoreStage`")]
pub type Stage = crate::values::record::RestoreStage;
#[deprecated(note = "use `MaintenanceTask`")]
pub type Task = crate::values::databases::MaintenanceTask;
#[deprecated(note = "use `ImagePull`")]
pub type Trial = crate::values::revision::ImagePull;
#[deprecated(note = "use `PullState`")]
pub type TrialState = crate::values::revision::PullState;
#[deprecated(note = "use `ImageFailure`")]
pub type Trouble = crate::values::revision::ImageFailure;
#[deprecated(note = "use `Unschedulable`")]
pub type Unplaced = crate::values::revision::Unschedulable;
#[deprecated(note = "use `Rollout`")]
pub type UpgradeRecord = crate::values::revision::Rollout;

#[deprecated(note = "use `Preflight`")]
pub type Way = crate::values::preflight::Preflight;

#[deprecated(note = "use `names`")]
pub mod name {
    pub use crate::values::names::ClusterName;

    #[deprecated(note = "use `names::UrlScheme`")]
    pub type Reach = crate::values::names::UrlScheme;
}

#[deprecated(note = "use `image_for_new_pods`")]
pub fn new_members(desired: &Desired, observed: &Observed) -> Option<Image> {
    crate::running::rollout::image_for_new_pods(desired, observed)
}

#[deprecated(note = "use `template_for_new_pods`")]
pub fn new_pods<'a>(desired: &'a Desired, observed: &'a Observed) -> &'a str {
    crate::members::cluster_view::template_for_new_pods(desired, observed)
}

#[deprecated(note = "use `version_refusal`")]
pub fn refused(desired: &Desired, observed: &Observed) -> Option<String> {
    crate::running::rollout::version_refusal(desired, observed)
}

#[deprecated(note = "use `rollout_problem`")]
pub fn trouble(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<String> {
    crate::running::rollout::rollout_problem(desired, observed, now)
}

#[deprecated(note = "use `plan_with`")]
pub fn plan_in_place(
    desired: &Desired,
    observed: &Observed,
    in_place: &InPlace,
    now: Timestamp,
) -> Plan {
    let circumstances = Circumstances { in_place: in_place.clone(), ..Circumstances::default() };
    crate::decision::plan_with(desired, observed, &circumstances, now)
}

impl Observed {
    #[deprecated(note = "use `trusted_membership`")]
    pub fn believed(&self) -> Result<&Members, String> {
        self.trusted_membership()
    }
}

// The functions build a step as the former variants did, but cannot be used in a pattern.
#[expect(non_snake_case, non_upper_case_globals, reason = "these were variants")]
impl Step {
    #[deprecated(note = "use `SaveRecord(RecordChange::RecoveryCancelled)`")]
    pub const AbortRecovery: Self = Self::SaveRecord(RecordChange::RecoveryCancelled);

    #[deprecated(note = "use `ClearAlarm`")]
    pub const fn Disarm(alarm: Alarm) -> Self {
        Self::ClearAlarm(alarm)
    }

    #[deprecated(note = "use `SaveRecord(RecordChange::FailedTemplate(..))`")]
    pub const fn GiveUpPods(template: FailedTemplate) -> Self {
        Self::SaveRecord(RecordChange::FailedTemplate(template))
    }

    #[deprecated(note = "use `SaveRecord(RecordChange::Restore(..))`")]
    pub const fn RecordRestore(restore: Restore) -> Self {
        Self::SaveRecord(RecordChange::Restore(restore))
    }

    #[deprecated(note = "use `SaveRecord(RecordChange::Rollout(..))`")]
    pub const fn RecordUpgrade(rollout: Rollout) -> Self {
        Self::SaveRecord(RecordChange::Rollout(rollout))
    }
}
