//! Members that have no vote yet.

use std::time::Duration;

use anyhow::{Result, ensure};
use api::names::ports;
use api::resources::status::Phase;
use kube::ResourceExt;
use serde_json::json;
use tests::scenario::{Poll, Sandbox, TIMEOUT, get, holds_for, in_url, is_ready, until};

/// An etcd whose learners answer `/readyz` with 200, as those of 3.5.11 to 3.5.18 do.
const VERSION: &str = "3.5.17";

/// The cluster is paused as soon as etcd lists the learner, whose vote comes seconds later.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_learner_that_calls_itself_ready_gets_no_clients() -> Result<()> {
    Sandbox::run_unaided("learner", async |sandbox| {
        let cluster = sandbox.cluster("kv", json!({"size": 1, "version": VERSION})).await?;
        let voter = cluster.ready(1).await?.pods.remove(0);
        cluster.change(json!({"size": 2})).await?;
        let has_learner = async || {
            let members = cluster.connect(&voter).await?.member_list_serializable().await?.members;
            let learners = members.iter().filter(|member| member.is_learner).count();
            Ok(Poll::ready_if(learners == 1, || format!("{members:?}")))
        };
        until("a learner", TIMEOUT, &has_learner).await?;
        cluster.change(json!({"paused": true})).await?;
        cluster.phase(Phase::Paused).await?;
        let pods = cluster.pods().await?;
        let Some(learner) = pods.iter().find(|pod| pod.name_any() != voter.name_any()) else {
            anyhow::bail!("the learner has no pod");
        };
        until("the learner calls itself ready", TIMEOUT, async || {
            let pod = cluster.pod(&learner.name_any()).await?;
            let ip = pod.status.and_then(|status| status.pod_ip).unwrap_or_default();
            let (code, said) =
                get(&format!("{}:{}", in_url(&ip), ports::METRICS), "/readyz").await?;
            Ok(Poll::ready_if(code == 200, || format!("{code} {said}")))
        })
        .await?;
        holds_for("it is not ready", Duration::from_secs(10), async || {
            let pod = cluster.pod(&learner.name_any()).await?;
            ensure!(!is_ready(&pod), "its pod is ready");
            Ok(())
        })
        .await?;
        until("it is still a learner", TIMEOUT, &has_learner).await?;
        cluster.change(json!({"paused": false})).await?;
        cluster.ready(2).await.map(drop)
    })
    .await
}
