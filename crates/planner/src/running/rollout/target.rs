//! Which image the members should run: the spec's, if etcd can go there from what runs.
//!
//! While a rollout is under way, another version must be reachable from where the rollout began. Otherwise the rollout is
//! finished first. A way back is open as long as one voter runs the old minor version: etcd raises the cluster version
//! only when all voters run the new one.

use crate::values::desired::Desired;
use crate::values::observed::{Membership, Observed};
use crate::values::revision::{Image, Rollout};
use crate::values::version;
use crate::values::version::Version;

/// Of a minor version: the lowest patch from which the next minor version can be entered (etcd's upgrade guides), and a
/// tested one.
const FLOORS: [(u64, u64, &str); 2] = [(5, 26, "3.5.35"), (6, 11, "3.6.16")];

/// The image that the members should run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Target {
    /// The image; none to change no image.
    pub(super) to: Option<Image>,
    /// Why it is not the spec's image.
    pub(super) message: Option<String>,
}

pub(super) fn target(desired: &Desired, observed: &Observed) -> Target {
    let record = &observed.record;
    let rollout = record.rollout.as_ref();
    let base = rollout.map(|rollout| &rollout.from.version).or(record.version.as_ref());
    let (Some(wanted), Some(base)) = (&desired.image, base) else { return Target::default() };
    let refusal = allowed(base, &wanted.version).err();
    let Some(rollout) = rollout else {
        let to = refusal.is_none().then(|| wanted.clone());
        return Target { to, message: refusal };
    };
    if rollout.to == *wanted {
        return Target { to: Some(wanted.clone()), message: None };
    }
    let passed = || {
        has_moved(observed, &wanted.version).then(|| {
            format!("no member runs {} any more, so there is no way back to it", wanted.version)
        })
    };
    match refusal.or_else(passed) {
        None => Target { to: Some(wanted.clone()), message: None },
        // Without a change of the image there is no upgrade to finish first.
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

/// Why the members do not get the spec's version, or not yet.
pub fn version_refusal(desired: &Desired, observed: &Observed) -> Option<String> {
    target(desired, observed).message.filter(|_| observed.has_served())
}

/// The image of new pods; none for the recorded version from the spec's repository.
///
/// While members are changed, new pods get the new image, unless that has failed. Without a quorum the operator cannot tell
/// whether all members have left the old version. A recovery must not begin with an image that has failed.
pub fn image_for_new_pods(desired: &Desired, observed: &Observed) -> Option<Image> {
    let Some(rollout) = observed.record.rollout.as_ref() else {
        return image_of_others(desired, observed);
    };
    let has_quorum = matches!(observed.membership, Membership::Known(_));
    let is_new = match rollout.stopped {
        None => rollout.rolling,
        Some(_) if has_quorum => has_moved(observed, &rollout.from.version),
        Some(_) => return Some(recovery_image(desired, observed, rollout).clone()),
    };
    if is_new {
        return Some(rollout.to.clone());
    }
    // A member with the old version cannot join a cluster that has left it.
    let is_left = has_quorum && has_moved(observed, &rollout.from.version);
    let lowest = is_left.then(|| lowest_above(observed, &rollout.from.version)).flatten();
    Some(lowest.unwrap_or_else(|| rollout.from.clone()))
}

/// The image of the other members, if the spec names another version. The spec's repository may be new too, and may not
/// have the version that runs. Before a cluster serves, there are no others to follow.
fn image_of_others(desired: &Desired, observed: &Observed) -> Option<Image> {
    let running = observed.record.version.as_ref().filter(|_| observed.record.served)?;
    let is_other = desired.image.as_ref().is_some_and(|wanted| wanted.version != *running);
    let mut images = observed.revisions.values().map(|revision| &revision.image);
    images.find(|image| is_other && image.version == *running).cloned()
}

/// The lowest image of a later minor version that a member runs.
fn lowest_above(observed: &Observed, version: &Version) -> Option<Image> {
    let above = observed.revisions.values().filter(|revision| {
        let (image, reports) = (&revision.image, &revision.reports);
        image.version.minor > version.minor
            && reports.as_ref().is_some_and(|it| it.is_of(&image.version))
    });
    above.map(|revision| &revision.image).min_by_key(|image| &image.version).cloned()
}

/// The image of a cluster without a quorum whose rollout has failed: the old one. Restored data can also run with a third
/// version that the user has written since.
fn recovery_image<'a>(
    desired: &'a Desired,
    observed: &Observed,
    rollout: &'a Rollout,
) -> &'a Image {
    let is_third = |wanted: &&Image| {
        **wanted != rollout.to && allowed(&rollout.from.version, &wanted.version).is_ok()
    };
    let wanted = desired.image.as_ref().filter(|_| observed.record.restore.is_some());
    wanted.filter(is_third).unwrap_or(&rollout.from)
}

/// Whether no healthy voter reports a minor version as low as this one, so that etcd may have raised the cluster version
/// beyond it.
fn has_moved(observed: &Observed, beyond: &Version) -> bool {
    let Membership::Known(members) = &observed.membership else { return true };
    let mut voters = members.members.iter().filter(|member| member.healthy && !member.learner);
    !voters.any(|voter| {
        let revision = voter.number.and_then(|number| observed.revisions.get(&number));
        let reports = revision.and_then(|it| it.reports.as_ref());
        reports.is_some_and(|it| (it.major, it.minor) <= (beyond.major, beyond.minor))
    })
}

/// Whether the spec names another image than the rollout, and etcd could go there from where the rollout began.
pub(super) fn is_elsewhere(desired: &Desired, rollout: &Rollout) -> bool {
    let other = desired.image.as_ref().filter(|wanted| **wanted != rollout.to);
    other.is_some_and(|wanted| allowed(&rollout.from.version, &wanted.version).is_ok())
}

/// Whether etcd can go from one version to another. The error says which version to write.
fn allowed(from: &Version, to: &Version) -> Result<(), String> {
    let (lowest, newest) = (version::LOWEST, version::DEFAULT);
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
        let via = FLOORS.iter().find(|(minor, ..)| *minor == between);
        let via = via.map_or_else(|| format!("{}.{between}.0", from.major), |it| it.2.to_owned());
        return Err(format!(
            "etcd can only be upgraded one minor version at a time, and the members run {from}: set version: {via} \
             first"
        ));
    }
    match FLOORS.iter().find(|(minor, ..)| *minor == from.minor) {
        Some((_, floor, tested)) if from.patch < *floor => Err(format!(
            "an upgrade to {}.{} needs {}.{}.{floor} or later, and the members run {from}: set version: {tested} first",
            to.major, to.minor, from.major, from.minor
        )),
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
            let answer = allowed(&from.parse().unwrap(), &to.parse().unwrap());
            match (answer, refusal) {
                (Ok(()), None) => {}
                (Err(why), Some(words)) => assert!(why.contains(words), "{why}"),
                (answer, _) => panic!("{from} to {to}: {answer:?}"),
            }
        }
    }
}
