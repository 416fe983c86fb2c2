//! Former names, so that code written against earlier releases still compiles. See docs/compatibility.md.

#![allow(missing_docs, reason = "each deprecation note names the item that has the documentation")]

use jiff::Timestamp;

use crate::{
    Alarm, Desired, FailedTemplate, Image, Members, Observed, RecordChange, Restore, Rollout, Step,
};

#[deprecated(note = "use `RestoreCause`")]
pub type Cause = crate::RestoreCause;
#[deprecated(note = "use `ImageChange`")]
pub type Change = crate::ImageChange;
#[deprecated(note = "use `RunningTask`")]
pub type Chore = crate::RunningTask;
#[deprecated(note = "use `MemberVolume`")]
pub type Claim = crate::MemberVolume;
#[deprecated(note = "use `DataPosition`")]
pub type Extent = crate::DataPosition;
#[deprecated(note = "use `StartFailure`")]
pub type Failing = crate::StartFailure;
#[deprecated(note = "use `FailedTask`")]
pub type Failure = crate::FailedTask;
#[deprecated(note = "use `UnusableBackup`")]
pub type Flawed = crate::UnusableBackup;
#[deprecated(note = "use `FailedTemplate`")]
pub type GivenUp = crate::FailedTemplate;
#[deprecated(note = "use `RecordedMember`")]
pub type LastSeen = crate::RecordedMember;
#[deprecated(note = "use `OrderState`")]
pub type Order = crate::OrderState;
#[deprecated(note = "use `MemberPod`")]
pub type Pod = crate::MemberPod;
#[deprecated(note = "use `QuorumLossPolicy`")]
pub type QuorumLoss = crate::QuorumLossPolicy;
#[deprecated(note = "use `Requeue`")]
pub type Recheck = crate::Requeue;
#[deprecated(note = "use `Restore`")]
pub type RestoreRecord = crate::Restore;
#[deprecated(note = "use `PodRole`")]
pub type Role = crate::PodRole;
#[deprecated(note = "use `MemberRevision`")]
pub type Runs = crate::MemberRevision;
#[deprecated(note = "use `RestoreSource`")]
pub type Source = crate::RestoreSource;
#[deprecated(note = "use `DatabaseState`")]
pub type Space = crate::DatabaseState;
#[deprecated(note = "use `RestoreStage`")]
pub type Stage = crate::RestoreStage;
#[deprecated(note = "use `MaintenanceTask`")]
pub type Task = crate::MaintenanceTask;
#[deprecated(note = "use `ImagePull`")]
pub type Trial = crate::ImagePull;
#[deprecated(note = "use `PullState`")]
pub type TrialState = crate::PullState;
#[deprecated(note = "use `ImageFailure`")]
pub type Trouble = crate::ImageFailure;
#[deprecated(note = "use `Unschedulable`")]
pub type Unplaced = crate::Unschedulable;
#[deprecated(note = "use `Rollout`")]
pub type UpgradeRecord = crate::Rollout;

#[deprecated(note = "use `names`")]
pub mod name {
    pub use crate::names::ClusterName;

    #[deprecated(note = "use `names::UrlScheme`")]
    pub type Reach = crate::names::UrlScheme;
}

#[deprecated(note = "use `image_for_new_pods`")]
pub fn new_members(desired: &Desired, observed: &Observed) -> Option<Image> {
    crate::image_for_new_pods(desired, observed)
}

#[deprecated(note = "use `template_for_new_pods`")]
pub fn new_pods<'a>(desired: &'a Desired, observed: &'a Observed) -> &'a str {
    crate::template_for_new_pods(desired, observed)
}

#[deprecated(note = "use `version_refusal`")]
pub fn refused(desired: &Desired, observed: &Observed) -> Option<String> {
    crate::version_refusal(desired, observed)
}

#[deprecated(note = "use `rollout_problem`")]
pub fn trouble(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<String> {
    crate::rollout_problem(desired, observed, now)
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
