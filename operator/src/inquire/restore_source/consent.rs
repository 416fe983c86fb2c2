//! What the selected backup decides about a new cluster, and what needs the user's consent. Makes no calls.

use api::decisions::rebuild::ClientSettings;
use api::names::annotations::{ACCEPT_REVISION, ALLOW_PLAIN_CLIENTS};
use api::resources::Cluster;
use api::resources::status::{Choice, Question, TlsMode};
use api::sidecar_protocol::Selected;
use kube::ResourceExt;

use crate::inquire::restore_source::no_data::NoData;
use crate::inquire::restore_source::selection;
use crate::observe::backups::start::StartCheck;
use crate::spec::confirmation::is_confirmed;
use crate::spec::question;
use crate::spec::restore::{BackupQuery, BackupTarget};

/// Why the new cluster does not start yet.
pub(super) struct Wait {
    pub message: String,
    /// Set if an annotation ends the wait.
    pub question: Option<Question>,
}

impl Wait {
    /// A wait that one of the `choices` ends. `remedy` is followed by the command that shows them.
    pub(super) fn ask(
        cluster: &Cluster,
        problem: String,
        remedy: &str,
        choices: Vec<Choice>,
    ) -> Self {
        let message = format!("{problem}; {remedy} {}", question::command(cluster));
        Self { message, question: Some(question::question(problem, choices)) }
    }
}

impl From<String> for Wait {
    fn from(message: String) -> Self {
        Self { message, question: None }
    }
}

/// Fails until the data that the spec names may be restored. `check` receives the question or the change of the status.
pub(super) fn require(
    cluster: &Cluster,
    query: &BackupQuery,
    selected: &Selected,
    check: &mut StartCheck,
) -> Result<(), NoData> {
    // A copy takes its TLS from `spec.adopt`, and must not wait for an answer while its source is frozen.
    if query.copied.is_some() {
        return Ok(());
    }
    if let Some(mode) = tls_to_record(cluster, selected) {
        return Err(record_tls(mode, check));
    }
    let wait = missed_target(cluster, query, selected).or_else(|| more_open(cluster, selected));
    let Some(Wait { message, question }) = wait else { return Ok(()) };
    check.question = question;
    Err(NoData::NeedsUser(message))
}

/// The TLS mode of the data, if the cluster follows it and the status has another one.
pub(super) fn tls_to_record(cluster: &Cluster, selected: &Selected) -> Option<TlsMode> {
    let mode = match selected.clients {
        None | Some(ClientSettings { requires_tls: true, .. }) => TlsMode::Secure,
        Some(ClientSettings { serves_both: true, .. }) => TlsMode::Both,
        Some(_) => TlsMode::Plain,
    };
    let recorded = cluster.known_defaults().map(|defaults| defaults.tls);
    (cluster.spec.tls.is_none() && recorded != Some(mode)).then_some(mode)
}

/// Has the reconcile record the mode, and waits for that.
pub(super) fn record_tls(mode: TlsMode, check: &mut StartCheck) -> NoData {
    check.tls = Some(mode);
    NoData::Waiting("recording whether the data was served over TLS".into())
}

/// Asks if data that needed a certificate would be served without one. The spec may be older than that data's TLS.
pub(super) fn more_open(cluster: &Cluster, selected: &Selected) -> Option<Wait> {
    let is_more_open = selected.clients?.requires_tls
        && !ClientSettings::of(&cluster.effective_spec()).requires_tls;
    (is_more_open && !is_confirmed(cluster, ALLOW_PLAIN_CLIENTS))
        .then(|| ask_before_opening(cluster, &format!("backup {}", selected.backup.id)))
}

/// That question. `source` names the backup or the volumes.
pub(super) fn ask_before_opening(cluster: &Cluster, source: &str) -> Wait {
    let problem = format!(
        "the data in {source} was served only over TLS, but with this spec clients need no certificate"
    );
    let remedy =
        format!("remove spec.TLS{}; to serve it without TLS, run", how_to_add_tls(cluster));
    Wait::ask(cluster, problem, &remedy, vec![plain_clients(cluster)])
}

/// Returns an addition to the advice to change `spec.TLS`, if admission would refuse that. It does once
/// `status.nextMember` is above 0, and an earlier cluster's volumes raise that field even before a member exists.
pub(super) fn how_to_add_tls(cluster: &Cluster) -> &'static str {
    if cluster.status.as_ref().is_some_and(|status| status.next_member > 0) {
        " (delete this Cluster first, which has no data yet)"
    } else {
        ""
    }
}

pub(super) fn plain_clients(cluster: &Cluster) -> Choice {
    question::choice(
        ALLOW_PLAIN_CLIENTS,
        cluster.uid().unwrap_or_default(),
        "the cluster starts, and serves that data without TLS".into(),
        "access control by certificates: anyone who reaches port 2379 can connect, without encryption".into(),
    )
}

fn missed_target(cluster: &Cluster, query: &BackupQuery, selected: &Selected) -> Option<Wait> {
    let revision = selection::last_revision(query, selected)?;
    let inexact = selected.point.as_ref().and_then(|point| point.inexact.clone());
    let why = match query.target {
        BackupTarget::Revision(wanted) if wanted != revision => {
            format!("revision {wanted} is not stored")
        }
        BackupTarget::Time(time) if selected.point.is_none() => {
            format!("no change log leads to {time}")
        }
        BackupTarget::Latest => return None,
        BackupTarget::Revision(_) | BackupTarget::Time(_) => inexact?,
    };
    let value = format!("{}/{revision}", cluster.uid().unwrap_or_default());
    if cluster.annotations().get(ACCEPT_REVISION) == Some(&value) {
        return None;
    }
    let accept = question::choice(
        ACCEPT_REVISION,
        value,
        format!("revision {revision} is restored, from backup {}", selected.backup.id),
        format!("any writes between revision {revision} and the target"),
    );
    let problem = format!("spec.restore.target cannot be restored exactly, because {why}");
    let remedy = format!("change the target; to restore revision {revision} instead, run");
    Some(Wait::ask(cluster, problem, &remedy, vec![accept]))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::inquire::restore_source::tests::defaults;
    use crate::spec::restore;
    use crate::tests::merge;

    const TIME: &str = "2026-11-24T03:00:00Z";

    /// The recorded mode or the names of the choices, for a backup at revision 9.
    fn verdict(spec: &Value, annotations: &Value, selected: &Value) -> String {
        let mut cluster = json!({
            "metadata": {"name": "kv", "uid": "new", "annotations": annotations},
            "spec": {"size": 1, "backup": {"s3": {"bucket": "near"}}, "restore": {"backupClusterName": "old"}},
            "status": {"records": {"defaults": {"tls": "Secure", "storage": true}}},
        });
        merge(&mut cluster["spec"], spec);
        let cluster: Cluster = from_value(cluster).unwrap();
        let mut answer = json!({"highestRevision": 9, "backup": {
            "id": "b2", "clusterUid": "old", "reason": "scheduled", "etcdVersion": "3.6.16", "revision": 9,
            "compactRevision": 0, "authEnabled": false, "rawSize": 1, "storedSize": 1, "manifestDigest": "ab",
            "startTime": TIME, "finishTime": TIME, "location": "s3://near",
        }});
        merge(&mut answer, selected);
        let query = restore::read(&cluster, &defaults(), |_| None).unwrap();
        let mut check = StartCheck::default();
        let result = require(&cluster, &query, &from_value(answer).unwrap(), &mut check);
        let asked = check.question.map(|question| question.choices[0].name.clone());
        let verdict = check.tls.map(|mode| format!("{mode:?}")).or(asked);
        assert_eq!(result.is_ok(), verdict.is_none());
        verdict.unwrap_or_default()
    }

    #[test]
    fn a_restored_cluster_takes_the_tls_of_its_data_and_asks_before_it_is_more_open() {
        let (omitted, off) = (json!({}), json!({"TLS": {"enabled": false}}));
        let allow = json!({"TLS": {"plainClients": "Allow"}});
        let (plain, secure) = (json!({"clients": {}}), json!({"clients": {"requiresTls": true}}));
        for (spec, selected, expected) in [
            (&omitted, &plain, "Plain"),
            (&omitted, &json!({"clients": {"servesBoth": true}}), "Both"),
            (&omitted, &secure, ""),
            (&omitted, &json!({}), ""),
            (&json!({"TLS": {}}), &plain, ""),
            (&off, &plain, ""),
            (&off, &secure, "allow-plain-clients"),
            (&allow, &secure, "allow-plain-clients"),
        ] {
            assert_eq!(verdict(spec, &json!({}), selected), expected, "{spec} {selected}");
        }
        assert_eq!(verdict(&off, &json!({ALLOW_PLAIN_CLIENTS: "new"}), &secure), "");
    }

    #[test]
    fn a_missed_target_needs_an_answer_for_that_cluster_and_revision() {
        let target = |target: Value| json!({"restore": {"target": target}});
        let (time, revision) = (target(json!({"time": TIME})), target(json!({"revision": 12})));
        let point = |revision: i64, inexact: Option<&str>| json!({"point": {"backup": "b2", "clusterUid": "old", "revision": revision, "inexact": inexact}});
        for (spec, selected, answer, expected) in [
            (&time, json!({}), "", "accept-revision"),
            (&time, json!({}), "new/9", ""),
            (&time, json!({}), "new/8", "accept-revision"),
            (&time, json!({}), "earlier/9", "accept-revision"),
            (&time, point(11, None), "", ""),
            (&time, point(11, Some("the log has a gap")), "", "accept-revision"),
            (&revision, json!({}), "", "accept-revision"),
            (&revision, point(11, None), "", "accept-revision"),
            (&revision, point(12, None), "", ""),
            (&target(json!({"revision": 9})), json!({}), "", ""),
        ] {
            let found = verdict(spec, &json!({ACCEPT_REVISION: answer}), &selected);
            assert_eq!(found, expected, "{spec} {selected} {answer}");
        }
    }
}
