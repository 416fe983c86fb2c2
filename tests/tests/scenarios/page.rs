//! The history page in a browser, through `kubectl etcd ui`.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::command::{command, run};
use tests::localkube::workspace;
use tests::scenario::{Poll, TIMEOUT, until, within};
use tokio::io::{AsyncBufReadExt, BufReader};

use crate::data::{all_keys, in_a_bucket, is_logged};
use crate::shell::Shell;

#[tokio::test]
async fn the_copied_command_brings_back_the_keys_that_the_page_lists() -> Result<()> {
    in_a_bucket("page", async |sandbox, store| {
        let spec = json!({"size": 1, "backup": store.policy(&json!({"changeLog": {}}))});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(1).await?;
        cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
        let client = Box::pin(cluster.client()).await?;
        let keys: Vec<_> = (10..40).map(|number| format!("/shop/cart/{number}")).collect();
        for key in &keys {
            client.put(key.as_bytes(), b"full").await?;
        }
        for key in &keys {
            client.delete(key.as_bytes()).await?;
        }
        let shell = Shell::new(sandbox).await?;
        until("the summary has the deletion", TIMEOUT, async || {
            let summary = shell.run("kubectl etcd history kv --summary --from '1h ago'").await?;
            Ok(if summary.contains("30 deleted") {
                Poll::Ready(())
            } else {
                Poll::Pending(summary)
            })
        })
        .await?;

        let mut ui = tests::plugin::command(sandbox.namespace(), &["ui", "kv"])?;
        let mut ui = ui.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let mut lines = BufReader::new(ui.stdout.take().context("no output")?).lines();
        let url =
            within("the address", TIMEOUT, lines.next_line()).await??.context("no address")?;
        let mut walk = command("node");
        walk.current_dir(workspace().join("backup-sidecar/ui"));
        let copied = run(walk.args(["tests/walks.js", "mostDeletes", &url]), TIMEOUT).await?;
        let (put_back, listed) = copied.split_once('\n').context("nothing was copied")?;
        ensure!(listed.lines().eq(&keys), "the page lists {listed}");
        shell.run(&format!("{put_back} --yes")).await?;
        let back = all_keys(&cluster).await?;
        let is_back = back
            .iter()
            .map(|it| (&*it.key, &*it.value))
            .eq(keys.iter().map(|it| (it.as_bytes(), &b"full"[..])));
        ensure!(is_back, "etcd has {back:?}");
        Ok(())
    })
    .await
}
