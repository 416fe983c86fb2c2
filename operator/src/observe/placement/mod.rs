//! Which members share a node, and where they could move.

pub mod crowds;
pub mod move_turns;
pub mod shared_nodes;
pub mod volume_nodes;
