//! The nodes on which the members' volumes can be used.

use std::collections::{BTreeMap, HashMap};

use k8s_openapi::api::core::v1::{NodeSelector, PersistentVolume};
use kube::{Api, Client};

use crate::error::Error;
use crate::k8s::{is_refused, with_timeout};
use crate::observe::state::ClusterState;

/// The node affinity of `PersistentVolumes` by their name. It never changes.
#[derive(Default)]
pub struct VolumeNodes(HashMap<String, Option<NodeSelector>>);

impl VolumeNodes {
    /// The nodes of those of these members whose volume cannot be used on all nodes.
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
                self.0.insert(name.clone(), affinity(client, &name).await?);
            }
            pinned.extend(self.0.get(&name).cloned().flatten().map(|nodes| (number, nodes)));
        }
        Ok(pinned)
    }
}

async fn affinity(client: &Client, name: &str) -> Result<Option<NodeSelector>, Error> {
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    let volume = match with_timeout("reading a volume", volumes.get_opt(name)).await {
        // An operator of one namespace may not have the right.
        Err(error) if is_refused(&error) => None,
        read => read?,
    };
    Ok(volume.and_then(|volume| volume.spec?.node_affinity?.required))
}
