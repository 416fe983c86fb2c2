//! The kinds of calls to a bucket, and how a call fails.

use crate::error::Error;

/// The permissions for reading an object or its metadata.
const READING: &str = "s3:GetObject and s3:ListBucket";

/// A kind of call, for error messages.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    /// Such as `reading`; the name of the object follows.
    doing: &'static str,
    /// The permissions that the call needs.
    pub(super) rights: &'static str,
    /// Whether the answer 404 can mean that the object is missing.
    pub(super) may_miss: bool,
    pub(super) is_list: bool,
    pub(super) is_deletion: bool,
}

impl Call {
    pub(super) const HEAD: Self = Self::new("looking at", READING);
    pub(super) const READ: Self = Self::new("reading", READING);
    pub(super) const DELETE: Self = Self::deletion("s3:DeleteObject");
    pub(super) const DELETE_VERSION: Self = Self::deletion("s3:DeleteObjectVersion");
    pub(super) const UNDELETE: Self = Self::new("undeleting", "s3:DeleteObjectVersion");
    pub(super) const LOCK: Self = Self::new("locking", "s3:PutObjectRetention");
    pub(super) const LIST_VERSIONS: Self =
        Self::list("listing the versions below", "s3:ListBucketVersions");
    pub(super) const ABORT: Self = Self::new("aborting the upload of", "s3:AbortMultipartUpload");
    pub(super) const LIST: Self = Self::list("listing", "s3:ListBucket");
    pub(super) const LIST_UPLOADS: Self =
        Self::list("listing the uploads below", "s3:ListBucketMultipartUploads");
    pub(super) const WRITE: Self = Self::write("writing", "s3:PutObject");
    pub(super) const UPLOAD: Self = Self::write("uploading", "s3:PutObject");
    pub(super) const FINISH: Self = Self::new("finishing the upload of", "s3:PutObject");

    const fn new(doing: &'static str, rights: &'static str) -> Self {
        Self { doing, rights, may_miss: true, is_list: false, is_deletion: false }
    }

    const fn deletion(rights: &'static str) -> Self {
        Self { is_deletion: true, ..Self::new("deleting", rights) }
    }

    const fn write(doing: &'static str, rights: &'static str) -> Self {
        Self { may_miss: false, ..Self::new(doing, rights) }
    }

    const fn list(doing: &'static str, rights: &'static str) -> Self {
        Self { may_miss: false, is_list: true, ..Self::new(doing, rights) }
    }

    pub(super) fn is_read(self) -> bool {
        self.rights == READING
    }

    pub(super) fn lists_versions(self) -> bool {
        self.rights == Self::LIST_VERSIONS.rights
    }

    pub(super) fn is_write(self) -> bool {
        !self.may_miss && !self.is_list
    }

    /// The same call with an object lock.
    pub(super) fn locking(self, locks: bool) -> Self {
        if locks { Self { rights: "s3:PutObject and s3:PutObjectRetention", ..self } } else { self }
    }

    pub(super) fn on(self, key: &str) -> String {
        format!("{} {key}", self.doing)
    }
}

/// A failed call, and whether the cause may be a feature that the store lacks.
#[derive(Debug)]
pub(super) struct Failed {
    pub(super) error: Error,
    pub(super) may_lack_feature: bool,
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self { error, may_lack_feature: false }
    }
}
