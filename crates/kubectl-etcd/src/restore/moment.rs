//! Turns `--at` into a revision, so that exactly the data that the user was shown is restored.

use std::fmt;

use anyhow::{Result, bail};
use jiff::Timestamp;
use serde::Deserialize;

use crate::args::RestoreArgs;
use crate::output;
use crate::sidecar::Sidecar;

/// What `show --around 0` prints.
#[derive(Deserialize)]
pub(super) struct Moment {
    pub revision: i64,
    /// The backup from which a restore starts.
    pub backup: Option<String>,
    /// Whether `--strict` would refuse it.
    #[serde(default, rename = "doubtful")]
    pub is_doubtful: bool,
    time: Option<Timestamp>,
    inexact: Option<String>,
}

impl Moment {
    pub async fn find(
        sidecar: &Sidecar<'_>,
        scope: &[String],
        at: &str,
        args: &RestoreArgs,
    ) -> Result<Self> {
        let show = ["show", &format!("--at={at}"), "--around=0", "--allow-inexact", "--json"]
            .map(str::to_owned);
        let mut show = [&show[..], scope].concat();
        show.extend(args.backup.iter().map(|id| format!("--backup={id}")));
        let moment: Self = sidecar.json(&show, None).await?;
        match &moment.inexact {
            Some(why) if args.allow_inexact => output::warn(why),
            Some(why) => bail!("{why}. To restore {moment}, pass --allow-inexact"),
            None => {}
        }
        Ok(moment)
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "revision {}", self.revision)?;
        self.time.map_or(Ok(()), |time| write!(f, ", as of {time:.0}"))
    }
}
