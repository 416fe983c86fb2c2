//! Tells users which later data they leave out if they restore a backup without the change log.

use archive::layout::BackupId;
use archive::timeline::Moment;

use crate::listing::reader::Reader;
use crate::planning::restore_plan::Target;
use crate::planning::warning::{Code, Warning};

impl Reader {
    /// Warnings about the later data that is left out if this backup is used alone.
    pub async fn warnings_if_alone(&self, id: BackupId) -> Vec<Warning> {
        let target = Target { backup: Some(id), moment: Some(Moment::Latest), or_earlier: true };
        // The backup alone can be restored whatever is wrong with the log.
        let latest = match self.plan(target).await {
            Ok(latest) => latest,
            Err(error) => {
                let text = format!("any change log is left out, and cannot be checked: {error}");
                return vec![Warning::new(Code::Unchecked, text)];
            }
        };
        let end = latest.revision;
        let log = (end > id.revision()).then(|| {
            format!("the change log up to revision {end} is left out; add --at {end} to include it")
        });
        let own =
            log.into_iter().chain(latest.inexact).map(|text| Warning::new(Code::LaterData, text));
        own.chain(latest.later.into_iter().map(Warning::from)).collect()
    }
}
