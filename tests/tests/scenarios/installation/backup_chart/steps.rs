//! The steps of a restore, which the notes, the plugin and the manual all give.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::command::{command, run};
use tests::scenario::TIMEOUT;

use super::super::helm::{Helm, chart};
use super::super::values::object;
use super::{at, render, with};

const KUBEADM: &str = include_str!("../../../../../docs/kubeadm.md");
const OTHERS: &str = include_str!("../../../../../docs/existing-etcd.md");

/// The text that the plugin prints.
async fn steps(own: &Value) -> Result<String> {
    let objects = render(own).await?;
    let pointer = "/metadata/annotations/etcd.coreos.com~1restore-steps";
    Ok(at(object(&objects, "Deployment")?, pointer).as_str().context("no steps")?.to_owned())
}

fn commands(steps: &str) -> Vec<&str> {
    steps.lines().filter_map(|line| line.strip_prefix("     ")).collect()
}

#[tokio::test]
async fn the_notes_and_the_manual_have_the_commands_that_the_plugin_prints() -> Result<()> {
    let helm = Helm::new("shop").await?;
    let install = ["install", "prod", &chart("etcd-backup")?, "--dry-run=client"];
    for (own, manual) in [
        (json!({"name": "prod", "attachKeys": true}), KUBEADM),
        (json!({"name": "prod", "attachKeys": true, "preset": "k3s"}), OTHERS),
        (json!({"name": "prod", "preset": "", "endpoints": "http://kv:2379"}), OTHERS),
    ] {
        let steps = steps(&own).await?;
        let printed = helm.run(&install, &with(&own)).await?;
        let (_, notes) = printed.split_once("\nNOTES:").context("no notes")?;
        ensure!(notes.contains(steps.trim()), "{notes}");
        ensure!(commands(&steps).len() >= 2, "{steps}");
        for command in commands(&steps) {
            ensure!(
                manual.lines().any(|line| line.trim() == command),
                "the manual lacks {command}"
            );
        }
    }
    Ok(())
}

#[tokio::test]
async fn the_store_is_one_word_for_a_shell() -> Result<()> {
    let store = "s3://backups/it's-$(HOME)`id`?region=a&endpoint=http://b";
    let steps = steps(&json!({"preset": "rke2", "store": store})).await?;
    let fetch = commands(&steps).into_iter().find_map(|it| it.strip_prefix("etcd-backup-sidecar "));
    let script = format!("printf '%s\\n' {}", fetch.context("no download")?);
    let words = run(command("sh").args(["-c", &script]), TIMEOUT).await?;
    assert_eq!(words.lines().take(3).collect::<Vec<_>>(), ["fetch", "--store", store]);
    Ok(())
}
