//! Pastes the runbook's commands on the README's cluster without TLS, and on that of the production checklist with
//! passwords.
//!
//! `runbook/outages.yaml` says how each outage is caused and what the commands must achieve.

mod outages;
mod page;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::resources::status::Phase;
use serde_json::{Value, json};
use testbed::s3::{ACCESS_KEY, SECRET_KEY};
use tests::localkube::workspace;
use tests::scenario::protected::age;
use tests::scenario::{Bucket, Poll, Sandbox, TIMEOUT, production, until};

use self::outages::{Example, Outages, Step};
use self::page::Page;
use crate::connection::switch_on;
use crate::data::is_logged;
use crate::shell::Shell;

/// Later steps still run after a failure, but what they wait for may never happen.
const TIMEOUT_AFTER_FAILURE: Duration = Duration::from_secs(20);

macro_rules! scenarios {
    ($($outage:ident),*) => {
        const SCENARIOS: &[&str] = &[$(stringify!($outage)),*];
        $(mod $outage {
            use super::{Example, Result, rehearse};

            #[tokio::test]
            #[ignore = "runs with --all"]
            async fn the_commands_work_on_the_readmes_cluster() -> Result<()> {
                Box::pin(rehearse(stringify!($outage), Example::Readme)).await
            }

            #[tokio::test]
            #[ignore = "runs with --all"]
            async fn the_commands_work_on_the_checklists_cluster() -> Result<()> {
                Box::pin(rehearse(stringify!($outage), Example::Checklist)).await
            }
        })*
    };
}

scenarios!(backups, crash, members, quorum, space);

#[test]
fn every_block_of_commands_has_a_scenario() -> Result<()> {
    let outages = Outages::read()?;
    let page = Page::read(&outages.repairs)?;
    ensure!(outages.scenarios.keys().eq(SCENARIOS), "outages.yaml has other scenarios");
    let steps = outages.scenarios.values().flat_map(|outage| &outage.steps);
    let pasted = steps.filter_map(|step| step.paste.as_ref());
    let covered: Vec<_> = pasted.map(|place| page.find(place)).collect::<Result<_>>()?;
    for (heading, file) in &outages.elsewhere {
        let code = read(&format!("tests/tests/scenarios/{file}"))?;
        let source = if outages.repairs.contains(heading) { "RARE" } else { "RUNBOOK" };
        ensure!(code.contains(&format!("steps({source}, {heading:?})")), "{file} lacks {heading}");
    }
    let missing: Vec<_> = page
        .blocks()
        .filter(|block| !covered.contains(block) && !outages.elsewhere.contains_key(&block.heading))
        .collect();
    ensure!(missing.is_empty(), "add these to runbook/outages.yaml: {missing:#?}");
    Ok(())
}

/// A remedy that stands on two pages ends up differing between them.
#[test]
fn the_tables_of_the_status_page_have_no_remedies() -> Result<()> {
    let verbs =
        ["check", "correct", "create", "delete", "raise", "renew", "repair", "revert", "run"];
    let page = read("docs/status.md")?.to_lowercase().replace('[', "");
    let rows = page.lines().filter(|line| line.starts_with('|'));
    let remedies: Vec<_> = rows
        .flat_map(|row| row.split(['|', ';', '.', ',']))
        .filter(|clause| clause.split_whitespace().next().is_some_and(|word| verbs.contains(&word)))
        .collect();
    ensure!(remedies.is_empty(), "move these from status.md to reasons.md: {remedies:#?}");
    Ok(())
}

/// Reads a file of the checkout at run time, so that a correction needs no rebuild.
fn read(path: &str) -> Result<String> {
    std::fs::read_to_string(workspace().join(path)).with_context(|| format!("reading {path}"))
}

async fn rehearse(name: &str, example: Example) -> Result<()> {
    let outages = Outages::read()?;
    let page = Page::read(&outages.repairs)?;
    let outage = outages.scenarios.get(name).context("outages.yaml lacks this scenario")?;
    Sandbox::run(&format!("{name}-{example:?}").to_lowercase(), async |sandbox| {
        let mut bucket = Box::pin(create(sandbox, example, &outage.spec)).await?;
        let endpoint = bucket.as_mut().map(|it| format!("endpoint={}", it.server().endpoint()));
        let profile = [
            format!("namespace={} {}", sandbox.namespace(), endpoint.unwrap_or_default()),
            format!("export AWS_ACCESS_KEY_ID={ACCESS_KEY} AWS_SECRET_ACCESS_KEY={SECRET_KEY}"),
            read("tests/tests/scenarios/runbook/checks.sh")?,
        ];
        let folder = tempfile::tempdir()?;
        std::fs::write(folder.path().join("profile"), profile.join("\n"))?;
        let start = format!("cd '{}'; . ./profile", folder.path().display());

        let shell = Shell::new(sandbox).await?;
        let mut failures = Vec::new();
        for step in outage.steps.iter().filter(|step| step.only.is_none_or(|it| it == example)) {
            let limit = if failures.is_empty() { TIMEOUT } else { TIMEOUT_AFTER_FAILURE };
            match Box::pin(take(step, &page, &shell, &start, limit)).await {
                Ok(transcript) => sandbox.say(&transcript),
                Err(error) => {
                    sandbox.say(&format!("FAILED: {error:#}"));
                    failures.push(format!("{error:#}"));
                }
            }
        }
        ensure!(failures.is_empty(), "{} steps failed:\n{}", failures.len(), failures.join("\n\n"));
        Ok(())
    })
    .await
}

/// Creates the example as the cluster `kv`. Returns its bucket, if it has one.
async fn create(sandbox: &Sandbox, example: Example, patch: &Value) -> Result<Option<Bucket>> {
    let (mut spec, bucket) = match example {
        Example::Readme => {
            let cluster: Value = serde_saphyr::from_str(&read("deploy/examples/cluster.yaml")?)?;
            let mut spec = cluster.get("spec").context("cluster.yaml has no spec")?.clone();
            // So small that the runbook has to expand them for a larger quota.
            let claim = json!({"spec": {"resources": {"requests": {"storage": "2Gi"}}}});
            production::merge(&mut spec, &json!({"storage": {"volumeClaimTemplate": claim}}));
            production::merge(&mut spec, &json!({"backup": {"changeLog": {}}}));
            (spec, None)
        }
        Example::Checklist => {
            let mut bucket = Bucket::start(sandbox).await?;
            let mut spec = production::spec(&mut bucket, &age("age-keygen", &[]).await?)?;
            production::merge(&mut spec, &json!({"auth": {"enabled": true}}));
            production::create_credentials(sandbox).await?;
            (spec, Some(bucket))
        }
    };
    production::merge(&mut spec, patch);
    let has_backups = spec.get("backup").is_some();
    let cluster = sandbox.cluster("kv", spec).await?;
    if example == Example::Checklist {
        switch_on(&cluster).await?;
    }
    if has_backups {
        cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    } else {
        cluster.phase(Phase::Running).await?;
    }
    Ok(bucket)
}

/// Runs a step, with `start` before each of its scripts. Returns the commands and the beginning of their output.
async fn take(
    step: &Step,
    page: &Page,
    shell: &Shell,
    start: &str,
    limit: Duration,
) -> Result<String> {
    let commands = step.commands(page)?;
    let output = shell.run(&format!("{start}\n{commands}")).await?;
    for text in &step.prints {
        ensure!(output.contains(text), "`{commands}` did not print {text:?}:\n{output}");
    }
    if let Some(check) = &step.until {
        let (what, script) = (format!("the effect of `{commands}`"), format!("{start}\n{check}"));
        until(&what, limit, async || shell.run(&script).await.map(Poll::Ready)).await?;
    }
    Ok(format!("$ {commands}\n{output:.1000}"))
}
