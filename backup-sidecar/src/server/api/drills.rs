//! What restore drills need: the keys of the running etcd, and a place for their results.

use api::init_protocol::drill::Verdict;
use api::sidecar_protocol::corruption::NamedMember;
use archive::formats::layout::BackupId;
use axum::body::Body;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;
use etcd::Window;

use super::{
    answers::json,
    failure::Failure,
    parameters::Parameters,
    requests,
    state::{Api, LiveEtcd},
};
use crate::backup::{pipeline::RateLimiter, verification};
use crate::clock::now;
use crate::members::choice::{self, Purpose};
use crate::members::source::ReachableMember;
use crate::scheduler::{Command, Refusal};

/// The fingerprints of some keys of the running etcd.
pub(super) async fn live(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let (live, parameters) =
        (api.live.as_ref().ok_or(Refusal::ReadOnly)?, Parameters::of(query.as_deref()));
    let revision = parameters.number("revision")?.and_then(|number| i64::try_from(number).ok());
    let revision = revision.ok_or_else(|| Failure::bad("revision is missing or too large"))?;
    let from = key(&parameters, "from")?.unwrap_or_default();
    let until = key(&parameters, "until")?;
    let _permit = api.permit()?;
    let all = reachable(live).await?;
    let member = if let Some(id) = parameters.text("member") {
        let found = all.iter().find(|one| one.status.member_id.to_string() == id);
        found
            .ok_or_else(|| Failure::later("Unreachable", format!("member {id} does not answer")))?
    } else {
        let follower = choice::choose(&all, Purpose::Regular, None);
        let follower = follower.map_err(|error| Failure::later(error.reason(), error))?;
        let leader = choice::by_preference(follower, &all).pop();
        if parameters.flag("leader")? { leader.unwrap_or(follower) } else { follower }
    };
    let read = member.client.fingerprints(&from, until.as_deref(), revision).await;
    let read = read.map_err(|error| Failure::later(error.reason(), error))?;
    RateLimiter::new(live.rate).wait(read.bytes).await;
    json(StatusCode::OK, &read)
}

/// The voters that answer.
pub(super) async fn members(State(api): State<Api>) -> Result<Response, Failure> {
    let all = reachable(api.live.as_ref().ok_or(Refusal::ReadOnly)?).await?;
    let voters = all.iter().filter(|one| !one.status.is_learner);
    let mut voters: Vec<_> =
        voters.map(|one| NamedMember::new(one.status.member_id.0, &one.name())).collect();
    // A member may answer at several addresses.
    voters.sort_by(|one, other| one.id.cmp(&other.id));
    voters.dedup_by(|one, other| one.id == other.id);
    json(StatusCode::OK, &voters)
}

async fn reachable(live: &LiveEtcd) -> Result<Vec<ReachableMember>, Failure> {
    let cluster = live.cluster_info.read().await.etcd_cluster_id;
    let members = live.cluster_info.with_announced_endpoints(&live.members);
    let all = members.find(cluster, Window::Small).await;
    all.map_err(|problem| Failure::later(problem.reason, problem))
}

/// Records what a drill has found out about a backup.
pub(super) async fn record(
    State(api): State<Api>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    body: Body,
) -> Result<StatusCode, Failure> {
    api.check_may_write()?;
    let (id, parameters): (BackupId, _) = (id.parse()?, Parameters::of(query.as_deref()));
    let (archive, commands) = (api.stores(&parameters)?.first.clone(), api.commands.clone());
    let shared = api.shared.clone();
    let list_again = move || {
        shared.note_change_for_copy();
        // The scheduler also lists the backups each hour.
        drop(commands.try_send(Command::BackupsChanged));
    };
    match requests::read(&api, body, r#"{"verdict": "proven"}"#).await? {
        Verdict::Proven => archive.record_drill(id, None, now()).await?,
        Verdict::Damaged => {
            let permit = api.permit()?;
            drop(tokio::spawn(async move {
                let found =
                    verification::run(archive.store(), archive.path(), id, None, &|_, _| {}).await;
                tracing::warn!(backup = %id, ?found, "verified a backup in which a drill has found damage");
                list_again();
                drop(permit);
            }));
            return Ok(StatusCode::ACCEPTED);
        }
        Verdict::Disproven { problem } => {
            let copy = api.shared.copy.as_ref().map(|copy| copy.open()).transpose()?;
            for archive in copy.into_iter().chain([api.archive()?]) {
                match archive.record_drill(id, Some(problem.clone()), now()).await {
                    Ok(()) | Err(archive::Error::NotFound(_)) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
    }
    list_again();
    Ok(StatusCode::NO_CONTENT)
}

fn key(parameters: &Parameters, name: &str) -> Result<Option<Vec<u8>>, Failure> {
    let invalid = || Failure::bad(format!("invalid {name}; use the key's bytes in hexadecimal"));
    parameters.text(name).map(|text| hex::decode(text).ok().ok_or_else(invalid)).transpose()
}
