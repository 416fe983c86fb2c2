//! From the facts of a reconcile to the rendered status.

mod clock;
mod conditions;
mod pairs;
pub(crate) mod reconciled;
