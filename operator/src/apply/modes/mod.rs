//! Changes of `spec.storage` and `spec.TLS` in a running cluster. The planner's rollout changes the members; this
//! module tells it their modes, and keeps the record on which admission relies.

pub mod obstacles;
pub mod record;
pub mod wanted;

#[cfg(test)]
mod tests;
