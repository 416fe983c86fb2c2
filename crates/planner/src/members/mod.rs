//! Answers the rules' questions about members: their health, the quorum, and which member may be removed.

pub(crate) mod authentication;
pub(crate) mod cluster_view;
pub(crate) mod descriptions;
pub(crate) mod health;
pub(crate) mod quorum_loss;
mod removal;
pub(crate) mod revisions;
pub(crate) mod unmanaged;
