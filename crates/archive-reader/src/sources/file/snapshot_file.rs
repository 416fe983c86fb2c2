//! Opens and checks a snapshot file, and streams its database.

use std::path::Path;
use std::sync::Arc;

use archive::formats::manifest::ImportedFile;
use archive::restoring::download::Origin;
use archive::{Error, Result};
use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream, stream::BoxStream};
use jiff::Timestamp;
use snapshot::{CheckedFile, Contents, Deltas, FileReader, Transaction};
use tokio::sync::mpsc::{Sender, channel};

use super::input::Input;
use super::limits::unread;
use super::options::FileOptions;
use super::packaging::{Others, unpack};
use crate::base::time::now;

/// A snapshot file that was checked.
#[derive(Clone, Debug)]
pub(super) struct SnapshotFile {
    input: Arc<Input>,
    options: FileOptions,
    transaction: Transaction,
    /// As the user has written it.
    pub(super) name: String,
    pub(super) modified: Timestamp,
    pub(super) found: CheckedFile,
    others: Others,
}

impl SnapshotFile {
    /// Blocks until the whole file is read.
    pub(super) fn open(path: &Path, options: FileOptions) -> Result<Self> {
        let is_input = path == Path::new("-");
        let name = if is_input { "standard input".to_owned() } else { path.display().to_string() };
        let refuse = |problem: String| Error::BadInput(format!("{name} {problem}"));
        let input = if is_input { Input::standard() } else { Input::open(path) }.map_err(refuse)?;
        if let Some(last) = Deltas::named(path).last {
            return Err(refuse(format!(
                "is a delta snapshot of etcdbrctl, up to revision {last}, which cannot be applied; pass a Full-… file"
            )));
        }
        let mut file = Self::check(input, &name, options).map_err(refuse)?;
        // Standard input may be redirected from a file.
        let path = if is_input { Path::new("/dev/stdin") } else { path };
        file.others.deltas = file.others.deltas.and(Deltas::beside(path));
        file.others.wal.add_beside(path);
        Ok(file)
    }

    /// An error is a phrase that follows the name.
    pub(super) fn check(input: Input, name: &str, options: FileOptions) -> Result<Self, String> {
        let mut has_previous = false;
        let mut transaction = Transaction::Newest;
        let (found, others) = match check(&input, &options, transaction, &mut has_previous) {
            Err(problem) if has_previous => {
                transaction = Transaction::Previous;
                let Ok(previous) = check(&input, &options, transaction, &mut has_previous) else {
                    return Err(problem);
                };
                if !options.allows_previous {
                    return Err(format!(
                        "{problem}. To use its previous transaction, which ends at revision {}, pass --allow-inexact",
                        previous.0.checked.contents.revision
                    ));
                }
                previous
            }
            newest => newest?,
        };
        let modified = input.modified().ok().and_then(|time| Timestamp::try_from(time).ok());
        let modified = modified.filter(|time| time.as_second() > 0).unwrap_or(now()).min(now());
        let (input, name) = (Arc::new(input), name.to_owned());
        Ok(Self { input, options, transaction, name, modified, found, others })
    }

    pub(super) fn description(&self) -> ImportedFile {
        let name = Path::new(&self.name).file_name().unwrap_or_default();
        let members = || self.found.checked.contents.members.iter().map(|member| member.id);
        let mut file = ImportedFile::new(&name.to_string_lossy(), self.found.has_digest);
        file.entry.clone_from(&self.others.entry);
        file.has_corrupt_alarm = self.found.alarms.iter().any(|it| it.doubts_any_of(members()));
        file
    }

    /// Why the data may not be the latest that came with the file.
    pub(super) fn inexact(&self) -> Option<String> {
        let (name, others) = (&self.name, &self.others);
        let Contents { revision, raft_applied_index, .. } = self.found.checked.contents;
        let is_torn = self.transaction == Transaction::Previous;
        let lost = self.found.lost_meta.map(|page| format!("meta page {page} is lost"));
        let damage = lost.or_else(|| is_torn.then(|| "its last transaction cannot be read".into()));
        let missing = format!("changes after revision {revision} may be missing");
        let problems = [
            damage.map(|it| format!("{name} is damaged: {it}, so {missing}")),
            others.broken.as_ref().map(|it| format!("{missing}, because {name} {it}")),
            // Only a member's own file, which has no digest, belongs to a WAL.
            others.wal.problem(raft_applied_index).filter(|_| !self.found.has_digest),
            others.deltas.problem(revision),
        ];
        problems.into_iter().flatten().reduce(|all, next| format!("{all}; {next}"))
    }

    /// What came with the database and is left out.
    pub(super) fn warnings(&self) -> Vec<String> {
        let unreadable = self.others.unreadable.iter();
        unreadable.map(|it| format!("a file was skipped: {} {it}", self.name)).collect()
    }

    /// Fails if the receiver is gone.
    fn send(&self, blocks: &Sender<Result<Bytes>>) -> Result<(), String> {
        let send = |block: Bytes| blocks.blocking_send(Ok(block)).map_err(|it| it.to_string());
        unpack(&self.input, &self.options.keys, &mut |content, _| {
            let reader = FileReader::recover(&mut *content, self.transaction);
            let mut reader = reader.map_err(|error| explain(&error))?;
            while let Some(block) = reader.next_block().map_err(|error| explain(&error))? {
                send(block.into())?;
            }
            reader.skip_rest().map_err(|error| explain(&error))
        })?;
        send(Bytes::copy_from_slice(&self.found.digest))
    }
}

/// The digest is the one from the check, so the receiver notices a file that has changed since.
#[async_trait]
impl Origin for SnapshotFile {
    async fn read(&self, from: u64) -> Result<BoxStream<'static, Result<Bytes>>> {
        if from > 0 {
            return Err(Error::BadInput(format!("{} has changed while it was read", self.name)));
        }
        let (file, (send, mut blocks)) = (self.clone(), channel(2));
        tokio::task::spawn_blocking(move || {
            if let Err(problem) = file.send(&send) {
                drop(send.blocking_send(Err(Error::BadInput(format!("{} {problem}", file.name)))));
            }
        });
        Ok(stream::poll_fn(move |context| blocks.poll_recv(context)).boxed())
    }

    fn is_raw(&self) -> bool {
        true
    }
}

/// One pass over the file. Sets `has_previous` if the database is damaged and has an earlier transaction.
fn check(
    input: &Input,
    options: &FileOptions,
    transaction: Transaction,
    has_previous: &mut bool,
) -> Result<(CheckedFile, Others), String> {
    let mut found = None;
    let others = unpack(input, &options.keys, &mut |content, limits| {
        let reader = FileReader::recover(content, transaction).map_err(|error| explain(&error))?;
        limits.allow(reader.size())?;
        let has_two = reader.has_previous();
        let checked = reader.check().inspect_err(|_| *has_previous = has_two);
        found = Some(checked.map_err(|error| explain(&error))?);
        Ok(())
    })?;
    Ok((found.ok_or("holds no database")?, others))
}

fn explain(error: &snapshot::Error) -> String {
    use snapshot::Error;
    match error {
        Error::Read { source, .. } => unread(source),
        Error::Size { expected, found } if found < expected => {
            format!(
                "is truncated: the snapshot ends after {found} of {expected} bytes; copy it again"
            )
        }
        // A long tail is not read to its end, so `found` may not be the file's size.
        Error::Size { expected, .. } => format!(
            "is damaged: other data follows the snapshot's {expected} bytes; copy it again, or use another snapshot"
        ),
        Error::TooShort { size } => {
            format!("is truncated: the snapshot ends after {size} bytes; copy it again")
        }
        error => format!("is damaged: {error}; copy it again, or use another snapshot"),
    }
}
