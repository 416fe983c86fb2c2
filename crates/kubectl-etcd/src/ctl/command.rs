//! A command line of etcdctl, and what it needs. Pure.
//!
//! etcdctl never gets the user's line, but one that is rebuilt from known parts and can be read in only one way. So no
//! spelling hides a flag, and what a later etcdctl adds is refused until it is listed here.

use anyhow::{Context, Result, bail};

/// `check` is missing from the commands, because its load can exhaust a member's memory and quota.
const ANYWHERE: &str = "alarm auth compaction completion defrag del downgrade endpoint get help lease member \
    move-leader options put role txn user version";
/// These use files, or may never end.
const LOCAL: &str = "elect lock make-mirror snapshot watch";
/// The flags of etcdctl 3.5 to 3.7, without those that choose endpoints: root's credentials must go to no other etcd.
const SWITCHES: &str = "-h -i -l --cluster --count-only --debug --dest-insecure-transport --detail --from-key \
    --help --hex --ignore-lease --ignore-value --insecure-skip-tls-verify --insecure-transport --interactive --keys \
    --keys-only --learner --listen --mark-compacted --no-dest-prefix --no-password --once --physical --prefix \
    --prev-kv --print-value-only --progress-notify --range --skip-hash-check --stream";
const WITH_VALUE: &str = "-w --auth-jwt-token --bump-revision --cacert --cert --command-timeout --consistency \
    --data-dir --dest-cacert --dest-cert --dest-key --dest-password --dest-prefix --dest-user --dial-timeout \
    --initial-advertise-peer-urls --initial-cluster --initial-cluster-token --initial-memory-map-size \
    --keepalive-time --keepalive-timeout --key --lease --limit --max-create-rev --max-mod-rev --max-recv-bytes \
    --max-request-bytes --max-txn-ops --min-create-rev --min-mod-rev --name --new-user-password --order --password \
    --peer-urls --rev --sort-by --ttl --user --wal-dir --write-out";
/// With these, etcd loads the whole range before it applies `--limit`.
const SORTING: &str =
    "--order --sort-by --max-create-rev --max-mod-rev --min-create-rev --min-mod-rev";

#[derive(Default)]
pub(super) struct Command<'a> {
    /// In full. It is empty if there are only flags.
    name: &'a str,
    /// The subcommand and the operands, up to `--`.
    words: Vec<&'a str>,
    flags: Vec<(&'a str, &'a str)>,
    /// What follows `--`.
    tail: Vec<&'a str>,
}

impl<'a> Command<'a> {
    pub fn parse(args: &'a [String]) -> Result<Self> {
        let mut command = Self::default();
        let mut rest = args.iter().map(String::as_str);
        while let Some(word) = rest.next() {
            if word == "--" {
                command.tail.extend(rest.by_ref());
            } else if word != "-" && word.starts_with('-') {
                command.flags.push(command.flag(word, &mut rest)?);
            } else if command.name.is_empty() {
                command.name = full_name(word)?;
            } else {
                command.words.push(word);
            }
        }
        Ok(command)
    }

    fn flag(
        &self,
        word: &'a str,
        rest: &mut impl Iterator<Item = &'a str>,
    ) -> Result<(&'a str, &'a str)> {
        let format = word.strip_prefix("-w").filter(|it| !it.is_empty()).map(|it| ("-w", it));
        let (flag, value) = word.split_once('=').or(format).unzip();
        let flag = flag.unwrap_or(word);
        if lists(WITH_VALUE, flag) || (self.name, flag) == ("make-mirror", "--prefix") {
            let value = value.or_else(|| rest.next());
            Ok((flag, value.with_context(|| format!("the flag {flag} needs a value"))?))
        } else if lists(SWITCHES, flag) {
            Ok((flag, value.unwrap_or("true")))
        } else {
            bail!(
                "ctl does not support the flag {flag}; it sets etcdctl's endpoints itself, so to choose a member, \
                 pass --member POD before `--`"
            )
        }
    }

    pub fn line(&self) -> Vec<String> {
        let name = Some(&self.name).filter(|it| !it.is_empty());
        let words = name.into_iter().chain(&self.words).map(ToString::to_string);
        let flags = self.flags.iter().map(|(flag, value)| format!("{flag}={value}"));
        let tail = self.tail.first().map(|_| &"--").into_iter().chain(&self.tail);
        words.chain(flags).chain(tail.map(ToString::to_string)).collect()
    }

    /// etcdctl accepts the beginning of a subcommand.
    fn is(&self, name: &str, subcommand: &str) -> bool {
        self.name == name && self.words.first().is_some_and(|it| subcommand.starts_with(it))
    }

    fn operands(&self) -> usize {
        self.words.len() + self.tail.len()
    }

    fn value(&self, flag: &str) -> Option<&str> {
        self.flags.iter().rfind(|it| it.0 == flag).map(|it| it.1)
    }

    fn has_any(&self, flags: &str) -> bool {
        self.flags.iter().any(|it| lists(flags, it.0))
    }

    pub fn has_own_login(&self) -> bool {
        self.has_any("--user --password --auth-jwt-token --cert")
    }

    /// Whether etcdctl prints its variables, or may start a program that inherits them.
    pub fn reveals_environment(&self) -> bool {
        self.has_any("--debug")
            || self.name == "lock" && self.operands() > 1
            || self.name == "watch" && (!self.tail.is_empty() || self.has_any("-i --interactive"))
    }

    /// Whether etcdctl connects to each member at its advertised URL.
    pub fn visits_all_members(&self) -> bool {
        self.has_any("--cluster")
    }

    pub fn needs_3_6(&self) -> bool {
        self.name == "downgrade" || self.is("member", "list") && self.has_any("--consistency")
    }

    /// Other commands leave the input to whoever reads it next, such as a shell's loop.
    pub fn reads_input(&self) -> bool {
        self.name == "txn" || self.name == "put" && self.operands() < 2
    }

    /// How many values etcd may load at once for the answer. `None` stands for the whole database.
    pub fn most_values(&self) -> Option<u32> {
        let is_range = self.operands() > 1 || self.has_any("--prefix --from-key --range");
        match self.name {
            "get" if !is_range || self.value("--count-only") == Some("true") => Some(1),
            "get" if self.has_any(SORTING) => None,
            "get" => self.value("--limit")?.parse().ok().filter(|limit| *limit > 0),
            "del" if is_range && self.has_any("--prev-kv") => None,
            "watch" if self.has_any("--rev -i --interactive") => None,
            "txn" | "make-mirror" => None,
            _ => Some(1),
        }
    }

    pub fn has_short_answer(&self) -> bool {
        self.most_values() == Some(1) && !self.is("lease", "list") && !self.has_any("--keys")
    }

    pub fn must_run_locally(&self) -> bool {
        let uses_files = self.has_any("--data-dir --cacert --key");
        let lifts_limits = self.has_any("--max-recv-bytes --max-request-bytes --stream");
        // The arguments of an exec end up in Kubernetes' audit log, and a prompt must turn off the terminal's echo.
        let takes_password =
            self.has_own_login() || self.is("user", "add") || self.is("user", "passwd");
        // Kubernetes does not stop a command whose client is gone, so a lock would be held for good.
        let is_local = lists(LOCAL, self.name) || self.is("lease", "keep-alive");
        uses_files || lifts_limits || takes_password || is_local
    }
}

/// etcdctl accepts the beginning of a name, as in `compact`.
fn full_name(word: &str) -> Result<&'static str> {
    let mut names = ANYWHERE.split(' ').chain(LOCAL.split(' ')).filter(|it| it.starts_with(word));
    let only = names.next().filter(|_| names.next().is_none());
    only.with_context(|| {
        format!("ctl does not support the command {word:?}; see `kubectl etcd ctl --help`")
    })
}

fn lists(list: &str, word: &str) -> bool {
    list.split(' ').any(|it| it == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask<T>(line: &str, question: impl Fn(&Command<'static>) -> T) -> Result<T> {
        Ok(question(&Command::parse(shlex::split(line).unwrap().leak())?))
    }

    fn check(question: impl Fn(&Command<'static>) -> bool, yes: &[&str], no: &[&str]) {
        for line in yes.iter().chain(no) {
            assert_eq!(ask(line, &question).unwrap(), yes.contains(line), "{line}");
        }
    }

    #[test]
    fn other_endpoints_load_tests_and_unknown_words_are_refused() {
        for line in [
            "get a --endpoints=b",
            "--endpoints b get a",
            "-d b get a",
            "-db get a",
            "-d=b get a",
            "txn -idb",
            "elect a -ld b",
            "get a --discovery-srv b",
            "get a --discovery-srv-name=b",
            "get a --sort-by -- --endpoints=b",
            "make-mirror --prefix -- --endpoints=b c",
            "get a --of-a-later-release",
            "get a --rev",
            "check perf",
            "ch datascale",
            "'' lock a env",
            "- lock a env",
            "l a env",
        ] {
            assert!(ask(line, |_| ()).is_err(), "{line}");
        }
    }

    #[test]
    fn the_command_comes_first_and_every_flag_has_its_value_attached() {
        for (line, expected) in [
            (
                "-w json --command-timeout 1m snap save a",
                "snapshot save a -w=json --command-timeout=1m",
            ),
            ("endpoint --cluster status -wtable", "endpoint status --cluster=true -w=table"),
            ("compact 7 -w=json", "compaction 7 -w=json"),
            ("get --prefix ''", "get '' --prefix=true"),
            ("put -- a --endpoints", "put -- a --endpoints"),
            ("put a - --", "put a -"),
            ("make-mirror --prefix a b", "make-mirror b --prefix=a"),
            ("--help", "--help=true"),
            // etcdctl itself would take `get`, and then `--`, for the value of a flag.
            ("-i get watch -- env", "get watch -i=true -- env"),
            ("--prefix make-mirror -- -db", "make-mirror --prefix=true -- -db"),
        ] {
            assert_eq!(ask(line, Command::line).ok(), shlex::split(expected), "{line}");
        }
    }

    #[test]
    fn debug_output_and_programs_reveal_the_environment() {
        check(
            Command::reveals_environment,
            &[
                "--debug get a",
                "get a --debug=1",
                "lock a env",
                "lo --ttl 5 -- a env",
                "watch a -- env",
                "w -i",
                "watch --interactive",
            ],
            &["lock --ttl 5 a", "watch a b", "elect a b", "put -- a --debug"],
        );
    }

    #[test]
    fn only_a_limit_that_etcd_applies_first_bounds_a_range() {
        for (line, expected) in [
            ("get a", Some(1)),
            ("get a b", None),
            ("get -- a b", None),
            ("get a --from-key", None),
            ("get a --prefix --keys-only", None),
            ("get a --prefix --count-only", Some(1)),
            ("get a --prefix --count-only --count-only=false", None),
            ("get a --prefix --limit 20", Some(20)),
            ("get a --prefix --limit 20 --limit 0", None),
            ("get a --prefix --limit 20 --sort-by MODIFY", None),
            ("get a --prefix --limit 20 --min-mod-rev 2", None),
            ("del a --prefix", Some(1)),
            ("del a b --prev-kv", None),
            ("watch a --prefix", Some(1)),
            ("watch a --rev 1", None),
            ("txn", None),
            ("make-mirror a", None),
            ("snapshot save a", Some(1)),
        ] {
            assert_eq!(ask(line, Command::most_values).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn files_passwords_and_endless_commands_need_the_users_machine() {
        check(
            Command::must_run_locally,
            &[
                "--command-timeout 1m -w json --debug snap save a.db",
                "defrag --data-dir=data",
                "--user root auth disable",
                "user add app:plum",
                "user passwd root",
                "lock a sleep 1",
                "lease keep-alive 1",
                "watch a",
                "get a b --stream",
                "get a b --max-recv-bytes=0",
            ],
            &["lease list", "user list", "get snapshot", "put -- a --user", "defrag --cluster", ""],
        );
    }

    #[test]
    fn only_a_command_that_reads_the_input_gets_it() {
        check(
            Command::reads_input,
            &["put a", "-w json put --lease 1f a", "txn -i"],
            &["put a b", "put -- a -1", "get put"],
        );
    }
}
