//! Reads the refusal of a `ResourceQuota`, and says whether the quota has room once other objects are gone.
//!
//! The words are those of `plugin/pkg/admission/resourcequota/controller.go` in Kubernetes: `exceeded quota: all,
//! requested: pods=1, used: pods=3, limited: pods=3`. They name only the first quota that is exceeded.

use std::collections::BTreeMap;

use api::resources::quantity::thousandths;
use k8s_openapi::api::core::v1::{Container, PersistentVolumeClaim, Pod};

use crate::error::Error;
use crate::k8s::message;
use crate::observe::pods::volumes::requested;

const EXCEEDED: &str = "exceeded quota";
/// One object, in thousandths.
const ONE: u128 = 1000;

/// An object that quotas count.
pub trait Counted {
    /// In thousandths, what a quota counts of it under this name.
    fn counted(&self, name: &str) -> u128;

    /// Whether it counts under this name in a quota that counts `next`.
    fn counts_beside(&self, next: &Self, name: &str) -> bool;
}

pub fn is_exceeded(error: &Error) -> bool {
    message(error).contains(EXCEEDED)
}

/// Whether the quota that refuses `next` takes `count` such objects in the place of the `freed` ones.
pub fn has_room_without<K: Counted>(freed: &[&K], next: &K, count: usize, error: &Error) -> bool {
    let text = message(error);
    let numbers = text.split_once(EXCEEDED).and_then(|it| it.1.split_once("used: "));
    let Some((used, limited)) = numbers.and_then(|it| it.1.split_once(", limited: ")) else {
        return false;
    };
    let limited = amounts(limited);
    let count = u128::try_from(count).unwrap_or(u128::MAX);
    amounts(used).iter().all(|(name, used)| {
        let (Some(used), Some(Some(limit))) = (used, limited.get(name)) else { return false };
        let freed = freed.iter().filter(|it| it.counts_beside(next, name));
        let left = freed.fold(*used, |used, it| used.saturating_sub(it.counted(name)));
        left.saturating_add(next.counted(name).saturating_mul(count)) <= *limit
    })
}

/// Whether `present` takes more of an exhausted resource than the object that a quota has refused in these words.
pub fn takes_more(present: &impl Counted, refusal: &str) -> bool {
    let asked = refusal.split_once("requested: ").and_then(|it| it.1.split_once(", used: "));
    let asked = amounts(asked.unwrap_or_default().0);
    asked.iter().any(|(name, asked)| asked.is_some_and(|asked| present.counted(name) > asked))
}

fn amounts(list: &str) -> BTreeMap<&str, Option<u128>> {
    let each = list.split(',').filter_map(|one| one.trim().split_once('='));
    each.map(|(name, amount)| (name, thousandths(amount))).collect()
}

impl Counted for Pod {
    /// Of init containers the greatest amount counts, and of the others the sum.
    fn counted(&self, name: &str) -> u128 {
        if matches!(name, "pods" | "count/pods") {
            return ONE;
        }
        let amount = |container: &Container| {
            let resources = container.resources.clone().unwrap_or_default();
            let (of, name) = match name.split_once('.') {
                Some(("limits", name)) => (resources.limits, name),
                Some(("requests", name)) => (resources.requests, name),
                _ => (resources.requests, name),
            };
            of.and_then(|of| thousandths(&of.get(name)?.0)).unwrap_or_default()
        };
        let Some(spec) = &self.spec else { return 0 };
        let sum = spec.containers.iter().map(amount).sum::<u128>();
        spec.init_containers.iter().flatten().map(amount).max().unwrap_or_default().max(sum)
    }

    /// A quota may be for one priority class alone.
    fn counts_beside(&self, next: &Self, _name: &str) -> bool {
        let class =
            |pod: &Self| pod.spec.as_ref().and_then(|spec| spec.priority_class_name.clone());
        class(next).is_none() || class(next) == class(self)
    }
}

impl Counted for PersistentVolumeClaim {
    fn counted(&self, name: &str) -> u128 {
        if name.ends_with("persistentvolumeclaims") {
            return ONE;
        }
        requested(self).and_then(thousandths).unwrap_or_default()
    }

    /// The name of a limit for one storage class starts with that class.
    fn counts_beside(&self, _next: &Self, name: &str) -> bool {
        let own = self.spec.as_ref().and_then(|spec| spec.storage_class_name.as_deref());
        name.split_once(".storageclass.storage.k8s.io/").is_none_or(|(class, _)| own == Some(class))
    }
}
