//! Prints the preview and the result. All functions block.

use anyhow::ensure;
use archive_reader::{KeyName, RestorePlan, Sorted, show_key};
use serde::Serialize;

use super::{difference::Difference, preview::Token, writing::Done};
use crate::terminal::output::{self, Streamed, counted};

pub(super) fn preview(mut differences: Sorted, revision: u64) -> anyhow::Result<Sorted> {
    if differences.count() == 0 {
        output::line(format!("all keys are as they were at revision {revision}"))?;
        return Ok(differences);
    }
    let (mut deletions, mut expired) = (0, 0);
    let row = |it: Difference| {
        deletions += u64::from(it.deletes());
        expired += u64::from(it.lease != it.old_lease);
        let lease = match it.old_lease {
            0 => String::new(),
            lease if lease == it.lease => format!("  (with its lease {lease:x})"),
            _ => "  (without its lease, which has expired)".to_owned(),
        };
        format!("{:<6}  {}{lease}", it.word(), show_key(&it.key))
    };
    output::line("CHANGE  KEY")?;
    let mut row = row;
    output::lines(Difference::all(&mut differences)?.map(|it| it.map(&mut row)))?;
    if expired > 0 {
        output::line(format!(
            "{expired} of these keys had a lease that has expired, so they will be permanent"
        ))?;
    }
    let writes = counted(differences.count() - deletions, "key");
    output::line(format!(
        "{writes} to write and {deletions} to delete, as at revision {revision}"
    ))?;
    Ok(differences)
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Planned {
    change: &'static str,
    had_lease: bool,
    keeps_lease: bool,
    #[serde(flatten)]
    key: KeyName,
}

#[derive(Serialize)]
struct Refused {
    #[serde(flatten)]
    key: KeyName,
    reason: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Json<'a> {
    changed_meanwhile: Streamed<'a, String>,
    changes: Streamed<'a, Planned>,
    deleted: u64,
    inexact: Option<&'a str>,
    preview: String,
    refused: Streamed<'a, Refused>,
    revision: u64,
    time: Option<jiff::Timestamp>,
    written: u64,
}

/// Fails unless every difference that was meant to be written was written.
pub(super) fn result(
    mut differences: Sorted,
    done: Done,
    plan: &RestorePlan,
    token: Token,
    is_json: bool,
) -> anyhow::Result<()> {
    let Done { written, deleted, mut changed, mut refused } = done;
    let left = changed.entries()?.map(|entry| entry.map(|(key, _)| show_key(&key).into_owned()));
    let failed = refused.entries()?.map(|entry| {
        entry.map(|(key, why)| Refused {
            key: key.as_slice().into(),
            reason: String::from_utf8_lossy(&why).into(),
        })
    });
    if is_json {
        let change = |it: Difference| {
            let (had_lease, keeps_lease) = (it.old_lease != 0, it.lease != 0);
            Planned { change: it.word(), had_lease, keeps_lease, key: it.key.as_slice().into() }
        };
        output::json(&Json {
            changed_meanwhile: Streamed::new(left),
            changes: Streamed::new(Difference::all(&mut differences)?.map(|it| it.map(change))),
            deleted,
            inexact: plan.inexact.as_deref(),
            preview: token.to_string(),
            refused: Streamed::new(failed),
            revision: plan.revision,
            time: plan.time,
            written,
        })?;
    } else if written + deleted + changed.count() + refused.count() > 0 {
        output::lines(left.map(|key| {
            key.map(|key| format!("skipped, because it has changed in the meantime: {key}"))
        }))?;
        output::lines(
            failed.map(|it| it.map(|it| format!("not put back: {}: {}", it.key.key, it.reason))),
        )?;
        let verb = if written == 1 { "was" } else { "were" };
        output::line(format!("{} {verb} written and {deleted} deleted", counted(written, "key")))?;
    }
    ensure!(
        refused.count() == 0,
        "{} could not be put back; they are listed above",
        counted(refused.count(), "key")
    );
    ensure!(
        changed.count() == 0,
        "{} {} changed since the comparison and left alone; run it without --yes to see what differs now",
        counted(changed.count(), "key"),
        if changed.count() == 1 { "was" } else { "were" },
    );
    Ok(())
}
