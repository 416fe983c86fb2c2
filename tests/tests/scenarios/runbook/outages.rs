//! The format of `outages.yaml`.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use serde::Deserialize;
use serde_json::Value;

use super::page::{Page, Place};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Outages {
    /// The headings in `docs/rare.md` of the repairs that the runbook leads to.
    pub(super) repairs: Vec<String>,
    /// Headings whose commands another scenario runs, with its file.
    pub(super) elsewhere: BTreeMap<String, String>,
    pub(super) scenarios: BTreeMap<String, Outage>,
}

impl Outages {
    pub(super) fn read() -> Result<Self> {
        Ok(serde_saphyr::from_str(&super::read("tests/tests/scenarios/runbook/outages.yaml")?)?)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Outage {
    /// A merge patch for the example's spec.
    pub(super) spec: Value,
    pub(super) steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
pub(super) enum Example {
    Readme,
    Checklist,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Step {
    /// The cluster that the step applies to. Default: both.
    pub(super) only: Option<Example>,
    /// The scenario's own commands, which run first.
    run: String,
    /// The runbook's commands.
    pub(super) paste: Option<Place>,
    /// What the reader replaces in them.
    fill: BTreeMap<String, String>,
    /// Texts that the output must contain.
    pub(super) prints: Vec<String>,
    /// A script that is then retried until it succeeds.
    pub(super) until: Option<String>,
}

impl Step {
    pub(super) fn commands(&self, page: &Page) -> Result<String> {
        let Some(place) = &self.paste else { return Ok(self.run.clone()) };
        let mut pasted = page.find(place)?.text.clone();
        for (placeholder, value) in &self.fill {
            ensure!(pasted.contains(placeholder), "`{pasted}` lacks {placeholder}");
            pasted = pasted.replace(placeholder, value);
        }
        Ok(format!("{}\n{pasted}", self.run).trim().to_owned())
    }
}
