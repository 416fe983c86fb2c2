//! `history`, `diff`, `keys`, `get` and `put-back`: the commands of the same name, run in the sidecar.

use std::io::{self, IsTerminal};
use std::path::Path;

use anyhow::{Context, Result, bail};

use crate::args::SidecarArgs;
use crate::kubernetes::Kubernetes;
use crate::sidecar::{self, Sidecar};

/// Flags that name a file on the user's machine. It is sent as standard input.
const FILES: [&str; 2] = ["--file", "--key-from"];

pub(crate) async fn run(kubernetes: &Kubernetes, verb: &str, args: &SidecarArgs) -> Result<()> {
    let words = args.args.iter().map(|word| word.to_str().map(str::to_owned));
    let words: Option<Vec<String>> = words.collect();
    let words = words.context(
        r"an argument is not UTF-8; write other bytes of a key as escapes, such as \xff",
    )?;
    let cluster = kubernetes.backed_up(&args.cluster).await?;
    let (command, file) = translated(verb, &words, &sidecar::scope(&cluster))?;
    let sidecar = Sidecar::of(kubernetes, &cluster).await?;
    // `put-back` asks on a terminal.
    let asks =
        verb == "put-back" && file.is_none() && !has(&command, "--yes") && !has(&command, "--json");
    let tty = asks && io::stdin().is_terminal() && io::stdout().is_terminal();
    let input = match file.as_deref().or(tty.then_some("-")) {
        Some(file) => Some(sidecar::input(Path::new(file)).await?),
        None => None,
    };
    let mut stdout = tokio::io::stdout();
    tokio::select! {
        ended = sidecar.run(&command, input, &mut stdout, tty) => ended,
        _ = tokio::signal::ctrl_c(), if verb == "put-back" => bail!(
            "interrupted, but keys that were being written may still be put back; run it without --yes to see what \
             differs now"
        ),
    }
}

/// The sidecar's command line, and the local file that it reads from standard input.
fn translated(
    verb: &str,
    words: &[String],
    scope: &[String],
) -> Result<(Vec<String>, Option<String>)> {
    let (mut command, mut file) = (Vec::new(), None);
    let mut words = words.iter().peekable();
    while let Some(word) = words.next_if(|word| *word != "--") {
        let (flag, attached) = match word.strip_prefix("-o").filter(|format| !format.is_empty()) {
            Some(format) => ("-o", Some(format.trim_start_matches('='))),
            None => word
                .split_once('=')
                .map_or((word.as_str(), None), |(flag, value)| (flag, Some(value))),
        };
        let mut value = || attached.or_else(|| words.next().map(String::as_str));
        match flag {
            // `get` has formats of its own.
            "-o" | "--output" if verb != "get" => match value() {
                Some("json") => command.push("--json".to_owned()),
                _ => bail!("{verb} has only one output format; pass -o json"),
            },
            _ if FILES.contains(&flag) => {
                let path = value().with_context(|| format!("{flag} needs a file"))?;
                if file.replace(path.to_owned()).is_some() {
                    bail!(
                        "only one file can be sent to the sidecar; pass either --file or --key-from"
                    );
                }
                command.push(format!("{flag}=-"));
            }
            _ => command.push(word.clone()),
        }
    }
    // The UID belongs to the cluster's own name.
    let is_other = ["--cluster", "--namespace", "--file"].iter().any(|flag| has(&command, flag));
    let is_wanted = |word: &&String| {
        let flag = word.split('=').next().unwrap_or_default();
        !has(&command, flag) && !has(&command, "--file") && (flag != "--uid" || !is_other)
    };
    let scope: Vec<String> = scope.iter().filter(is_wanted).cloned().collect();
    Ok((
        std::iter::once(verb.to_owned())
            .chain(scope)
            .chain(command)
            .chain(words.cloned())
            .collect(),
        file,
    ))
}

fn has(words: &[String], flag: &str) -> bool {
    words.iter().any(|word| word.split('=').next() == Some(flag))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(verb: &str, words: &str) -> (String, Option<String>) {
        let split = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let (command, file) =
            translated(verb, &split(words), &split("--cluster=kv --namespace=shop --uid=u"))
                .unwrap();
        (command.join(" "), file)
    }

    #[test]
    fn commands_read_the_backups_of_this_cluster_unless_the_user_names_others() {
        assert_eq!(line("keys", "--at 8").0, "keys --cluster=kv --namespace=shop --uid=u --at 8");
        assert_eq!(line("keys", "--uid old").0, "keys --cluster=kv --namespace=shop --uid old");
        assert_eq!(line("keys", "--cluster=other").0, "keys --namespace=shop --cluster=other");
    }

    #[test]
    fn output_formats_and_local_files_are_translated_and_keys_are_not() {
        for words in ["-o json", "-ojson", "-o=json", "--output json", "--output=json"] {
            assert!(line("diff", words).0.ends_with("--uid=u --json"), "{words}");
        }
        assert!(line("get", "k -o yaml").0.ends_with(" k -o yaml"));
        assert!(line("history", "a=b -- -ojson").0.ends_with(" a=b -- -ojson"));
        assert_eq!(line("keys", "--file kv.db"), ("keys --file=-".into(), Some("kv.db".into())));
        assert!(translated("diff", &["-oyaml".into()], &[]).is_err());
    }
}
