//! Decides which plans `--strict` refuses.

use crate::listing::reader::Reader;
use crate::planning::restore_plan::RestorePlan;
use crate::planning::warning::Warning;

impl Reader {
    /// Returns why `--strict` refuses this plan, and the flags that select the same data explicitly. It refuses if a
    /// warning says that the user may mean other data ([`Warning::is_doubt`]). A user who names a backup has already
    /// decided, and is never refused.
    pub fn objection(&self, plan: &RestorePlan) -> Option<String> {
        if plan.target.backup.is_some() {
            return None;
        }
        // `later` is set if the warning is about stored data that is newer than the plan's. Such data does not count if
        // the user has excluded its cluster UID with `--uid`.
        let is_in_scope = |warning: &&Warning| {
            warning.later.as_ref().is_none_or(|later| self.source.selects(&later.archive))
        };
        let reasons = plan.warnings.iter().filter(|warning| warning.is_doubt()).filter(is_in_scope);
        let reasons: Vec<_> = reasons.map(|warning| warning.text.as_str()).collect();
        // The suggested `--backup` would leave out the change log unless the command has `--at`. A revision or a time
        // is already in the user's command, but `latest` may only be the default.
        let needs_log = plan.target.is_latest() && plan.revision > plan.manifest.revision;
        let at_flag = if needs_log { " together with --at latest" } else { "" };
        (!reasons.is_empty()).then(|| {
            format!(
                "--strict refuses this data: {}. If you do want revision {}, add --uid {} --backup {}{at_flag}",
                reasons.join(". Also, "),
                plan.revision,
                plan.archive.uid(),
                plan.manifest.id
            )
        })
    }
}
