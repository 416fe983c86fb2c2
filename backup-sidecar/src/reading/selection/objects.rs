//! Kubernetes objects on the command line, named as kubectl names them.

use std::ffi::OsString;
use std::sync::Arc;

use archive_reader::{Keyspace, RestorePlan, Selection};
use kube_objects::{Keys, NameError, Names, Namespaces};

use super::other_prefixes;
use crate::error::Usage;
use crate::reading::moment::blocking;
use crate::reading::opened::Opened;
use crate::terminal::output;

#[derive(Debug, clap::Args)]
pub(crate) struct ObjectArgs {
    /// The arguments are Kubernetes objects in this namespace, such as secret/db or deployments. Without arguments:
    /// the namespace and everything in it. This is not --namespace, nor the -n of `kubectl etcd`, which are the
    /// namespace of the backed-up cluster
    #[arg(short = 'n', long, value_name = "NAMESPACE")]
    pub object_namespace: Option<String>,

    /// The arguments are Kubernetes objects in any namespace
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,

    /// The --etcd-prefix of the API server that stored the objects. Can be repeated, if several API servers share the
    /// etcd
    #[arg(long, value_name = "PREFIX", default_value = "/registry")]
    pub etcd_prefix: Vec<String>,
}

/// Names of objects, whose types may still have to be looked up in CRDs.
#[derive(Clone, Debug)]
pub(crate) struct Naming {
    /// One for each prefix.
    names: Vec<Names>,
    arguments: Vec<String>,
    /// The namespace, if everything in it is selected.
    whole: Option<String>,
}

/// What one argument stands for.
#[derive(Clone, Debug)]
pub(crate) struct Named {
    /// For messages.
    pub text: String,
    pub parts: Vec<Keys>,
    /// Whether it names one object, so that no match is a typing error.
    pub is_required: bool,
    /// The argument itself, if it may also be a key.
    pub key: Option<Vec<u8>>,
}

impl ObjectArgs {
    /// Whether the arguments are objects and not keys.
    pub fn is_used(&self) -> bool {
        self.object_namespace.is_some() || self.all_namespaces
    }

    /// Fails for every mistake that shows without the data.
    pub fn naming(&self, arguments: &[OsString]) -> Result<Naming, Usage> {
        let mut all = Vec::new();
        for argument in arguments.iter().map(|argument| argument.to_string_lossy()) {
            if argument.contains('/') {
                all.push(argument.into_owned());
            } else {
                all.extend(argument.split(',').map(str::to_owned));
            }
        }
        let names = self.all_names()?;
        if all.is_empty() && self.all_namespaces {
            let prefixes: Vec<_> = names.iter().map(Names::prefix).collect();
            return Err(Usage(format!(
                "-A needs a type, such as secrets; for all objects, pass --prefix {}",
                prefixes.join(" --prefix ")
            )));
        }
        for argument in &all {
            match resolve(&names, argument) {
                Ok(_) | Err(NameError::UnknownType(_)) => {}
                Err(error) => return Err(Usage(error.to_string())),
            }
        }
        let whole = self.object_namespace.clone().filter(|_| all.is_empty());
        Ok(Naming { names, arguments: all, whole })
    }

    /// Without -n and -A, an argument such as `node/n1` has two readings: a key, and built-in cluster-scoped objects.
    pub fn second_reading(&self, key: &[u8]) -> Option<Named> {
        let text = str::from_utf8(key).ok().filter(|text| !text.starts_with('/'))?;
        let parts = resolve(&self.all_names().ok()?, text).ok()?;
        Some(Named { text: text.to_owned(), parts, is_required: true, key: Some(key.to_vec()) })
    }

    /// One for each distinct prefix.
    pub fn all_names(&self) -> Result<Vec<Names>, Usage> {
        let namespaces = match (self.object_namespace.clone(), self.all_namespaces) {
            (Some(_), true) => {
                return Err(Usage("pass either --object-namespace or -A, not both".into()));
            }
            (Some(one), false) => Namespaces::One(one),
            (None, true) => Namespaces::All,
            (None, false) => Namespaces::Unspecified,
        };
        let mut all: Vec<Names> = Vec::new();
        for prefix in &self.etcd_prefix {
            let names = Names::new(prefix, namespaces.clone());
            let names = names.map_err(|error| Usage(error.to_string()))?;
            if all.iter().all(|earlier| earlier.prefix() != names.prefix()) {
                all.push(names);
            }
        }
        Ok(all)
    }
}

/// The keys below each prefix whose API server knows the type.
fn resolve(all: &[Names], argument: &str) -> Result<Vec<Keys>, NameError> {
    let (mut parts, mut unknown) = (Vec::new(), None);
    for names in all {
        match names.resolve(argument) {
            Ok(keys) => parts.push(keys),
            Err(error @ NameError::UnknownType(_)) => unknown = Some(error),
            Err(error) => return Err(error),
        }
    }
    unknown.filter(|_| parts.is_empty()).map_or(Ok(parts), Err)
}

impl Naming {
    /// Reads the CRDs in a database, including deleted ones that it still has, if a type is unknown so far.
    pub async fn learn(mut self, keyspace: &Arc<Keyspace>) -> anyhow::Result<Self> {
        if self.is_complete() {
            return Ok(self);
        }
        let keyspace = keyspace.clone();
        blocking(move || {
            for names in &mut self.names {
                let prefix = names.definitions_prefix().into_bytes();
                keyspace.records(&Selection::new(Vec::new(), vec![prefix]), |record| {
                    names.add_definition(&record.value);
                    Ok(())
                })?;
            }
            Ok(self)
        })
        .await
    }

    /// Like [`Self::learn`], but downloads the database, and only if it is needed.
    pub(crate) async fn learn_at(
        self,
        opened: &Opened,
        plan: &RestorePlan,
    ) -> anyhow::Result<Self> {
        if self.is_complete() {
            return Ok(self);
        }
        self.learn(&Arc::new(opened.keyspace(&mut plan.clone()).await?)).await
    }

    /// If a whole namespace is selected, its objects below prefixes that are not are a doubt.
    pub async fn check_other_prefixes(
        &self,
        keyspace: &Arc<Keyspace>,
        is_strict: bool,
    ) -> anyhow::Result<()> {
        let Some(namespace) = self.whole.clone() else { return Ok(()) };
        let (keyspace, names) = (keyspace.clone(), self.names.clone());
        blocking(move || other_prefixes::check(&keyspace, &names, &namespace, is_strict)).await
    }

    /// Whether every type is known.
    pub fn is_complete(&self) -> bool {
        let is_unknown =
            |it: &String| matches!(resolve(&self.names, it), Err(NameError::UnknownType(_)));
        !self.arguments.iter().any(is_unknown)
    }

    pub fn finish(self) -> Result<Vec<Named>, Usage> {
        let Self { names, arguments, whole } = self;
        if whole.is_some() {
            let text = "objects of that namespace".to_owned();
            let parts = names.iter().filter_map(Names::whole_namespace).flatten().collect();
            return Ok(vec![Named { text, parts, is_required: false, key: None }]);
        }
        let look_up = |text: String| {
            let assumed: Option<Vec<_>> = names.iter().map(|it| it.assume(&text)).collect();
            let parts = match (resolve(&names, &text), assumed) {
                (Ok(parts), _) => parts,
                (Err(NameError::UnknownType(unknown)), Some(parts)) => {
                    output::warn(format!(
                        "found no CRD for {unknown:?}, so it is read as PLURAL.GROUP"
                    ));
                    parts
                }
                (Err(error), _) => return Err(Usage(error.to_string())),
            };
            Ok(Named { is_required: text.contains('/'), text, parts, key: None })
        };
        arguments.into_iter().map(look_up).collect()
    }
}

impl Named {
    pub fn contains(&self, key: &[u8]) -> bool {
        self.key.as_deref() == Some(key) || self.parts.iter().any(|part| part.contains(key))
    }

    /// Says that nothing matches. `when` is such as `at revision 7`.
    pub fn not_found(&self, when: &str) -> String {
        // A Namespace's own key is below the prefix of its contents.
        let has_one_object = self.parts.iter().all(Keys::is_single);
        let parts = self.parts.iter().filter(|part| has_one_object || !part.is_single());
        let starts: Vec<_> = parts.map(|part| archive_reader::show_key(part.start())).collect();
        let or_key = if self.key.is_some() { "key or object " } else { "" };
        format!(
            "found no {or_key}{} {when} (looked for {}); check the name, --object-namespace and --etcd-prefix",
            archive_reader::show_key(self.text.as_bytes()),
            starts.join(" and "),
        )
    }
}

/// The arguments that no key has matched so far.
pub(crate) struct Unmatched(pub Vec<Named>);

impl Unmatched {
    pub fn see(&mut self, key: &[u8]) {
        self.0.retain(|named| !named.contains(key));
    }

    pub fn warn(&self, when: &str) {
        self.0.iter().for_each(|named| output::warn(named.not_found(when)));
    }
}

/// What to add to a message about a missing key that may have been meant as an object.
pub(crate) fn hint(key: &[u8]) -> &'static str {
    let may_be_a_name = key.first().is_some_and(u8::is_ascii_alphabetic);
    if may_be_a_name {
        "; for Kubernetes objects, pass --object-namespace NAMESPACE or -A"
    } else {
        ""
    }
}
