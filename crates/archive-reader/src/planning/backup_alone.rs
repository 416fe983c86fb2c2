//! Tells users which later data they leave out if they restore a backup without the change log.

use archive::choosing::moment::Moment;
use archive::formats::layout::BackupId;

use crate::listing::reader::Reader;
use crate::planning::restore_plan::Target;
use crate::planning::warning::{Code, Warning};

impl Reader {
    /// Warns of the later data that is left out if backup `id` is restored without the change log. It finds that data
    /// by planning a restore from the same backup to the end of the log.
    pub async fn warnings_if_alone(&self, id: BackupId) -> Vec<Warning> {
        // With `or_earlier`, a gap or damage in the log ends the plan early instead of failing it.
        let target = Target { backup: Some(id), moment: Some(Moment::Latest), or_earlier: true };
        // The backup alone can be restored whatever is wrong with the log, so an error is only a warning.
        let latest = match self.plan(target).await {
            Ok(latest) => latest,
            Err(error) => {
                let text = format!("any change log is left out, and cannot be checked: {error}");
                return vec![Warning::new(Code::Unchecked, text)];
            }
        };
        let end = latest.revision;
        let omitted_log = (end > id.revision()).then(|| {
            format!("the change log up to revision {end} is left out; add --at {end} to include it")
        });
        // `inexact` describes changes that even the log cannot restore. A warning with `later` names other newer data in
        // the store. The changes of declined runs may have only a warning without it.
        let has_declined = !latest.declined_runs.is_empty();
        let later_data = latest
            .warnings
            .into_iter()
            .filter(|it| it.later.is_some() || has_declined && it.code == Code::LaterData);
        let warnings = omitted_log
            .into_iter()
            .chain(latest.inexact)
            .map(|text| Warning::new(Code::LaterData, text));
        warnings.chain(later_data).collect()
    }
}
