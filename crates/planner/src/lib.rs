//! Decides what an etcd cluster needs next.
//!
//! [`plan_with`] is a pure function of the spec, the observations and the time. It has no client, no clock and no randomness,
//! so the property tests and the model in `tests/` check the function that the operator runs. It keeps the safety rules of
//! `docs/architecture.md`: a plan has at most one step, the membership is changed only when etcd has confirmed it, and
//! data that may be the last copy is never deleted.
//!
//! Values are at the bottom: `version`, `names`, `backups`, `databases`, `revision`, `record`, `desired`, `observed` and
//! `plan`. Rules import values and simpler rules, and no file imports one that imports it. `decision` is at the top.
//!
//! A member is known by its number: `<cluster>-0007` is `7`. The operator makes names and URLs from it.

mod compat;
mod decision;
#[doc(hidden)]
pub mod internal;
mod members;
mod recovering;
mod running;
mod starting;
mod stopping;
mod values;

pub use compat::*;
pub use decision::{plan, plan_with};
pub use members::cluster_view::template_for_new_pods;
pub use members::quorum_loss::{approval, is_all_lost};
pub use running::rollout::{image_for_new_pods, rollout_problem, version_refusal};
pub use running::shutdown::must_keep_running;
pub use values::backups::{
    Archive, BackupRef, DataPosition, OrderRetry, OrderState, OrderStep, RestoreSource,
    UnusableBackup,
};
pub use values::circumstances::{Circumstances, InPlace, UnusableCertificates};
pub use values::databases::{
    Alarm, AlarmKind, AutoCompaction, Database, DatabaseState, FailedTask, MaintenanceTask,
    RunningTask,
};
pub use values::desired::{APPROVAL, Desired, OldMembers, QuorumLossPolicy};
pub use values::node::{NodeState, UNUSUAL_WAIT};
pub use values::observed::{
    Member, MemberPod, MemberVolume, Members, Membership, Observed, PodRole, PodState, Sharing,
    quorum,
};
pub use values::plan::{ImageToPull, Phase, Plan, PodData, RecordChange, Requeue, Step};
pub use values::preflight::Way;
pub use values::record::{
    FailedTemplate, Hibernation, InPlaceRestore, Record, RecordedMember, Restore, RestoreCause,
    RestoreStage, RunningCluster,
};
pub use values::revision::{
    Image, ImageChange, ImageFailure, ImagePull, MemberRevision, NOT_STARTED, PullState, Refusal,
    Rollout, StartFailure, Unschedulable,
};
pub use values::{names, version};
