//! The commands that the page offers to copy.

use std::ffi::OsString;
use std::path::{Path, absolute};

use archive::choosing::moment::Moment;
use archive::formats::layout::{BackupId, OUTSIDE_KUBERNETES};
use archive_reader::Target;
use kube_objects::{Names, Namespaces};

use crate::flags::args::{KeyArgs, ScopeArgs};
use crate::flags::etcd_prefix::EtcdPrefixArgs;
use crate::put_back::Revisions;
use crate::shell::quoted;

#[derive(Clone)]
pub(super) struct Undo {
    program: Program,
    /// The flags with which `put-back` finds and reads Kubernetes objects.
    object_flags: Vec<String>,
    prefixes: Vec<String>,
}

/// The program that the commands run.
#[derive(Clone)]
enum Program {
    Plugin {
        /// The start of a command of the kubectl plugin, already quoted.
        command: String,
        /// The plugin's name for an installation of the chart etcd-backup. `None` for a Cluster.
        installation: Option<String>,
    },
    /// This binary, with the flags that select the store. A store's URL has no credentials.
    Direct(Vec<String>),
}

/// The keys that are reverted.
pub(super) enum Keys {
    /// `overwrites` discards the key's later changes.
    One {
        key: Vec<u8>,
        overwrites: bool,
    },
    Below {
        prefix: Vec<u8>,
        only_deletions: bool,
    },
}

impl Undo {
    /// Its commands name no encryption configuration, because only the plugin knows the path.
    pub fn plugin(command: &str, installation: Option<&str>, prefixes: &EtcdPrefixArgs) -> Self {
        let installation = installation.map(str::to_owned);
        let program = Program::Plugin { command: command.to_owned(), installation };
        Self { program, object_flags: prefixes.words(), prefixes: prefixes.etcd_prefix.clone() }
    }

    pub fn direct(
        store: &str,
        key: &KeyArgs,
        scope: &ScopeArgs,
        prefixes: &EtcdPrefixArgs,
        encryption_configs: &[OsString],
    ) -> anyhow::Result<Self> {
        // The command may be pasted in another folder.
        let key_file = key.key_file.as_deref().map(absolute).transpose()?;
        let flags = [
            ("--namespace", scope.namespace.clone()),
            ("--uid", scope.uid.clone()),
            ("--store", Some(store.to_owned())),
            ("--key-file", key_file.map(|file| file.display().to_string())),
        ];
        let set = flags.into_iter().filter_map(|(flag, value)| Some([flag.to_owned(), value?]));
        let mut object_flags = prefixes.words();
        // Standard input and pipes cannot be read a second time.
        for file in encryption_configs.iter().map(Path::new).filter(|path| path.is_file()) {
            let file = absolute(file)?.display().to_string();
            object_flags.extend(["--encryption-config".to_owned(), file]);
        }
        let program = Program::Direct(set.flatten().collect());
        Ok(Self { program, object_flags, prefixes: prefixes.etcd_prefix.clone() })
    }

    /// Makes the commands select one archive. The plugin chooses the UID itself.
    pub fn with_uid(&self, uid: Option<&str>) -> Self {
        let mut undo = self.clone();
        if let (Program::Direct(flags), Some(uid)) = (&mut undo.program, uid) {
            flags.extend(["--uid", uid].map(str::to_owned));
        }
        undo
    }

    pub fn is_plugin(&self) -> bool {
        matches!(self.program, Program::Plugin { .. })
    }

    pub fn is_installation(&self) -> bool {
        matches!(self.program, Program::Plugin { installation: Some(_), .. })
    }

    /// Without `--yes`, so that it shows a preview and asks.
    pub fn revert(
        &self,
        cluster: &str,
        keys: &Keys,
        revisions: Revisions,
        backup: Option<BackupId>,
    ) -> String {
        let mut words = vec!["--revert".to_owned(), revisions.to_string()];
        match keys {
            Keys::One { key, overwrites } => {
                words.insert(0, self.key_argument(key));
                words.extend(overwrites.then(|| "--overwrite".to_owned()));
            }
            Keys::Below { prefix, only_deletions } => {
                words.extend(only_deletions.then(|| "--only-deletions".to_owned()));
                words.extend(
                    ["--prefix".to_owned(), typed(prefix)]
                        .into_iter()
                        .filter(|_| !prefix.is_empty()),
                );
            }
        }
        words.extend(backup.into_iter().flat_map(|id| ["--backup".to_owned(), id.to_string()]));
        words.extend_from_slice(&self.object_flags);
        self.line("put-back", cluster, &words)
    }

    /// `put-back nodes` also selects all Nodes, unless the key has an escape.
    fn key_argument(&self, key: &[u8]) -> String {
        let text = typed(key);
        let mut all = self.prefixes.iter().flat_map(|it| Names::new(it, Namespaces::Unspecified));
        let is_object = all.any(|names| names.resolve(&text).is_ok());
        match key.split_first().filter(|_| is_object) {
            Some((first, rest)) => format!(r"\x{first:02x}{}", typed(rest)),
            None => text,
        }
    }

    /// Undoes the last deletion of a Kubernetes object. `None` unless the object's name leads back to this key.
    pub fn deleted(&self, cluster: &str, all_names: &[Names], key: &[u8]) -> Option<String> {
        let (names, place) = all_names.iter().find_map(|it| Some((it, it.place(key)?)))?;
        let name = format!("{}/{}", place.resource(), place.name);
        let one = |namespace: &str| Namespaces::One(namespace.to_owned());
        let namespaces = place.namespace.map_or(Namespaces::Unspecified, one);
        let names = Names::new(names.prefix(), namespaces).ok()?;
        let found = names.resolve(&name).ok().or_else(|| names.assume(&name))?;
        let is_plain = typed(name.as_bytes()) == name && !key.windows(2).any(|it| it == b"/-");
        // `--deleted` skips Events.
        if found.start() != key || !is_plain || place.resource() == "events" {
            return None;
        }
        let mut words = vec!["--deleted".to_owned(), name];
        // The plugin takes -n for the namespace of the Cluster.
        words.extend(
            place
                .namespace
                .into_iter()
                .flat_map(|it| ["--object-namespace", it])
                .map(str::to_owned),
        );
        words.extend_from_slice(&self.object_flags);
        Some(self.line("put-back", cluster, &words))
    }

    /// Without Kubernetes there is no cluster to roll back, so the command writes a database for etcdutl.
    pub fn restore(&self, cluster: &str, at: Target) -> String {
        let mut words = moment(at);
        if self.is_plugin() {
            return self.line("restore", cluster, &words);
        }
        words.extend(["-o", "etcd.db"].map(str::to_owned));
        self.line("fetch", cluster, &words)
    }

    /// Takes a backup.
    pub fn back_up(&self, cluster: &str) -> String {
        self.line(if self.is_plugin() { "backup" } else { "once" }, cluster, &[])
    }

    /// Writes the change log. The plugin has no such command.
    pub fn follow(&self, cluster: &str) -> Option<String> {
        (!self.is_plugin()).then(|| self.line("follow", cluster, &[]))
    }

    /// Makes the commands name this namespace, without which they would write to another archive.
    pub fn with_namespace(&self, namespace: &str) -> Self {
        let mut undo = self.clone();
        if let Program::Direct(flags) = &mut undo.program
            && !flags.iter().any(|flag| flag == "--namespace")
            && namespace != OUTSIDE_KUBERNETES
        {
            flags.extend(["--namespace", namespace].map(str::to_owned));
        }
        undo
    }

    fn line(&self, verb: &str, cluster: &str, words: &[String]) -> String {
        let words = words.iter().map(String::as_str);
        let (program, words): (_, Vec<_>) = match &self.program {
            Program::Plugin { command, installation } => {
                let name = installation.as_deref().unwrap_or(cluster);
                (&**command, [name].into_iter().chain(words).collect())
            }
            Program::Direct(flags) => {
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

#[cfg(test)]
mod tests {
    use archive_reader::parse_key;

    use super::*;

    const BACKUP: &str = "0000000000000004-20261226T182128Z";

    fn at(revision: u64) -> Target {
        Target::new(None, Some(Moment::Revision(revision)))
    }

    fn prefixes(prefix: &str) -> EtcdPrefixArgs {
        EtcdPrefixArgs { etcd_prefix: vec![prefix.to_owned()] }
    }

    fn deleted(prefix: &str, key: &str) -> Option<String> {
        let undo = Undo::plugin("kubectl etcd -n shop", None, &prefixes(prefix));
        undo.deleted("kv", &prefixes(prefix).names().unwrap(), key.as_bytes())
    }

    /// The plugin's tests run each line of that file.
    #[test]
    fn the_plugin_takes_the_cluster_after_the_verb() {
        let undo = Undo::plugin("kubectl etcd -n shop", None, &prefixes("/registry"));
        let external =
            Undo::plugin("kubectl etcd -n shop", Some("external/prod"), &prefixes("/registry"));
        let names = prefixes("/registry").names().unwrap();
        let missing = Keys::Below { prefix: Vec::new(), only_deletions: true };
        let all_keys = Keys::Below { prefix: b"/cart/".into(), only_deletions: false };
        let [one, several] = ["6", "6-9"].map(|revisions| revisions.parse().unwrap());
        let backup = Some(BACKUP.parse().unwrap());
        let in_backup = Target::new(backup, Some(Moment::Revision(5)));
        let all = [
            undo.revert("kv", &Keys::One { key: b"/cart/17".into(), overwrites: true }, one, None),
            undo.revert("kv", &missing, several, None),
            undo.revert("kv", &all_keys, several, backup),
            deleted("/registry", "/registry/namespaces/cart").unwrap(),
            deleted("/registry", "/registry/services/specs/cart/web").unwrap(),
            deleted("/k8s", "/k8s/example.com/widgets/cart/red").unwrap(),
            undo.restore("kv", at(5)),
            undo.restore("kv", in_backup),
            undo.restore("kv", Target::new(backup, None)),
            external.revert("prod", &all_keys, one, backup),
            external.deleted("prod", &names, b"/registry/services/specs/cart/web").unwrap(),
            external.restore("prod", at(5)),
            external.restore("prod", in_backup),
            external.restore("prod", Target::new(backup, None)),
        ];
        let expected = include_str!("../../../crates/kubectl-etcd/tests/page-commands.txt");
        assert_eq!(Vec::from(all), expected.lines().collect::<Vec<_>>());
    }

    #[test]
    fn a_key_that_looks_like_objects_gets_an_escape() {
        let undo = Undo::plugin("kubectl etcd", None, &prefixes("/registry"));
        let typed = ["nodes", "ns/shop", "shop/ns"].map(|it| undo.key_argument(it.as_bytes()));
        assert_eq!(typed, [r"\x6eodes", r"\x6es/shop", "shop/ns"]);
    }

    #[test]
    fn a_key_that_deleted_would_not_find_gets_no_such_command() {
        for key in [
            "/cart/17",
            "/registry/masterleases/10.0.0.1",
            "/registry/secrets/db",
            "/registry/nodes/n1",
            "/registry/events/cart/web.17",
            "/registry/secrets/--yes/db",
            "/registry/secrets/cart/a\nb",
        ] {
            assert_eq!(deleted("/registry", key), None, "{key}");
        }
    }

    #[test]
    fn without_the_plugin_a_command_names_the_store_and_the_key_files() {
        let key = KeyArgs { key_file: Some("/keys/it's.txt".into()) };
        let scope = ScopeArgs { namespace: Some("shop".into()), ..ScopeArgs::default() };
        let config = tempfile::NamedTempFile::new().unwrap();
        let configs = [config.path().into(), "-".into()];
        let store = "s3://b/p?endpoint=http://s3:9000&region=x";
        let undo = Undo::direct(store, &key, &scope, &prefixes("/registry"), &configs).unwrap();
        let expected = "etcd-backup-sidecar fetch --at 5 -o etcd.db --cluster kv --namespace shop \
                        --store 's3://b/p?endpoint=http://s3:9000&region=x' --key-file \"/keys/it's.txt\"";
        assert_eq!(undo.restore("kv", at(5)), expected);
        let config = quoted(config.path().to_str().unwrap());
        let key = Keys::One { key: b"/a".into(), overwrites: false };
        let put_back = undo.revert("kv", &key, "6".parse().unwrap(), None);
        assert!(
            put_back.contains(&format!("/a --revert 6 --encryption-config {config} --cluster"))
        );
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
