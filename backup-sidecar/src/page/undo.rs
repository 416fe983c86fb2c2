//! The commands that the page offers to copy.

use archive::timeline::Moment;
use archive_reader::Target;

use crate::flags::args::{KeyArgs, ScopeArgs};

/// The program that the commands run.
pub(super) enum Undo {
    /// The start of a command of the kubectl plugin, already quoted.
    Plugin(String),
    /// This binary, with the flags that select the store. A store's URL has no credentials.
    Direct(Vec<String>),
}

/// The keys that are put back.
pub(super) enum Keys {
    One(Vec<u8>),
    Below { prefix: Vec<u8>, only_missing: bool },
}

impl Undo {
    pub fn direct(store: &str, key: &KeyArgs, scope: &ScopeArgs) -> anyhow::Result<Self> {
        // The command may be pasted in another folder.
        let key_file = key.key_file.as_deref().map(std::path::absolute).transpose()?;
        let flags = [
            ("--namespace", scope.namespace.clone()),
            ("--uid", scope.uid.clone()),
            ("--store", Some(store.to_owned())),
            ("--key-file", key_file.map(|file| file.display().to_string())),
        ];
        let set = flags.into_iter().filter_map(|(flag, value)| Some([flag.to_owned(), value?]));
        Ok(Self::Direct(set.flatten().collect()))
    }

    /// Without `--yes`, so that it shows a preview and asks.
    pub fn put_back(&self, cluster: &str, keys: &Keys, at: Target) -> String {
        let (mut words, only_missing) = match keys {
            Keys::One(key) => (vec![typed(key)], false),
            Keys::Below { prefix, only_missing } => {
                (vec!["--prefix".to_owned(), typed(prefix)], *only_missing)
            }
        };
        words.extend(moment(at));
        words.extend(only_missing.then(|| "--no-delete".to_owned()));
        self.line("put-back", cluster, &words)
    }

    /// Without Kubernetes there is no cluster to roll back, so the command writes a database for etcdutl.
    pub fn restore(&self, cluster: &str, at: Target) -> String {
        let mut words = moment(at);
        if let Self::Plugin(_) = self {
            return self.line("restore", cluster, &words);
        }
        words.extend(["-o".to_owned(), "etcd.db".to_owned()]);
        self.line("fetch", cluster, &words)
    }

    fn line(&self, verb: &str, cluster: &str, words: &[String]) -> String {
        let words = words.iter().map(String::as_str);
        let (program, words): (_, Vec<_>) = match self {
            Self::Plugin(command) => (&**command, [cluster].into_iter().chain(words).collect()),
            Self::Direct(flags) => {
                let flags = flags.iter().map(String::as_str);
                ("etcd-backup-sidecar", words.chain(["--cluster", cluster]).chain(flags).collect())
            }
        };
        let words: Vec<_> = words.into_iter().map(quoted).collect();
        format!("{program} {verb} {}", words.join(" "))
    }
}

fn moment(at: Target) -> Vec<String> {
    let backup = at.backup.map(|id| id.to_string());
    let (at, backup) = match at.moment {
        Some(Moment::Revision(revision)) => (Some(revision.to_string()), backup),
        _ => (backup, None),
    };
    let flags = [("--at", at), ("--backup", backup)].into_iter();
    flags.filter_map(|(flag, value)| Some([flag.to_owned(), value?])).flatten().collect()
}

/// A key with the escapes of [`archive_reader::parse_key`] for all that could change on its way: what a clipboard or a
/// terminal may alter, what shells quote differently, and a dash that would begin a flag.
fn typed(key: &[u8]) -> String {
    let escaped = |byte: &u8| format!(r"\x{byte:02x}");
    let mut text = String::new();
    for chunk in key.utf8_chunks() {
        for letter in chunk.valid().chars() {
            let is_plain = match letter {
                '\'' | '\\' => false,
                '-' => !text.is_empty(),
                ' '..='~' => true,
                _ => letter.is_alphanumeric(),
            };
            if is_plain {
                text.push(letter);
            } else {
                text.extend(letter.to_string().as_bytes().iter().map(escaped));
            }
        }
        text.extend(chunk.invalid().iter().map(escaped));
    }
    text
}

/// One word for a POSIX shell.
fn quoted(word: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-:".contains(letter);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use archive_reader::parse_key;

    use super::*;

    const BACKUP: &str = "0000000000000004-20261226T182128Z";

    fn at(revision: u64) -> Target {
        Target::new(None, Some(Moment::Revision(revision)))
    }

    #[test]
    fn the_plugin_takes_the_cluster_after_the_verb() {
        let undo = Undo::Plugin("kubectl etcd -n shop".into());
        let missing = Keys::Below { prefix: Vec::new(), only_missing: true };
        let backup = Some(BACKUP.parse().unwrap());
        let all = [
            undo.put_back("kv", &Keys::One(b"/cart/17".into()), at(5)),
            undo.put_back("kv", &missing, at(5)),
            undo.restore("kv", Target::new(backup, Some(Moment::Revision(5)))),
            undo.restore("kv", Target::new(backup, None)),
        ];
        let expected = [
            "put-back kv /cart/17 --at 5".to_owned(),
            "put-back kv --prefix '' --at 5 --no-delete".to_owned(),
            format!("restore kv --at 5 --backup {BACKUP}"),
            format!("restore kv --at {BACKUP}"),
        ];
        assert_eq!(all, expected.map(|rest| format!("kubectl etcd -n shop {rest}")));
    }

    #[test]
    fn without_the_plugin_a_command_names_the_store_and_the_key_file() {
        let key = KeyArgs { key_file: Some("/keys/it's.txt".into()) };
        let scope = ScopeArgs { namespace: Some("shop".into()), ..ScopeArgs::default() };
        let undo = Undo::direct("s3://b/p?endpoint=http://s3:9000&region=x", &key, &scope).unwrap();
        let expected = "etcd-backup-sidecar fetch --at 5 -o etcd.db --cluster kv --namespace shop \
                        --store 's3://b/p?endpoint=http://s3:9000&region=x' --key-file '/keys/it'\\''s.txt'";
        assert_eq!(undo.restore("kv", at(5)), expected);
    }

    #[test]
    fn every_key_comes_through_a_shell_unchanged_and_is_no_flag() {
        let odd =
            ["--yes", "a  b", "$(echo x)`echo y`", "it's", r"a\nb", "größe\u{a0}\u{202e}", "~"];
        let mut keys: Vec<Vec<u8>> = odd.map(Into::into).into();
        keys.extend((0..=u8::MAX).flat_map(|byte| [vec![byte], vec![b'\\', byte, b'4', b'1']]));
        let words: Vec<_> = keys.iter().map(|key| quoted(&typed(key))).collect();
        let line = format!(r"printf '%s\n' {}", words.join(" "));
        let output = std::process::Command::new("sh").args(["-c", &line]).output().unwrap();
        let arguments = String::from_utf8(output.stdout).unwrap();
        assert!(!arguments.lines().any(|word| word.starts_with('-')));
        let received: Vec<_> = arguments.lines().map(|word| parse_key(word.as_bytes())).collect();
        assert_eq!(received, keys);
    }
}
