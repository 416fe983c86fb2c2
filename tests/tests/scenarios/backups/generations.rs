//! Three clusters of one name use a store, one after the other.

use anyhow::Result;
use serde_json::json;
use tests::scenario::Sandbox;

use super::{deletion, schedule, started, store_errors};
use crate::data::on_a_volume;

/// The first cluster begins with wrong credentials, and the third without the store's CA. A copy of the third shows the
/// schedule.
#[tokio::test]
async fn clusters_of_one_name_use_a_bucket_once_its_errors_are_corrected() -> Result<()> {
    Sandbox::run("final-bucket", async |sandbox| {
        let step = store_errors::wrong_credentials(sandbox);
        let (mut store, first) = sandbox.feature("errors of the store", step).await?;
        let step = deletion::final_backup(sandbox, &store, &first);
        sandbox.feature("the final backup", step).await?;
        let step = store_errors::private_ca(sandbox, &mut store);
        let (_front, third, copy) = sandbox.feature("a store with a private CA", step).await?;
        sandbox.feature("the final backup", deletion::sees_earlier_backups(&third)).await?;
        let step = schedule::oldest_are_deleted(sandbox, &store, &copy);
        sandbox.feature("schedule and retention", step).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn clusters_of_one_name_use_a_volume() -> Result<()> {
    on_a_volume("final-volume", async |sandbox, store| {
        let third = sandbox.feature("the final backup", async {
            let first = started(sandbox, store.spec(&json!({}))).await?;
            Box::pin(deletion::final_backup(sandbox, store, &first)).await?;
            let third = started(sandbox, store.spec(&schedule::frequent())).await?;
            deletion::sees_earlier_backups(&third).await?;
            Ok(third)
        });
        let third = third.await?;
        let step = schedule::oldest_are_deleted(sandbox, store, &third);
        sandbox.feature("schedule and retention", step).await
    })
    .await
}
