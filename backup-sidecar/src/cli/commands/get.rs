//! `get`: prints the value of a key at a moment, or Kubernetes objects.

mod manifests;
mod objects;

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::bail;
use archive_reader::{Keyspace, RestorePlan, Target, input, parse_key, show_key};
use base64::{Engine, engine::general_purpose::STANDARD};
use encryption::KeyLabel;
use kube_objects::Keys;
use serde_json::json;
use snapshot::Record;

use super::keys::Key;
use crate::error::Usage;
use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::flags::at_rest::AtRestArgs;
use crate::reading::moment::{self, ChoiceArgs, announce, blocking};
use crate::reading::opened::Opened;
use crate::reading::selection;
use crate::reading::selection::objects::{Named, ObjectArgs, hint};
use crate::terminal::output;
use crate::terminal::progress::Bar;

use objects::{Format, Printer};

#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    #[arg(help = selection::KEY_HELP)]
    pub key: Vec<OsString>,

    #[arg(long, value_name = "FILE", conflicts_with = "key", help = selection::KEY_FROM_HELP)]
    pub key_from: Option<PathBuf>,

    #[arg(long, value_name = "MOMENT", value_parser = input::moment, allow_hyphen_values = true,
          help = format!("{}. Default: latest", moment::HELP))]
    pub at: Option<Target>,

    /// Decode the value as a Kubernetes object. Default: yaml for named objects, and the stored bytes for a key
    #[arg(short, long, value_name = "FORMAT")]
    pub output: Option<Format>,

    /// Remove the fields that Kubernetes sets and order the objects, so that `kubectl apply --server-side` can create
    /// them again. An object with unknown fields needs --allow-inexact, as it does with -o json
    #[arg(long)]
    pub for_apply: bool,

    #[command(flatten)]
    pub objects: ObjectArgs,
    #[command(flatten)]
    pub at_rest: AtRestArgs,
    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: GetArgs) -> anyhow::Result<()> {
    if args.store.json && args.decodes() {
        return Err(
            Usage("--json describes the key; for the object, pass -o json instead".into()).into()
        );
    }
    let printer = args.printer()?;
    if !args.objects.is_used() {
        return by_key(&args, printer).await;
    }
    if args.key_from.is_some() {
        return Err(
            Usage("--key-from names a key, so omit --object-namespace and -A".into()).into()
        );
    }
    let naming = args.objects.naming(&args.key)?;
    let (plan, keyspace) = args.open().await?;
    naming.check_other_prefixes(&keyspace, args.choice.strict).await?;
    let named = naming.learn(&keyspace).await?.finish()?;
    by_name(&args, printer, &plan, keyspace, named).await
}

impl GetArgs {
    fn decodes(&self) -> bool {
        self.output.is_some() || self.for_apply
    }

    fn printer(&self) -> anyhow::Result<Printer> {
        Ok(Printer {
            format: self.output.unwrap_or(Format::Yaml),
            for_apply: self.for_apply,
            allow_inexact: self.choice.allow_inexact,
            at_rest: self.at_rest.read()?,
        })
    }

    async fn open(&self) -> anyhow::Result<(RestorePlan, Arc<Keyspace>)> {
        let opened = Opened::choosing(&self.store, &self.scope, self.choice).await?;
        opened.keys_at(self.at, self.choice).await
    }

    /// The last change of a key, which may be its deletion.
    async fn find(&self, keyspace: &Arc<Keyspace>, key: &[u8]) -> anyhow::Result<Option<Record>> {
        let _bar = Bar::new("looking for the key", self.store.json);
        let (keyspace, key) = (keyspace.clone(), key.to_vec());
        blocking(move || Ok(keyspace.get(&key)?)).await
    }
}

async fn by_key(args: &GetArgs, printer: Printer) -> anyhow::Result<()> {
    let (raw, key) = match (&args.key[..], &args.key_from) {
        ([raw], _) => (raw.as_encoded_bytes(), parse_key(raw.as_encoded_bytes())),
        ([], Some(file)) => (&[][..], selection::key_from(file)?),
        _ => {
            let advice =
                "specify one key, or Kubernetes objects with --object-namespace NAMESPACE or -A";
            return Err(Usage(advice.into()).into());
        }
    };
    let (plan, keyspace) = args.open().await?;
    let mut found = args.find(&keyspace, &key).await?;
    // The backslash may be part of the key, and not an escape.
    if found.is_none() && raw != key && !raw.is_empty() {
        found = args.find(&keyspace, raw).await?;
    }
    // A single object can be described by --json, and a list cannot.
    let second = args.objects.second_reading(raw).filter(|it| !args.store.json || is_single(it));
    if let Some(named) = second.filter(|_| found.is_none()) {
        return by_name(args, printer, &plan, keyspace, vec![named]).await;
    }
    let advice = if found.is_none() { hint(&key) } else { "" };
    let row = existing(found, &key, &plan, advice)?;
    if args.store.json {
        return describe(&row, &plan);
    }
    if args.decodes() {
        return printer.one(&row.key, &row.value, row.mod_revision);
    }
    if !printer.at_rest.is_empty() && KeyLabel::of(&row.value).is_some() {
        output::note("these are the stored bytes; pass -o yaml to decrypt them");
    }
    if kube_objects::decode(&row.value).is_ok() {
        output::note("this is a Kubernetes object; pass -o yaml to decode it");
    }
    output::data(&row.value)
}

async fn by_name(
    args: &GetArgs,
    printer: Printer,
    plan: &RestorePlan,
    keyspace: Arc<Keyspace>,
    named: Vec<Named>,
) -> anyhow::Result<()> {
    let when = format!("at revision {}", plan.revision);
    if let [only] = &named[..]
        && is_single(only)
    {
        let mut found = Vec::new();
        for part in &only.parts {
            found.extend(args.find(&keyspace, part.start()).await?);
        }
        // The same name below several prefixes makes a list.
        if found.iter().filter(|row| !row.is_deletion).count() <= 1 {
            let best = found.into_iter().max_by_key(|row| (!row.is_deletion, row.mod_revision));
            let Some(best) = best else {
                announce("using", plan);
                bail!("{}", only.not_found(&when));
            };
            let key = best.key.clone();
            let row = existing(Some(best), &key, plan, "")?;
            if args.store.json {
                return describe(&row, plan);
            }
            return printer.one(&row.key, &row.value, row.mod_revision);
        }
    }
    if args.store.json {
        return Err(
            Usage("--json describes one key; for several objects, pass -o json".into()).into()
        );
    }
    announce("using", plan);
    blocking(move || printer.all(&keyspace, &named, &when)).await
}

/// Whether it names one object below each prefix.
fn is_single(named: &Named) -> bool {
    named.parts.iter().all(Keys::is_single)
}

/// Says which data is used, and fails if the key did not exist in it.
fn existing(
    found: Option<Record>,
    key: &[u8],
    plan: &RestorePlan,
    advice: &str,
) -> anyhow::Result<Record> {
    match found {
        Some(row) if !row.is_deletion => {
            announce("using", plan);
            Ok(row)
        }
        found => {
            plan.warnings.iter().map(|it| &it.text).chain(&plan.inexact).for_each(output::warn);
            let deleted =
                found.map(|row| format!("it was deleted in revision {}; ", row.mod_revision));
            bail!(
                "there was no key \"{}\" at {plan}; {}see `history` and `keys`{advice}",
                show_key(key),
                deleted.unwrap_or_default()
            );
        }
    }
}

fn describe(row: &Record, plan: &RestorePlan) -> anyhow::Result<()> {
    let text = str::from_utf8(&row.value).ok();
    let mut more = json!({"revision": plan.revision, "time": plan.time, "inexact": plan.inexact, "value": text});
    if text.is_none() {
        more = output::merged(more, json!({"valueBase64": STANDARD.encode(&row.value)}));
    }
    output::json(&output::merged(json!(Key::from(row)), more))
}
