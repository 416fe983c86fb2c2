//! The result of a step.

use planner::PodRefusal;

use crate::error::Error;

/// The result of a reconcile's step; none if there was no step.
pub type StepAttempt = Result<Option<StepOutcome>, Error>;

/// The result of a step that did not fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// The step is done, by this reconcile or an earlier one.
    Done,
    /// etcd refuses the step for now or is not ready for it, with this message.
    NotYet(String),
    /// Kubernetes refuses a pod with the spec's template, or its PVC. The member keeps its pod.
    Refused(PodRefusal),
}
