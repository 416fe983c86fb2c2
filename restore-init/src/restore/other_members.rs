//! Makes sure that the members of the new cluster get the same data, and prints the commands for the others.
//!
//! etcd lets members with different data form a cluster. A revision alone does not settle the data: leases and users
//! come from the backup, and a newer backup may have arrived before the next member is restored.

use std::{collections::BTreeSet, fs::File, path::Path};

use api::init_protocol::restore_report::REVISION_JUMP;
use archive::base::digest::Digest;
use archive::choosing::moment::Moment;
use archive::formats::layout::OUTSIDE_KUBERNETES;
use archive_reader::{Jump, Leased, RestorePlan};
use snapshot::Database;

use super::config::{Config, From};
use crate::data_dir::{Raise, member::Member, member::entries};
use crate::output::{self, print};
use crate::problem::RestoreError;

/// Returns the number that all members add to the revision, if one alone would add `by`.
///
/// The same command may run on each machine while the store changes. So `auto` is rounded to whole jumps, which only a
/// restored cluster's backups change. Unless the flags fix the result, the token gets a digest of it, so that a member
/// with other data or revisions cannot join.
pub(super) fn agree(
    config: &Config,
    plan: &RestorePlan,
    member: &mut Member,
    mut by: Option<u64>,
) -> Option<u64> {
    let names_data = matches!(config.from, From::File(_))
        || plan.target.backup.is_some()
            && matches!(plan.target.moment, None | Some(Moment::Revision(_)));
    if config.bump == Some(Jump::Auto) {
        by = by.map(|by| (by + REVISION_JUMP / 2) / REVISION_JUMP * REVISION_JUMP);
    } else if names_data {
        return by;
    }
    let (backup, skips) = (plan.manifest.raw.sha256, config.leased == Leased::Skip);
    let result = format!("{backup} {} {} {skips}", plan.revision, by.unwrap_or_default());
    member.token = format!("{}-{:.8}", member.token, Digest::of(result.as_bytes()).to_string());
    by
}

/// Members that are each restored alone all look healthy, so a cluster of one is a doubt if there were several. That does
/// not apply to a Cluster, whose members were no machines, and whose operator adds the others itself.
pub(super) fn check_alone(
    config: &Config,
    plan: &RestorePlan,
    member: &Member,
) -> Result<(), RestoreError> {
    if config.member.has_initial_cluster() || matches!(config.from, From::Sidecar { .. }) {
        return Ok(());
    }
    let listed = std::env::var("ETCD_INITIAL_CLUSTER").unwrap_or_default();
    let is_listed = entries(&listed).map(|(name, _)| name).collect::<BTreeSet<_>>().len() > 1;
    let problem = match plan.manifest.members.len() {
        _ if is_listed => "ETCD_INITIAL_CLUSTER has several members".to_owned(),
        count @ 2.. => format!("the backup had {count} members"),
        _ => return Ok(()),
    };
    let text =
        format!("{problem}, but without --initial-cluster, this one becomes a separate cluster");
    if config.is_strict && (is_listed || plan.archive.namespace() == OUTSIDE_KUBERNETES) {
        return Err(RestoreError::Doubtful(format!(
            "{text}. To restore them together, pass --name, all members in --initial-cluster, and a new \
             --initial-cluster-token. If you do want a cluster of one, pass {}",
            flag("initial-cluster", &member.cluster)
        )));
    }
    output::warn(format_args!(
        "{text}; add the others with `etcdctl member add`, or restore all members together"
    ));
    Ok(())
}

pub(super) fn announce(
    config: &Config,
    plan: &RestorePlan,
    member: &Member,
    raise: Option<Raise>,
    has_cleared_alarms: bool,
) {
    let others = member.others();
    if others.is_empty() {
        return;
    }
    let flags = flags(config, plan, member, raise).join(" ");
    // With `--json` too, because the report lacks the token.
    output::always(
        "all members must get the same data, so restore each of the others on its machine with:",
    );
    for name in others {
        output::always(format_args!("  etcd-restore-init run {} {flags}", flag("name", name)));
    }
    if has_cleared_alarms {
        return print("do not use etcdutl by itself: it keeps the alarms that were cleared here");
    }
    let bump = raise.map_or_default(|it| format!(" --bump-revision={} --mark-compacted", it.by));
    let token = flag("initial-cluster-token", &member.token);
    print(format_args!("etcdutl by itself needs the same data, and {token}{bump}"));
    print("if `fetch` writes its file, pass --bump-revision=0 to `fetch`");
}

fn flags(
    config: &Config,
    plan: &RestorePlan,
    member: &Member,
    raise: Option<Raise>,
) -> Vec<String> {
    let mut flags: Vec<_> =
        config.shared_flags.iter().map(|(name, value)| flag(name, value)).collect();
    if matches!(config.from, From::File(_)) {
        flags.extend(plan.inexact.as_ref().map(|_| "--allow-inexact".to_owned()));
    } else {
        flags.push(flag("uid", plan.archive.uid()));
        flags.push(flag("backup", &plan.manifest.id.to_string()));
    }
    flags.push(flag("at", &plan.revision.to_string()));
    flags.push(flag("data-dir", &config.data_dir.to_string_lossy()));
    flags.push(flag("initial-cluster", &member.cluster));
    flags.push(flag("initial-cluster-token", &member.token));
    flags.push(match raise {
        Some(Raise { to, .. }) => {
            flag("bump-revision", &to.saturating_sub(plan.revision).to_string())
        }
        None => "--keep-revisions".to_owned(),
    });
    // Keys with leases that this member has restored are no doubt for the others, whatever is stored meanwhile.
    match config.skip_leased {
        Some(true) => flags.push("--skip-leased".to_owned()),
        _ if has_leases(&config.data_dir).unwrap_or(true) => {
            flags.push("--skip-leased=false".to_owned());
        }
        _ => {}
    }
    if config.without_passwords {
        flags.push("--without-passwords".to_owned());
    }
    flags
}

fn has_leases(data_dir: &Path) -> Option<bool> {
    let file = File::open(data_dir.join("member/snap/db")).ok()?;
    Database::open(&file, file.metadata().ok()?.len()).ok()?.has_leases().ok()
}

/// Quoted for a POSIX shell. Only a NUL cannot be quoted, and no argument has one.
fn flag(name: &str, value: &str) -> String {
    format!("--{name}={}", shlex::try_quote(value).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_survives_the_shell() {
        assert_eq!(flag("from", "s3://b/p"), "--from=s3://b/p");
        assert_eq!(flag("from", "s3://b?a=1&c=2"), "--from='s3://b?a=1&c=2'");
        assert_eq!(flag("from", "it's $HOME"), r#"--from="it's "'$HOME'"#);
    }
}
