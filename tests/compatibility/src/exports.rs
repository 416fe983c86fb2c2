//! The paths under which other crates can name an item.

use std::collections::BTreeMap;

use crate::source::{Namespace, Source};

/// From an item's definition to its public paths. The first is the one that the lists use.
pub(crate) type Exports = BTreeMap<(Namespace, String), Vec<String>>;

pub(crate) fn exports(source: &Source, crates: &[String]) -> Exports {
    let mut found = Vec::new();
    for name in crates {
        walk(source, name, name, false, &mut found);
    }
    found.sort_by_key(|it| {
        let is_foreign = it.path.split("::").next() != it.definition.split("::").next();
        (it.is_alias, is_foreign, it.path.matches("::").count(), it.path.clone())
    });
    let mut exports = Exports::new();
    for it in found {
        exports.entry((it.space, it.definition)).or_default().push(it.path);
    }
    exports
}

struct Export {
    space: Namespace,
    definition: String,
    path: String,
    is_alias: bool,
}

fn walk(source: &Source, module: &str, public: &str, is_alias: bool, all: &mut Vec<Export>) {
    let bindings = source.0.get(module).into_iter().flat_map(|it| &it.bindings);
    for binding in bindings.filter(|binding| binding.is_public) {
        let is_alias = is_alias || binding.is_alias;
        if binding.name == "*" {
            if let Some(from) = source.glob(module, binding) {
                walk(source, &from, public, is_alias, all);
            }
            continue;
        }
        for space in [Namespace::Type, Namespace::Value] {
            let Some(definition) = source.target(module, binding, space) else { continue };
            let path = format!("{public}::{}", binding.name);
            if space == Namespace::Type && source.0.contains_key(&definition) {
                walk(source, &definition, &path, is_alias, all);
            } else {
                all.push(Export { space, definition, path, is_alias });
            }
        }
    }
}
