//! Answers the rules' questions about members: their health, the quorum, and which member may be removed.

pub(crate) mod authentication;
pub(crate) mod clock;
pub(crate) mod cluster_view;
pub(crate) mod deadline;
pub(crate) mod descriptions;
pub(crate) mod health;
pub(crate) mod quorum_loss;
pub(crate) mod removal;
pub(crate) mod revisions;
pub(crate) mod unmanaged;
