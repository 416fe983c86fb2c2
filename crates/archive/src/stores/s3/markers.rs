//! Lists and removes the delete markers of a bucket with versioning.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};

use super::{bucket::S3, call::Call};
use crate::{
    base::key::Key,
    error::{Error, Result},
    stores::{interface::Hidden, paging::Tokens},
};

/// Bounds the memory for one key. Each plain deletion adds a marker, so a key has only a few.
const MAX_MARKERS: usize = 1000;

/// What the listing shows of one key.
#[derive(Default)]
struct History {
    markers: Vec<String>,
    is_deleted: bool,
    has_version: bool,
}

/// Where the listing continues.
struct Cursor {
    key: Option<String>,
    version: Option<String>,
    /// The last key of the previous page, whose versions may continue on the next one. Its markers must also stay
    /// until then, because the request for the next page names one of them.
    unfinished: Option<(String, History)>,
    tokens: Tokens<(String, Option<String>)>,
}

impl S3 {
    pub(super) fn list_hidden(
        &self,
        folder: &Key,
        after: Option<&Key>,
    ) -> BoxStream<'static, Result<Hidden>> {
        let first = Cursor {
            key: after.map(|key| self.path(key)),
            version: None,
            unfinished: None,
            tokens: Tokens::new(Call::LIST_VERSIONS.on(folder.as_str())),
        };
        let (this, folder) = (self.clone(), folder.clone());
        let pages = stream::try_unfold(Some(first), move |cursor| {
            let (this, folder) = (this.clone(), folder.clone());
            async move {
                let Some(cursor) = cursor else { return Ok(None) };
                let (hidden, next) = this.hidden_page(&folder, cursor).await?;
                Ok(Some((stream::iter(hidden.into_iter().map(Ok)), next)))
            }
        });
        pages.try_flatten().boxed()
    }

    async fn hidden_page(
        &self,
        folder: &Key,
        cursor: Cursor,
    ) -> Result<(Vec<Hidden>, Option<Cursor>)> {
        let list = self.client()?.list_object_versions().bucket(&*self.bucket);
        let list = list.prefix(format!("{}/", self.path(folder)));
        let list = list.set_key_marker(cursor.key).set_version_id_marker(cursor.version);
        let page = self.call(Call::LIST_VERSIONS, folder, || list.clone().send()).await?;
        let mut all: BTreeMap<String, History> = cursor.unfinished.into_iter().collect();
        for path in page.versions().iter().filter_map(|version| version.key()) {
            all.entry(path.to_owned()).or_default().has_version = true;
        }
        for marker in page.delete_markers() {
            let Some((path, version)) = marker.key().zip(marker.version_id()) else { continue };
            let history = all.entry(path.to_owned()).or_default();
            history.is_deleted |= marker.is_latest() == Some(true);
            if history.markers.len() < MAX_MARKERS {
                history.markers.push(version.to_owned());
            }
        }
        let is_truncated = page.is_truncated() == Some(true);
        let [key, version] = [page.next_key_marker, page.next_version_id_marker]
            .map(|marker| marker.filter(|marker| !marker.is_empty()));
        let mut tokens = cursor.tokens;
        let next = tokens.next_page(is_truncated, key.map(|key| (key, version)))?;
        let next = next.map(|(key, version)| Cursor {
            key: Some(key),
            version,
            unfinished: all.pop_last(),
            tokens,
        });
        let hidden = all.into_iter().filter(|(_, it)| it.is_deleted && it.has_version);
        let hidden = hidden.filter_map(|(path, it)| {
            Some(Hidden { key: self.key_of(&path)?, markers: it.markers })
        });
        Ok((hidden.collect(), next))
    }

    pub(super) async fn remove_markers(&self, Hidden { key, markers }: &Hidden) -> Result<()> {
        for marker in markers {
            let delete = self.client()?.delete_object().bucket(&*self.bucket).key(self.path(key));
            let delete = delete.version_id(marker);
            match self.call(Call::UNDELETE, key, || delete.clone().send()).await {
                Ok(_) | Err(Error::NotFound(_)) => {}
                Err(error) => return Err(error),
            }
        }
        self.head_object(key).await.map(drop)
    }
}
