//! Versions of etcd, and which of them this operator runs.
//!
//! Both `planner` and `api` need these. As a crate of their own, they keep an edit in the planner from recompiling `api`
//! and all that depends on it.

use std::fmt;
use std::str::FromStr;

/// An etcd version, `3.6.16`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Version {
    /// The major version, which is 3 for every supported etcd.
    pub major: u64,
    /// The minor version. An upgrade can raise it only by one at a time.
    pub minor: u64,
    /// The patch version, which may go up or down.
    pub patch: u64,
    /// The part after `-`, such as `rc.1`. The order of this type ignores that a pre-release is older than its release.
    pub pre_release: Option<String>,
}

/// The lowest version that this operator runs: the first one with `/livez` and `/readyz`.
pub const LOWEST: &str = "3.5.11";
/// The version of a new cluster without `spec.version`: the newest tested 3.6.
pub const DEFAULT: &str = "3.6.16";
/// The newest minor version that this operator runs.
const HIGHEST_MINOR: (u64, u64) = (3, 7);
const LOWEST_PARTS: (u64, u64, u64) = (3, 5, 11);

impl Version {
    /// Whether this operator runs it: 3.5.11 to 3.7.
    pub fn is_supported(&self) -> bool {
        (self.major, self.minor, self.patch) >= LOWEST_PARTS
            && (self.major, self.minor) <= HIGHEST_MINOR
    }

    /// Whether an image with the tag `expected` may hold the etcd that reports this version. A rebuilt image has a tag
    /// such as 3.6.16-r1, and its etcd reports 3.6.16.
    pub fn is_of(&self, expected: &Self) -> bool {
        (self.major, self.minor, self.patch) == (expected.major, expected.minor, expected.patch)
            && (self.pre_release.is_none() || self.pre_release == expected.pre_release)
    }

    /// If this version can lose data when it is defragmented, returns the patch release that fixes that.
    ///
    /// The bug strikes when a member receives a snapshot during a defragmentation. The defragmented file replaces the
    /// received one, and later writes are lost at the next start (`applySnapshot` in `etcdserver/server.go` of 3.5.23
    /// and 3.6.5).
    pub fn defragmentation_fix(&self) -> Option<&'static str> {
        match (self.major, self.minor, self.patch) {
            (3, 5, ..23) => Some("3.5.23"),
            (3, 6, ..5) => Some("3.6.5"),
            _ => None,
        }
    }

    /// Whether its `--max-learners` can be more than 1.
    pub fn admits_more_learners(&self) -> bool {
        (self.major, self.minor) >= (3, 6)
    }
}

/// A version that is not `MAJOR.MINOR.PATCH`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a full semantic version such as {DEFAULT}")]
pub struct ParseError(String);

impl FromStr for Version {
    type Err = ParseError;

    /// Accepts leading `v`s, as the original CoreOS operator did.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        parse(text).ok_or_else(|| ParseError(text.to_owned()))
    }
}

fn parse(text: &str) -> Option<Version> {
    let text = text.trim_start_matches('v');
    let (numbers, pre_release) = match text.split_once('-') {
        Some((numbers, pre)) if !pre.is_empty() => (numbers, Some(pre.to_owned())),
        Some(_) => return None,
        None => (text, None),
    };
    let mut parts = numbers.split('.').map(|part| {
        let digits = !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if digits { part.parse().ok() } else { None }
    });
    let (major, minor, patch) = (parts.next()??, parts.next()??, parts.next()??);
    parts.next().is_none().then_some(Version { major, minor, patch, pre_release })
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)?;
        self.pre_release.as_ref().map_or(Ok(()), |pre| write!(f, "-{pre}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leading_v_is_stripped() {
        let version: Version = "v3.6.16".parse().unwrap();
        assert_eq!(version.to_string(), "3.6.16");
    }

    #[test]
    fn an_image_that_was_built_anew_holds_the_release_that_its_tag_begins_with() {
        for (reported, tag, is_so) in [
            ("3.6.16", "3.6.16", true),
            ("3.6.16", "3.6.16-r1", true),
            ("3.7.0-rc.1", "3.7.0-rc.1", true),
            ("3.7.0-rc.1", "3.7.0", false),
            ("3.6.16", "3.6.17-r1", false),
        ] {
            let [reported, tag] = [reported, tag].map(|text| text.parse::<Version>().unwrap());
            assert_eq!(reported.is_of(&tag), is_so, "{reported} {tag}");
        }
    }

    #[test]
    fn incomplete_versions_are_refused() {
        for text in ["banana", "3.0", "3", "", "3.6.x", "3.6.16.1", "3.6.+1", "3.6.1-"] {
            assert!(text.parse::<Version>().is_err(), "{text}");
        }
    }

    #[test]
    fn supported_range() {
        for (text, supported) in [
            ("3.1.4", false),
            ("3.5.10", false),
            ("3.5.11", true),
            ("3.6.0", true),
            ("3.7.99", true),
            ("3.8.0", false),
            ("4.0.0", false),
        ] {
            assert_eq!(text.parse::<Version>().unwrap().is_supported(), supported, "{text}");
        }
    }

    #[test]
    fn versions_that_lose_data_when_they_are_defragmented_are_distinguished() {
        for (text, fix) in [
            ("3.5.11", Some("3.5.23")),
            ("3.5.22", Some("3.5.23")),
            ("3.5.23", None),
            ("3.6.0", Some("3.6.5")),
            ("3.6.4", Some("3.6.5")),
            ("3.6.5", None),
            ("3.7.0", None),
        ] {
            assert_eq!(text.parse::<Version>().unwrap().defragmentation_fix(), fix, "{text}");
        }
    }

    #[test]
    fn constants_are_versions_of_the_range() {
        for text in [LOWEST, DEFAULT] {
            let version: Version = text.parse().unwrap();
            assert!(version.is_supported());
        }
        let lowest: Version = LOWEST.parse().unwrap();
        assert_eq!((lowest.major, lowest.minor, lowest.patch), LOWEST_PARTS);
    }
}
