//! Reads the metrics from the calls that register them. A running binary would not show the labels of a metric that has
//! no series yet.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use quote::ToTokens;
use syn::visit::{self, Visit};
use syn::{Expr, ExprLit, ExprMethodCall, ItemMod, ItemStruct, Lit, Local};

use super::files::read;

/// A metric as it is registered, without the binary's prefix.
pub(super) struct Metric {
    pub(super) name: String,
    pub(super) help: String,
    pub(super) labels: Vec<String>,
}

/// The metrics of the binary whose source is in `folder`.
pub(super) fn metrics(folder: &Path) -> Result<Vec<Metric>> {
    let sources = with_metrics(folder)?;
    let mut files = Vec::new();
    for source in &sources {
        let mut file = File::default();
        file.visit_file(source);
        files.push(file);
    }
    let structs = files.iter().flat_map(|file| file.structs.clone()).collect();
    let calls = files.iter().flat_map(|file| file.calls.iter().map(move |call| (file, call)));
    calls.map(|(file, call)| file.metric(call, &structs)).collect()
}

/// The files below `folder` that use the metrics library, without tests.
fn with_metrics(folder: &Path) -> Result<Vec<syn::File>> {
    let mut sources = Vec::new();
    for entry in folder.read_dir().with_context(|| format!("listing {}", folder.display()))? {
        let path = entry?.path();
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }
        if path.is_dir() {
            sources.extend(with_metrics(&path)?);
        } else if path.extension().is_some_and(|it| it == "rs") {
            let code = read(&path)?;
            if code.contains("prometheus_client") {
                sources.push(syn::parse_file(&code).with_context(|| path.display().to_string())?);
            }
        }
    }
    Ok(sources)
}

type Structs<'a> = BTreeMap<String, &'a ItemStruct>;

#[derive(Default)]
struct File<'a> {
    structs: Structs<'a>,
    /// The latest `let` of each name.
    locals: BTreeMap<String, &'a Expr>,
    /// The arguments of each call, with the values of local variables in place of their names.
    calls: Vec<Vec<&'a Expr>>,
}

impl<'a> Visit<'a> for File<'a> {
    fn visit_item_mod(&mut self, _tests: &'a ItemMod) {}

    fn visit_item_struct(&mut self, item: &'a ItemStruct) {
        self.structs.insert(item.ident.to_string(), item);
    }

    fn visit_local(&mut self, local: &'a Local) {
        visit::visit_local(self, local);
        self.locals.extend(local.init.as_ref().map(|value| (text(&local.pat), &*value.expr)));
    }

    fn visit_expr_method_call(&mut self, call: &'a ExprMethodCall) {
        if call.method == "register" && call.args.len() == 3 || call.method == "register_with_unit"
        {
            let value = |it| self.locals.get(text(it).trim_end_matches(" ()")).copied();
            self.calls.push(call.args.iter().map(|it| value(it).unwrap_or(it)).collect());
        }
        visit::visit_expr_method_call(self, call);
    }
}

impl File<'_> {
    /// A metric has a type and labels only if it is the clone of a field of a struct `…Metrics` in this file, such as
    /// `self.steps.clone()`. Its labels are among `structs`, unless this file defines them.
    fn metric(&self, arguments: &[&Expr], structs: &Structs<'_>) -> Result<Metric> {
        let [name, help, unit @ .., metric] = arguments else {
            anyhow::bail!("a call of `register` has too few arguments");
        };
        let (mut name, help) = (literal(name)?, literal(help)?);
        for unit in unit.iter().map(|unit| text(unit).to_lowercase()) {
            name = format!("{name}_{}", unit.rsplit(' ').next().unwrap_or_default());
        }
        let (metric, mut labels) = (text(metric), Vec::new());
        let owners = self.structs.iter().filter(|(name, _)| name.ends_with("Metrics"));
        let mut fields = owners.flat_map(|(_, owner)| &owner.fields);
        let field = fields.find(|it| metric.split(" . ").nth(1) == Some(&text(&it.ident)));
        for word in field.map_or_default(|it| text(&it.ty)).split(' ') {
            if let Some(set) = self.structs.get(word).or(structs.get(word)) {
                labels.extend(set.fields.iter().map(|it| text(&it.ident)));
            } else if word == "Counter" {
                name.push_str("_total");
            }
        }
        Ok(Metric { name, help, labels })
    }
}

fn literal(expression: &Expr) -> Result<String> {
    match expression {
        Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => Ok(text.value()),
        _ => anyhow::bail!("pass each metric's name and help as literals"),
    }
}

fn text(syntax: &impl ToTokens) -> String {
    syntax.to_token_stream().to_string()
}
