//! Reads the type declarations of Go packages. It relies on gofmt's layout: one field per line.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

/// Some Go packages.
#[derive(Default)]
pub(super) struct Source {
    /// By import path and name, such as `k8s.io/api/core/v1.Pod`.
    declarations: BTreeMap<String, Declaration>,
    /// The API group of each package that has one.
    groups: BTreeMap<String, String>,
}

pub(super) struct Declaration {
    pub package: String,
    name: String,
    /// The `// +…` comments since the previous type, without the plus.
    pub marks: Vec<String>,
    pub definition: Definition,
    /// The import paths of its file, by their local names.
    imports: BTreeMap<String, String>,
}

pub(super) enum Definition {
    Struct(Vec<Field>),
    /// Another type, of which this one is an alias or a copy.
    Other(String),
}

#[derive(Debug)]
pub(super) struct Field {
    pub declared: String,
    pub is_embedded: bool,
    tags: String,
}

impl Source {
    pub fn read(&mut self, package: &str, folder: &Path) -> Result<()> {
        for name in entries(folder)? {
            let path = folder.join(&name);
            let is_source = path.extension().is_some_and(|it| it == "go");
            if is_source && !name.ends_with("_test.go") && !name.contains("generated") {
                let text = fs::read_to_string(&path);
                self.parse(package, &text.with_context(|| format!("reading {}", path.display()))?);
            }
        }
        Ok(())
    }

    pub fn declarations(&self) -> impl Iterator<Item = &Declaration> {
        self.declarations.values()
    }

    pub fn find(&self, path: &str) -> Result<&Declaration> {
        self.declarations.get(path).with_context(|| format!("unknown type {path}"))
    }

    /// The API version and the name, such as `apps/v1.Deployment` or `v1.Pod`.
    pub fn api_name(&self, Declaration { package, name, .. }: &Declaration) -> Result<String> {
        let group = self.groups.get(package).with_context(|| format!("{package} has no group"))?;
        let slash = if group.is_empty() { "" } else { "/" };
        Ok(format!("{group}{slash}{}.{name}", last_segment(package)))
    }

    fn parse(&mut self, package: &str, text: &str) {
        let (mut imports, mut marks, mut lines) = (BTreeMap::new(), Vec::new(), text.lines());
        while let Some(line) = lines.next() {
            if let Some(mark) = line.strip_prefix("// +") {
                marks.push(mark.trim().to_owned());
            } else if let Some(group) = line.strip_prefix("const GroupName = ") {
                self.groups.insert(package.to_owned(), group.trim_matches('"').to_owned());
            } else if line == "import (" {
                imports.extend(lines.by_ref().take_while(|line| *line != ")").filter_map(import));
            } else if let Some(line) = line.strip_prefix("import ") {
                imports.extend(import(line));
            } else if let Some((name, rest)) =
                line.strip_prefix("type ").and_then(|it| it.split_once(' '))
            {
                let definition = match rest {
                    "struct{}" => Definition::Struct(Vec::new()),
                    "struct {" => Definition::Struct(fields(&mut lines)),
                    other => Definition::Other(other.trim_start_matches("= ").to_owned()),
                };
                let declaration = Declaration {
                    package: package.to_owned(),
                    name: name.to_owned(),
                    marks: std::mem::take(&mut marks),
                    definition,
                    imports: imports.clone(),
                };
                self.declarations.insert(format!("{package}.{name}"), declaration);
            }
        }
    }
}

impl Declaration {
    pub fn fields(&self) -> &[Field] {
        match &self.definition {
            Definition::Struct(fields) => fields,
            Definition::Other(_) => &[],
        }
    }

    /// The import path and name of a type that this declaration mentions.
    pub fn qualify(&self, declared: &str) -> Result<String> {
        let Some((local, name)) = declared.split_once('.') else {
            return Ok(format!("{}.{declared}", self.package));
        };
        let package = self.imports.get(local).with_context(|| format!("unknown import {local}"))?;
        Ok(format!("{package}.{name}"))
    }
}

impl Field {
    /// Whatever the package of the type is.
    pub fn has_type(&self, name: &str) -> bool {
        self.declared.rsplit('.').next() == Some(name)
    }

    pub fn tag(&self, name: &str) -> Option<&str> {
        self.tags.split_once(&format!("{name}:\""))?.1.split('"').next()
    }
}

/// The names in a folder. A file has none.
pub(super) fn entries(folder: &Path) -> Result<Vec<String>> {
    if !folder.is_dir() {
        return Ok(Vec::new());
    }
    let all = fs::read_dir(folder).with_context(|| format!("listing {}", folder.display()))?;
    all.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

fn import(line: &str) -> Option<(String, String)> {
    let (local, rest) = line.trim().split_once('"')?;
    let path = rest.split('"').next()?;
    let local = if local.is_empty() { last_segment(path) } else { local.trim() };
    Some((local.to_owned(), path.to_owned()))
}

fn last_segment(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Reads up to the end of a struct.
fn fields<'a>(lines: &mut impl Iterator<Item = &'a str>) -> Vec<Field> {
    let (mut fields, mut is_comment) = (Vec::new(), false);
    for line in lines.take_while(|line| *line != "}").map(str::trim) {
        is_comment |= line.starts_with("/*");
        if !is_comment && !line.is_empty() && !line.starts_with("//") {
            let (code, tags) = line.split_once('`').unwrap_or((line, ""));
            let mut words = code.split_whitespace();
            let declared = words.next_back().unwrap_or_default().to_owned();
            fields.push(Field { declared, is_embedded: words.count() == 0, tags: tags.to_owned() });
        }
        is_comment &= !line.ends_with("*/");
    }
    fields
}
