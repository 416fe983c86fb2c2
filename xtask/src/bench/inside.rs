//! The part of `bench operator` that runs inside the local Kubernetes.

use std::time::Duration;

use ::tests::progress::Progress;
use anyhow::Result;
use kube::Client;

use super::figure::{Figure, Figures};
use super::kubernetes::deploy_operator;
use super::lifecycle::{self, Created, Healed};
use super::upgrade::{self, Upgraded};
use super::{baseline, moving};
use crate::cluster::{Namespace, Operator, manifests};
use crate::interrupt::unless_interrupted;

/// The parts of the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Part {
    /// Clusters are created, healed and upgraded
    Lifecycle,
    /// A running etcd is joined and copied; a cluster hibernates and is deleted
    Moving,
}

#[derive(Default)]
struct Timings {
    three: Vec<Created>,
    five: Vec<Created>,
    upgraded: Vec<Upgraded>,
    healed: Vec<Healed>,
    by_hand: Vec<f64>,
    stateful_set: Vec<f64>,
}

/// Measures and prints. Afterwards removes the operator, unless it was there before.
pub(super) async fn run(runs: u8, only: Option<Part>, json: bool) -> Result<()> {
    let progress = Progress::new();
    let (client, operator, was_there) = deploy_operator(&progress).await?;
    let measured = unless_interrupted(measure(&client, runs, only, &progress)).await;
    let removed = remove(&client, runs, (!was_there).then_some(&operator)).await;
    let (figures, rest) = measured?;
    if json {
        println!("{}", serde_json::to_string_pretty(&figures)?);
    } else if !figures.figures.is_empty() {
        println!("{figures}");
    }
    rest.and(removed)
}

/// Deletes what a failed measurement may have left.
async fn remove(client: &Client, runs: u8, operator: Option<&Operator>) -> Result<()> {
    let of_runs = lifecycle::namespaces(runs).chain(upgrade::namespaces(runs));
    let of_runs = of_runs.chain(baseline::namespaces(runs)).chain(moving::namespaces(runs));
    for namespace in of_runs {
        Namespace::existing(client, &namespace).delete().await?;
    }
    match operator {
        Some(operator) => operator.delete(&manifests("operator")).await,
        None => Ok(()),
    }
}

async fn measure(
    client: &Client,
    runs: u8,
    only: Option<Part>,
    progress: &Progress,
) -> Result<(Figures, Result<()>)> {
    let is_wanted = |part| only.is_none_or(|only| only == part);
    let mut figures = Vec::new();
    if is_wanted(Part::Lifecycle) {
        let mut timings = Timings::default();
        for run in 1..=runs {
            progress.say(&format!("        run {run} of {runs}"));
            Box::pin(timed(client, run, &mut timings, progress)).await?;
        }
        figures = of_timings(timings);
    }
    // The figures so far are printed also if this fails.
    let rest = async {
        if is_wanted(Part::Moving) {
            figures.extend(moving::measure(client, runs, progress).await?);
        }
        Ok(())
    };
    let rest = Box::pin(rest).await;
    Ok((Figures { runs, figures }, rest))
}

async fn timed(client: &Client, run: u8, timings: &mut Timings, progress: &Progress) -> Result<()> {
    let seconds = Duration::from_secs;
    let three = Box::pin(lifecycle::create_and_heal(client, run));
    let (created, healed) = progress.step("three members, kill one", seconds(35), three).await?;
    progress.say(&format!(
        "        three vote after {:.1} s; one killed: acts after {:.1} s, three vote after {:.1} s",
        created.seconds, healed.reaction, healed.seconds
    ));
    timings.three.push(created);
    timings.healed.push(healed);
    let five = lifecycle::create_five(client, run);
    let five = progress.step("five members", seconds(25), five).await?;
    progress.say(&format!("        five vote after {:.1} s", five.seconds));
    timings.five.push(five);
    timings.upgraded.push(upgraded(client, run, progress).await?);
    let by_hand = baseline::static_pods(client, run);
    let name = "baseline: three pods by hand";
    timings.by_hand.push(progress.step(name, seconds(20), by_hand).await?);
    let name = "baseline: a StatefulSet, kill one";
    let stateful_set = baseline::stateful_set(client, run);
    timings.stateful_set.push(progress.step(name, seconds(30), stateful_set).await?);
    Ok(())
}

async fn upgraded(client: &Client, run: u8, progress: &Progress) -> Result<Upgraded> {
    let measuring = Box::pin(upgrade::measure(client, run));
    let name = "three members to the next minor version";
    let upgraded = progress.step(name, Duration::from_mins(1), measuring).await?;
    progress.say(&format!(
        "        done after {:.1} s; longest time without a put {:.1} s",
        upgraded.seconds, upgraded.longest_gap
    ));
    Ok(upgraded)
}

fn of_timings(timings: Timings) -> Vec<Figure> {
    let Timings { three, five, upgraded, healed, by_hand, stateful_set } = timings;
    let took = |created: &[Created]| created.iter().map(|one| one.seconds).collect::<Vec<f64>>();
    let all = three.iter().chain(&five);
    let joins = all.map(|one| f64::from(one.failed_puts)).collect();
    let of_upgraded = |what: fn(&Upgraded) -> f64| upgraded.iter().map(what).collect();
    let of_healed = |what: fn(&Healed) -> f64| healed.iter().map(what).collect();
    vec![
        Figure::new("three members vote, from apply", "s", Some(12.0), took(&three))
            .beside(baseline::STATIC_PODS, by_hand),
        Figure::new("five members vote, from apply", "s", Some(18.0), took(&five)),
        Figure::new(
            "leader of three killed: three vote",
            "s",
            Some(10.0),
            of_healed(|h| h.seconds),
        )
        .beside("a StatefulSet's pod is ready again", stateful_set),
        Figure::new("until the operator's first action", "s", Some(1.0), of_healed(|h| h.reaction)),
        Figure::new("failed puts while members join", "", Some(0.0), joins),
        Figure::new(
            "failed puts while one is replaced",
            "",
            Some(0.0),
            of_healed(|h| f64::from(h.failed_puts)),
        ),
        Figure::new("longest time without a put then", "s", None, of_healed(|h| h.longest_gap)),
        Figure::new("three members upgraded", "s", Some(45.0), of_upgraded(|u| u.seconds)),
        Figure::new(
            "longest time without a put in an upgrade",
            "s",
            Some(2.0),
            of_upgraded(|u| u.longest_gap),
        ),
    ]
}
