//! Prints how the other members of the new cluster get the same data.
//!
//! etcd lets members with different data form a cluster. A revision alone does not settle the data: leases and users
//! come from the backup, and a newer backup may have arrived before the next member is restored.

use archive_reader::{Leased, RestorePlan};

use super::config::{Config, From};
use crate::data_dir::{Raise, member::Member};
use crate::output::print;

pub(super) fn announce(
    config: &Config,
    plan: &RestorePlan,
    member: &Member,
    raise: Option<Raise>,
    has_cleared_alarms: bool,
) {
    let others = member.others();
    if others.is_empty() {
        warn_of_separate_clusters(config, plan, member);
        return;
    }
    let flags = flags(config, plan, member, raise).join(" ");
    print("all members must get the same data, so restore each of the others on its machine with:");
    for name in others {
        print(format_args!("  etcd-restore-init run {} {flags}", flag("name", name)));
    }
    match raise {
        _ if has_cleared_alarms => {
            print("do not use etcdutl by itself: it keeps the alarms that were cleared here");
        }
        Some(Raise { by, .. }) => print(format_args!(
            "etcdutl by itself needs the same data, and --bump-revision={by} --mark-compacted"
        )),
        None => print("etcdutl by itself needs the same data, and no --bump-revision"),
    }
}

/// Members that are each restored alone all look healthy. The operator, which reads from a sidecar, adds the others itself.
fn warn_of_separate_clusters(config: &Config, plan: &RestorePlan, member: &Member) {
    let count = plan.manifest.members.len();
    if count > 1
        && !config.member.has_initial_cluster()
        && !matches!(config.from, From::Sidecar { .. })
    {
        eprintln!(
            "warning: the backup had {count} members, but without --initial-cluster, {} becomes a separate cluster of \
             one; add the others with `etcdctl member add`, or remove {} and restore again with all members in \
             --initial-cluster",
            member.name,
            config.data_dir.display()
        );
    }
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
    if config.leased == Leased::Skip {
        flags.push("--skip-leased".to_owned());
    }
    if config.without_passwords {
        flags.push("--without-passwords".to_owned());
    }
    flags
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
