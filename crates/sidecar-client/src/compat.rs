//! What only programs written against earlier releases need. See docs/compatibility.md.

use api::corruption::NamedMember;
use serde::de::DeserializeOwned;

use crate::connection::SidecarClient;
use crate::error::SidecarError;

impl SidecarClient {
    /// Like [`Self::live`], from one of [`Self::live_members`].
    pub async fn live_of<T: DeserializeOwned>(
        &self,
        from: &[u8],
        revision: u64,
        member: &NamedMember,
    ) -> Result<T, SidecarError> {
        self.live_of_before(from, None, revision, member).await
    }
}
