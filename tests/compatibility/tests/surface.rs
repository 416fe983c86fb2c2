//! The repository keeps the promise, and the guard notices each way to break it.

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

use std::path::{Path, PathBuf};
use std::process::Command;

use compatibility::Lists;
use tempfile::TempDir;

#[test]
fn everything_that_a_release_had_is_still_there() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let checked = Lists::read(&root).unwrap().check();
    assert!(checked.is_ok(), "{}", checked.unwrap_err());
}

const LIBRARY: &str = "crates/api/src/lib.rs";
const CRD: &str = "deploy/crds/pears.etcd.coreos.com.yaml";
const BINARY: &str = "operator/src/main.rs";
const RELEASED: &str = "tests/compatibility/lists/first.txt";
const UNRELEASED: &str = "tests/compatibility/lists/unreleased.txt";
const EXCEPTIONS: &str = "tests/compatibility/lists/exceptions.txt";

const LIBRARY_CODE: &str = r#"
mod inner {
    use std::time::Duration;
    #[derive(Clone, Eq)]
    #[serde(rename_all = "camelCase")]
    pub struct Pear { pub age: Duration }
    pub enum Taste { Sweet }
    pub struct Seed;
    impl Default for Taste { fn default() -> Self { Self::Sweet } }
    pub fn pick(pear: &Pear) -> Taste { Taste::Sweet }
}
pub use inner::{Pear, Taste, pick};
pub const LABEL: &str = "pear";
pub struct Weight(pub u8);
pub struct Core { pub seed: inner::Seed }
pub struct Basket { pub count: u8, lid: bool }
#[non_exhaustive] pub struct Tree { pub height: u8 }
#[non_exhaustive] pub enum Pest { Moth { wings: u8 }, Worm, #[non_exhaustive] Wasp { stings: u8 } }
pub trait Ripen { fn wait(&self); fn turn(&self) {} }
"#;

const CRD_YAML: &str = r"
spec:
  group: etcd.coreos.com
  names: {kind: Pear, plural: pears, singular: pear}
  versions:
  - name: v1
    served: true
    schema:
      openAPIV3Schema:
        properties:
          size: {type: integer, default: 3, x-kubernetes-validations: [{rule: self < 8}]}
          taste: {type: string, enum: [Sweet, Sour]}
";

const BINARY_CODE: &str = r#"
#[derive(Parser)]
struct Args { #[command(subcommand)] command: Command }
enum Command { PickAll(PickArgs) }
struct PickArgs { #[arg(long, env = "TREE", default_value = "old")] tree: String }
struct Labels { kind: String }
struct Metrics { picked: Family<Labels, Counter> }
fn main() {
    std::env::var("SEASON");
    Router::new().route("/pears/{id}", get(one).delete(eat));
    registry.register("pears", "Pears picked", self.picked.clone());
}
"#;

/// A small repository with one release.
struct Checkout(TempDir);

impl Checkout {
    fn new() -> Self {
        let checkout = Self(tempfile::tempdir().unwrap());
        let other = "#[derive(Parser)] struct Args {}";
        for (file, text) in [
            (LIBRARY, LIBRARY_CODE),
            (CRD, CRD_YAML),
            (BINARY, BINARY_CODE),
            ("backup-sidecar/src/main.rs", other),
            ("restore-init/src/main.rs", other),
            ("crates/kubectl-etcd/src/main.rs", other),
            (UNRELEASED, ""),
        ] {
            checkout.write(file, text);
        }
        checkout.add(None);
        checkout.write(RELEASED, &checkout.read(UNRELEASED));
        checkout.write(UNRELEASED, "");
        assert_eq!(checkout.problems(), "");
        checkout
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.path(file)).unwrap()
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::create_dir_all(self.path(file).parent().unwrap()).unwrap();
        std::fs::write(self.path(file), text).unwrap();
    }

    fn replace(&self, file: &str, from: &str, to: &str) {
        assert!(self.read(file).contains(from), "{file} has no {from}");
        self.write(file, &self.read(file).replace(from, to));
    }

    fn add(&self, reason: Option<&str>) {
        Lists::read(self.0.path()).unwrap().add(reason).unwrap();
    }

    /// All lines of the code, as a first release would list them.
    fn surface(&self) -> String {
        let released = self.read(RELEASED);
        self.write(RELEASED, "");
        self.add(None);
        self.write(RELEASED, &released);
        self.read(UNRELEASED)
    }

    fn problems(&self) -> String {
        let checked = Lists::read(self.0.path()).and_then(|lists| lists.check());
        checked.err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[track_caller]
    fn reports(&self, text: &str) {
        let problems = self.problems();
        assert!(problems.contains(text), "expected {text:?} in {problems:?}");
    }
}

#[test]
fn a_loss_is_reported_also_after_the_update_command() {
    for (file, from, to, lost) in [
        (LIBRARY, "Clone, Eq", "Clone", "rust api::Pear: impl Eq"),
        (LIBRARY, "impl Default for", "impl", "rust api::Taste: impl Default"),
        (LIBRARY, "pub age: Duration", "", "rust api::Pear: field age: std::time::Duration"),
        (LIBRARY, "pub height", "height", "rust api::Tree: field height: u8"),
        (LIBRARY, "height: u8", "height: u16", "rust api::Tree: field height: u8"),
        (LIBRARY, "camelCase", "lowercase", "rust api::Pear: json rename_all = \"camelCase\""),
        (LIBRARY, "{ Sweet }", "{}", "rust api::Taste: variant Sweet"),
        (LIBRARY, "stings: u8", "", "rust api::Pest: Wasp.stings: u8"),
        (LIBRARY, ", pick}", "}", "rust api::pick: fn(&api::Pear) -> api::Taste"),
        (LIBRARY, "&Pear", "Pear", "rust api::pick: fn(&api::Pear) -> api::Taste"),
        (LIBRARY, "pub const", "#[cfg(test)] pub const", "rust api::LABEL: const &str"),
        (LIBRARY, "\"pear\"", "\"plum\"", "rust api::LABEL: is \"pear\""),
        (CRD, "size:", "count:", "crd Pear/v1 .size: type \"integer\""),
        (CRD, "default: 3", "default: 5", "crd Pear/v1 .size: default 3"),
        (CRD, ", Sour", "", "crd Pear/v1 .taste: accepts \"Sour\""),
        (CRD, "self < 8", "self < 6", "crd Pear/v1 .size: limit: rule self < 8"),
        (BINARY, "PickAll", "Pick", "command etcd-operator pick-all: exists"),
        (BINARY, "tree:", "bush:", "command etcd-operator pick-all: --tree VALUE"),
        (BINARY, "TREE", "BUSH", "command etcd-operator pick-all: --tree reads TREE"),
        (BINARY, "old", "new", "command etcd-operator pick-all: --tree default \"old\""),
        (BINARY, "SEASON", "MONTH", "variable etcd-operator: SEASON"),
        (BINARY, ".delete(eat)", "", "route etcd-operator: /pears/{} DELETE"),
        (BINARY, "\"pears\"", "\"plums\"", "metric etcd-operator: pears"),
        (BINARY, "Counter", "Gauge", "metric etcd-operator: pears is a counter"),
        (BINARY, "kind:", "sort:", "metric etcd-operator: pears label kind"),
    ] {
        let checkout = Checkout::new();
        checkout.replace(file, from, to);
        checkout.add(Some("a reason"));
        checkout.reports("These lines of a release no longer hold");
        checkout.reports(&format!("\n{lost}\n"));
    }
}

#[test]
fn moving_code_and_renaming_parameters_change_no_line() {
    let checkout = Checkout::new();
    checkout.replace(LIBRARY, "inner", "orchard");
    checkout.replace(LIBRARY, "pear: &Pear", "fruit: &crate::Pear");
    checkout.replace(LIBRARY, "use std::time::Duration;", "use std::time::{self};");
    checkout.replace(LIBRARY, "age: Duration", "age: time::Duration");
    checkout.replace(BINARY, "{id}", "{name}");
    assert_eq!(checkout.problems(), "");
}

#[test]
fn a_renamed_type_needs_an_alias() {
    let checkout = Checkout::new();
    checkout.replace(LIBRARY, "Pear", "Fruit");
    checkout.reports("rust api::Pear: type");
    checkout.replace(LIBRARY, "pub const", "#[deprecated] pub type Pear = Fruit; pub const");
    checkout.add(None);
    assert_eq!(checkout.read(UNRELEASED).trim(), "rust api::Fruit: type");
    assert_eq!(checkout.problems(), "");
    checkout.replace(LIBRARY, "pub age", "pub color: u8, pub age");
    checkout.reports("api::Fruit has gained field color: u8");
}

#[test]
fn a_new_line_fails_until_the_command_adds_it_and_is_guarded_from_then_on() {
    let checkout = Checkout::new();
    checkout.replace(LIBRARY, "pub const", "pub fn eat() {} pub const");
    checkout.reports("Run `cargo run --bin compatibility` to add them:\n\nrust api::eat: fn()\n");
    checkout.add(None);
    assert_eq!(checkout.problems(), "");
    checkout.write(LIBRARY, LIBRARY_CODE);
    checkout.add(None);
    checkout.reports("unreleased.txt:\n\nrust api::eat: fn()\n");
}

#[test]
fn a_new_limit_needs_a_reason_unless_its_field_is_new() {
    let checkout = Checkout::new();
    checkout.replace(CRD, "taste:", "color: {type: string, maxLength: 9}\n          taste:");
    checkout.add(None);
    assert_eq!(checkout.problems(), "");
    checkout.replace(CRD, "default: 3", "default: 3, minimum: 1");
    checkout.replace(BINARY, "tree: String", "tree: String, #[arg(long)] ladder: u8");
    checkout.add(None);
    checkout.reports("crd Pear/v1 .size: limit: minimum 1");
    checkout.reports("command etcd-operator pick-all: limit: --ladder required");
    checkout.add(Some("They never worked."));
    assert_eq!(checkout.problems(), "");
    assert!(checkout.read(UNRELEASED).contains("# They never worked.\ncommand "));
}

#[test]
fn an_exception_needs_a_reason_and_a_released_line() {
    let (checkout, line) = (Checkout::new(), "crd Pear/v1 .size: limit: rule self < 8");
    checkout.replace(CRD, "{rule: self < 8}", "");
    checkout.write(EXCEPTIONS, line);
    checkout.reports("has no reason");
    checkout.write(EXCEPTIONS, &format!("# Any size works.\n{line}\n"));
    assert_eq!(checkout.problems(), "");
    checkout.replace(EXCEPTIONS, "< 8", "< 9");
    checkout.reports("No release has these lines");
}

#[test]
fn a_released_type_cannot_grow_whatever_the_lists_say() {
    let closed = "has gained #[non_exhaustive] or a private field";
    for (from, to, name, change) in [
        ("pub age", "pub color: u8, pub age", "Pear", "has gained field color: u8"),
        ("std::time", "jiff", "Pear", "has changed its field age: jiff::Duration"),
        ("pub age", "color: u8, pub age", "Pear", closed),
        ("pub age", "pub(crate) color: u8, pub age", "Pear", closed),
        ("pub age", "age", "Pear", closed),
        ("pub struct Pear", "#[non_exhaustive] pub struct Pear", "Pear", closed),
        ("(pub u8)", "(pub u8, pub bool)", "Weight", "has gained field 1: bool"),
        ("{ Sweet }", "{ Sweet, Sour }", "Taste", "has gained variant Sour"),
        ("{ Sweet }", "{ Sweet(u8) }", "Taste", "has changed its variant Sweet(u8)"),
        ("pub enum Taste", "#[non_exhaustive] pub enum Taste", "Taste", closed),
        ("wings", "a: u8, wings", "Pest", "has changed its variant Moth { a: u8, wings: u8 }"),
        ("Worm", "#[non_exhaustive] Worm", "Pest", "has changed its variant Worm { .. }"),
        ("fn wait", "fn fall(); fn wait", "Ripen", "has gained required fall"),
        ("fn wait", "type Season; fn wait", "Ripen", "has gained required Season"),
        ("fn wait", "const DAYS: u8; fn wait", "Ripen", "has gained required DAYS"),
        ("turn(&self) {}", "turn(&self);", "Ripen", "has gained required turn"),
    ] {
        let (checkout, expected) = (Checkout::new(), format!("\napi::{name} {change}\n"));
        checkout.replace(LIBRARY, from, to);
        checkout.reports(&expected);
        checkout.reports("Use a condition, an annotation, a new #[non_exhaustive] type");

        // The lists as the change would need them: with its new lines, and an exception for each lost one.
        let (before, after) = (checkout.read(RELEASED), checkout.surface());
        let lost = before.lines().filter(|line| after.lines().all(|it| it != *line));
        let lost: Vec<_> = lost.collect();
        checkout.write(EXCEPTIONS, &format!("# A reason.\n{}", lost.join("\n")));
        checkout.write(UNRELEASED, &after);
        checkout.reports(&expected);
    }
}

#[test]
fn the_command_fails_and_adds_nothing_while_a_released_type_has_grown() {
    let checkout = Checkout::new();
    checkout.replace(LIBRARY, "{ Sweet }", "{ Sweet, Sour }");
    for arguments in [&[][..], &["A reason."]] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_compatibility"));
        let output = command.args(arguments).current_dir(checkout.path("")).output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(errors.contains("api::Taste has gained variant Sour"), "{errors}");
        assert_eq!(output.status.code(), Some(1));
        assert_eq!(checkout.read(UNRELEASED), "");
    }
}

#[test]
fn growth_that_breaks_no_released_code_is_allowed() {
    let checkout = Checkout::new();
    checkout.replace(LIBRARY, "pub const", "pub enum Color { Green } pub const");
    checkout.add(None);
    for (from, to) in [
        ("{ Green }", "{ Green, Red }"),
        ("pub height", "pub width: u8, roots: u8, pub height"),
        ("pub count", "pub handles: u8, pub count"),
        ("Worm", "Worm, Mite"),
        ("stings", "legs: u8, stings"),
        ("fn wait", "fn fall() {} const DAYS: u8 = 9; fn wait"),
        ("pub struct Weight", "impl Pear { pub fn peel(self) {} } pub struct Weight"),
    ] {
        checkout.replace(LIBRARY, from, to);
        checkout.add(None);
        assert_eq!(checkout.problems(), "", "{to}");
    }
}

#[test]
fn a_type_must_stay_as_the_latest_release_had_it() {
    let checkout = Checkout::new();
    checkout.replace(LIBRARY, "pub age: Duration", "pub color: u8");
    checkout.write("tests/compatibility/lists/second.txt", "rust api::Pear: field color: u8");
    checkout.write(EXCEPTIONS, "# Replaced.\nrust api::Pear: field age: std::time::Duration");
    assert_eq!(checkout.problems(), "");
    checkout.replace(LIBRARY, "pub color", "pub age: Duration, pub color");
    checkout.reports("api::Pear has gained field age");
}

#[test]
fn a_field_may_follow_its_unexported_type_to_a_new_name() {
    let checkout = Checkout::new();
    checkout.replace(LIBRARY, "Seed", "Pip");
    checkout.write(EXCEPTIONS, "# The same type.\nrust api::Core: field seed: private::Seed");
    checkout.add(None);
    assert_eq!(checkout.problems(), "");
}
