//! Checks whether the Kubernetes API still answers, for `/readyz`. A hanging watch does not show that.

use std::time::Duration;

use kube::Client;

use crate::k8s::with_timeout;
use crate::process::http::Readiness;

/// Time between two requests. Every replica sends them, also while it does not lead.
const PAUSE: Duration = Duration::from_mins(1);

/// Sends requests for ever, and records whether the API server answers.
pub async fn check(client: &Client, ready: &Readiness) -> ! {
    loop {
        let answer = with_timeout("asking for its version", client.apiserver_version()).await;
        ready.set_api_server_answers(answer.is_ok());
        tokio::time::sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::json;
    use tokio::time::timeout;
    use tower_test::mock;

    use super::*;

    fn version() -> Response<Body> {
        let body = json!({"major": "1", "minor": "36", "gitVersion": "v1.36.3", "gitCommit": "",
            "gitTreeState": "", "buildDate": "", "goVersion": "", "compiler": "", "platform": ""});
        Response::new(Body::from(body.to_string().into_bytes()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_is_not_ready_while_the_api_server_is_unreachable() {
        let (service, mut server) = mock::pair::<Request<Body>, Response<Body>>();
        let (client, ready) = (Client::new(service, "default"), Readiness::default());
        ready.set(true);
        let (checking, answering) = (check(&client, &ready), async {
            let mut seen = Vec::new();
            for answers in [true, false, true] {
                let (_, send) = server.next_request().await.unwrap();
                if answers {
                    send.send_response(version());
                    tokio::time::sleep(PAUSE / 2).await;
                } else {
                    // The next request is sent only after this one has timed out.
                    timeout(Duration::from_secs(19), server.next_request()).await.unwrap_err();
                    drop(send);
                }
                seen.push(ready.get());
            }
            seen
        });
        let seen = tokio::select! { seen = answering => seen, never = checking => match never {} };
        assert_eq!(seen, [true, false, true]);
    }
}
