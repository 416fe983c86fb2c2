//! Prints the preview and the result. All functions block.

use std::collections::BTreeSet;

use anyhow::ensure;
use archive_reader::{ByFolder, Code, KeyName, Kind, RestorePlan, Sorted, show_key};
use serde::Serialize;

use super::changes::Changes;
use super::findings::{Finding, Findings};
use super::leases::Leases;
use super::review::Reviewed;
use super::settle::Settled;
use super::wanted::Layout;
use super::{difference::Difference, sending::Done};
use crate::reading::summary::Counts;
use crate::terminal::output::{self, Streamed, counted};

/// The lines of counts that a preview begins with.
const MOST_PREFIXES: usize = 15;

pub(super) fn preview(changes: &mut Changes, revision: u64) -> anyhow::Result<()> {
    let Changes { reviewed, layout, leased: Leases { skipped: leased, .. }, left_alone, .. } =
        changes;
    let count = reviewed.differences.count();
    let (mut deletions, mut expired) = (0, 0);
    match layout {
        Layout::NoMatch => {
            return output::line(format!(
                "nothing matches the selection, either at revision {revision} or now, so there is nothing to put back"
            ));
        }
        _ if count == 0 => {}
        Layout::Keys | Layout::Reverted(_) => {
            (deletions, expired) = keys(&mut reviewed.differences)?;
        }
        Layout::Kinds(skipped) => {
            let rows = reviewed.kinds.iter().map(|(kind, count)| [kind.clone(), count.to_string()]);
            output::table(["KIND", "OBJECTS"], &rows.collect::<Vec<_>>())?;
            skipped.iter().try_for_each(|skipped| output::line(format!("skipped: {skipped}")))?;
            for difference in Difference::all(&mut reviewed.differences)? {
                let Difference { lease, old_lease, .. } = difference?;
                expired += u64::from(lease != old_lease);
            }
        }
    }
    for skipped in reviewed.skipped.iter_mut().chain([left_alone]) {
        let line = |it: Finding| format!("skip    {}: {}", it.key.key, it.reason);
        // Those that fail the command come last, where they are seen.
        for expected in [true, false] {
            let all =
                skipped.all()?.filter(|it| !it.as_ref().is_ok_and(|it| it.expected != expected));
            output::lines(all.map(|it| it.map(line)))?;
        }
    }
    if !leased.is_empty() {
        output::line(format!("skipped: {} with a lease: {leased}", counted(leased.count, "key")))?;
    }
    let aim = match layout {
        Layout::Reverted(revisions) if count == 0 => {
            return output::line(format!(
                "there is nothing else to revert in {}",
                revisions.name()
            ));
        }
        Layout::Reverted(revisions) => format!("to revert {}", revisions.name()),
        _ => format!("as at revision {revision}"),
    };
    if count == 0 {
        let has_skipped = reviewed.skipped.as_ref().is_some_and(|it| it.count() > 0);
        let other = if has_skipped || !leased.is_empty() {
            "there is nothing else to put back from"
        } else if matches!(layout, Layout::Kinds(_)) {
            "no object is missing, compared with"
        } else {
            "all keys are as they were at"
        };
        return output::line(format!("{other} revision {revision}"));
    }
    if reviewed.access.count() > 0 {
        output::line("these objects grant access, which may have been revoked on purpose:")?;
        let line = |(key, _): (Vec<u8>, Vec<u8>)| format!("  {}", show_key(&key));
        output::lines(reviewed.access.entries()?.map(|it| it.map(line)))?;
    }
    if expired > 0 {
        output::line(format!(
            "{expired} of these keys had a lease that has expired, so they will be permanent"
        ))?;
    }
    let writes = counted(count - deletions, "key");
    output::line(format!("{writes} to write and {deletions} to delete, {aim}"))
}

/// Counts the changes by prefix, the largest groups first.
fn prefixes(differences: &mut Sorted) -> anyhow::Result<Vec<Counts>> {
    let mut counts = ByFolder::default();
    for difference in Difference::all(differences)? {
        let difference = difference?;
        let kind = match difference.present {
            _ if difference.deletes() => Kind::Deleted,
            0 => Kind::Created,
            _ => Kind::Changed,
        };
        counts.count(difference.key, kind);
    }
    Ok(counts.finish(MOST_PREFIXES).iter().map(Counts::of).collect())
}

/// Returns the number of deletions, and of keys whose lease has expired.
fn keys(differences: &mut Sorted) -> anyhow::Result<(u64, u64)> {
    let cells = |counts: &Counts| counts.cells(["to create", "to change", "to delete"]);
    output::table(
        ["CHANGES", "PREFIX"],
        &Vec::from_iter(prefixes(differences)?.iter().map(cells)),
    )?;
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
    output::line("\nCHANGE  KEY")?;
    let mut row = row;
    output::lines(Difference::all(differences)?.map(|it| it.map(&mut row)))?;
    Ok((deletions, expired))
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
    left_alone: Streamed<'a, Finding>,
    prefixes: Vec<Counts>,
    preview: String,
    refused: Streamed<'a, Refused>,
    revision: u64,
    skipped_leased: usize,
    time: Option<jiff::Timestamp>,
    warning_codes: BTreeSet<Code>,
    written: u64,
    #[serde(flatten)]
    settled: Option<SettledJson<'a>>,
}

#[derive(Serialize)]
struct SettledJson<'a> {
    lost: Streamed<'a, Finding>,
    rewritten: u64,
    skipped: Streamed<'a, Finding>,
}

/// What became of the preview.
pub(super) struct Outcome {
    pub done: Done,
    /// Whether the command has done all that it would do with `--yes`.
    pub is_final: bool,
    /// `None` if no objects were checked.
    pub settled: Option<Settled>,
}

/// Fails unless every difference that was meant to be written was written, and has stayed.
pub(super) fn result(
    Changes { reviewed, leased, mut left_alone, token, layout, .. }: Changes,
    Outcome { done, is_final, mut settled }: Outcome,
    plan: &RestorePlan,
    is_json: bool,
) -> anyhow::Result<()> {
    let Reviewed { mut differences, mut skipped, .. } = reviewed;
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
        let prefixes = prefixes(&mut differences)?;
        output::json(&Json {
            changed_meanwhile: Streamed::new(left),
            changes: Streamed::new(Difference::all(&mut differences)?.map(|it| it.map(change))),
            deleted,
            inexact: plan.inexact.as_deref(),
            left_alone: Streamed::new(left_alone.all()?),
            prefixes,
            preview: token.to_string(),
            refused: Streamed::new(failed),
            revision: plan.revision,
            skipped_leased: leased.skipped.count,
            time: plan.time,
            warning_codes: plan.warning_codes(),
            written,
            settled: skipped.as_mut().map(|it| settled_json(it, settled.as_mut())).transpose()?,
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
    if matches!(layout, Layout::Reverted(_)) && is_final && !is_json && !leased.skipped.is_empty() {
        let keys = counted(leased.skipped.count, "key");
        output::line(format!(
            "skipped {keys} with a lease; to revert those too, pass --skip-leased=false"
        ))?;
    }
    if let Some(settled) = settled.as_mut().filter(|_| !is_json) {
        print_settled(settled)?;
    }
    let lost = settled.map_or(0, |it| it.lost.errors);
    ensure!(
        lost == 0,
        "{} did not last; see the list above. If a GitOps tool manages them, pause its sync, and run this again",
        counted(lost, "object")
    );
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
    ensure!(
        left_alone.errors == 0 || !is_final,
        "skipped {} that a client has written since; see the list above. To discard those writes, pass --overwrite",
        counted(left_alone.errors, "key")
    );
    let skipped = skipped.filter(|_| is_final).map_or(0, |it| it.errors);
    ensure!(
        skipped == 0,
        "{} cannot be put back; see the reasons above. To write such objects anyway, pass --settle=false",
        counted(skipped, "object")
    );
    ensure!(
        leased.named.is_empty(),
        "skipped {}, because a key with a lease may be a lock or a leader key; to put it back anyway, pass \
         --skip-leased=false",
        leased.named
    );
    Ok(())
}

fn settled_json<'a>(
    skipped: &mut Findings,
    settled: Option<&mut Settled>,
) -> anyhow::Result<SettledJson<'a>> {
    let rewritten = settled.as_ref().map_or(0, |it| it.rewritten);
    let lost = settled.map(|it| it.lost.all()).transpose()?;
    let lost = Streamed::new(lost.into_iter().flatten());
    Ok(SettledJson { lost, rewritten, skipped: Streamed::new(skipped.all()?) })
}

fn print_settled(Settled { lost, checked, rewritten, waited }: &mut Settled) -> anyhow::Result<()> {
    if *rewritten > 0 {
        let objects = counted(rewritten, "object");
        output::line(format!("wrote {objects} a second time, after Kubernetes had deleted them"))?;
    }
    let line = |it: Finding| {
        let word = if it.expected { "gone, as expected" } else { "lost" };
        format!("{word}: {}: {}", it.key.key, it.reason)
    };
    output::lines(lost.all()?.map(|it| it.map(line)))?;
    let seconds = waited.as_secs();
    let checked = u64::try_from(*checked)?;
    output::line(match (checked, lost.count()) {
        (1, 0) => format!("the object is still there after {seconds} s"),
        (_, 0) => format!("all {checked} objects are still there after {seconds} s"),
        (_, lost) => format!(
            "still there after {seconds} s: {} of {}",
            checked - lost,
            counted(checked, "object")
        ),
    })
}
