//! A running cluster gets volumes, another storage class and TLS.

mod checks;
mod disturbing;
mod interrupted;
mod journey;
mod obstacles;
mod one_member;
mod user_certificates;

use serde_json::{Value, json};

/// A `spec.TLS` with the operator's certificates.
fn auto_tls(plain_clients: &str) -> Value {
    json!({"auto": {}, "plainClients": plain_clients})
}
