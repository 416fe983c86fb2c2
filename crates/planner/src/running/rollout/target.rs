//! Which image the members should run: the spec's, if etcd can go there from what runs.
//!
//! While a rollout is under way, another version must be reachable from where the rollout began. Otherwise the rollout
//! is finished first. The user can revert to the old minor version as long as one voter runs it: etcd raises the
//! cluster version only when all voters run the new one.

use crate::values::desired::Desired;
use crate::values::observed::{Membership, Observed};
use crate::values::revision::{Image, Rollout};
use crate::values::version;
use crate::values::version::Version;

/// What an upgrade from one minor version to the next requires.
struct UpgradeSource {
    minor: u64,
    /// The lowest patch version from which etcd's upgrade guide allows it.
    lowest_patch: u64,
    /// The tested release of this minor version, which messages recommend.
    tested: &'static str,
}

const UPGRADE_SOURCES: [UpgradeSource; 2] = [
    UpgradeSource { minor: 5, lowest_patch: 26, tested: "3.5.35" },
    UpgradeSource { minor: 6, lowest_patch: 11, tested: "3.6.16" },
];

/// The image that the members should run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Target {
    /// `None` leaves all images as they are: the wanted or the running version is unknown, or the change is refused
    /// while no rollout is under way.
    pub(super) to: Option<Image>,
    /// Why it is not the spec's image.
    pub(super) message: Option<String>,
}

/// Chooses the spec's image if etcd can go there. Otherwise it keeps the image of the rollout, if there is one, and
/// says why.
pub(super) fn target(desired: &Desired, observed: &Observed) -> Target {
    let record = &observed.record;
    let rollout = record.rollout.as_ref();
    let base = rollout.map(|rollout| &rollout.from.version).or(record.version.as_ref());
    let (Some(wanted), Some(base)) = (&desired.image, base) else { return Target::default() };
    let refusal = check_version_change(base, &wanted.version).err();
    let Some(rollout) = rollout else {
        let to = refusal.is_none().then(|| wanted.clone());
        return Target { to, message: refusal };
    };
    // This image was checked when it was recorded as the rollout's `to`.
    if rollout.to == *wanted {
        return Target { to: Some(wanted.clone()), message: None };
    }
    // `base` is where the rollout began, so `refusal` misses a downgrade from the version that the members run by now.
    let no_way_back = || {
        has_left_minor(observed, &wanted.version).then(|| {
            format!("no member runs {} any more, so there is no way back to it", wanted.version)
        })
    };
    match refusal.or_else(no_way_back) {
        None => Target { to: Some(wanted.clone()), message: None },
        // A rollout that changes only the pods, or has failed, is not an upgrade that could finish first.
        Some(why) if rollout.from == rollout.to || rollout.stopped.is_some() => {
            Target { to: Some(rollout.to.clone()), message: Some(why) }
        }
        Some(why) => {
            let message =
                format!("the upgrade to {} has to finish first: {why}", rollout.to.version);
            Target { to: Some(rollout.to.clone()), message: Some(message) }
        }
    }
}

/// Why the members do not get the spec's version, or not yet. Always `None` before the cluster has served, because
/// until then the recorded version follows the spec.
pub fn version_refusal(desired: &Desired, observed: &Observed) -> Option<String> {
    target(desired, observed).message.filter(|_| observed.has_served())
}

/// Chooses the image of new pods. `None` means the recorded version from the spec's repository.
///
/// New pods get the rollout's new image once it is rolling. After that image has failed, they get it only if a quorum
/// shows that no voter runs the old minor version any more. A recovery never begins with a failed image.
pub fn image_for_new_pods(desired: &Desired, observed: &Observed) -> Option<Image> {
    let Some(rollout) = observed.record.rollout.as_ref() else {
        return image_of_others(desired, observed);
    };
    let has_quorum = matches!(observed.membership, Membership::Known(_));
    let uses_new_image = match rollout.stopped {
        None => rollout.rolling,
        Some(_) if has_quorum => has_left_minor(observed, &rollout.from.version),
        Some(_) => return Some(recovery_image(desired, observed, rollout).clone()),
    };
    if uses_new_image {
        return Some(rollout.to.clone());
    }
    // A rollout that gets another image or is retried is not `rolling` at first, but voters may already be upgraded.
    // The old image cannot join once etcd's cluster version has risen above it, so use a running member's image.
    let has_left_old_minor = has_quorum && has_left_minor(observed, &rollout.from.version);
    let lowest =
        has_left_old_minor.then(|| lowest_above(observed, &rollout.from.version)).flatten();
    Some(lowest.unwrap_or_else(|| rollout.from.clone()))
}

/// The image of the running members, if the spec names another version but no rollout has begun. The spec's repository
/// may be new too, and lack the running version. `None` until `record.served` is set, because only from then on does
/// the status keep its version when the spec changes.
fn image_of_others(desired: &Desired, observed: &Observed) -> Option<Image> {
    let running = observed.record.version.as_ref().filter(|_| observed.record.served)?;
    if desired.image.as_ref()?.version == *running {
        return None;
    }
    let mut images = observed.revisions.values().map(|revision| &revision.image);
    images.find(|image| image.version == *running).cloned()
}

/// The lowest image of a later minor version than `version` that a member runs. An image counts only once the member's
/// etcd reports its version.
fn lowest_above(observed: &Observed, version: &Version) -> Option<Image> {
    let above = observed.revisions.values().filter(|revision| {
        let image = &revision.image;
        let reports = &revision.reports;
        image.version.minor > version.minor
            && reports.as_ref().is_some_and(|version| version.is_of(&image.version))
    });
    above.map(|revision| &revision.image).min_by_key(|image| &image.version).cloned()
}

/// The image of a cluster without a quorum whose rollout has failed: the old one. During a restore it is the spec's
/// image instead, if that is not the failed one and etcd can go there from the old one. Outside a restore the members
/// restart on their own data, and only a rollout may change their version.
fn recovery_image<'a>(
    desired: &'a Desired,
    observed: &Observed,
    rollout: &'a Rollout,
) -> &'a Image {
    let is_restoring = observed.record.restore.is_some();
    match &desired.image {
        Some(wanted) if is_restoring && spec_wants_other_image(desired, rollout) => wanted,
        _ => &rollout.from,
    }
}

/// Whether no healthy voter reports the minor version of `old` or a lower one, so that etcd may have raised the
/// cluster version above it. Without a quorum that cannot be ruled out, so the answer is `true`.
fn has_left_minor(observed: &Observed, old: &Version) -> bool {
    let Membership::Known(members) = &observed.membership else { return true };
    let mut voters = members.members.iter().filter(|member| member.healthy && !member.learner);
    !voters.any(|voter| {
        let revision = voter.number.and_then(|number| observed.revisions.get(&number));
        let reports = revision.and_then(|revision| revision.reports.as_ref());
        reports.is_some_and(|version| (version.major, version.minor) <= (old.major, old.minor))
    })
}

/// Whether the spec names another image than the rollout, and etcd could go there from where the rollout began.
pub(super) fn spec_wants_other_image(desired: &Desired, rollout: &Rollout) -> bool {
    let other = desired.image.as_ref().filter(|wanted| **wanted != rollout.to);
    other.is_some_and(|wanted| check_version_change(&rollout.from.version, &wanted.version).is_ok())
}

/// Checks that etcd can go from one version to another. The error tells the user which version to set.
fn check_version_change(from: &Version, to: &Version) -> Result<(), String> {
    let lowest = version::LOWEST;
    let newest = version::DEFAULT;
    if !to.is_supported() {
        return Err(format!(
            "etcd {to} cannot be run: the supported versions are {lowest} to 3.7; set version: {from} or a later one, \
             such as {newest}"
        ));
    }
    if to.minor < from.minor {
        return Err(format!(
            "etcd cannot be downgraded from {from} to {to}, because it has migrated its data: set version: {from}, or \
             restore an earlier backup into a new cluster"
        ));
    }
    if to.minor == from.minor {
        return Ok(());
    }
    let between = from.minor.saturating_add(1);
    if to.minor > between {
        let via = UPGRADE_SOURCES.iter().find(|source| source.minor == between);
        let via = via.map_or_else(
            || format!("{}.{between}.0", from.major),
            |source| source.tested.to_owned(),
        );
        return Err(format!(
            "etcd can only be upgraded one minor version at a time, and the members run {from}: set version: {via} \
             first"
        ));
    }
    match UPGRADE_SOURCES.iter().find(|source| source.minor == from.minor) {
        Some(UpgradeSource { lowest_patch, tested, .. }) if from.patch < *lowest_patch => {
            Err(format!(
                "an upgrade to {}.{} needs {}.{}.{lowest_patch} or later, and the members run {from}: set version: \
                 {tested} first",
                to.major, to.minor, from.major, from.minor
            ))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patches_are_free_and_minors_go_up_one_at_a_time_from_their_floors() {
        for (from, to, refusal) in [
            ("3.6.16", "3.6.3", None),
            ("3.6.3", "3.6.16", None),
            ("3.5.26", "3.6.16", None),
            ("3.6.11", "3.7.3", None),
            ("3.5.25", "3.6.16", Some("version: 3.5.35 first")),
            ("3.6.10", "3.7.3", Some("version: 3.6.16 first")),
            ("3.5.35", "3.7.3", Some("version: 3.6.16 first")),
            ("3.6.16", "3.5.35", Some("cannot be downgraded")),
            ("3.6.16", "3.8.0", Some("cannot be run")),
            ("3.6.16", "2.3.7", Some("cannot be run")),
        ] {
            let answer = check_version_change(&from.parse().unwrap(), &to.parse().unwrap());
            match (answer, refusal) {
                (Ok(()), None) => {}
                (Err(why), Some(words)) => assert!(why.contains(words), "{why}"),
                (answer, _) => panic!("{from} to {to}: {answer:?}"),
            }
        }
    }
}
