//! Keeps the sizes of the backup that was measured last, so that a click on a bar does not download it again.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Context;
use archive_reader::{Reader, Target};
use kube_objects::Names;

use super::query::find_backup;
use crate::reading::moment::blocking;
use crate::reading::usage::{Measured, Question, Report};

pub(super) struct Measuring {
    names: Vec<Names>,
    last: tokio::sync::Mutex<Option<(String, Arc<Mutex<Measured>>)>>,
}

impl Measuring {
    pub fn new(names: Vec<Names>) -> Self {
        Self { names, last: tokio::sync::Mutex::default() }
    }

    pub async fn report(
        &self,
        reader: &Reader,
        backup: String,
        question: Question,
        scratch: &Path,
    ) -> anyhow::Result<Report> {
        let mut last = self.last.lock().await;
        let measured = if let Some((_, measured)) = last.take().filter(|(id, _)| *id == backup) {
            measured
        } else {
            Arc::new(Mutex::new(Box::pin(self.measure(reader, &backup, scratch)).await?))
        };
        *last = Some((backup, measured.clone()));
        // The work goes on if the browser drops the request, so it has its own lock.
        blocking(move || measured.lock().unwrap_or_else(PoisonError::into_inner).report(&question))
            .await
    }

    async fn measure(
        &self,
        reader: &Reader,
        name: &str,
        scratch: &Path,
    ) -> anyhow::Result<Measured> {
        let backup = find_backup(&reader.catalog().await?, name)?;
        let plan =
            reader.plan_in(Some(&backup.archive), Target::new(Some(backup.id), None)).await?;
        let folder = tempfile::tempdir_in(scratch).context("cannot create a temporary folder")?;
        Measured::new(reader, plan, self.names.clone(), folder.path(), &|_, _| {}).await
    }
}
