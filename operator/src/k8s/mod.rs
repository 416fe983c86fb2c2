//! Calls to the Kubernetes API. Every call goes through [`with_timeout`], which waits for its turn, sets a time
//! limit and translates errors.

pub mod cache;
pub mod cluster_status;
pub mod containers;
pub mod delete;
pub mod events;
#[cfg(test)]
pub(crate) mod fake_api_server;
pub mod finalizer;
pub mod lease;
pub mod objects;
pub mod owner;
pub mod requests;
pub mod watches;

use std::future::Future;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use kube::core::Status;
use planner::names::ClusterName;

use crate::error::Error;

/// The time limit of a call: longer than the API server needs under load, and short enough for a reconcile to end.
const LIMIT: Duration = Duration::from_secs(10);

/// Runs one call with a time limit, which begins when the call is sent.
pub async fn with_timeout<T>(
    what: &'static str,
    call: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, Error> {
    let _turn = requests::turn().await;
    match tokio::time::timeout(LIMIT, call).await {
        Ok(answer) => answer.map_err(|error| translate(what, error)),
        Err(_) => Err(Error::Timeout { what, limit: LIMIT }),
    }
}

fn translate(what: &'static str, error: kube::Error) -> Error {
    match &error {
        kube::Error::Api(status)
            if (status.is_conflict() || status.is_already_exists()) && !is_denial(status) =>
        {
            Error::Conflict { what }
        }
        _ => Error::Kubernetes { what, is_creation: false, source: Box::new(error) },
    }
}

/// Whether an admission webhook or a `ValidatingAdmissionPolicy` has denied the call. A webhook may name any code, and
/// Kubernetes answers 400 if it names none, so only the words tell (`ToStatusErr` in `k8s.io/apiserver`).
fn is_denial(status: &Status) -> bool {
    ["denied the request", "denied request"].iter().any(|words| status.message.contains(words))
}

pub fn answer(error: &Error) -> Option<&Status> {
    let Error::Kubernetes { source, .. } = error else { return None };
    let kube::Error::Api(status) = source.as_ref() else { return None };
    Some(status)
}

pub fn is_not_found(error: &Error) -> bool {
    answer(error).is_some_and(|status| status.is_not_found() && !is_denial(status))
}

/// Whether the API server refuses this call for a lasting reason: a missing right, a policy or a validation rule.
pub fn is_refused(error: &Error) -> bool {
    let lasts = |code| (400..500).contains(&code) && !matches!(code, 404 | 408 | 409 | 429);
    answer(error).is_some_and(|status| lasts(status.code) || is_denial(status))
}

/// Whether the API server refuses the object itself: because of a quota, a policy or a validation rule.
pub fn is_unacceptable(error: &Error) -> bool {
    answer(error).is_some_and(|status| matches!(status.code, 403 | 422) || is_denial(status))
        && !is_namespace_ending(error)
}

/// Whether the code stands for a timeout, an overload or an internal error. A webhook may report those as a denial.
fn has_temporary_code(error: &Error) -> bool {
    answer(error).is_some_and(|status| matches!(status.code, 408 | 429 | 500..))
}

/// Whether a policy or a validation rule refuses this write until a person acts. An update that is merely invalid does not
/// count, because it may have lost a race.
pub fn is_ruled_out(error: &Error) -> bool {
    let Error::Kubernetes { is_creation, source, .. } = error else { return false };
    let kube::Error::Api(status) = source.as_ref() else { return false };
    is_unacceptable(error)
        && !has_temporary_code(error)
        && (is_denial(status) || *is_creation)
        && planner::refusal_needs_user(&status.message)
}

/// Whether the API server refuses a change of an immutable field, such as the UID: another object has the name now.
pub fn is_another(error: &Error) -> bool {
    answer(error).is_some_and(|status| status.code == 422 && !is_denial(status))
}

/// Whether the namespace is being deleted: nothing can be created there.
pub fn is_namespace_ending(error: &Error) -> bool {
    let details = answer(error).and_then(|status| status.details.as_ref());
    details.is_some_and(|it| it.causes.iter().any(|cause| cause.reason == "NamespaceTerminating"))
}

/// Kubernetes keeps whole seconds; a fraction would differ from what is read back.
pub fn seconds(at: Timestamp) -> Time {
    Time(Timestamp::from_second(at.as_second()).unwrap_or(at))
}

/// The message of Kubernetes, without the operator's own text.
pub fn message(error: &Error) -> String {
    match error {
        Error::Kubernetes { source, .. } => match source.as_ref() {
            kube::Error::Api(status) => status.message.clone(),
            other => other.to_string(),
        },
        other => other.to_string(),
    }
}

pub fn name_of(cluster: &impl ResourceExt) -> ClusterName {
    ClusterName { namespace: cluster.namespace().unwrap_or_default(), name: cluster.name_any() }
}
