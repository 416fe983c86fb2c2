//! Answers the operator's questions as a user does.

use anyhow::Result;
use api::resources::Cluster;

use super::cluster::TestCluster;
use super::sandbox::Sandbox;
use super::wait::{Poll, TIMEOUT, request, until};

impl Sandbox {
    /// Waits until the status of the current spec offers this choice, and a message has the command that shows it.
    pub async fn offers(&self, cluster: &TestCluster, choice: &str) -> Result<()> {
        let name = &cluster.name;
        let command = format!("kubectl etcd resolve {name} -n {}", self.namespace());
        let (clusters, what) = (self.api::<Cluster>(), format!("{name}: the choice {choice}"));
        let offered = until(&what, TIMEOUT, async || {
            let object = Box::pin(request(clusters.get(name))).await?;
            let status = object.status.unwrap_or_default();
            let questions = status.records().questions;
            let of_conditions = status.conditions.iter().map(|it| &it.message);
            let messages: Vec<_> = status.message.iter().chain(of_conditions).collect();
            let is_offered = status.observed_generation == object.metadata.generation
                && questions.iter().flat_map(|it| &it.choices).any(|it| it.name == choice)
                && messages.iter().any(|it| it.contains(&command));
            Ok(Poll::ready_if(is_offered, || format!("{questions:?} with {messages:?}")))
        });
        Box::pin(offered).await
    }

    /// Waits until this choice is offered, and makes it with `kubectl etcd resolve`.
    pub async fn resolve(&self, cluster: &TestCluster, choice: &str) -> Result<()> {
        self.offers(cluster, choice).await?;
        Box::pin(self.plugin(&["resolve", &cluster.name, choice])).await.map(drop)
    }
}
