//! Decides which tests a set of changed files can affect.
//!
//! | A changed file | Selects |
//! |---|---|
//! | code of a package | its tests, and those of all packages that depend on it |
//! | code that is linked into one of the three binaries | also the scenarios of the areas that list it in `tests/features.yaml`; all scenarios if none does |
//! | a test or a Markdown page | the tests that include or import it |
//! | anything else, such as `Cargo.lock` or `deploy` | everything |
//!
//! The areas name the features that are about that code, not every scenario in which it runs, so CI can still find
//! more. The operator's shared code (`crates/api`, `crates/planner`, the reconcile loop) selects all scenarios.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use super::features::Area;
use super::filters;
use super::sources::{Sources, module_of};
use crate::images::PROGRAMS;

/// The packages that start the local Kubernetes and run the scenarios.
const HARNESS: [&str; 2] = ["tests", "xtask"];
/// The packages that run these binaries, and have no dependency on them that Cargo knows.
const RUNNERS: ([&str; 2], [&str; 3]) =
    (["random-tester", "xtask"], ["etcd-backup-sidecar", "etcd-restore-init", "small-demo"]);
/// A package that replaces one from the registry. Cargo's metadata does not show who depends on it.
const PATCH: &str = "tonic-prost-build";

/// A package of the workspace.
pub(super) struct Package {
    pub(super) name: String,
    pub(super) folder: PathBuf,
    pub(super) dependencies: Vec<String>,
    pub(super) dev_dependencies: Vec<String>,
}

/// All that the decision depends on.
pub(super) struct Repository {
    pub(super) packages: Vec<Package>,
    pub(super) areas: Vec<Area>,
    pub(super) sources: Sources,
}

/// What a file can affect.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    Everything,
    /// The tests of a package that need no Kubernetes.
    Package(String),
    /// All tests that need Kubernetes.
    Kubernetes,
    /// The scenarios, with a title for the output.
    Scenarios(String, BTreeSet<String>),
}

/// Each effect of a change, with the files that cause it.
pub(super) struct Selection(BTreeMap<Effect, Vec<PathBuf>>);

impl Repository {
    pub(super) fn select(&self, files: &BTreeSet<PathBuf>) -> Selection {
        let mut causes = BTreeMap::<Effect, Vec<PathBuf>>::new();
        for file in files {
            for effect in self.effects(file) {
                causes.entry(effect).or_default().push(file.clone());
            }
        }
        Selection(causes)
    }

    fn effects(&self, file: &Path) -> BTreeSet<Effect> {
        let is_text = file.extension().is_some_and(|it| it == "md") || file.starts_with(".github");
        let mut effects = BTreeSet::new();
        match self.package_of(file) {
            _ if is_text => {}
            None => return [Effect::Everything].into(),
            Some(package) if is_test(file, package) => {}
            Some(package) => effects.extend(self.effects_of_code(file, package)),
        }
        // Only tests include files of other packages.
        effects.extend(self.sources.users_of(file).iter().filter_map(|it| self.tests_of(it)));
        effects
    }

    /// The innermost package. The folder `tests` also holds much that is no part of its package.
    fn package_of(&self, file: &Path) -> Option<&Package> {
        let around = self.packages.iter().filter(|package| file.starts_with(&package.folder));
        let package = around.max_by_key(|package| package.folder.components().count())?;
        let is_rust = ["src", "tests"].iter().any(|it| file.starts_with(package.folder.join(it)));
        (package.name != PATCH && (package.name != "tests" || is_rust)).then_some(package)
    }

    /// The tests that are compiled from this file.
    fn tests_of(&self, file: &Path) -> Option<Effect> {
        if let Some(module) = module_of(file) {
            let scenarios = BTreeSet::from_iter(self.sources.scenarios_in(file));
            let title = format!("the module {module}");
            return (!scenarios.is_empty()).then_some(Effect::Scenarios(title, scenarios));
        }
        if file.starts_with("tests/tests") {
            return Some(Effect::Kubernetes);
        }
        let package =
            self.package_of(file).filter(|_| file.extension().is_none_or(|it| it != "md"));
        package.map(|package| Effect::Package(package.name.clone()))
    }

    fn effects_of_code(&self, file: &Path, own: &Package) -> Vec<Effect> {
        let linking = self.linking(own);
        let mut effects = Vec::new();
        for package in &self.packages {
            let name = package.name.as_str();
            let is_linking = linking.contains(name);
            let (runners, binaries) = RUNNERS;
            let is_running =
                runners.contains(&name) && binaries.iter().any(|it| linking.contains(it));
            let is_using = package.dev_dependencies.iter().any(|it| linking.contains(&**it));
            if is_linking || is_using || is_running {
                effects.push(Effect::Package(name.to_owned()));
            }
            if is_linking && HARNESS.contains(&name) {
                effects.push(Effect::Kubernetes);
            } else if is_linking && PROGRAMS.contains(&name) {
                // A library can affect every part of a binary.
                effects.extend(self.scenarios(if name == own.name {
                    file
                } else {
                    &package.folder
                }));
            }
        }
        effects
    }

    /// The names of this package and of all that depend on it, also through others.
    fn linking<'a>(&'a self, package: &'a Package) -> BTreeSet<&'a str> {
        let (mut names, mut open) = (BTreeSet::new(), vec![&package.name]);
        while let Some(name) = open.pop() {
            if names.insert(name.as_str()) {
                let users = self.packages.iter().filter(|it| it.dependencies.contains(name));
                open.extend(users.map(|it| &it.name));
            }
        }
        names
    }

    /// The scenarios for a file or folder of one of the binaries in the image.
    fn scenarios(&self, code: &Path) -> Vec<Effect> {
        let of = |area: &Area| {
            let title = format!("the area {:?}", area.name);
            Effect::Scenarios(title, area.features.values().cloned().collect())
        };
        let affected = self.areas.iter().filter(|area| area.depends_on(code));
        let mut effects: Vec<Effect> = affected.map(of).collect();
        if effects.is_empty() {
            return vec![Effect::Kubernetes];
        }
        let mut unlisted = self.sources.scenarios();
        for listed in self.areas.iter().flat_map(|area| area.features.values()) {
            unlisted.remove(listed);
        }
        if !unlisted.is_empty() {
            effects.push(Effect::Scenarios("no area in tests/features.yaml".into(), unlisted));
        }
        effects
    }
}

/// Whether only the package's own tests use this file.
fn is_test(file: &Path, package: &Package) -> bool {
    let names = ["tests", "tests.rs", "fixtures", "snapshots"];
    let mut parts = file.iter().skip(package.folder.components().count());
    parts.any(|part| names.iter().any(|name| part == *name))
}

impl Selection {
    pub(super) fn everything() -> Self {
        Self([(Effect::Everything, Vec::new())].into())
    }

    /// nextest's filter for the stage without Kubernetes.
    pub(super) fn without_kubernetes(&self) -> String {
        let mut selected = vec![format!("({})", filters::ALWAYS)];
        for effect in self.0.keys() {
            match effect {
                Effect::Everything => return filters::OUTSIDE_KUBERNETES.to_owned(),
                Effect::Package(name) => selected.push(format!("package(={name})")),
                Effect::Kubernetes | Effect::Scenarios(..) => {}
            }
        }
        format!("{} and ({})", filters::OUTSIDE_KUBERNETES, selected.join(" or "))
    }

    /// nextest's filter for the stage on Kubernetes; `None` if no test of it is selected.
    pub(super) fn on_kubernetes(&self) -> Option<String> {
        let mut selected = BTreeSet::new();
        for effect in self.0.keys() {
            match effect {
                Effect::Everything | Effect::Kubernetes => {
                    return Some(filters::ON_KUBERNETES.into());
                }
                Effect::Scenarios(_, names) => selected.extend(names),
                Effect::Package(_) => {}
            }
        }
        let tests: Vec<String> = selected.iter().map(|name| format!("test(={name})")).collect();
        let filter = format!("{} and ({})", filters::ON_KUBERNETES, tests.join(" or "));
        (!tests.is_empty()).then_some(filter)
    }
}

impl fmt::Display for Selection {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Selected:\n  the static checks and the quick tests, as always")?;
        for (effect, files) in &self.0 {
            let is_included = |effect: Effect| self.0.contains_key(&effect);
            let what = match effect {
                Effect::Everything => "everything".to_owned(),
                _ if is_included(Effect::Everything) => continue,
                Effect::Package(name) => format!("the tests of {name}"),
                Effect::Kubernetes => "all scenarios".to_owned(),
                Effect::Scenarios(..) if is_included(Effect::Kubernetes) => continue,
                Effect::Scenarios(title, names) => {
                    format!("scenarios of {title} ({})", names.len())
                }
            };
            write!(out, "\n  {what}")?;
            if let Some((first, others)) = files.split_first() {
                write!(out, ", because of {}", first.display())?;
                if !others.is_empty() {
                    write!(out, " and {} more", others.len())?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
