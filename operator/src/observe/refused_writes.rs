//! Since when writes to the objects of a cluster fail.

use api::names::reason::{Need, Reason};
use api::resources::status::Problem;
use jiff::{SignedDuration, Timestamp};

use crate::error::Error;
use crate::k8s::{is_namespace_ending, is_refused, is_ruled_out};

/// A failure that may pass by itself, such as a webhook that restarts, is reported after this time.
const REPORTED_AFTER: SignedDuration = SignedDuration::from_secs(20);

/// When the first of the failures in a row happened.
#[derive(Default)]
pub struct RefusedWrites(Option<Timestamp>);

impl RefusedWrites {
    /// Notes how the writes of a reconcile ended, and returns the problem if Kubernetes keeps refusing them.
    /// A rule's refusal needs the user, unless a restore in place may still go back by itself (`may_go_back`).
    pub fn note(
        &mut self,
        error: Option<&Error>,
        may_go_back: bool,
        now: Timestamp,
    ) -> Option<Problem> {
        let reason = match error {
            Some(Error::Clash { .. }) => Reason::NameClash,
            Some(Error::Pki(_)) => Reason::CertificateFailed,
            Some(error @ (Error::Kubernetes { .. } | Error::Timeout { .. }))
                if !is_namespace_ending(error) =>
            {
                Reason::KubernetesRefused
            }
            _ => {
                self.0 = None;
                return None;
            }
        };
        let has_lasted = now.duration_since(*self.0.get_or_insert(now)) >= REPORTED_AFTER;
        let error = error.filter(|error| has_lasted || is_refused(error))?;
        let problem = Problem::new(reason, error.message());
        Some(if is_ruled_out(error) && !may_go_back {
            problem.needing(Need::User)
        } else {
            problem
        })
    }
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    fn answer(code: u16) -> Error {
        let status = Status::failure("no", "Reason").with_code(code);
        Error::Kubernetes {
            what: "applying an object",
            is_creation: false,
            source: Box::new(kube::Error::Api(status.boxed())),
        }
    }

    #[test]
    fn only_a_policy_or_an_invalid_new_object_needs_the_user() {
        let (create, apply) = ("creating a claim", "applying an object");
        for (what, code, words, expected) in [
            (create, 403, "maximum storage usage per PersistentVolumeClaim is 1Gi", true),
            (create, 422, "spec.accessModes: Unsupported value", true),
            (apply, 400, "admission webhook \"labels\" denied the request", true),
            (create, 408, "admission webhook \"labels\" denied the request", false),
            (create, 429, "admission webhook \"labels\" denied the request", false),
            (create, 500, "admission webhook \"labels\" denied the request", false),
            (create, 403, "exceeded quota: all", false),
            (create, 403, "serviceaccount \"default\" not found", false),
            (create, 403, "User \"operator\" cannot create resource", false),
            (create, 500, "failed calling webhook", false),
            (apply, 422, "metadata.uid: field is immutable", false),
        ] {
            let status = Status::failure(words, "Reason").with_code(code).boxed();
            let error = Error::Kubernetes {
                what,
                is_creation: what == create,
                source: Box::new(kube::Error::Api(status)),
            };
            assert_eq!(crate::k8s::is_ruled_out(&error), expected, "{words}");
        }
    }

    #[test]
    fn a_refusal_is_reported_at_once_and_a_failure_when_it_lasts() {
        let (mut writes, start) = (RefusedWrites::default(), Timestamp::UNIX_EPOCH);
        let later = start + REPORTED_AFTER;
        assert_eq!(
            writes.note(Some(&answer(422)), false, start).unwrap().reason,
            Reason::KubernetesRefused
        );
        assert_eq!(writes.note(None, false, start), None);
        assert_eq!(writes.note(Some(&answer(500)), false, start), None);
        assert!(writes.note(Some(&answer(500)), false, later).is_some());
        assert_eq!(writes.note(Some(&Error::Conflict { what: "a write" }), false, later), None);
        assert_eq!(writes.note(Some(&answer(500)), false, later), None, "the time starts again");
    }
}
