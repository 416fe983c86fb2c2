//! Runs the commands of the README, and the examples.

use anyhow::{Context, Result, ensure};
use tests::scenario::Sandbox;

use crate::shell::{Shell, commands};

const README: &str = include_str!("../../../README.md");
const INSTALL: &str = include_str!("../../../deploy/install.yaml");

/// Lines that build images or clusters are left out. The shared operator is deployed already, so its manifests
/// are only checked.
#[tokio::test]
async fn a_first_cluster_comes_up_by_the_lines_of_the_readme() -> Result<()> {
    Sandbox::run("readme", async |sandbox| {
        let shell = Shell::new(sandbox).await?;
        let lines: Vec<&str> = commands(README, "A first cluster")?.lines().collect();
        ensure!(lines.len() <= 6, "{} lines", lines.len());
        let mut output = String::new();
        for line in lines {
            let builds = ["docker ", "kind "].iter().any(|word| line.starts_with(word));
            let apply = "kubectl apply --server-side -f";
            if builds {
                let image = line.split(' ').find(|word| word.contains("etcd-operator:"));
                let named = format!("image: {}\n", image.context("no image is named")?);
                ensure!(INSTALL.contains(&named), "install.yaml has another image than {line}");
            } else {
                let check = format!("{apply} - --dry-run=server --force-conflicts <");
                sandbox.say(line);
                output = shell.run(&line.replace(apply, &check)).await.context(line.to_owned())?;
            }
        }
        ensure!(output.trim() == "OK", "the last line said {output}");
        Ok(())
    })
    .await
}

/// The examples with clusters. One of them selects nodes by a label.
#[tokio::test]
#[ignore = "runs with --all"]
async fn every_example_applies_as_it_is_and_becomes_ready() -> Result<()> {
    Sandbox::run("examples", async |sandbox| {
        let shell = Shell::new(sandbox).await?;
        shell.run("kubectl label nodes --all --overwrite disk=ssd").await?;
        for example in ["cluster", "encrypted", "backups-on-a-volume", "backups-in-s3", "placement"]
        {
            sandbox.say(example);
            shell.run(&format!("kubectl apply -f deploy/examples/{example}.yaml")).await?;
            shell.run("kubectl wait etcd --all --for=condition=Ready --timeout=5m").await?;
            if example == "backups-on-a-volume" {
                shell.run("kubectl create -f deploy/examples/backup-now.yaml").await?;
                shell
                    .run("kubectl wait etcdbackup --all --for=condition=Ready --timeout=5m")
                    .await?;
            }
            shell.run("kubectl delete etcd --all").await?;
        }
        Ok(())
    })
    .await
}
