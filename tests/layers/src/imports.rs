//! Reads from a crate's source which of its files import which. Tests are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use syn::visit::{self, Visit};
use syn::{Attribute, Expr, ExprLit, Item, ItemMod, Lit, UseTree};

/// A module's path below `crate`.
pub(crate) type ModulePath = Vec<String>;

/// From each file to the files that it imports. A re-export is an import like any other, so a cycle through `lib.rs`
/// is still a cycle.
pub(crate) type Imports = BTreeMap<ModulePath, BTreeSet<ModulePath>>;

/// Reads the crate that has this `lib.rs` or `main.rs`.
pub(crate) fn read(root: &Path) -> Imports {
    let mut source = Source::default();
    source.add(&[], &[], root, root.parent().unwrap(), &parse(root));
    let mut imports = Imports::new();
    for (name, module) in &source.0 {
        let targets = module.paths.iter().map(|path| source.follow(name, path, &[]).0);
        let files = targets.map(|target| source.0[&target].file.clone());
        imports
            .entry(module.file.clone())
            .or_default()
            .extend(files.filter(|file| *file != module.file));
    }
    imports
}

#[derive(Default)]
struct Source(BTreeMap<ModulePath, Module>);

#[derive(Default)]
struct Module {
    /// The module itself, unless it is written inline in the file of another.
    file: ModulePath,
    /// All paths in the module, as they are written.
    paths: BTreeSet<Vec<String>>,
    /// The name and the path of each `use`. The name of a glob is `*`.
    uses: Vec<(String, Vec<String>)>,
}

impl Source {
    /// Adds the module `name` and all below it. Their files are in `folder`.
    fn add(
        &mut self,
        name: &[String],
        owner: &[String],
        file: &Path,
        folder: &Path,
        items: &[Item],
    ) {
        let mut module = Module { file: owner.to_vec(), ..Module::default() };
        for item in items.iter().filter(|item| !is_test(item)) {
            let Item::Mod(child) = item else {
                module.visit_item(item);
                continue;
            };
            let name = joined(name, &child.ident);
            let folder = folder.join(child.ident.to_string());
            if let Some((_, items)) = &child.content {
                self.add(&name, owner, file, &folder, items);
            } else {
                let file = file_of(child, file, &folder);
                self.add(&name, &name, &file, &folder, &parse(&file));
            }
        }
        self.0.insert(name.to_vec(), module);
    }

    /// The last module on a path that is written in `start`, and whether the path ends there. A path into another crate
    /// stays in `start`.
    ///
    /// `pending` has the paths that led here. `use anyhow::anyhow` and globs would otherwise be followed forever.
    fn follow(
        &self,
        start: &[String],
        path: &[String],
        pending: &[&[String]],
    ) -> (ModulePath, bool) {
        let mut module = start.to_vec();
        for segment in path {
            match segment.as_str() {
                "crate" => module.clear(),
                "super" => drop(module.pop()),
                "self" => {}
                name => match self.module_named(&module, name, pending) {
                    Some(next) => module = next,
                    None => return (module, false),
                },
            }
        }
        (module, true)
    }

    /// The module that `parent` declares or imports as `name`.
    fn module_named(
        &self,
        parent: &[String],
        name: &str,
        pending: &[&[String]],
    ) -> Option<ModulePath> {
        let child = joined(parent, &name);
        if self.0.contains_key(&child) {
            return Some(child);
        }
        let uses = &self.0[parent].uses;
        let wanted = if uses.iter().any(|(alias, _)| alias == name) { name } else { "*" };
        uses.iter().filter(|(alias, _)| alias == wanted).find_map(|(alias, path)| {
            if pending.iter().any(|other| std::ptr::eq(*other, path.as_slice())) {
                return None;
            }
            let pending = [pending, &[path.as_slice()]].concat();
            let (target, true) = self.follow(parent, path, &pending) else { return None };
            if alias == "*" { self.module_named(&target, name, &pending) } else { Some(target) }
        })
    }
}

impl Module {
    fn add_use(&mut self, prefix: &[String], tree: &UseTree) {
        let (name, path) = match tree {
            UseTree::Path(path) => return self.add_use(&joined(prefix, &path.ident), &path.tree),
            UseTree::Group(group) => {
                for tree in &group.items {
                    self.add_use(prefix, tree);
                }
                return;
            }
            UseTree::Name(it) if it.ident == "self" => {
                (prefix.last().unwrap().clone(), prefix.to_vec())
            }
            UseTree::Name(it) => (it.ident.to_string(), joined(prefix, &it.ident)),
            UseTree::Rename(it) => (it.rename.to_string(), joined(prefix, &it.ident)),
            UseTree::Glob(_) => ("*".to_owned(), prefix.to_vec()),
        };
        self.paths.insert(path.clone());
        self.uses.push((name, path));
    }

    /// For the arguments of macros and attributes, which syn does not parse.
    fn add_tokens(&mut self, tokens: &impl ToString) {
        let text = tokens.to_string().replace(" :: ", "::");
        let words = text.split(|it: char| !it.is_alphanumeric() && it != '_' && it != ':');
        let paths = words.filter(|word| word.contains("::"));
        self.paths.extend(paths.map(|path| path.split("::").map(str::to_owned).collect()));
    }
}

impl<'ast> Visit<'ast> for Module {
    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        if item.leading_colon.is_none() && !item.attrs.iter().any(requires_test) {
            self.add_use(&[], &item.tree);
        }
    }

    /// `pub(super)` imports nothing.
    fn visit_visibility(&mut self, _: &'ast syn::Visibility) {}

    fn visit_macro(&mut self, call: &'ast syn::Macro) {
        self.add_tokens(&call.tokens);
        visit::visit_macro(self, call);
    }

    fn visit_meta_list(&mut self, list: &'ast syn::MetaList) {
        self.add_tokens(&list.tokens);
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        // A single name is local, or comes from a `use`.
        if path.segments.len() > 1 && path.leading_colon.is_none() {
            self.paths.insert(path.segments.iter().map(|it| it.ident.to_string()).collect());
        }
        visit::visit_path(self, path);
    }
}

fn joined(path: &[String], name: &impl ToString) -> Vec<String> {
    [path, &[name.to_string()]].concat()
}

fn parse(file: &Path) -> Vec<Item> {
    let name = file.display();
    let text = std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{name}: {error}"));
    syn::parse_file(&text).unwrap_or_else(|error| panic!("{name}: {error}")).items
}

/// The file of a module that `parent` declares. `folder` has the module's name.
fn file_of(module: &ItemMod, parent: &Path, folder: &Path) -> PathBuf {
    if let Some(attribute) = module.attrs.iter().find(|it| it.path().is_ident("path"))
        && let Expr::Lit(ExprLit { lit: Lit::Str(path), .. }) =
            &attribute.meta.require_name_value().unwrap().value
    {
        return parent.with_file_name(path.value());
    }
    let beside = folder.with_extension("rs");
    if beside.exists() { beside } else { folder.join("mod.rs") }
}

fn is_test(item: &Item) -> bool {
    let attributes = match item {
        Item::Fn(it) => &it.attrs,
        Item::Impl(it) => &it.attrs,
        Item::Mod(it) => &it.attrs,
        _ => return false,
    };
    attributes.iter().any(requires_test)
}

fn requires_test(attribute: &Attribute) -> bool {
    if !attribute.path().is_ident("cfg") {
        return false;
    }
    let condition = attribute.meta.require_list().unwrap().tokens.to_string().replace(' ', "");
    condition == "test" || condition.starts_with("all(test,")
}
