//! The modules of some crates without their tests, and what a name means in each.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use syn::{Attribute, Expr, Ident, Item, Lit, Type, UseTree, Visibility};

use crate::text::{Options, has, last, text, tidy};

/// A function and a module may have the same name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Namespace {
    Type,
    Value,
}

/// A name that a module defines or imports. A glob import is named `*`.
pub(crate) struct Binding {
    pub(crate) name: String,
    pub(crate) is_public: bool,
    /// A type alias, or a deprecated item.
    pub(crate) is_alias: bool,
    target: Target,
}

enum Target {
    Defined(Namespace),
    Imported(String),
}

#[derive(Default)]
pub(crate) struct Module {
    pub(crate) items: Vec<Item>,
    pub(crate) bindings: Vec<Binding>,
}

/// Modules by their full paths, such as `api::v1beta1`.
#[derive(Default)]
pub(crate) struct Source(pub(crate) BTreeMap<String, Module>);

impl Source {
    /// Adds the module in `file` and all below it. Their files are in `folder`.
    pub(crate) fn load(&mut self, path: &str, file: &Path, folder: &Path) -> Result<()> {
        let reading = || format!("cannot read {}", file.display());
        let code = std::fs::read_to_string(file).with_context(reading)?;
        self.add(path, syn::parse_file(&code).with_context(reading)?.items, folder)
    }

    fn add(&mut self, path: &str, items: Vec<Item>, folder: &Path) -> Result<()> {
        let mut module = Module::default();
        for mut item in items.into_iter().filter(|item| !is_unlisted(attributes(item))) {
            if let Item::Mod(inner) = &mut item {
                let path = format!("{path}::{}", inner.ident);
                let folder = folder.join(inner.ident.to_string());
                let file = folder.with_extension("rs");
                match inner.content.take() {
                    Some((_, items)) => self.add(&path, items, &folder)?,
                    None if file.exists() => self.load(&path, &file, &folder)?,
                    None => self.load(&path, &folder.join("mod.rs"), &folder)?,
                }
            }
            module.bindings.extend(bindings(&item));
            module.items.push(item);
        }
        self.0.insert(path.to_owned(), module);
        Ok(())
    }

    /// Every item, with the path of its module.
    pub(crate) fn items(&self) -> impl Iterator<Item = (&str, &Item)> {
        self.0.iter().flat_map(|(path, it)| it.items.iter().map(move |item| (&**path, item)))
    }

    /// Where the item is defined that `module` calls `path`. `None` for the prelude and for generic parameters.
    pub(crate) fn resolve(&self, module: &str, path: &str, space: Namespace) -> Option<String> {
        let Some((before, name)) = path.rsplit_once("::") else {
            return self.look_up(module, path, space);
        };
        match self.resolve(module, before, Namespace::Type) {
            Some(module) if self.0.contains_key(&module) => self.look_up(&module, name, space),
            Some(outer) => Some(format!("{outer}::{name}")),
            None if self.0.contains_key(before) => self.look_up(before, name, space),
            None => Some(path.to_owned()),
        }
    }

    fn look_up(&self, module: &str, name: &str, space: Namespace) -> Option<String> {
        match name {
            "crate" => return module.split("::").next().map(str::to_owned),
            "self" => return Some(module.to_owned()),
            "super" => return Some(module.rsplit_once("::")?.0.to_owned()),
            _ => {}
        }
        let bindings = &self.0.get(module)?.bindings;
        let named = || bindings.iter().filter(|binding| binding.name == name);
        if named().any(|it| matches!(it.target, Target::Defined(defined) if defined == space)) {
            return Some(format!("{module}::{name}"));
        }
        // In `use anyhow::anyhow`, the first segment does not mean the import itself.
        let is_own_root = |binding: &&Binding| {
            matches!(&binding.target, Target::Imported(path)
                if space == Namespace::Type && path.split("::").next() == Some(name))
        };
        if named().next().is_some() {
            let mut imports = named().filter(|it| !is_own_root(it));
            return imports.find_map(|it| self.target(module, it, space));
        }
        let globs = bindings.iter().filter(|it| it.name == "*" && it.is_public);
        let exports_it = |from: &String| {
            let mut bindings = self.0.get(from).into_iter().flat_map(|it| &it.bindings);
            bindings.any(|it| it.is_public && it.name == name)
        };
        self.look_up(&globs.filter_map(|it| self.glob(module, it)).find(exports_it)?, name, space)
    }

    /// Where the item is defined that `binding` names.
    pub(crate) fn target(&self, module: &str, it: &Binding, space: Namespace) -> Option<String> {
        match &it.target {
            Target::Defined(own) => (*own == space).then(|| format!("{module}::{}", it.name)),
            Target::Imported(path) => self.resolve(module, path, space),
        }
    }

    /// The module from which a glob imports. Its path must begin with `crate`, `self` or `super`, or be that of
    /// a child.
    pub(crate) fn glob(&self, module: &str, binding: &Binding) -> Option<String> {
        let Target::Imported(path) = &binding.target else { return None };
        let first = path.split("::").next()?;
        let is_local = ["crate", "self", "super"].contains(&first)
            || self.0.contains_key(&format!("{module}::{first}"));
        is_local.then(|| self.resolve(module, path, Namespace::Type)).flatten()
    }

    /// The item that is defined at `path`, and its module.
    pub(crate) fn item(&self, path: &str, space: Namespace) -> Option<(&str, &Item)> {
        let (module, name) = path.rsplit_once("::")?;
        let (path, module) = self.0.get_key_value(module)?;
        let is_it = |item: &&Item| defines(item).is_some_and(|it| it.0 == name && it.2 == space);
        Some((path, module.items.iter().find(is_it)?))
    }

    /// The value of the string constant that `module` calls `path`.
    pub(crate) fn string(&self, module: &str, path: &str) -> Option<String> {
        let path = self.resolve(module, &tidy(path), Namespace::Value)?;
        let (_, Item::Const(constant)) = self.item(&path, Namespace::Value)? else { return None };
        string(&constant.expr)
    }
}

/// The value of a string literal.
pub(crate) fn string(expression: &Expr) -> Option<String> {
    match expression {
        Expr::Lit(syn::ExprLit { lit: Lit::Str(literal), .. }) => Some(literal.value()),
        _ => None,
    }
}

pub(crate) fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

/// Whether the item is only for tests, or only for our own crates.
pub(crate) fn is_unlisted(attributes: &[Attribute]) -> bool {
    Options::of(attributes, "cfg").has("test") || Options::of(attributes, "doc").has("hidden")
}

pub(crate) fn attributes(item: &Item) -> &[Attribute] {
    match item {
        Item::Const(it) => &it.attrs,
        Item::Enum(it) => &it.attrs,
        Item::Fn(it) => &it.attrs,
        Item::Impl(it) => &it.attrs,
        Item::Macro(it) => &it.attrs,
        Item::Mod(it) => &it.attrs,
        Item::Static(it) => &it.attrs,
        Item::Struct(it) => &it.attrs,
        Item::Trait(it) => &it.attrs,
        Item::Type(it) => &it.attrs,
        Item::Use(it) => &it.attrs,
        _ => &[],
    }
}

fn defines(item: &Item) -> Option<(&Ident, &Visibility, Namespace)> {
    Some(match item {
        Item::Const(it) => (&it.ident, &it.vis, Namespace::Value),
        Item::Fn(it) => (&it.sig.ident, &it.vis, Namespace::Value),
        Item::Static(it) => (&it.ident, &it.vis, Namespace::Value),
        Item::Enum(it) => (&it.ident, &it.vis, Namespace::Type),
        Item::Mod(it) => (&it.ident, &it.vis, Namespace::Type),
        Item::Struct(it) => (&it.ident, &it.vis, Namespace::Type),
        Item::Trait(it) => (&it.ident, &it.vis, Namespace::Type),
        Item::Type(it) => (&it.ident, &it.vis, Namespace::Type),
        _ => return None,
    })
}

fn bindings(item: &Item) -> Vec<Binding> {
    let aliased = aliased(item);
    let is_alias = aliased.is_some() || has(attributes(item), "deprecated");
    let bind = |name: String, visibility, target| Binding {
        name,
        is_public: is_public(visibility),
        is_alias,
        target,
    };
    if let Item::Use(import) = item {
        let all = imports(&import.tree, "").into_iter();
        return all.map(|(name, path)| bind(name, &import.vis, Target::Imported(path))).collect();
    }
    let Some((name, visibility, space)) = defines(item) else { return Vec::new() };
    let target = aliased.map_or(Target::Defined(space), Target::Imported);
    let mut all = vec![bind(name.to_string(), visibility, target)];
    // kube's derive defines a struct for the kind beside that of its spec.
    if let Some(kind) = Options::of(attributes(item), "kube").value("kind") {
        all.push(bind(kind.to_owned(), visibility, Target::Defined(Namespace::Type)));
    }
    all
}

/// The path in `type Old = New`, which is another name for one struct or enum.
fn aliased(item: &Item) -> Option<String> {
    let Item::Type(alias) = item else { return None };
    let path = tidy(&text(&alias.ty));
    let is_plain = matches!(*alias.ty, Type::Path(_)) && !path.contains('<');
    let is_prelude = path == "String" || last(&path).starts_with(char::is_lowercase);
    (is_plain && !is_prelude).then_some(path)
}

/// The names and paths of a `use`. `before` is empty or ends with `::`.
fn imports(tree: &UseTree, before: &str) -> Vec<(String, String)> {
    let outer = before.trim_end_matches("::");
    let path = |name: &Ident| if name == "self" { outer.into() } else { format!("{before}{name}") };
    match tree {
        UseTree::Path(it) => imports(&it.tree, &format!("{before}{}::", it.ident)),
        UseTree::Name(it) => {
            vec![(last(&path(&it.ident)).to_owned(), path(&it.ident))]
        }
        UseTree::Rename(it) => vec![(it.rename.to_string(), path(&it.ident))],
        UseTree::Glob(_) => vec![("*".to_owned(), outer.to_owned())],
        UseTree::Group(it) => it.items.iter().flat_map(|tree| imports(tree, before)).collect(),
    }
}
