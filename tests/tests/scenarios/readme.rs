//! Runs the commands of the README and the quickstart, and the examples.

use anyhow::{Context, Result, bail, ensure};
use tests::scenario::Sandbox;

use crate::shell::{Shell, commands};

const README: &str = include_str!("../../../README.md");
const QUICKSTART: &str = include_str!("../../../docs/quickstart.md");
const INSTALL: &str = include_str!("../../../deploy/install.yaml");

const GO_BACK: &str = "kubectl etcd restore kv --at '10m ago'";
const RECOVERED_KEYS: &str =
    "/shop/apples\n3\n/shop/pears\n5\nfarewell\ngoodbye\ngreeting\nhello\n";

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

/// The cluster is only seconds old, so this previews the README's restore with a later time. The log of an idle etcd
/// may not have reached that time.
async fn preview_going_back(sandbox: &Sandbox, shell: &Shell) -> Result<()> {
    ensure!(README.contains(GO_BACK), "the README does not show how to go back");
    let line = GO_BACK.replace(" kv ", " example ").replace("10m", "1s");
    let output = shell.run(&format!("{line} --allow-inexact --dry-run")).await?;
    sandbox.say(&output);
    Ok(())
}

/// Nothing is built. The shared operator is deployed already, so its manifests are only checked.
async fn check_installation(shell: &Shell) -> Result<()> {
    for line in commands(README, "Try it")?.lines() {
        if let Some(file) = line.strip_prefix("kubectl apply --server-side -f ") {
            let check = "kubectl apply --server-side --dry-run=server --force-conflicts -f";
            shell.run(&format!("{check} {file}")).await?;
        } else if let Some(folder) = line.strip_prefix("cargo install --locked --path ") {
            shell.run(&format!("grep -x 'name = \"kubectl-etcd\"' {folder}/Cargo.toml")).await?;
        } else {
            let image = line.split(' ').find(|word| word.contains("etcd-operator:"));
            let named = format!("image: {}\n", image.context("no image is named")?);
            ensure!(INSTALL.contains(&named), "install.yaml has another image than {line}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_mistake_is_undone_and_a_cluster_comes_back_as_the_readme_and_the_quickstart_show()
-> Result<()> {
    Sandbox::run("readme", async |sandbox| {
        let shell = Shell::new(sandbox).await?;
        check_installation(&shell).await?;
        let session = blocks(README).filter(|(language, _)| *language == "console");
        replay(sandbox, &shell, session.collect()).await?;
        preview_going_back(sandbox, &shell).await?;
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
