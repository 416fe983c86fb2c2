//! What the service keeps and deletes if its policy does not say.

use testbed::until;

use super::process::Standalone;
use crate::{harness::Archive, scene::Scene};

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_default_retention_deletes_only_the_services_own_backups() {
    let (scene, copy) = (Scene::new().await, Archive::in_a_folder());
    for reason in ["--reason=scheduled", "--reason=on-demand"].repeat(2) {
        scene.put(reason).await;
        scene.archive.take(&scene.cluster, &[reason]).await;
    }
    let others = scene.archive.ids().await;
    let policy = "{backupIntervalInSecond: 1, changeLog: {enabled: false}}";
    let running = Standalone::start(&scene, policy, &["--copy-to", copy.url()]).await;
    scene.put("first").await;
    let own = scene.has_backups(others.len() + 1).await[0].id.to_string();

    until("the service deletes its backup, and copies the others", async || {
        scene.put("later").await;
        let is_copied = copy.ids().await.ends_with(&others);
        (is_copied && !scene.archive.ids().await.contains(&own)).then_some(())
    })
    .await;
    running.stop().await;
    assert!(scene.archive.ids().await.ends_with(&others));

    let running =
        Standalone::start(&scene, "{maxBackups: 1, changeLog: {enabled: false}}", &[]).await;
    until("a written policy applies to all backups", async || {
        scene.archive.ids().await.iter().all(|id| !others.contains(id)).then_some(())
    })
    .await;
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_policy_with_only_an_interval_keeps_the_change_log_and_the_daily_backups() {
    let scene = Scene::new().await;
    let running = Standalone::start(&scene, "backupIntervalInSecond: 3600", &[]).await;
    until("the change log has begun", async || scene.runs().await.pop()).await;
    let said = running.process.said();
    running.stop().await;
    assert!(said.contains("keeps one backup per day (up to 14), and all that"), "{said}");
}
