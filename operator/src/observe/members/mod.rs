//! What follows from the pods and from etcd for each member: its outage, its revision, its database.

pub mod databases;
pub mod in_the_way;
pub mod last_address;
pub mod maintenance_tasks;
pub mod missing_pods;
pub mod modes;
pub mod no_room;
pub mod node_probes;
pub mod outages;
pub mod pod_shutdown;
pub mod raft_snapshots;
pub mod refused_pods;
pub mod refused_sizes;
pub mod replication;
pub mod revisions;
pub mod seen_revision;
pub mod short_reads;
pub mod unlabelled_pods;
pub mod votes;
