//! Reads the change log from a backup sidecar.

use archive::{
    Error,
    log::{Listed, PieceName, Run, RunId, RunInfo, Step},
    timeline::Source,
};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use hyper::Method;
use serde::Deserialize;
use url::Url;

use super::{Sidecar, other, pieces, read_body};

/// The log of the cluster with this UID, or of the sidecar's own.
#[derive(Debug)]
pub(crate) struct SidecarLog {
    pub sidecar: Sidecar,
    pub uid: Option<String>,
}

#[derive(Deserialize)]
struct Runs {
    runs: Vec<StoredRun>,
}

#[derive(Deserialize)]
struct StoredRun {
    run: RunId,
    #[serde(default)]
    info: Option<RunInfo>,
    pieces: Vec<StoredPiece>,
}

#[derive(Deserialize)]
struct StoredPiece {
    name: String,
    size: u64,
}

impl SidecarLog {
    fn url(&self, path: &str) -> Url {
        let mut url = self.sidecar.url(path);
        if let Some(uid) = &self.uid {
            url.query_pairs_mut().append_pair("uid", uid);
        }
        url
    }
}

#[async_trait]
impl Source for SidecarLog {
    async fn runs(&self) -> Result<Vec<Run>, Error> {
        let url = self.url("/v1/log");
        let answer = match self.sidecar.request(Method::GET, &url, None).await {
            // An earlier version of the sidecar has no such endpoint.
            Err(Error::NotFound(_)) => return Ok(Vec::new()),
            answer => answer?,
        };
        let bytes = read_body(&url, answer).await?;
        let unread = |error| other(&url, format!("the change log cannot be read: {error}"));
        let Runs { runs } = serde_json::from_slice(&bytes).map_err(unread)?;
        runs.into_iter().map(run).collect()
    }

    async fn piece(&self, step: &Step) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let url = self.url(&format!("/v1/log/{}/{}", step.run, step.piece));
        let answer = self.sidecar.request(Method::GET, &url, None).await?;
        Ok(pieces(url, answer.into_body()))
    }
}

fn run(StoredRun { run, info, pieces }: StoredRun) -> Result<Run, Error> {
    let piece = |StoredPiece { name, size }: StoredPiece| {
        let name: PieceName = name.parse()?;
        Ok(Listed { name, size, modified: name.time })
    };
    let pieces = pieces.into_iter().map(piece).collect::<Result<_, Error>>()?;
    Ok(Run { id: run, info, pieces })
}
