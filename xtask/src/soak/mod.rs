//! `cargo xtask soak`: loses clusters in every way, with every store for backups, and kills a program at every
//! step of the recovery.
//!
//! ```text
//! outside                           inside the local Kubernetes, one process for each round
//! images, table of rounds ─ starts ─> namespace ── operator of its own ── cluster ── loss
//!      │                                 programs ask at their fault points ──┐    │
//!      │                                 "go", and once "die"  <──────────────┘  recovery
//! summary, logs  <──── its verdict ───── every key compared <──────────────────────┘
//! ```
//!
//! Rounds share only the machine, so several run side by side. Each round has a time limit, and `--only` with its name
//! runs it again.

mod cases;
mod environment;
mod inside;
mod kill;
mod moving;
mod outside;
mod round;
mod steps;
mod summary;

use std::collections::BTreeSet;
use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use ::tests::progress::Progress;
use anyhow::{Result, ensure};

use round::Round;

/// Lose clusters in every way, with a kill at every step of the recovery: takes hours
///
/// A round is named CASE/STORAGE/KILL: what happens, where the backups are (pv, s3), and what is killed once on the
/// way: operator:POINT, sidecar:POINT, restore-init:POINT, node, or nobody. old-member:POINT and new-member:POINT
/// kill the operator and a member. from-COMMIT:POINT upgrades the operator from the previous release. In each round
/// a cluster of its own is filled, written to and backed up. Then it is lost, deleted or changed, and every key is
/// compared with all that etcd says of it. `--list` shows all cases and rounds.
///
/// The programs are built with fault points. Each round has its own operator, so others can use this
/// Kubernetes. Only rounds with `node` disturb them: they stop n3 for a while.
///
/// It takes hours to run all rounds. The seed sets their order, so a part of them is a sample of all.
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  cargo xtask soak --list                                  what there is
  cargo xtask soak --minutes 30                            a sample
  cargo xtask soak --only all-lost/s3/operator             all points of the operator in one case
  cargo xtask soak --only one-left/pv/sidecar:after-data   exactly one round

Exit code: 0 when every round passed. A round in which no program reached \
the point of the kill counts as not reached; it is listed, and is no failure.")]
pub(crate) struct Options {
    /// Only rounds with this in their name; may be given several times
    #[arg(long, value_name = "PATTERN")]
    only: Vec<String>,
    /// At most so many rounds
    #[arg(long, value_name = "N")]
    rounds: Option<usize>,
    /// Begin no round after so many minutes
    #[arg(long, value_name = "M")]
    minutes: Option<u64>,
    /// The order in which rounds are taken
    #[arg(long, default_value_t = 1, value_name = "S")]
    seed: u64,
    /// How many rounds run side by side
    #[arg(long, default_value_t = 2, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=8))]
    parallel: u8,
    /// Use the images that the last soak made, also if the programs were changed since
    #[arg(long)]
    keep_images: bool,
    /// Print the results as JSON and not as a table
    #[arg(long)]
    json: bool,
    /// Print the names of the rounds and do nothing
    #[arg(long)]
    list: bool,
    /// The part that runs one round inside the local Kubernetes
    #[arg(long, hide = true, value_name = "NAMESPACE")]
    inside: Option<String>,
}

/// Runs the chosen rounds. The exit code is not zero if one failed.
pub(crate) async fn run(options: Options) -> Result<ExitCode> {
    let mut rounds = chosen(&options)?;
    if let (Some(namespace), Some(round)) = (&options.inside, rounds.first()) {
        let code = Box::pin(inside::run(round, namespace)).await;
        // `exit`, since a thread still waits for the end of the input.
        std::process::exit(code);
    }
    if options.list {
        rounds.sort_by_key(Round::to_string);
        list(&rounds);
        return Ok(ExitCode::SUCCESS);
    }
    let time = options.minutes.map(|minutes| Duration::from_secs(minutes.saturating_mul(60)));
    let side_by_side = usize::from(options.parallel);
    let progress = Progress::new();
    let kube = outside::prepare(&rounds, options.keep_images, &progress).await?;
    let summary = Box::pin(outside::run(&kube, &rounds, side_by_side, time, &progress)).await?;
    if options.json {
        println!("{}", serde_json::to_string_pretty(&summary)?);
    } else {
        print!("{summary}");
    }
    Ok(if summary.has_failed() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// The chosen rounds in the order of the seed.
fn chosen(options: &Options) -> Result<Vec<Round>> {
    let mut rounds = round::all();
    let names: BTreeSet<String> = rounds.iter().map(Round::to_string).collect();
    // Some names begin with that of another round: a whole name selects only that round.
    let fits = |name: &str, part: &String| {
        if names.contains(part) { name == part } else { name.contains(part.as_str()) }
    };
    let is_meant = |round: &Round| {
        let name = round.to_string();
        options.only.is_empty() || options.only.iter().any(|part| fits(&name, part))
    };
    rounds.retain(is_meant);
    ensure!(
        !rounds.is_empty(),
        "no round has that in its name; `cargo xtask soak --list` shows all"
    );
    fastrand::Rng::with_seed(options.seed).shuffle(&mut rounds);
    rounds.truncate(options.rounds.unwrap_or(usize::MAX));
    Ok(rounds)
}

/// Stops when the reader ends early, as `head` does.
fn list(rounds: &[Round]) {
    let lines = cases::CASES.iter().flat_map(|case| {
        let title = format!("# {}: {}", case.name, case.what);
        let of_case = rounds.iter().filter(|round| round.case.name == case.name);
        std::iter::once(title).chain(of_case.map(ToString::to_string))
    });
    let lines = lines.chain([format!("# {} rounds", rounds.len())]);
    let mut stdout = std::io::stdout().lock();
    lines.map(|line| writeln!(stdout, "{line}")).take_while(Result::is_ok).for_each(drop);
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: Options,
    }

    fn names(arguments: &[&str]) -> Vec<String> {
        let line = ["soak"].iter().chain(arguments);
        let rounds = chosen(&Line::parse_from(line).options).unwrap();
        rounds.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_whole_name_selects_one_round_although_others_begin_with_it() {
        let all = names(&[]);
        let name = |with: &str, begins: bool| {
            all.iter().any(|other| other != with && other.starts_with(with)) == begins
        };
        let first = all.iter().find(|round| name(round, true)).expect("a name within another");
        assert_eq!(names(&["--only", first]), std::slice::from_ref(first));
        let (whole, part) = (first.as_str(), "other-name/s3/nobody");
        let mut both = names(&["--only", whole, "--only", part]);
        both.sort();
        let mut expected = [whole.to_owned(), part.to_owned()];
        expected.sort();
        assert_eq!(both, expected);
    }

    #[test]
    fn a_part_of_a_name_selects_all_rounds_that_have_it() {
        let some = names(&["--only", "two-left/s3"]);
        assert!(
            some.len() > 1 && some.iter().all(|name| name.starts_with("two-left/s3")),
            "{some:?}"
        );
        assert!(chosen(&Line::parse_from(["soak", "--only", "nowhere"]).options).is_err());
        assert_eq!(names(&["--rounds", "3"]).len(), 3);
        assert_ne!(names(&["--seed", "1"]), names(&["--seed", "2"]));
    }
}
