//! Turns `--at` into a revision, so that exactly the data that the user was shown is restored.

use std::fmt;

use anyhow::{Context, Result};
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
    /// The UID of the cluster that has that backup.
    pub uid: Option<String>,
    time: Option<Timestamp>,
    inexact: Option<String>,
}

impl Moment {
    /// The sidecar refuses doubtful and inexact data. `backup` is the ID of the one to start from.
    pub async fn find(
        sidecar: &Sidecar<'_>,
        scope: &[String],
        backup: Option<&str>,
        args: &RestoreArgs,
    ) -> Result<Self> {
        let at = args.at.as_deref().or(backup).context("pass --at or --backup")?;
        let show = ["show", &format!("--at={at}"), "--around=0", "--json"].map(str::to_owned);
        let mut show = [&show[..], scope].concat();
        show.extend(backup.map(|id| format!("--backup={id}")));
        show.extend(args.allow_inexact.then(|| "--allow-inexact".to_owned()));
        show.extend((args.strict == Some(false)).then(|| "--strict=false".to_owned()));
        let moment: Self = sidecar.json(&show, None).await?;
        moment.inexact.as_deref().into_iter().for_each(output::warn);
        Ok(moment)
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "revision {}", self.revision)?;
        self.time.map_or(Ok(()), |time| write!(f, ", as of {time:.0}"))
    }
}
