//! The public items of the library crates, with their signatures.
//!
//! Signatures name each type by one public path, so moving code or changing an import changes no line.

use syn::{
    Attribute, Expr, Fields, FnArg, Generics, ImplItem, Item, ItemImpl, Signature, TraitItem,
    Variant,
};

use crate::exports::Exports;
use crate::source::{Namespace, Source, attributes, is_public, is_unlisted};
use crate::text::{Options, has, last, replace_paths, text, tidy};

/// Stands for the module of a type that other crates cannot name.
pub(crate) const PRIVATE: &str = "private::";

/// The options of serde that decide the names in JSON.
const JSON: [&str; 8] =
    ["rename", "alias", "tag", "content", "untagged", "flatten", "transparent", "default"];

pub(crate) fn lines(source: &Source, exports: &Exports, crates: &[String]) -> Vec<String> {
    let mut lines = Vec::new();
    for ((space, definition), paths) in exports {
        let item = source.item(definition, *space);
        for (index, path) in paths.iter().enumerate() {
            let mut facts = Vec::new();
            if *space == Namespace::Type {
                facts.push("type".to_owned());
            }
            // A type's members are listed once. Its other paths are aliases of the first.
            if let Some((module, item)) = item.filter(|_| index == 0 || *space == Namespace::Value)
            {
                facts.extend(Scope { source, exports, module, own_type: path }.item(item));
            }
            lines.extend(facts.iter().map(|fact| format!("rust {path}: {fact}")));
        }
    }
    for (module, item) in source.items() {
        let Some(name) = crates.iter().find(|it| module.split("::").next() == Some(it)) else {
            continue;
        };
        match item {
            Item::Impl(it) => {
                lines.extend(Scope { source, exports, module, own_type: "" }.block(it));
            }
            Item::Macro(it) if has(&it.attrs, "macro_export") => {
                lines.push(format!("rust {name}::{}: macro", text(&it.ident)));
            }
            _ => {}
        }
    }
    lines
}

#[derive(Clone, Copy)]
struct Scope<'a> {
    source: &'a Source,
    exports: &'a Exports,
    module: &'a str,
    /// What `Self` means.
    own_type: &'a str,
}

impl Scope<'_> {
    fn item(self, item: &Item) -> Vec<String> {
        let mut facts = derived(attributes(item));
        facts.extend(json("", attributes(item)));
        let mut is_exhaustive = !has(attributes(item), "non_exhaustive");
        match item {
            Item::Fn(it) => return self.function("", &it.sig),
            Item::Static(it) => return vec![format!("static {}", self.show(&it.ty))],
            Item::Const(it) => {
                facts.push(format!("const {}", self.show(&it.ty)));
                // These are the labels, annotations, conditions, ports and names that users see.
                if self.own_type.starts_with("api::") && matches!(*it.expr, Expr::Lit(_)) {
                    facts.push(format!("is {}", text(&it.expr)));
                }
                return facts;
            }
            Item::Type(it) => {
                return vec![format!(
                    "alias{} = {}",
                    self.generics(&it.generics),
                    self.show(&it.ty)
                )];
            }
            Item::Struct(it) => {
                facts.push(format!("struct{}", self.generics(&it.generics)));
                is_exhaustive &= it.fields.iter().all(|field| is_public(&field.vis));
                for (field, name) in it.fields.iter().zip(it.fields.members()) {
                    if is_public(&field.vis) && !is_unlisted(&field.attrs) {
                        facts.push(format!("field {}: {}", text(&name), self.show(&field.ty)));
                        facts.extend(json(&format!(" {}", text(&name)), &field.attrs));
                    }
                }
            }
            Item::Enum(it) => {
                facts.push(format!("enum{}", self.generics(&it.generics)));
                for variant in &it.variants {
                    facts.extend(self.variant(variant));
                    facts.extend(json(&format!(" {}", variant.ident), &variant.attrs));
                }
            }
            Item::Trait(it) => {
                let bounds = self.show(&it.supertraits);
                facts.push(format!("trait{} {bounds}", self.generics(&it.generics)).trim().into());
                facts.extend(it.items.iter().flat_map(|member| self.trait_member(member)));
            }
            _ => {}
        }
        facts.extend(is_exhaustive.then(|| "exhaustive".to_owned()));
        facts
    }

    fn variant(self, variant: &Variant) -> Vec<String> {
        let (name, fields) = (&variant.ident, &variant.fields);
        if !has(&variant.attrs, "non_exhaustive") {
            return vec![format!("variant {name}{}", self.fields(fields))];
        }
        // It may gain fields, so each has its own line.
        let each = fields.iter().zip(fields.members());
        let each =
            each.map(|(it, member)| format!("{name}.{}: {}", text(&member), self.show(&it.ty)));
        each.chain([format!("variant {name} {{ .. }}")]).collect()
    }

    fn trait_member(self, member: &TraitItem) -> Vec<String> {
        let (name, has_default, mut facts) = match member {
            TraitItem::Fn(it) => {
                let name = &it.sig.ident;
                (name, it.default.is_some(), self.function(&name.to_string(), &it.sig))
            }
            TraitItem::Const(it) => (&it.ident, it.default.is_some(), vec![self.show(member)]),
            TraitItem::Type(it) => (&it.ident, it.default.is_some(), vec![self.show(member)]),
            _ => return vec![self.show(member)],
        };
        let kind = if has_default { "provided" } else { "required" };
        facts.push(format!("{kind} {name}"));
        facts
    }

    fn block(self, block: &ItemImpl) -> Vec<String> {
        let own_type = self.show(&block.self_ty);
        let scope = Scope { own_type: &own_type, ..self };
        let mut facts = Vec::new();
        if let Some((path, _)) = &block.trait_ {
            // By its last segment, as in a derive. One may replace the other.
            let name = scope.show(path).replace("<'de>", "");
            let (name, arguments) = name.split_at(name.find('<').unwrap_or(name.len()));
            let is_private = name.contains(PRIVATE) || arguments.contains(PRIVATE);
            if is_private {
                return facts;
            }
            facts.push(format!("impl {}{arguments}", last(name)));
        }
        for member in &block.items {
            match member {
                ImplItem::Fn(it) if is_public(&it.vis) && !is_unlisted(&it.attrs) => {
                    facts.extend(scope.function(&it.sig.ident.to_string(), &it.sig));
                }
                ImplItem::Const(it) if is_public(&it.vis) && !is_unlisted(&it.attrs) => {
                    let (name, of) = (it.ident.to_string(), scope.show(&it.ty));
                    // A constant can stand for a renamed variant without fields, also in patterns.
                    facts.push(if of == own_type && name.contains(char::is_lowercase) {
                        format!("variant {name}")
                    } else {
                        format!("const {name}: {of}")
                    });
                }
                ImplItem::Type(it) => {
                    facts.push(format!("with {} = {}", it.ident, scope.show(&it.ty)));
                }
                _ => {}
            }
        }
        let facts = facts.iter().filter(|_| !own_type.contains(PRIVATE));
        facts.map(|fact| format!("rust {own_type}: {fact}")).collect()
    }

    /// Leaves out the names of parameters, which callers do not see.
    fn function(self, name: &str, signature: &Signature) -> Vec<String> {
        let inputs = signature.inputs.iter().map(|input| match input {
            FnArg::Receiver(it) => tidy(text(it).trim_start_matches("mut ")),
            FnArg::Typed(it) => self.show(&it.ty),
        });
        let inputs = inputs.collect::<Vec<_>>().join(", ");
        let kind = if signature.asyncness.is_some() { "async fn" } else { "fn" };
        let (generics, output) = (self.generics(&signature.generics), self.show(&signature.output));
        let head = format!("{kind} {name}");
        let mut facts = vec![format!("{}{generics}({inputs}) {output}", head.trim()).trim().into()];
        facts.extend(signature.constness.map(|_| format!("const {}", head.trim())));
        facts
    }

    fn fields(self, fields: &Fields) -> String {
        let each = fields.iter().map(|field| match &field.ident {
            Some(name) => format!("{name}: {}", self.show(&field.ty)),
            None => self.show(&field.ty),
        });
        let mut each: Vec<String> = each.collect();
        match fields {
            Fields::Named(_) => {
                each.sort();
                format!(" {{ {} }}", each.join(", "))
            }
            Fields::Unnamed(_) => format!("({})", each.join(", ")),
            Fields::Unit => String::new(),
        }
    }

    fn generics(self, generics: &Generics) -> String {
        let bounds = self.show(&generics.where_clause);
        let bounds = bounds.trim_end_matches(',');
        format!("{} {bounds}", self.show(generics)).trim_end().to_owned()
    }

    fn show(self, syntax: &impl quote::ToTokens) -> String {
        replace_paths(&tidy(&text(syntax)), |path| {
            if path == "Self" {
                return Some(self.own_type.to_owned());
            }
            let definition = self.source.resolve(self.module, path, Namespace::Type)?;
            let paths = self.exports.get(&(Namespace::Type, definition.clone()));
            Some(match paths.and_then(|paths| paths.first()) {
                Some(public) => public.clone(),
                None if self.source.item(&definition, Namespace::Type).is_some() => {
                    format!("{PRIVATE}{}", last(&definition))
                }
                None => definition,
            })
        })
    }
}

fn derived(attributes: &[Attribute]) -> Vec<String> {
    let derives = Options::of(attributes, "derive").0;
    let traits = derives.iter().flat_map(|path| match last(path) {
        "Error" => vec!["Error", "Display"],
        name => vec![name],
    });
    traits.map(|name| format!("impl {name}")).collect()
}

fn json(member: &str, attributes: &[Attribute]) -> Vec<String> {
    let options = Options::of(attributes, "serde").0.into_iter();
    let options = options.filter(|option| JSON.iter().any(|key| option.starts_with(key)));
    // The function that gives a default is private, and may be renamed.
    let options = options.map(|it| if it.starts_with("default") { "default".into() } else { it });
    options.map(|option| format!("json{member} {option}")).collect()
}
