//! Detects a listing whose pages are cut off or never end. A partial listing could hide the newest backup.

use std::collections::BTreeSet;

use object_store::client::{HttpError, HttpErrorKind, HttpRequest, HttpResponse};

use crate::error::{Error, Result};

const NO_TOKEN: &str = "the store returned a truncated listing without a token for the next page; \
     check the store and any proxy in front of it";
const REPEATED: &str = "the listing never ends, because the store repeats a page; check the store and any proxy in front of it";

/// The continuation tokens of one listing so far.
pub(super) struct Tokens<T> {
    /// The call and its folder.
    what: String,
    used: BTreeSet<T>,
}

impl<T: Clone + Ord> Tokens<T> {
    pub(super) fn new(what: String) -> Self {
        Self { what, used: BTreeSet::new() }
    }

    /// The token for the next page, or `None` after the last page.
    pub(super) fn next_page(&mut self, is_truncated: bool, token: Option<T>) -> Result<Option<T>> {
        match token {
            _ if !is_truncated => Ok(None),
            Some(token) if self.used.insert(token.clone()) => Ok(Some(token)),
            Some(_) => Err(failure(&self.what, REPEATED)),
            None => Err(failure(&self.what, NO_TOKEN)),
        }
    }
}

/// Detects repeated pages by their objects, because `object_store` hides the tokens. Brent's algorithm needs to remember
/// only one path.
pub(super) struct Repeats {
    what: String,
    count: u64,
    /// The last path whose position was a power of two.
    remembered: Option<String>,
}

impl Repeats {
    pub(super) fn new(what: String) -> Self {
        Self { what, count: 0, remembered: None }
    }

    pub(super) fn check(&mut self, path: &str) -> Result<()> {
        if self.remembered.as_deref() == Some(path) {
            return Err(failure(&self.what, REPEATED));
        }
        self.count += 1;
        if self.count.is_power_of_two() {
            self.remembered = Some(path.to_owned());
        }
        Ok(())
    }
}

/// Refuses a truncated page of Google's that has no token, which `object_store` would take for the last one. Azure has no
/// such flag, so a missing token always ends its listings.
pub(super) async fn check_response(
    request: &HttpRequest,
    response: HttpResponse,
) -> std::result::Result<HttpResponse, HttpError> {
    let mut parameters = request.uri().query().unwrap_or_default().split('&');
    if !parameters.any(|parameter| parameter == "list-type=2") {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let body = body.bytes().await?;
    if lacks_token(&String::from_utf8_lossy(&body)) {
        return Err(HttpError::new_boxed(HttpErrorKind::Decode, NO_TOKEN.into()));
    }
    Ok(HttpResponse::from_parts(head, body.into()))
}

/// The name of an object cannot look like a tag, because XML escapes it.
fn lacks_token(page: &str) -> bool {
    let text_after = |tag: &str| Some(page.split_once(tag)?.1.split('<').next()?.trim());
    text_after("<IsTruncated>") == Some("true")
        && text_after("<NextContinuationToken>").is_none_or(str::is_empty)
}

fn failure(what: &str, detail: &str) -> Error {
    Error::Other { what: what.to_owned(), detail: detail.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cycle_of_any_length_is_detected_wherever_it_begins() {
        for (before, length) in (0..40).flat_map(|before| (1..40).map(move |it| (before, it))) {
            let mut repeats = Repeats::new("listing".to_owned());
            let numbers = (0..before).chain((before..before + length).cycle()).take(200);
            let refused =
                numbers.map(|it: usize| it.to_string()).position(|it| repeats.check(&it).is_err());
            assert!(refused >= Some(before + length), "{before}, {length}: {refused:?}");
        }
    }
}
