//! Rules for a cluster whose quorum answers. `serving` tries them in order.

mod maintenance;
pub(crate) mod outlook;
mod replace;
pub(crate) mod return_on_volume;
pub(crate) mod rollout;
mod scale_down;
mod scale_up;
pub(crate) mod serving;
pub(crate) mod shutdown;
mod spread;
mod succession;
