//! Runs the commands of the README and the quickstart, and the examples.

use anyhow::{Context, Result, bail, ensure};
use tests::scenario::Sandbox;

use crate::shell::{Shell, commands};

const README: &str = include_str!("../../../README.md");
const QUICKSTART: &str = include_str!("../../../docs/quickstart.md");
const INSTALL: &str = include_str!("../../../deploy/install.yaml");
const EXAMPLE: &str = include_str!("../../../deploy/examples/cluster.yaml");

const GO_BACK: &str = "kubectl etcd restore kv --at '10m ago'";
const RECOVERED_KEYS: &str = "farewell\ngoodbye\ngreeting\nhello\n";

/// The language and the text of each code block.
fn blocks(page: &str) -> impl Iterator<Item = (&str, &str)> {
    let blocks = page.split("```").skip(1).step_by(2);
    blocks.map(|block| block.split_once('\n').unwrap_or(("", block)))
}

/// Runs the commands in these blocks, and compares their output. With `--nocapture`, it prints both, so that you can
/// paste them into the page.
async fn replay(sandbox: &Sandbox, shell: &Shell, session: Vec<(&str, &str)>) -> Result<()> {
    for (language, text) in session {
        match language {
            "console" => shell.replay(sandbox, text).await?,
            "sh" => {
                let output = shell.run(text).await?;
                sandbox.say(&format!("$ {text}{output}"));
            }
            _ => bail!("this block cannot be run: {text}"),
        }
    }
    Ok(())
}

/// The blocks that follow the README's Cluster in its section. Fails unless that Cluster is the one that they apply.
fn first_session() -> Result<Vec<(&'static str, &'static str)>> {
    let section = README.split("\n## ").find(|it| it.starts_with("A first cluster\n"));
    let section = section.context("the README has no first cluster")?;
    let mut shown = blocks(section).skip_while(|(language, _)| *language != "yaml");
    let (_, manifest) = shown.next().context("the README shows no Cluster")?;
    let applied = EXAMPLE.lines().skip_while(|line| line.starts_with('#'));
    ensure!(manifest.lines().eq(applied), "the README's Cluster differs from cluster.yaml");

    let session: Vec<_> = shown.collect();
    let text: String = session.iter().map(|(_, text)| *text).collect();
    let apply = "$ kubectl apply -f deploy/examples/cluster.yaml\n";
    ensure!(text.starts_with(apply), "the README does not apply cluster.yaml");
    Ok(session)
}

/// The cluster is only seconds old, so this previews the README's restore with a later time. The log of an idle etcd
/// may not have reached that time.
async fn preview_going_back(sandbox: &Sandbox, shell: &Shell) -> Result<()> {
    ensure!(README.contains(GO_BACK), "the README does not show how to go back");
    let write = "$ kubectl etcd ctl example -- put greeting hello\nOK";
    let read = "$ kubectl etcd get example greeting\nhello";
    shell.replay(sandbox, &format!("{write}\n{read}")).await?;
    let line = GO_BACK.replace(" kv ", " example ").replace("10m", "1s");
    let output = shell.run(&format!("{line} --allow-inexact --dry-run")).await?;
    sandbox.say(&output);
    Ok(())
}

/// Lines that build images are left out. The shared operator is deployed already, so its manifests are only checked.
#[tokio::test]
async fn a_cluster_starts_as_the_readme_shows() -> Result<()> {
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
        replay(sandbox, &shell, first_session()?).await?;
        preview_going_back(sandbox, &shell).await
    })
    .await
}

#[tokio::test]
async fn a_cluster_is_lost_and_comes_back_as_the_quickstart_shows() -> Result<()> {
    Sandbox::run("quickstart", async |sandbox| {
        let shell = Shell::new(sandbox).await?;
        ensure!(QUICKSTART.contains(RECOVERED_KEYS), "nothing is read");
        replay(sandbox, &shell, blocks(QUICKSTART).collect()).await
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
        for example in ["cluster", "backups-on-a-volume", "backups-in-s3", "placement"] {
            sandbox.say(example);
            shell.run(&format!("kubectl apply -f deploy/examples/{example}.yaml")).await?;
            if example == "backups-in-s3" {
                // Its bucket is a placeholder, and might hold data.
                let cluster = sandbox.existing_cluster("example-with-backups-in-s3").await?;
                sandbox.offers(&cluster, "start-empty").await?;
                sandbox.resolve(&cluster, "start-empty").await?;
            }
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
