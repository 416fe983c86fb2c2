//! The nodes on which the members' volumes can be used.

use std::collections::{BTreeMap, HashMap};

use k8s_openapi::api::core::v1::NodeSelector;
use kube::Client;

use crate::error::Error;
use crate::observe::pods::volumes::read_volume;
use crate::observe::state::ClusterState;

/// The node affinity of `PersistentVolumes` by their name. It never changes.
#[derive(Default)]
pub struct VolumeNodes(HashMap<String, Option<NodeSelector>>);

impl VolumeNodes {
    pub async fn of(
        &mut self,
        client: &Client,
        current: &ClusterState,
        members: Vec<u32>,
    ) -> Result<BTreeMap<u32, NodeSelector>, Error> {
        let volume = |number: &u32| current.claims.get(number)?.spec.as_ref()?.volume_name.clone();
        let used: Vec<String> = current.claims.keys().filter_map(volume).collect();
        self.0.retain(|known, _| used.contains(known));
        let mut pinned = BTreeMap::new();
        for number in members {
            let Some(name) = volume(&number) else { continue };
            if !self.0.contains_key(&name) {
                let volume = read_volume(client, &name).await?;
                self.0.insert(name.clone(), volume.and_then(|it| it.spec?.node_affinity?.required));
            }
            pinned.extend(self.0.get(&name).cloned().flatten().map(|nodes| (number, nodes)));
        }
        Ok(pinned)
    }
}
