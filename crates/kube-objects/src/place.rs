//! Which object a key stands for. [`crate::keys`] has the layout of keys.

use std::borrow::Cow;
use std::sync::LazyLock;

use crate::names::Names;
use crate::resources::Resource;

/// The built-in types whose path is not their name.
static RENAMED: LazyLock<Vec<Resource>> = LazyLock::new(|| {
    let all = Resource::built_in().into_iter();
    all.filter(|it| it.path != it.plural && !it.path.contains('.')).collect()
});

/// The parts of an object's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place<'a> {
    path: &'a str,
    /// `None` for a cluster-scoped object.
    pub namespace: Option<&'a str>,
    /// The object's name.
    pub name: &'a str,
}

impl Names {
    /// `None` if the key is not below the prefix, or has too few or too many segments. The type need not be known.
    pub fn place<'a>(&self, key: &'a [u8]) -> Option<Place<'a>> {
        let text = str::from_utf8(key.strip_prefix(self.prefix().as_bytes())?).ok()?;
        let (first, mut rest) = text.split_once('/')?;
        if first == "services" || first.contains('.') {
            rest = rest.split_once('/')?.1;
        }
        let path = text.strip_suffix(rest)?.strip_suffix('/')?;
        let (namespace, name) = rest.split_once('/').map_or((None, rest), |it| (Some(it.0), it.1));
        let is_valid =
            !path.is_empty() && namespace != Some("") && !name.is_empty() && !name.contains('/');
        is_valid.then_some(Place { path, namespace, name })
    }
}

impl<'a> Place<'a> {
    /// The type as kubectl takes it: `secrets`, `nodes`, `widgets.example.com`.
    pub fn resource(&self) -> Cow<'a, str> {
        if let Some(renamed) = RENAMED.iter().find(|it| it.path == self.path) {
            return renamed.plural.as_str().into();
        }
        match self.path.split_once('/') {
            Some((group, plural)) => format!("{plural}.{group}").into(),
            None => self.path.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Names, Namespaces};

    #[test]
    fn a_key_is_named_as_kubectl_names_its_object() {
        let names = Names::new("/registry", Namespaces::All).unwrap();
        let described = |key: &str| {
            let place = names.place(key.as_bytes())?;
            Some(format!("{} {} {}", place.resource(), place.namespace.unwrap_or("-"), place.name))
        };
        for (key, expected) in [
            ("/registry/secrets/shop/db", "secrets shop db"),
            ("/registry/minions/n1.example.com", "nodes - n1.example.com"),
            ("/registry/services/specs/shop/web", "services shop web"),
            ("/registry/example.com/widgets/shop/red", "widgets.example.com shop red"),
            ("/registry/example.com/gadgets/red", "gadgets.example.com - red"),
        ] {
            assert_eq!(described(key).as_deref(), Some(expected));
        }
        for key in ["/shop/a/b", "/registry/health", "/registry/a/b/c/d", "/registry/pods/shop/"] {
            assert_eq!(described(key), None);
        }
    }
}
