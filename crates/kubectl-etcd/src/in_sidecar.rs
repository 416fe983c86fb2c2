//! `history`, `diff`, `keys`, `get`, `usage` and `put-back`: the commands of the same name, run in the sidecar.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::args::SidecarArgs;
use crate::encryption_config::{self, Held};
use crate::kubernetes::Kubernetes;
use crate::sidecar::{self, Exited};
use crate::streams::Input;
use crate::target::Target;
use crate::{deltas, output};

/// Flags that name a file on the user's machine. It is sent as standard input.
const FILES: [&str; 2] = ["--file", "--key-from"];
/// Flags of kubectl that the plugin lacks. They must not be sent to the context's Kubernetes as part of a command.
const UNSUPPORTED: [&str; 4] = ["-s", "--server", "--token", "--as"];

struct Translated {
    command: Vec<String>,
    /// For standard input.
    file: Option<String>,
    encryption_configs: Vec<PathBuf>,
}

pub(crate) async fn run(kubernetes: &Kubernetes, verb: &str, args: &SidecarArgs) -> Result<()> {
    let words = args.args.iter().map(|word| word.to_str().map(str::to_owned));
    let words: Option<Vec<String>> = words.collect();
    let words = words.context(
        r"an argument is not UTF-8; write other bytes of a key as escapes, such as \xff",
    )?;
    let flags = words.split(|word| word == "--").next().unwrap_or_default();
    if let Some(flag) = UNSUPPORTED.iter().find(|flag| has(flags, flag)) {
        output::error(&format!("{flag} is not supported; set it in a context, and pass --context"));
        return Err(Exited(2).into());
    }
    let target = Box::pin(Target::backed_up(kubernetes, &args.cluster)).await?;
    let scope = Box::pin(target.scope(kubernetes)).await?;
    let Translated { mut command, file, encryption_configs } = translated(verb, &words, &scope)?;
    if let Some(snapshot) = file.as_ref().filter(|_| has(&command, "--file")) {
        // `usage` only measures the file, and has no such flag.
        deltas::check(Path::new(snapshot), verb == "usage" || has(&command, "--allow-inexact"))?;
    }
    let sidecar = Box::pin(target.sidecar(kubernetes)).await?;
    let held = Held::send(&sidecar, &encryption_configs).await?;
    command.splice(1..1, held.flags());
    // `put-back` asks on a terminal.
    let asks =
        verb == "put-back" && file.is_none() && !has(&command, "--yes") && !has(&command, "--json");
    let tty = asks && io::stdin().is_terminal() && io::stdout().is_terminal();
    let input = match file {
        Some(file) => Input::File(sidecar::input(Path::new(&file)).await?),
        None if tty => Input::Terminal,
        None => Input::None,
    };
    // The sidecar cannot see our terminal, and prints a value byte for byte.
    if verb == "get" && io::stdout().is_terminal() {
        let mut bytes = Vec::new();
        let ended = sidecar.run(&command, input, &mut bytes).await;
        let text = String::from_utf8_lossy(&bytes);
        return text.lines().try_for_each(|line| output::line(&output::plain(line))).and(ended);
    }
    let mut stdout = tokio::io::stdout();
    tokio::select! {
        ended = sidecar.run(&command, input, &mut stdout) => ended,
        _ = tokio::signal::ctrl_c(), if verb == "put-back" => bail!(
            "interrupted, but keys that were being written may still be put back; run it without --yes to see what \
             differs now"
        ),
    }
}

fn translated(verb: &str, words: &[String], scope: &[String]) -> Result<Translated> {
    let (mut command, mut file) = (Vec::new(), None);
    let mut encryption_configs = Vec::new();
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
            encryption_config::FLAG => {
                let path = value().with_context(|| format!("{flag} needs a file"))?;
                encryption_configs.push(credentials::at_home(path));
            }
            _ if FILES.contains(&flag) => {
                let path = value().with_context(|| format!("{flag} needs a file"))?;
                if file.replace(credentials::at_home(path).display().to_string()).is_some() {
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
    let is_other = ["--cluster", "--namespace", "--uid"].iter().any(|flag| has(&command, flag));
    let is_wanted = |word: &&String| {
        let flag = word.split('=').next().unwrap_or_default();
        let is_about_uid = ["--uid", sidecar::WITH_ANCESTORS].contains(&flag);
        !(has(&command, flag) || has(&command, "--file") || is_about_uid && is_other)
    };
    let scope: Vec<String> = scope.iter().filter(is_wanted).cloned().collect();
    let command =
        std::iter::once(verb.to_owned()).chain(scope).chain(command).chain(words.cloned());
    Ok(Translated { command: command.collect(), file, encryption_configs })
}

fn has(words: &[String], flag: &str) -> bool {
    words.iter().any(|word| word.split('=').next() == Some(flag))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(verb: &str, words: &str) -> (String, Option<String>) {
        let split = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let Translated { command, file, .. } =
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
    fn ancestors_are_read_unless_the_user_names_a_cluster() {
        let scope = ["--uid=u".to_owned(), sidecar::WITH_ANCESTORS.to_owned()];
        let command = |word: &str| translated("keys", &[word.into()], &scope).unwrap().command;
        assert_eq!(command("--at=8"), ["keys", "--uid=u", "--with-ancestors", "--at=8"]);
        assert_eq!(command("--uid=old"), ["keys", "--uid=old"]);
    }

    #[test]
    fn output_formats_and_local_files_are_translated_and_keys_are_not() {
        for words in ["-o json", "-ojson", "-o=json", "--output json", "--output=json"] {
            assert!(line("diff", words).0.ends_with("--uid=u --json"), "{words}");
        }
        assert!(
            line("put-back", "k --strict --skip-leased").0.ends_with(" k --strict --skip-leased")
        );
        assert!(line("get", "k -o yaml").0.ends_with(" k -o yaml"));
        assert!(line("history", "a=b -- -ojson").0.ends_with(" a=b -- -ojson"));
        assert_eq!(line("keys", "--file kv.db"), ("keys --file=-".into(), Some("kv.db".into())));
        assert!(translated("diff", &["-oyaml".into()], &[]).is_err());
    }
}
