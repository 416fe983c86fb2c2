//! `resolve`: shows the questions that the operator is waiting on, and records the answer to one.

mod record;

use std::io::{self, BufRead, IsTerminal, Read, Write};

use anyhow::{Context, Result, bail};
use api::resources::Cluster;
use api::resources::status::{Choice, Question};
use kube::ResourceExt;
use serde_json::json;

use crate::args::{Format, ResolveArgs};
use crate::kubernetes::Kubernetes;
use crate::output;
use crate::target::Target;

/// More bytes than the name of any choice has.
const LONGEST_ANSWER: u64 = 1024;

pub(crate) async fn run(kubernetes: &Kubernetes, args: &ResolveArgs) -> Result<()> {
    let Target::Cluster(cluster) = Box::pin(Target::find(kubernetes, &args.cluster)).await? else {
        bail!(
            "{} is an installation of the chart etcd-backup, which asks no questions; resolve works only for a Cluster",
            args.cluster
        );
    };
    let (name, plugin) = (cluster.name_any(), kubernetes.pinned_command());
    let status_command = format!("{plugin} status {name}");
    let questions = record::questions(&cluster)?;
    if questions.is_empty() {
        return nothing_to_answer(args, &name, &status_command);
    }
    let lines = screen(questions);
    if args.choice.is_none() && !io::stdin().is_terminal() {
        report(args.output, questions, None, &lines)?;
        bail!(
            "nothing was recorded, because there is no terminal to ask on; pass your choice: `{plugin} resolve {name} CHOICE`"
        );
    }
    for line in &lines {
        output::note(line);
    }
    let answer = match &args.choice {
        Some(choice) => choice.clone(),
        None => tokio::task::spawn_blocking(ask).await??,
    };
    let (question, choice) = chosen(questions, &answer)?;
    Box::pin(record::answer(kubernetes, &cluster, question, choice)).await?;
    let recorded = format!("Recorded {} for Cluster {name}.", choice.name);
    report(args.output, questions, Some(choice), &[recorded])?;
    output::note(&format!("The operator acts on it next; follow that with `{status_command}`"));
    Ok(())
}

fn nothing_to_answer(args: &ResolveArgs, name: &str, status_command: &str) -> Result<()> {
    let absent = format!("the status of Cluster {name} has no question");
    let remedy = format!(
        "If a message has sent you here, first fix any other problem in `{status_command}`"
    );
    if args.choice.is_some() {
        bail!("nothing was recorded, because {absent}. {remedy}");
    }
    report(args.output, &[], None, &[format!("Nothing to answer: {absent}.")])?;
    output::note(&remedy);
    Ok(())
}

fn screen(questions: &[Question]) -> Vec<String> {
    let mut lines = Vec::new();
    for question in questions {
        lines.extend([format!("{}: {}", question.reason, question.problem), String::new()]);
        for choice in &question.choices {
            lines.extend([
                format!("  {}", choice.name),
                format!("    Effect:    {}", choice.effect),
                format!("    Gives up:  {}", choice.gives_up),
                String::new(),
            ]);
        }
    }
    lines
}

fn ask() -> io::Result<String> {
    write!(io::stderr(), "Type a choice, or press Enter to change nothing: ")?;
    let mut answer = String::new();
    io::stdin().lock().take(LONGEST_ANSWER).read_line(&mut answer)?;
    Ok(answer.trim().to_owned())
}

fn chosen<'a>(questions: &'a [Question], answer: &str) -> Result<(&'a Question, &'a Choice)> {
    if answer.is_empty() {
        bail!("nothing was recorded, because you made no choice");
    }
    let offered = || {
        questions.iter().flat_map(|question| question.choices.iter().map(move |it| (question, it)))
    };
    offered().find(|(_, choice)| choice.name == answer).with_context(|| {
        let names: Vec<_> = offered().map(|(_, choice)| choice.name.as_str()).collect();
        format!(
            "nothing was recorded, because {answer:?} is not offered; choose {}",
            names.join(" or ")
        )
    })
}

/// Prints the result, as an object or as `lines`.
fn report(
    format: Option<Format>,
    questions: &[Question],
    recorded: Option<&Choice>,
    lines: &[String],
) -> Result<()> {
    match format {
        Some(format) => {
            output::object(format, &json!({"questions": questions, "recorded": recorded}))
        }
        None => lines.iter().try_for_each(|line| output::line(&output::plain(line))),
    }
}

pub(crate) async fn choices(kubernetes: &Kubernetes, name: &str) -> Result<Vec<String>> {
    let cluster = Box::pin(kubernetes.get::<Cluster>(name)).await?;
    let offered = record::questions(&cluster)?.iter().flat_map(|question| &question.choices);
    Ok(offered.map(|choice| output::plain(&choice.name)).collect())
}
