//! What only code written against earlier releases needs. See docs/compatibility.md.

use crate::{client::MemberClient, error::Error, fingerprints::Fingerprints};

impl MemberClient {
    /// [`Self::fingerprints_before`] without an upper bound.
    #[deprecated(note = "use `fingerprints_before`")]
    pub async fn fingerprints(&self, from: &[u8], revision: i64) -> Result<Fingerprints, Error> {
        self.fingerprints_before(from, None, revision).await
    }
}
