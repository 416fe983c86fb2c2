//! What the Rust sources say without being compiled: which scenarios run, and which file uses which.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, Result};

const SCENARIOS: &str = "tests/tests/scenarios";
/// What stands before the path of a file that is compiled into another.
const INCLUDES: [&str; 4] = ["include!(", "include_str!(", "include_bytes!(", "#[path ="];

/// The text of each Rust file, by its path in the repository.
pub(super) struct Sources(BTreeMap<PathBuf, String>);

impl Sources {
    pub(super) fn read(root: &Path) -> Result<Self> {
        let (mut files, mut folders) = (BTreeMap::new(), vec![PathBuf::new()]);
        while let Some(folder) = folders.pop() {
            let listing = || format!("listing {}", root.join(&folder).display());
            for entry in std::fs::read_dir(root.join(&folder)).with_context(listing)? {
                let entry = entry.with_context(listing)?;
                let (name, path) = (entry.file_name(), folder.join(entry.file_name()));
                if entry.file_type().with_context(listing)?.is_dir() {
                    if name != "target" && !name.to_string_lossy().starts_with('.') {
                        folders.push(path);
                    }
                } else if path.extension().is_some_and(|extension| extension == "rs") {
                    let text = std::fs::read_to_string(entry.path());
                    let text = text.with_context(|| format!("reading {}", path.display()))?;
                    files.insert(path, text);
                }
            }
        }
        Ok(Self(files))
    }

    /// The module and the text of each file of scenarios.
    #[cfg(test)]
    pub(super) fn scenario_modules(&self) -> impl Iterator<Item = (String, &str)> {
        self.0.iter().filter_map(|(file, text)| Some((module_of(file)?, text.as_str())))
    }

    /// The names of the scenarios that are not ignored.
    pub(super) fn scenarios(&self) -> BTreeSet<String> {
        self.0.keys().flat_map(|file| self.scenarios_in(file)).collect()
    }

    /// As [`Self::scenarios`], for one file.
    pub(super) fn scenarios_in(&self, file: &Path) -> Vec<String> {
        let (Some(module), Some(text)) = (module_of(file), self.0.get(file)) else {
            return Vec::new();
        };
        if !self.is_declared(file) {
            return Vec::new();
        }
        tests_in(text).map(|test| format!("{module}::{test}")).collect()
    }

    /// Whether the parent module of a file of scenarios has its `mod` line.
    fn is_declared(&self, file: &Path) -> bool {
        let (Some(folder), Some(name)) = (file.parent(), file.file_stem()) else { return false };
        let declaration = format!("mod {};", name.display());
        let parents = [folder.with_extension("rs"), folder.join("main.rs")];
        let mut lines = parents.iter().filter_map(|it| self.0.get(it)).flat_map(|it| it.lines());
        lines.any(|line| line.ends_with(&declaration) && !line.starts_with("//"))
    }

    /// The file itself, the files that include it, and the files of scenarios that import from any of these.
    pub(super) fn users_of(&self, file: &Path) -> BTreeSet<PathBuf> {
        let (mut users, mut open) = (BTreeSet::new(), vec![file.to_owned()]);
        while let Some(source) = open.pop() {
            if users.insert(source.clone()) {
                let is_user = |(user, text): &(&PathBuf, &String)| {
                    included(user, text).any(|it| it == source) || imports(user, text, &source)
                };
                open.extend(self.0.iter().filter(is_user).map(|(user, _)| user.clone()));
            }
        }
        users
    }
}

/// `a::b` for the file `a/b.rs` of the scenarios. `None` for their `main.rs` and for all other files.
pub(super) fn module_of(file: &Path) -> Option<String> {
    let module = file.strip_prefix(SCENARIOS).ok()?.to_str()?.strip_suffix(".rs")?;
    (module != "main").then(|| module.replace('/', "::"))
}

/// The tests of a file that CI runs. Those that are ignored because they need a program are among them. rustfmt leaves
/// no empty line between a function and its attributes.
pub(super) fn tests_in(text: &str) -> impl Iterator<Item = &str> {
    text.split("\n\n").filter_map(|item| {
        let (attributes, rest) = item.split_once("\nasync fn ").or(item.split_once("\nfn "))?;
        let has = |start: &str| attributes.lines().any(|line| line.starts_with(start));
        let is_left_out = has("#[cfg") || (has("#[ignore") && !has("#[ignore = \"needs "));
        let runs = (has("#[tokio::test") || has("#[test]")) && !is_left_out;
        rest.split('(').next().filter(|_| runs)
    })
}

/// Whether one file of scenarios may import from another. A module counts as one with its submodules.
fn imports(user: &Path, text: &str, source: &Path) -> bool {
    let top = |file| Some(module_of(file)?.split("::").next()?.to_owned());
    let (Some(user), Some(source)) = (top(user), top(source)) else { return false };
    let names_it = |rest: &str| {
        let statement = rest.split(';').next().unwrap_or_default();
        statement.split(|c: char| !c.is_alphanumeric() && c != '_').any(|word| word == source)
    };
    user == source || text.split("crate::").skip(1).any(names_it)
}

/// The files that are compiled into this one.
fn included(file: &Path, text: &str) -> impl Iterator<Item = PathBuf> {
    let paths = INCLUDES.iter().flat_map(|start| text.split(start).skip(1));
    let paths = paths.filter_map(|rest| rest.trim_start().strip_prefix('"')?.split('"').next());
    paths.map(|relative| {
        let mut path = file.with_file_name("");
        for part in Path::new(relative).components() {
            match part {
                Component::ParentDir => drop(path.pop()),
                part => path.push(part),
            }
        }
        path
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sources(files: &[(&str, &str)]) -> Sources {
        let path = |name: &str| Path::new(SCENARIOS).join(name);
        Sources(files.iter().map(|(name, text)| (path(name), (*text).to_owned())).collect())
    }

    #[test]
    fn helpers_ignored_tests_and_undeclared_files_are_no_running_scenarios() {
        let tests = "mod b;\n\n#[tokio::test]\nasync fn runs() {}\n\nasync fn helps() {}\n\n\
                     #[tokio::test]\n#[ignore = \"slow\"]\nasync fn ignored() {}\n\n\
                     #[ignore]\n#[tokio::test]\nasync fn ignored_too() {}\n\n\
                     /// Text.\n#[test]\nfn plain() {}\n";
        let one = "#[tokio::test]\nasync fn one() {}\n";
        let all =
            [("main.rs", "mod a;\n// mod c;\n"), ("a.rs", tests), ("a/b.rs", one), ("c.rs", one)];
        let found = Vec::from_iter(sources(&all).scenarios());
        assert_eq!(found, ["a::b::one", "a::plain", "a::runs"]);
    }

    #[test]
    fn a_file_is_used_through_includes_and_imports() {
        let sources = sources(&[
            ("a.rs", "const PAGE: &str =\n    include_str!(\"../../../docs/a.md\");"),
            ("a/inner.rs", "use super::PAGE;"),
            ("b.rs", "use crate::{a, other};"),
            ("c.rs", "use crate::b::help;"),
            ("d.rs", "use crate::about;\n// a"),
        ]);
        let users = sources.users_of(Path::new("docs/a.md"));
        let modules: Vec<String> = users.iter().filter_map(|file| module_of(file)).collect();
        assert_eq!(modules, ["a::inner", "a", "b", "c"]);
    }
}
