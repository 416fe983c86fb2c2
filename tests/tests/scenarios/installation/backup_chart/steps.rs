//! The steps of a restore, which the notes, the plugin and the manual all give.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::command::{command, run};
use tests::restore_steps::{commands, pages};
use tests::scenario::TIMEOUT;

use super::super::helm::{Helm, chart};
use super::super::values::object;
use super::{at, render, with};

const KUBEADM: &str = include_str!("../../../../../docs/kubeadm.md");

/// The text that the plugin prints.
async fn steps(own: &Value) -> Result<String> {
    let objects = render(own).await?;
    let pointer = "/metadata/annotations/etcd.coreos.com~1restore-steps";
    Ok(at(object(&objects, "Deployment")?, pointer).as_str().context("no steps")?.to_owned())
}

#[tokio::test]
async fn the_notes_and_the_manual_have_the_steps_that_the_plugin_prints() -> Result<()> {
    let helm = Helm::new("shop").await?;
    let install = ["install", "kv", &chart("etcd-backup")?, "--dry-run=client"];
    let printed = helm.run(&install, &with(&json!({}))).await?;
    let (_, notes) = printed.split_once("\nNOTES:").context("no notes")?;
    ensure!(notes.contains(&steps(&json!({})).await?), "{notes}");
    for (name, page) in pages().await? {
        ensure!(page == KUBEADM, "{name} is stale: run `cargo xtask manifests`");
    }
    Ok(())
}

#[tokio::test]
async fn the_steps_read_the_backup_before_they_stop_anything_and_end_with_a_check() -> Result<()> {
    for (preset, stop, check) in [
        ("kubeadm", "-exec mv", "resourceVersion"),
        ("k3s", "systemctl stop", "resourceVersion"),
        ("rke2", "killall", "resourceVersion"),
        ("talos", " reset ", "resourceVersion"),
        ("", "--replicas=0", "endpoint status"),
    ] {
        let steps =
            steps(&json!({"preset": preset, "endpoints": "https://kv:2379", "tlsSecret": "tls"}))
                .await?;
        let lines: Vec<_> = commands(&steps).into_iter().map(|(_, line)| line).collect();
        let place =
            |text: &'static str| lines.iter().position(|line| line.contains(text)).context(text);
        let read = place("--at latest --force").or_else(|_| place("--at latest --data-dir"))?;
        ensure!(read < place(stop)?, "{steps}");
        ensure!(place(check)? + 1 == lines.len(), "{steps}");
        run(command("sh").args(["-nc", &lines.join("\n")]), TIMEOUT).await?;
    }
    Ok(())
}

#[tokio::test]
async fn the_store_is_one_word_for_a_shell() -> Result<()> {
    let store = "s3://backups/it's-$(HOME)`id`?region=a&endpoint=http://b";
    let steps = steps(&json!({"preset": "rke2", "store": store})).await?;
    let fetch =
        commands(&steps).into_iter().find_map(|(_, it)| it.strip_prefix("etcd-backup-sidecar "));
    let script = format!("printf '%s\\n' {}", fetch.context("no download")?);
    let words = run(command("sh").args(["-c", &script]), TIMEOUT).await?;
    assert_eq!(words.lines().take(3).collect::<Vec<_>>(), ["fetch", "--store", store]);
    Ok(())
}

#[tokio::test]
async fn the_steps_remove_the_old_state_that_would_keep_a_machine_out() -> Result<()> {
    for (preset, removal, join) in [
        ("kubeadm", "kubectl delete node", "--print-join-command"),
        ("k3s", "kubectl delete node", "join the new machines"),
        ("rke2", "kubectl delete node", "join the new machines"),
        ("rke2", "NODE_NAME.node-password.rke2", "kubectl get nodes"),
        ("talos", "EPHEMERAL,ETCD", "bootstrap --recover-from"),
    ] {
        let own = json!({"preset": preset, "endpoints": "https://kv:2379", "tlsSecret": "tls"});
        let steps = steps(&own).await?;
        ensure!(steps.find(removal).context(removal)? < steps.find(join).context(join)?, "{steps}");
    }
    Ok(())
}
