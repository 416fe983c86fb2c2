//! Decides which plans `--strict` refuses.

use crate::listing::reader::Reader;
use crate::planning::restore_plan::RestorePlan;
use crate::planning::warning::Warning;

impl Reader {
    /// Why `--strict` refuses this plan, with the flag that settles it.
    pub fn objection(&self, plan: &RestorePlan) -> Option<String> {
        if plan.target.backup.is_some() {
            return None;
        }
        // With `--uid`, the user has chosen against the other archives.
        let is_in_scope = |it: &&Warning| {
            it.later.as_ref().is_none_or(|later| self.source.selects(&later.archive))
        };
        let doubts = plan.coded_warnings.iter().filter(|it| it.is_doubt()).filter(is_in_scope);
        let doubts: Vec<_> = doubts.map(|doubt| doubt.text.as_str()).collect();
        // A named backup alone is restored without the change log.
        let needs_log = plan.target.is_latest() && plan.revision > plan.manifest.revision;
        let moment = if needs_log { " together with --at latest" } else { "" };
        (!doubts.is_empty()).then(|| {
            format!(
                "--strict refuses this data: {}. If you do want revision {}, add --uid {} --backup {}{moment}",
                doubts.join(". Also, "),
                plan.revision,
                plan.archive.uid(),
                plan.manifest.id
            )
        })
    }
}
