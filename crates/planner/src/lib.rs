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

mod adoption;
mod authentication;
mod backups;
mod circumstances;
mod cluster_view;
mod compat;
mod create;
mod databases;
mod decision;
mod desired;
mod hibernation;
mod in_place;
#[doc(hidden)]
pub mod internal;
mod kept_volumes;
mod maintenance;
mod member_health;
mod member_states;
mod modes;
pub mod names;
mod no_quorum;
mod node;
mod observed;
mod plan;
mod quorum_loss;
mod quorum_wait;
mod record;
mod recovery;
mod removal;
mod replace;
mod restore;
mod return_on_volume;
mod revision;
mod rollout;
mod scale_down;
mod scale_up;
mod serving;
mod shutdown;
mod spread;
mod stalled_restore;
mod tls_modes;
mod unmanaged;
mod unusable_backups;
pub mod version;
mod way;
mod without_certificates;

pub use backups::{
    Archive, BackupRef, DataPosition, OrderRetry, OrderState, OrderStep, RestoreSource,
    UnusableBackup,
};
pub use circumstances::{Circumstances, UnusableCertificates};
pub use cluster_view::template_for_new_pods;
pub use compat::*;
pub use databases::{
    Alarm, AlarmKind, AutoCompaction, Database, DatabaseState, FailedTask, MaintenanceTask,
    RunningTask,
};
pub use decision::{plan, plan_with};
pub use desired::{APPROVAL, Desired, OldMembers, QuorumLossPolicy};
pub use in_place::InPlace;
pub use node::{NodeState, UNUSUAL_WAIT};
pub use observed::{
    Member, MemberPod, MemberVolume, Members, Membership, Observed, PodRole, PodState, Sharing,
    quorum,
};
pub use plan::{ImageToPull, Phase, Plan, PodData, RecordChange, Requeue, Step};
pub use quorum_loss::{approval, is_all_lost};
pub use record::{
    FailedTemplate, Hibernation, InPlaceRestore, Record, RecordedMember, Restore, RestoreCause,
    RestoreStage, RunningCluster,
};
pub use revision::{
    Image, ImageChange, ImageFailure, ImagePull, MemberRevision, NOT_STARTED, PullState, Refusal,
    Rollout, StartFailure, Unschedulable,
};
pub use rollout::{image_for_new_pods, rollout_problem, version_refusal};
pub use shutdown::must_keep_running;
pub use way::Way;
