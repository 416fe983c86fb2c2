//! The public modules whose items come from several layers. Only other crates and tests import them.

/// Small files that are stored with an encrypted backup, such as the keys of a control plane.
pub mod attachments {
    pub use crate::formats::attachments::*;
    pub use crate::restoring::attachments::*;
}

/// Lists backups, reads their manifests, and chooses one of them.
pub mod catalogue {
    pub use crate::choosing::newest::*;
    pub use crate::listing::catalogue::*;
}

/// The change log: every change of an etcd cluster, in the order in which etcd made them. `formats/log.rs` defines its
/// format.
pub mod log {
    pub use crate::deleting::log::delete::delete;
    pub use crate::deleting::log::retention::{
        Base, Expired, Hole, LONGEST, Reach, discontinued, expired, first, holes, needed,
    };
    pub use crate::formats::log::*;
    pub use crate::listing::log::list::{list, now};
    pub use crate::writing::places::{Conflict, conflict, place};
}

/// The interface to object stores, and its implementations. Every call has a timeout and uses bounded memory.
pub mod store {
    pub use crate::formats::keyed::Keyed;
    pub use crate::stores::{
        Entry, Hidden, Moved, PART, PARTS_IN_FLIGHT, Parts, Put, Reading, Span, Store, Timeouts,
        Unfinished, Upload, Uploaded, cloud, files, objects, s3,
    };
}

/// Chooses the backup and the part of the change log that restore a revision or a time, and builds that database.
pub mod timeline {
    pub use crate::choosing::{
        marks::{check_piece, time_of},
        moment::Moment,
        refusal::Refusal,
        timeline::{Choice, Log, Snapshot, Timeline},
    };
    pub use crate::listing::log::source::{Source, StoredLog};
    pub use crate::restoring::{
        pieces::Pieces,
        rebuild::{append, rebuild},
        users::{OtherUsers, last_auth},
    };
}
