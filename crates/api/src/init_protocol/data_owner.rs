//! How the operator and the guard tell a member's own data from any other.
//!
//! The operator names the owner in the annotation [`crate::names::annotations::DATA_OWNER`] of a new PVC and of each pod
//! on it. The guard records that name on the volume before there is data, and compares the two from then on. The PVC
//! keeps its annotation when another Cluster takes it over, so the name need not have the present Cluster's UID.

use std::fmt;

/// The exit code of the guard if the data directory is not the member's own.
pub const EXIT_FOREIGN_DATA: u8 = 4;

/// The member for which a volume was requested. Its text has no character that the downward API would escape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DataOwner<'a> {
    /// The namespace of the Cluster.
    pub namespace: &'a str,
    /// The member's name.
    pub member: &'a str,
    /// The UID of the Cluster.
    pub cluster_uid: &'a str,
}

impl<'a> DataOwner<'a> {
    /// Reads `NAMESPACE/MEMBER/UID`.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (namespace, rest) = text.split_once('/')?;
        let (member, cluster_uid) = rest.split_once('/')?;
        let is_name = |part: &str| {
            !part.is_empty()
                && part.chars().all(|it| it.is_ascii_alphanumeric() || "-.".contains(it))
        };
        let is_valid = [namespace, member, cluster_uid].into_iter().all(is_name);
        is_valid.then_some(Self { namespace, member, cluster_uid })
    }
}

impl fmt::Display for DataOwner<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}/{}", self.namespace, self.member, self.cluster_uid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Volumes and PVCs store this text.
    #[test]
    fn an_owner_is_three_names_with_slashes_between_them() {
        let owner = DataOwner { namespace: "shop", member: "kv-0003", cluster_uid: "u-1" };
        assert_eq!(owner.to_string(), "shop/kv-0003/u-1");
        assert_eq!(DataOwner::parse("shop/kv-0003/u-1"), Some(owner));
        for text in ["", "shop/kv-0003", "shop//u-1", "shop/kv-0003/u-1/more", "shop/kv-0003/u\0"] {
            assert_eq!(DataOwner::parse(text), None, "{text:?}");
        }
    }
}
