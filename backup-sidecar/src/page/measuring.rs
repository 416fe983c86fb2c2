//! Keeps the sizes of the backup that was measured last, so that a click on a bar does not download it again.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Context;
use archive::layout::BackupId;
use archive_reader::{Reader, Target};
use kube_objects::Names;

use crate::reading::moment::blocking;
use crate::reading::usage::{Measured, Question, Report};

pub(super) struct Measuring {
    names: Vec<Names>,
    last: tokio::sync::Mutex<Option<(BackupId, Arc<Mutex<Measured>>)>>,
}

impl Measuring {
    pub fn new(names: Vec<Names>) -> Self {
        Self { names, last: tokio::sync::Mutex::default() }
    }

    pub async fn report(
        &self,
        reader: &Reader,
        backup: BackupId,
        question: Question,
        scratch: &Path,
    ) -> anyhow::Result<Report> {
        let mut last = self.last.lock().await;
        let measured = if let Some((_, measured)) = last.take().filter(|(id, _)| *id == backup) {
            measured
        } else {
            Arc::new(Mutex::new(Box::pin(self.measure(reader, backup, scratch)).await?))
        };
        *last = Some((backup, measured.clone()));
        // The work goes on if the browser drops the request, so it has its own lock.
        blocking(move || measured.lock().unwrap_or_else(PoisonError::into_inner).report(&question))
            .await
    }

    async fn measure(
        &self,
        reader: &Reader,
        backup: BackupId,
        scratch: &Path,
    ) -> anyhow::Result<Measured> {
        let plan = reader.plan(Target::new(Some(backup), None)).await?;
        let folder = tempfile::tempdir_in(scratch).context("cannot create a temporary folder")?;
        Measured::new(reader, plan, self.names.clone(), folder.path(), &|_, _| {}).await
    }
}
