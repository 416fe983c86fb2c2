//! What a command line of etcdctl needs. Pure.

/// The flags whose value may be the next word: the global ones, and those that matter to the questions below.
const WITH_VALUE: [&str; 21] = [
    "--auth-jwt-token",
    "--cacert",
    "--cert",
    "--command-timeout",
    "--consistency",
    "--dial-timeout",
    "--discovery-srv",
    "--discovery-srv-name",
    "--endpoints",
    "--keepalive-time",
    "--keepalive-timeout",
    "--key",
    "--lease",
    "--max-recv-bytes",
    "--max-request-bytes",
    "--password",
    "--rev",
    "--user",
    "--write-out",
    "-d",
    "-w",
];

pub(super) struct Command<'a> {
    pub args: &'a [String],
    /// The command, its subcommand and its operands.
    words: Vec<&'a str>,
    /// Without their values.
    flags: Vec<&'a str>,
}

impl<'a> Command<'a> {
    pub fn parse(args: &'a [String]) -> Self {
        let (mut words, mut flags) = (Vec::new(), Vec::new());
        let mut rest = args.iter().map(String::as_str);
        while let Some(word) = rest.next() {
            if word == "--" {
                words.extend(rest.by_ref());
            } else if word == "-" || !word.starts_with('-') {
                words.push(word);
            } else {
                flags.push(word.split_once('=').map_or(word, |(flag, _)| flag));
                if WITH_VALUE.contains(&word) {
                    rest.next();
                }
            }
        }
        Self { args, words, flags }
    }

    /// etcdctl accepts the beginning of a command's name, as in `snap save`.
    fn is(&self, path: &[&str]) -> bool {
        self.words.len() >= path.len()
            && path.iter().zip(&self.words).all(|(name, word)| name.starts_with(*word))
    }

    fn has_any(&self, flags: &[&str]) -> bool {
        self.flags.iter().any(|flag| flags.contains(flag))
    }

    /// Root's credentials must go to no other etcd.
    pub fn names_endpoints(&self) -> bool {
        self.has_any(&["--endpoints", "--discovery-srv", "-d"])
    }

    pub fn has_own_login(&self) -> bool {
        self.has_any(&["--user", "--password", "--auth-jwt-token", "--cert"])
    }

    /// Whether etcdctl connects to each member at its advertised URL.
    pub fn visits_all_members(&self) -> bool {
        self.has_any(&["--cluster"])
    }

    pub fn needs_3_6(&self) -> bool {
        self.is(&["downgrade"]) || self.is(&["member", "list"]) && self.has_any(&["--consistency"])
    }

    /// Other commands leave the input to whoever reads it next, such as a shell's loop.
    pub fn reads_input(&self) -> bool {
        self.is(&["txn"]) || self.is(&["put"]) && self.words.len() < 3
    }

    pub fn must_run_locally(&self) -> bool {
        let uses_files =
            self.is(&["snapshot"]) || self.has_any(&["--data-dir", "--cacert", "--key"]);
        // The arguments of an exec end up in Kubernetes' audit log, and a prompt must turn off the terminal's echo.
        let takes_password =
            self.has_own_login() || self.is(&["user", "add"]) || self.is(&["user", "passwd"]);
        // Kubernetes does not stop a command whose client is gone, so a lock would be held for good.
        let never_ends = self.is(&["lease", "keep-alive"])
            || ["watch", "lock", "elect", "make-mirror"].into_iter().any(|name| self.is(&[name]));
        uses_files || takes_password || never_ends
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn files_passwords_and_endless_commands_need_the_users_machine() {
        for (line, expected) in [
            ("snapshot save a.db", true),
            ("--command-timeout 1m -w json --debug snapshot save a.db", true),
            ("--command-timeout=1m snap save a.db", true),
            ("defrag --data-dir=data", true),
            ("--user root auth disable", true),
            ("user add app:plum", true),
            ("user passwd root", true),
            ("lock a sleep 1", true),
            ("lease keep-alive 1", true),
            ("watch a", true),
            ("lease list", false),
            ("user list", false),
            ("get snapshot", false),
            ("put -- a --user", false),
            ("defrag --cluster", false),
            ("", false),
        ] {
            assert_eq!(Command::parse(&split(line)).must_run_locally(), expected, "{line}");
        }
    }

    #[test]
    fn only_a_command_that_reads_the_input_gets_it() {
        for (line, expected) in [
            ("put a", true),
            ("-w json put --lease 1f a", true),
            ("txn -i", true),
            ("put a b", false),
            ("put -- a -1", false),
            ("get put", false),
        ] {
            assert_eq!(Command::parse(&split(line)).reads_input(), expected, "{line}");
        }
    }

    #[test]
    fn other_endpoints_are_noticed() {
        assert!(Command::parse(&split("get a --endpoints=b:2379")).names_endpoints());
        assert!(!Command::parse(&split("put -- a --endpoints")).names_endpoints());
    }
}
