//! Since when the nodes of a local or zonal volume are gone. A node that does not exist records no time.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::MemberVolume;

/// When the node that a pod waits for was first missed, by the pod's UID.
#[derive(Default)]
pub struct LostVolumeNodes(HashMap<String, Timestamp>);

impl LostVolumeNodes {
    /// Returns these volumes, with the time at which the node of each was first missed.
    pub fn date(
        &mut self,
        pods: &BTreeMap<u32, Arc<Pod>>,
        mut volumes: BTreeMap<u32, MemberVolume>,
        now: Timestamp,
    ) -> BTreeMap<u32, MemberVolume> {
        let lost = volumes.iter().filter(|(_, it)| it.node_away == Some(Timestamp::MAX));
        let waiting: BTreeMap<u32, String> =
            lost.filter_map(|(number, _)| Some((*number, pods.get(number)?.uid()?))).collect();
        self.note(&waiting.values().cloned().collect(), now);
        for (number, pod) in waiting {
            if let Some(volume) = volumes.get_mut(&number) {
                volume.node_away = self.0.get(&pod).copied();
            }
        }
        volumes
    }

    /// The time starts again for a node that was back in between.
    fn note(&mut self, waiting: &BTreeSet<String>, now: Timestamp) {
        self.0.retain(|pod, _| waiting.contains(pod));
        for pod in waiting {
            self.0.entry(pod.clone()).or_insert(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_gone_since_it_was_first_missed_and_again_once_it_was_back() {
        let mut nodes = LostVolumeNodes::default();
        let mut seen = |second, pods: &[&str]| {
            let waiting = pods.iter().map(ToString::to_string).collect();
            nodes.note(&waiting, Timestamp::from_second(second).unwrap());
            pods.iter().map(|pod| nodes.0[*pod].as_second()).collect::<Vec<_>>()
        };
        assert_eq!(seen(1, &["p-1"]), [1]);
        assert_eq!(seen(9, &["p-1", "p-2"]), [1, 9]);
        assert_eq!(seen(10, &["p-2"]), [9]);
        assert_eq!(seen(11, &["p-1"]), [11]);
    }
}
