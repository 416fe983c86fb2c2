//! Takes members away, and measures the time until the operator has taken its first step for each.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ::tests::scenario::request;
use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;

use super::clusters::{Fleet, name};
use super::operator::{Operator, Steps};
use super::rig::node;
use crate::cluster::at_once;

/// Between two lost pods, so that a hundred losses last as long as the start with a thousand clusters. At three times
/// this rate the API server fills two cores, and the times would measure its queue.
const PAUSE: Duration = Duration::from_millis(900);
const LIMIT: Duration = Duration::from_mins(4);

/// The name of a cluster, and when Kubernetes was told of its loss.
type Loss = (String, Instant);

impl Fleet<'_> {
    /// Deletes the pod of a member in each of these clusters, one after the other.
    pub(super) async fn lose_pods(
        &self,
        numbers: &[u16],
        operator: &Operator,
    ) -> Result<Vec<Duration>> {
        let mut losses = Vec::new();
        for &number in numbers {
            let pods = Api::<Pod>::namespaced(self.client.clone(), &self.namespace(number));
            losses.push((name(number), Instant::now()));
            request(pods.delete(&format!("{}-0001", name(number)), &at_once())).await?;
            tokio::time::sleep(PAUSE).await;
        }
        first_steps(&losses, operator).await
    }

    /// All members of these clusters stop answering, or answer again.
    pub(super) async fn hang(&self, numbers: &[u16], hangs: bool) -> Result<()> {
        let patch = Patch::Merge(
            json!({"metadata": {"annotations": {"simulator/hangs": hangs.then_some("")}}}),
        );
        for &number in numbers {
            let pods = Api::<Pod>::namespaced(self.client.clone(), &self.namespace(number));
            for member in 0..3 {
                request(pods.patch(
                    &format!("{}-{member:04}", name(number)),
                    &PatchParams::default(),
                    &patch,
                ))
                .await?;
            }
        }
        Ok(())
    }

    /// Deletes these nodes at once.
    pub(super) async fn lose_nodes(
        &self,
        numbers: impl Iterator<Item = u16>,
        operator: &Operator,
    ) -> Result<Vec<Duration>> {
        let (pods, nodes) =
            (Api::<Pod>::all(self.client.clone()), Api::<Node>::all(self.client.clone()));
        let (names, mut clusters): (Vec<_>, _) = (numbers.map(node).collect(), BTreeSet::new());
        for name in &names {
            let there = request(
                pods.list_metadata(&ListParams::default().fields(&format!("spec.nodeName={name}"))),
            )
            .await?;
            clusters.extend(
                there
                    .iter()
                    .filter_map(|pod| pod.labels().get(api::names::labels::CLUSTER).cloned()),
            );
        }
        let start = Instant::now();
        for name in &names {
            request(nodes.delete(name, &DeleteParams::default())).await?;
        }
        first_steps(&clusters.into_iter().map(|name| (name, start)).collect::<Vec<_>>(), operator)
            .await
    }
}

async fn first_steps(losses: &[Loss], operator: &Operator) -> Result<Vec<Duration>> {
    let after = |steps: &Steps, (name, lost): &Loss| {
        steps.get(name)?.iter().find_map(|step| step.checked_duration_since(*lost))
    };
    let all =
        |steps: &Steps| losses.iter().map(|loss| after(steps, loss)).collect::<Option<Vec<_>>>();
    let mut steps = operator.steps.clone();
    let waited =
        tokio::time::timeout(LIMIT, steps.wait_for(|steps| all(steps).is_some())).await.map(drop);
    let steps = steps.borrow();
    let left = || {
        losses
            .iter()
            .filter(|loss| after(&steps, loss).is_none())
            .map(|it| &it.0)
            .collect::<Vec<_>>()
    };
    waited
        .ok()
        .and_then(|()| all(&steps))
        .with_context(|| format!("the operator takes no step for {:?}", left()))
}
