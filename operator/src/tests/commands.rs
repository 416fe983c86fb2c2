//! Checks that no command which the product prints names the resource `etcd`. On OpenShift, that is the control plane's.

use std::path::Path;

const VERBS: [&str; 11] = [
    "annotate", "delete", "describe", "edit", "events", "explain", "get", "label", "patch",
    "scale", "wait",
];
/// How many words after `kubectl` are read. A template may take several for the namespace.
const WORDS: usize = 16;

/// The commands in this text that use the short name, even if they span several lines.
fn with_short_name(text: &str) -> Vec<String> {
    let words: Vec<&str> = text.split_whitespace().filter(|word| *word != "\\").collect();
    let starts = (0..words.len()).filter(|at| words[*at].contains("kubectl"));
    let commands = starts.map(|at| &words[at..words.len().min(at + WORDS)]);
    let wrong = commands.filter(|command| resource(&command[1..]).is_some_and(is_short_name));
    wrong.map(|command| command.join(" ")).collect()
}

/// The first word after the verb that is neither a flag nor a namespace.
fn resource<'a>(words: &[&'a str]) -> Option<&'a str> {
    let mut command = words.iter().take_while(|word| !word.contains('`'));
    let verb = command.position(|word| VERBS.contains(word))?;
    let mut pairs = words[verb..].windows(2);
    pairs.find(|pair| pair[0] != "-n" && !pair[1].starts_with('-')).map(|pair| pair[1])
}

fn is_short_name(word: &str) -> bool {
    let types = word.split(['/', '`', '"']).next().unwrap_or_default();
    types.split(',').any(|name| name == "etcd" || name.starts_with("etcd.s"))
}

/// Tests are left out, because they may quote the messages of earlier releases.
fn scan(path: &Path, found: &mut Vec<String>) {
    let name = path.file_name().unwrap().to_string_lossy();
    if name == "target" || name == "fixtures" || name.trim_end_matches(".rs").ends_with("tests") {
        return;
    }
    if path.is_dir() {
        for entry in std::fs::read_dir(path).unwrap() {
            scan(&entry.unwrap().path(), found);
        }
    } else if let Ok(text) = std::fs::read_to_string(path) {
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let commands = with_short_name(product).into_iter();
        found.extend(commands.map(|command| format!("{}: {command}", path.display())));
    }
}

#[test]
fn every_printed_command_works_on_openshift() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut found = Vec::new();
    for folder in ["backup-sidecar", "crates", "deploy", "operator", "restore-init"] {
        let folder = root.join(folder);
        assert!(folder.is_dir(), "{}", folder.display());
        scan(&folder, &mut found);
    }
    assert!(found.is_empty(), "write clusters.etcd in place of etcd: {found:#?}");
}

#[test]
fn the_short_name_is_found_in_every_form_and_the_plugin_is_not() {
    for (text, expected) in [
        ("`kubectl annotate --overwrite etcd {name} a=b`", 1),
        ("`kubectl -n {} annotate \\\n --overwrite etcd/{} a=b`", 1),
        ("`kubectl -n {{ $labels.namespace }} get etcd {{ $labels.name }}`", 1),
        ("`{kubectl} events --for etcd/{name}`", 1),
        ("kubectl patch -n shop etcd kv", 1),
        ("`kubectl get etcd`, `kubectl get pods,etcd` and `kubectl explain etcd.spec`", 3),
        ("`kubectl -n etcd get clusters.etcd/kv`", 0),
        ("`kubectl get -n etcd etcdbackup`", 0),
        ("`kubectl etcd status kv` does not delete etcd", 0),
        ("kubectl delete pod etcd-restore", 0),
    ] {
        assert_eq!(with_short_name(text).len(), expected, "{text}");
    }
}
