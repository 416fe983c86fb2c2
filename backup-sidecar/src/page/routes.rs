//! Checks each request, and passes it to the page's files or to its questions.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Redirect, Response};

use super::access::{Token, is_loopback};
use super::{answers::Answers, assets, query::Query};
use crate::error::Usage;

/// Trusted Types make the browser refuse every way in which a script could turn text into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'; trusted-types 'none'";

/// The address has the token, and answers may have Secrets, so neither is passed on or stored.
const HEADERS: [(HeaderName, &str); 4] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::CACHE_CONTROL, "no-store"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

struct Site {
    token: Token,
    answers: Arc<Answers>,
}

pub(super) fn new(token: Token, answers: Arc<Answers>) -> Router {
    Router::new().fallback(handle).with_state(Arc::new(Site { token, answers }))
}

async fn handle(
    State(site): State<Arc<Site>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let mut response = site.respond(&method, &uri, &headers).await;
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

impl Site {
    async fn respond(&self, method: &Method, uri: &Uri, headers: &HeaderMap) -> Response {
        if !headers.get(header::HOST).and_then(|it| it.to_str().ok()).is_some_and(is_loopback) {
            return refuse(StatusCode::FORBIDDEN, "open this page as 127.0.0.1 or localhost");
        }
        let mut segments = uri.path().trim_start_matches('/').splitn(2, '/');
        if !segments.next().is_some_and(|token| self.token.matches(token)) {
            let advice = "missing or wrong token; open the whole address that `ui` has printed";
            return refuse(StatusCode::FORBIDDEN, advice);
        }
        if !matches!(*method, Method::GET | Method::HEAD) {
            let refusal = refuse(StatusCode::METHOD_NOT_ALLOWED, "this page is read-only");
            return ([(header::ALLOW, "GET, HEAD")], refusal).into_response();
        }
        // The page's links are relative to its folder.
        let Some(path) = segments.next() else {
            return Redirect::temporary(&format!("/{}/", self.token)).into_response();
        };
        if let Some((kind, content)) = assets::find(path) {
            return ([(header::CONTENT_TYPE, kind)], content).into_response();
        }
        let (answers, query) = (&self.answers, Query::of(uri.query()));
        let answer = match path {
            "api/overview" => Box::pin(answers.overview()).await,
            "api/activity" => answers.activity(&query),
            "api/keys" => Box::pin(answers.keys(&query)).await,
            "api/burst" => Box::pin(answers.burst(&query)).await,
            "api/versions" => Box::pin(answers.versions(&query)).await,
            "api/value" => Box::pin(answers.value(&query)).await,
            "api/usage" => Box::pin(answers.usage(&query)).await,
            "api/commands" => Box::pin(answers.commands(&query)).await,
            _ => return refuse(StatusCode::NOT_FOUND, "there is no such page"),
        };
        match answer {
            Ok(json) => {
                ([(header::CONTENT_TYPE, "application/json")], json.to_string()).into_response()
            }
            Err(error) if error.is::<Usage>() => {
                refuse(StatusCode::BAD_REQUEST, &error.to_string())
            }
            Err(error) => refuse(StatusCode::INTERNAL_SERVER_ERROR, &format!("{error:#}")),
        }
    }
}

/// As plain text.
fn refuse(status: StatusCode, sentence: &str) -> Response {
    (status, format!("{sentence}\n")).into_response()
}
