//! The request and the answer of `GET /v1/selection/MOMENT`, which says which stored data a restore means.

pub(crate) mod answer;
pub(crate) mod request;
