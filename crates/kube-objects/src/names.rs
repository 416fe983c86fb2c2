//! Finds the keys of objects that are named as kubectl names them: `secrets`, `secret/db`, `deploy.apps/web`.

use std::collections::BTreeMap;

use crate::keys::{Keys, Rest};
use crate::object::decode;
use crate::resources::Resource;

/// Where names are looked up. Cluster-scoped types ignore it, as in kubectl.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Namespaces {
    /// Only cluster-scoped types can be named.
    Unspecified,
    /// `-n NAMESPACE`
    One(String),
    /// `-A`
    All,
}

/// Why a name has no keys.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The argument is neither `TYPE` nor `TYPE/NAME`.
    #[error("invalid object name {0:?}; write TYPE or TYPE/NAME, such as secrets or secret/db")]
    Invalid(String),
    /// No namespace can have this name.
    #[error("invalid namespace {0:?}; pass one name, such as shop")]
    InvalidNamespace(String),
    /// The type is not built in, and none of the added CRDs defines it.
    #[error(
        "unknown resource type {0:?}; write TYPE or TYPE/NAME, and PLURAL.GROUP for a custom resource whose CRD is \
         not in this data"
    )]
    UnknownType(String),
    /// Several CRDs use this name. The second field lists them.
    #[error("several resource types are called {0:?}; write one of {1}")]
    Ambiguous(String, String),
    /// Objects of this type are in namespaces.
    #[error("{0} are namespaced; pass --object-namespace NAMESPACE, or -A for all namespaces")]
    NeedsNamespace(String),
}

/// The resource types of one API server, and the namespaces in which names are looked up.
#[derive(Clone, Debug)]
pub struct Names {
    /// Starts and ends with a slash.
    prefix: String,
    namespaces: Namespaces,
    built_in: Vec<Resource>,
    /// By path.
    custom: BTreeMap<String, Resource>,
}

impl Names {
    /// Knows the built-in types. `etcd_prefix` is the API server's flag of that name.
    pub fn new(etcd_prefix: &str, namespaces: Namespaces) -> Result<Self, NameError> {
        let is_allowed = |it: u8| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'-';
        if let Namespaces::One(name) = &namespaces
            && (name.is_empty() || !name.bytes().all(is_allowed))
        {
            return Err(NameError::InvalidNamespace(name.clone()));
        }
        let segments = etcd_prefix.split('/').filter(|segment| !segment.is_empty());
        let prefix = segments.fold("/".to_owned(), |prefix, segment| prefix + segment + "/");
        Ok(Self { prefix, namespaces, built_in: Resource::built_in(), custom: BTreeMap::new() })
    }

    /// The start of every object's key.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// The start of every CRD's key.
    pub fn definitions_prefix(&self) -> String {
        format!("{}apiextensions.k8s.io/customresourcedefinitions/", self.prefix)
    }

    /// Learns the type that a stored CRD defines. A value that cannot be decoded leaves its type unknown.
    pub fn add_definition(&mut self, value: &[u8]) {
        let resource = decode(value).ok().and_then(|object| Resource::custom(&object.json));
        self.custom.extend(resource.map(|it| (it.path.clone(), it)));
    }

    /// The Namespace object, and everything in that namespace. `None` unless one namespace is specified.
    pub fn whole_namespace(&self) -> Option<[Keys; 2]> {
        let Namespaces::One(name) = &self.namespaces else { return None };
        Some([
            Keys { start: format!("{}namespaces/{name}", self.prefix), rest: Rest::Nothing },
            Keys { start: self.prefix.clone(), rest: Rest::Namespace(name.clone()) },
        ])
    }

    /// The keys of `TYPE` or `TYPE/NAME`. A built-in type wins over a custom one, as in kubectl.
    pub fn resolve(&self, argument: &str) -> Result<Keys, NameError> {
        let (called, name) = split(argument)?;
        let is_meant = |resource: &&Resource| resource.is_called(&called);
        let found: Vec<_> = match self.built_in.iter().find(is_meant) {
            Some(resource) => vec![resource],
            None => self.custom.values().filter(is_meant).collect(),
        };
        match found[..] {
            [] => Err(NameError::UnknownType(called)),
            [one] if one.is_namespaced && self.namespaces == Namespaces::Unspecified => {
                Err(NameError::NeedsNamespace(one.plural.clone()))
            }
            [one] => Ok(self.keys(&one.path, one.is_namespaced, name)),
            _ => {
                let full: Vec<_> =
                    found.iter().map(|it| format!("{}.{}", it.plural, it.group)).collect();
                Err(NameError::Ambiguous(called, full.join(", ")))
            }
        }
    }

    /// The keys of `PLURAL.GROUP` or `PLURAL.GROUP/NAME` without its CRD. The type counts as namespaced if namespaces
    /// are specified.
    pub fn assume(&self, argument: &str) -> Option<Keys> {
        let (called, name) = split(argument).ok()?;
        let (plural, group) = called.split_once('.').filter(|(_, group)| group.contains('.'))?;
        let is_namespaced = self.namespaces != Namespaces::Unspecified;
        Some(self.keys(&format!("{group}/{plural}"), is_namespaced, name))
    }

    fn keys(&self, path: &str, is_namespaced: bool, name: Option<&str>) -> Keys {
        let start = match &self.namespaces {
            Namespaces::One(one) if is_namespaced => format!("{}{path}/{one}/", self.prefix),
            _ => format!("{}{path}/", self.prefix),
        };
        match name {
            None => Keys { start, rest: Rest::Anything },
            Some(name) if is_namespaced && self.namespaces == Namespaces::All => {
                Keys { start, rest: Rest::Name(name.to_owned()) }
            }
            Some(name) => Keys { start: start + name, rest: Rest::Nothing },
        }
    }
}

/// The type in lower case, and the name.
fn split(argument: &str) -> Result<(String, Option<&str>), NameError> {
    let (called, name) = argument.split_once('/').map_or((argument, None), |it| (it.0, Some(it.1)));
    if called.is_empty() || name.is_some_and(|name| name.is_empty() || name.contains('/')) {
        return Err(NameError::Invalid(argument.to_owned()));
    }
    Ok((called.to_lowercase(), name))
}
