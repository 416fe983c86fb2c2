//! The errors of a snapshot.

use std::io;

/// The result of everything that reads a snapshot.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a snapshot cannot be read or must not be trusted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The source of the bytes failed.
    #[error("cannot read at byte {offset}")]
    Read {
        /// The position of the read.
        offset: u64,
        /// The error of the source.
        source: io::Error,
    },
    /// The file is shorter than the smallest database.
    #[error("it ends after {size} bytes, within the pages that describe the database")]
    TooShort {
        /// The size of the file.
        size: u64,
    },
    /// A meta page is damaged, or this is another kind of file.
    #[error("meta page {page} cannot be used: {flaw}")]
    Meta {
        /// 0 or 1.
        page: u64,
        /// The flaw.
        flaw: MetaFlaw,
    },
    /// Bytes are missing at the end, or there are too many.
    #[error("it has {found} bytes, but its meta page says {expected}")]
    Size {
        /// The size that the meta page gives, with the trailing digest where one belongs.
        expected: u64,
        /// The size of the file.
        found: u64,
    },
    /// The trailing SHA-256 does not match the database.
    #[error("the SHA-256 at its end does not match its content: it was damaged in transit")]
    Digest,
    /// A page that the database uses is damaged.
    #[error("page {page} (at byte {offset}): {flaw}")]
    Page {
        /// Its number.
        page: u64,
        /// Where it begins.
        offset: u64,
        /// The flaw.
        flaw: Flaw,
    },
    /// A reference beyond the end.
    #[error("page {parent} refers to page {page}, which lies outside the database")]
    Outside {
        /// The page that the reference names.
        page: u64,
        /// The page that has the reference.
        parent: u64,
    },
    /// Two references to one page, or a cycle.
    #[error("page {page} is used twice, the second time by page {parent}")]
    Shared {
        /// The page that the reference names.
        page: u64,
        /// The page that has the reference.
        parent: u64,
    },
    /// A page's keys do not match its parent: the page is an older or newer copy, or is at the wrong position.
    #[error("page {page} does not hold the keys that page {parent} says it holds")]
    Misplaced {
        /// The page.
        page: u64,
        /// The page that has the reference.
        parent: u64,
    },
    /// More levels than a tree can have.
    #[error("the tree of pages is deeper than any that etcd writes, at page {page}")]
    TooDeep {
        /// The page at which reading stopped.
        page: u64,
    },
    /// A bucket that each etcd database has is missing.
    #[error("the bucket {0} is missing: this is not an etcd database")]
    NoBucket(&'static str),
    /// An entry of one of etcd's own buckets cannot be read.
    #[error("the entry {key} of the bucket {bucket} cannot be read")]
    Entry {
        /// The bucket.
        bucket: &'static str,
        /// The entry's key.
        key: String,
    },
    /// A structure that would take more memory than is allowed.
    #[error("it was not written by etcd: page {page} needs more memory than is allowed")]
    TooComplex {
        /// The page at which reading stopped.
        page: u64,
    },
}

impl Error {
    /// A fixed word for events, conditions and metric labels.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Read { .. } => "ReadFailed",
            Self::TooShort { .. } | Self::Size { .. } => "WrongSize",
            Self::Meta { .. } => "MetaDamaged",
            Self::Digest => "DigestMismatch",
            Self::Page { .. } => "PageDamaged",
            Self::Outside { .. }
            | Self::Shared { .. }
            | Self::Misplaced { .. }
            | Self::TooDeep { .. } => "TreeDamaged",
            Self::NoBucket(_) | Self::Entry { .. } => "ContentDamaged",
            Self::TooComplex { .. } => "TooComplex",
        }
    }
}

/// What is wrong with a meta page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MetaFlaw {
    /// Another kind of file.
    #[error("it is not from a bbolt database")]
    Magic,
    /// An unknown version of bbolt.
    #[error("it has bbolt format version {0}, and only version 2 is supported")]
    Version(u32),
    /// Bytes were changed.
    #[error("its checksum is wrong")]
    Checksum,
    /// The page size is not a power of two in the supported range.
    #[error("its page size of {0} bytes is invalid")]
    PageSize(u32),
    /// Impossible page numbers.
    #[error("the page numbers in it are out of range")]
    Range,
    /// The two meta pages belong to different files.
    #[error("it contradicts the other meta page")]
    Contradiction,
}

/// What is wrong with a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    /// The header is missing or belongs to another page.
    #[error("the data there is not a page with that number")]
    Absent,
    /// A page of another kind, for example the free list.
    #[error("it is neither a branch nor a leaf")]
    Kind,
    /// The overflow goes beyond the end of the database, or is longer than the page's elements need.
    #[error("it extends past the end of the database")]
    Overflow,
    /// The element table is too long, or empty where it must not be.
    #[error("its {0} elements do not fit into it")]
    Count(u16),
    /// Key or value outside the page, or not where the element before it ends.
    #[error("the bytes of element {0} are in the wrong place")]
    Bounds(u16),
    /// Keys are not ascending, or one is empty.
    #[error("the key of element {0} is out of order")]
    Order(u16),
    /// A branch's element refers to a page outside the database.
    #[error("element {0} refers to a page outside the database")]
    Child(u16),
    /// An element has unknown flags.
    #[error("element {0} has unknown flags")]
    Flags(u16),
    /// The root must hold only buckets, and etcd's buckets must hold no nested buckets.
    #[error("element {0} is a bucket where none is allowed, or is not one where one is required")]
    Misfit(u16),
    /// A bucket's value is too short, or its inline page is wrong.
    #[error("the bucket in element {0} cannot be read")]
    Bucket(u16),
    /// The key is not a revision, or the value is not a record.
    #[error("element {0} is not a revision of a key")]
    Record(u16),
}
