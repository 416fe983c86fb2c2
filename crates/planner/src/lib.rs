//! Decides what an etcd cluster needs next.
//!
//! [`plan`] is a pure function of the spec, the observations and the time. It has no client, no clock and no randomness,
//! so the property tests and the model in `tests/` check the function that the operator runs. It keeps the safety rules of
//! `docs/architecture.md`: a plan has at most one step, the membership is changed only when etcd has confirmed it, and
//! data that may be the last copy is never deleted.
//!
//! # Terms
//!
//! ## Members
//!
//! - A *managed* member was added by the operator. It is known by its *number*, which is also that of its pod and its
//!   volume: `<cluster>-0007` is `7`. Any other member is *unmanaged*. An *old* member is an unmanaged one of a running
//!   etcd that the Cluster adopts (`spec.adopt`).
//! - The *first member* starts an etcd cluster alone, empty or from a backup. The others join it later.
//! - A pod is *marked* with an annotation once its member holds data. The *guard*, an init container, then refuses to
//!   start etcd on an empty directory. A volume's mark is [`MemberVolume::holds`].
//! - A member is *healthy* if its etcd answers and follows the leader, and its pod is not *about to end*. A deleted pod
//!   is about to end only once its `preStop` hook no longer keeps etcd running. Until then its member is *leaving*.
//! - A member whose volume outlives its pod *returns*: it gets a new pod and keeps its identity. A member that is
//!   *replaced* is removed from etcd, and a new one, its *successor*, takes its place.
//! - A node is *away* while it is not Ready, so its pods may still run.
//!
//! ## Changes
//!
//! - The *record* ([`Record`]) is the part of the status in which the operator keeps its state.
//! - A member's *revision* ([`MemberRevision`]) is its image and its pod template, as in a `StatefulSet`. It is
//!   unrelated to etcd's revisions. The *template* is a hash of the settings that cannot change in a running pod.
//! - A member's *mode* is where it keeps its data, and whether it uses TLS.
//! - A *rollout* ([`Rollout`]) brings the members to a new revision, one at a time.
//!
//! ## Data
//!
//! - A cluster *has served* once clients may have written to it, see [`Observed::has_served`].
//! - A *recovery* restores a cluster whose quorum is lost for good, or whose members the operator has stopped. A
//!   *survivor* is a managed member from before the recovery that may still hold data.
//! - A *hibernation* stops all members and keeps their data. A *restore in place* takes a running cluster back to
//!   earlier data.
//! - A *freeze* is an alarm by which the operator makes etcd refuse writes.
//! - An *order* asks the backup sidecar for one backup, under an ID that makes the request safe to repeat.
//!
//! # Layers
//!
//! Each folder is a layer, and imports only those below it in this table.
//!
//! | Layer | Job | A new rule is called from |
//! |---|---|---|
//! | `decision` | the entry point: chooses which of the next four layers applies | `mod.rs` |
//! | `stopping` | stops all members, to hibernate or to restore in place | `hibernation.rs`, `in_place.rs` |
//! | `recovering` | waits for a missing quorum, and restores from a backup | `no_quorum.rs`, `restore.rs` |
//! | `running` | scales, replaces, upgrades and defragments members | `serving.rs` |
//! | `starting` | creates the first member, or adopts a running etcd | `create.rs`, `adoption.rs` |
//! | `members` | answers the rules' questions: health, the quorum, who may be removed | |
//! | `values` | the spec, the observations, the record in the status, and the plan | |
//!
//! # Where a change goes
//!
//! - **A rule for the members of a cluster with a quorum** is a file in `running/`. It takes a `ClusterView`, and gets a
//!   place in the ordered list in `running/serving.rs`. Rules that must work without a quorum take the [`Input`].
//! - **An unhealthy member** needs no rule: `members/deadline.rs` replaces it, and lists the exceptions.
//! - **An input** is a field of [`Observed`] if Kubernetes, etcd or the sidecar shows it, and otherwise of [`Input`].

mod decision;
mod members;
mod recovering;
mod running;
mod starting;
mod stopping;
mod values;

pub use decision::plan;
pub use members::clock::{Clock, Downtime, Restart, Stage};
pub use members::cluster_view::template_for_new_pods;
pub use members::deadline::{MOST_FAILED_JOINS, REPLAY_TIME};
pub use members::descriptions::list;
pub use members::quorum_loss::{approval, is_all_lost};
pub use members::revisions::MAX_LAG;
pub use recovering::last_resort::last_resort;
pub use running::rollout::{image_for_new_pods, refusal_needs_user, version_refusal};
pub use values::backups::{
    Archive, BackupRef, DataPosition, OrderRetry, OrderState, OrderStep, ReadBack, RestoreSource,
    UnusableBackup,
};
pub use values::commands::{etcdctl_command, status_command};
pub use values::databases::{
    Alarm, AlarmKind, AutoCompaction, Database, DatabaseState, FailedTask, MaintenanceTask,
    RunningTask, Usage,
};
pub use values::desired::{APPROVAL, Desired, OldMembers, QuorumLossPolicy};
pub use values::healing::{Healing, InTheWay, Outage};
pub use values::input::{InPlace, Input, UnusableCertificates};
pub use values::modes::{Mode, Modes, Storage};
pub use values::node::{NodeState, UNUSUAL_WAIT};
pub use values::observed::{
    Member, MemberPod, MemberVolume, Members, Membership, Observed, PodRole, PodState, Sharing,
    quorum,
};
pub use values::plan::{
    ImageToPull, Phase, Plan, PodData, RecordChange, Requeue, Step, StoppedRollout,
};
pub use values::preflight::Preflight;
pub use values::prospect::{Exception, Prospect};
pub use values::question::{Question, Subject, resolve_command};
pub use values::record::{
    FailedTemplate, Hibernation, InPlaceRestore, Record, RecordedMember, Restore, RestoreCause,
    RestoreStage, RunningCluster,
};
pub use values::revision::{
    Image, ImageChange, ImageFailure, ImagePull, MemberRevision, NOT_STARTED, PodRefusal,
    PullState, Refusal, Rollout, StartFailure, Unschedulable,
};
pub use values::tls_modes::{PresentModes, TlsMode, TlsModes};
pub use values::{names, version};
