//! What earlier reconciles of one cluster saw and no Kubernetes object records.
//!
//! A restart of the operator loses all of it. Then these times start again, and requests that
//! Kubernetes refused are sent once more.

use jiff::Timestamp;

use crate::observe::adoption::old_etcd::OldEtcd;
use crate::observe::backups::bucket_sites::BucketSites;
use crate::observe::backups::read_back::StoreReader;
use crate::observe::clients::client_access::ClientAccess;
use crate::observe::clients::declared_users::AppliedUsers;
use crate::observe::clients::foreign_services::ForeignServices;
use crate::observe::clients::known_user::KnownUser;
use crate::observe::clients::last_authentication::LastAuthentication;
use crate::observe::members::in_the_way::FirstNeeded;
use crate::observe::members::maintenance_tasks::MaintenanceTasks;
use crate::observe::members::missing_pods::MissingPods;
use crate::observe::members::no_room::NoRoom;
use crate::observe::members::outages::Outages;
use crate::observe::members::raft_snapshots::RaftSnapshots;
use crate::observe::members::refused_pods::RefusedPods;
use crate::observe::members::refused_sizes::RefusedSizes;
use crate::observe::members::replication::Replication;
use crate::observe::members::seen_revision::HighestSeen;
use crate::observe::members::short_reads::ShortReads;
use crate::observe::old_cluster::copy_source::CopyAccess;
use crate::observe::placement::volume_nodes::VolumeNodes;
use crate::observe::progress_clock::ProgressClock;
use crate::observe::refused_writes::RefusedWrites;
use crate::sidecar::comparison::Comparisons;
use crate::sidecar::pins::BackupPin;

#[derive(Default)]
pub struct History {
    /// How long members have been down. The status records that, so a restart loses only the last moments.
    pub outages: Outages,
    /// Since when successors have needed their members' nodes.
    pub first_needed: FirstNeeded,
    /// What the leader has said about unhealthy members.
    pub replication: Replication,
    /// Members without a pod, with the heartbeats of their nodes at that time.
    pub missing_pods: MissingPods,
    /// The reads of etcd that were cut short.
    pub short_reads: ShortReads,
    /// The nodes on which the members' volumes can be used.
    pub volume_nodes: VolumeNodes,
    pub refused_pods: RefusedPods,
    pub no_room: NoRoom,
    pub refused_sizes: RefusedSizes,
    /// The backup that a restore keeps from being pruned.
    pub pinned_backup: BackupPin,
    /// The same for a backup that the cluster's own sidecar will serve.
    pub needed_backup: BackupPin,
    /// What is read back in place of a survivor's backup.
    pub store_reader: StoreReader,
    pub comparisons: Comparisons,
    /// Before this time, the backups of the cluster whose volumes were taken over are not listed again.
    pub predecessor_due: Option<Timestamp>,
    pub maintenance: MaintenanceTasks,
    pub raft_snapshots: RaftSnapshots,
    pub authentication: LastAuthentication,
    pub users: AppliedUsers,
    /// The connections to the running etcd that is copied.
    pub copy_access: Option<CopyAccess>,
    /// Whether the etcd that was taken over accepts writes of its own.
    pub old_etcd: OldEtcd,
    /// Services that select both the members and other pods.
    pub foreign_services: ForeignServices,
    /// Whether the buckets are in this Kubernetes.
    pub bucket_sites: BucketSites,
    /// Whether etcd accepts the user in the Secret for clients.
    pub client_access: ClientAccess,
    /// Whether the server certificate names an etcd user.
    pub known_user: KnownUser,
    /// The highest revision that a member has reported.
    pub highest_seen: HighestSeen,
    pub progress: ProgressClock,
    /// Since when writes fail.
    pub refused_writes: RefusedWrites,
    /// The kind and the name of another owner's object that the last report has named.
    pub name_clash: Option<(&'static str, String)>,
}
