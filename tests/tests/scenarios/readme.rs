//! Runs the commands of the README and the quickstart, and the examples.

use anyhow::{Context, Result, bail, ensure};
use tests::scenario::Sandbox;

use crate::shell::{Shell, commands};

const README: &str = include_str!("../../../README.md");
const QUICKSTART: &str = include_str!("../../../docs/quickstart.md");
const INSTALL: &str = include_str!("../../../deploy/install.yaml");

/// Lines that build images are left out. The shared operator is deployed already, so its manifests are only checked.
/// The quickstart begins with the same session, so its scenario creates the cluster for both pages.
#[tokio::test]
async fn the_readme_installs_the_operator_and_begins_the_quickstart() -> Result<()> {
    Sandbox::run("readme", async |sandbox| {
        let shell = Shell::new(sandbox).await?;
        for line in commands(README, "A first cluster")?.lines() {
            if let Some(file) = line.strip_prefix("kubectl apply --server-side -f ") {
                let check = "kubectl apply --server-side --dry-run=server --force-conflicts -f";
                shell.run(&format!("{check} {file}")).await?;
            } else {
                let image = line.split(' ').find(|word| word.contains("etcd-operator:"));
                let named = format!("image: {}\n", image.context("no image is named")?);
                ensure!(INSTALL.contains(&named), "install.yaml has another image than {line}");
            }
        }
        let session = README.split("```console\n").nth(1).and_then(|it| it.split("```").next());
        let session = session.context("the README shows no output")?;
        ensure!(QUICKSTART.contains(session), "the quickstart does not run the README's session");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn a_cluster_is_lost_and_comes_back_as_the_quickstart_shows() -> Result<()> {
    Sandbox::run("quickstart", async |sandbox| {
        let shell = Shell::new(sandbox).await?;
        ensure!(QUICKSTART.contains("farewell\ngoodbye\ngreeting\nhello\n"), "nothing is read");
        for block in QUICKSTART.split("```").skip(1).step_by(2) {
            match block.split_once('\n') {
                Some(("console", session)) => shell.replay(sandbox, session).await?,
                Some(("sh", script)) => drop(shell.run(script).await?),
                _ => bail!("the quickstart has a block that cannot be run: {block}"),
            }
        }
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
