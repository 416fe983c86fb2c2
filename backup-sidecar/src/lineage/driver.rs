//! Fetches the evidence that a rule asks for, until it has a verdict.

use async_trait::async_trait;

use super::rules::{Evidence, Finding, Rule};

/// Runs the checks of one rule. It keeps any details that a later check or the caller needs.
#[async_trait]
pub(crate) trait Source {
    type Check;
    type Error;

    async fn fetch(&mut self, check: Self::Check) -> Result<Finding, Self::Error>;
}

/// Runs each check at most once. The first error ends the decision.
pub(crate) async fn decide<R: Rule, S: Source<Check = R::Check>>(
    rule: R,
    source: &mut S,
) -> Result<R::Verdict, S::Error> {
    let mut evidence = Evidence::default();
    loop {
        match rule.judge(&evidence) {
            Ok(verdict) => return Ok(verdict),
            Err(check) => evidence.add(check, source.fetch(check).await?),
        }
    }
}
