//! Restores a backup into a new etcd data directory.
//!
//! ```text
//!  check the data dir ── has the marker and the data of this restore ──> warn, done
//!          │ free              (anything else: refused)
//!  find etcd and the backup ─> are the versions compatible? ─> is there space?
//!          │
//!  download and check ────────────> <data dir>.restoring/snapshot.db
//!          │
//!  append the change log, or rebuild the database for an earlier revision
//!          │
//!  new members, WAL, snap file ───> <data dir>.restoring/data
//!          │
//!  remove outdated alarms ─> marker, fsync ─> rename to <data dir> ─> remove <data dir>.restoring
//! ```
//!
//! The downloaded file becomes etcd's own. For an unknown version of etcd, and with `--etcdutl`, etcdutl copies it into
//! the data directory instead.
//!
//! The data directory appears only when it is complete, because of the rename. After a failure the working folder is
//! removed; after a kill the next run removes it and starts over. If a large backup is damaged, a note about the damage
//! stays beside the data directory ([`refused`]).

pub(crate) mod args;
mod compatibility;
pub(crate) mod config;
mod earlier;
mod namesakes;
mod other_members;
mod refused;
mod report;
pub(crate) mod source;
mod variables;
mod waits;
mod warnings;

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use archive::{formats::layout::Raised, restoring::users::OtherUsers};
use archive_reader::{
    DatabaseFile, Destination, EarlierRestores, Jump, Leased, Reader, RestorePlan,
};
use tokio::task::spawn_blocking;

pub(crate) use report::{Outcome, Report};
pub(crate) use waits::Waits;

use self::{args::RunArgs, config::Config};
use crate::data_dir::marker::{self, State};
use crate::data_dir::{
    self, Raise, Writer, member::Member, method::Method, raft_index, workspace::Workspace,
};
use crate::{
    output::{self, print},
    problem::RestoreError,
    progress::Progress,
    stall_timeout,
    stop_signals::StopSignals,
};

pub(crate) async fn run(args: RunArgs) -> Outcome {
    let (start, mut report) = (Instant::now(), Report::default());
    let result = match Config::try_from(args) {
        Ok(config) => Box::pin(restore(&config, &mut report)).await,
        Err(problem) => Err(problem),
    };
    report.finish(result, start.elapsed())
}

pub(crate) async fn restore(config: &Config, report: &mut Report) -> Result<(), RestoreError> {
    let mut signals = StopSignals::new()?;
    if let State::Restored(marker) = marker::check(&config.data_dir, &config.restore_id)? {
        let since = tokio::select! {
            biased;
            problem = signals.next() => return Err(problem),
            checked = Box::pin(earlier::check(config, &marker)) => checked?,
        };
        Workspace::remove_leftover(&config.data_dir)?;
        refused::forget(&config.data_dir);
        report.was_restored_before(marker.report, marker.remarks);
        report.alarm_remarks = marker.alarm_remarks;
        report.warning_codes = marker.warning_codes;
        report.add_remarks(since);
        return Ok(());
    }
    let (member, writer, reader, mut plan) = tokio::select! {
        biased;
        problem = signals.next() => return Err(problem),
        prepared = Box::pin(prepare(config, report)) => prepared?,
    };
    Box::pin(write(config, &member, &writer, &reader, &mut plan, report, &mut signals)).await
}

/// Turns the plan into the data directory.
async fn write(
    config: &Config,
    member: &Member,
    writer: &Writer,
    reader: &Reader,
    plan: &mut RestorePlan,
    report: &mut Report,
    signals: &mut StopSignals,
) -> Result<(), RestoreError> {
    let workspace = Workspace::create(&config.data_dir)?;
    fault::point("workspace");
    let database = tokio::select! {
        biased;
        problem = signals.next() => Err(problem),
        written = Box::pin(database(config, &workspace, member, writer, reader, plan, report)) => written,
    };
    let made = async {
        let (size, start) = (database?.size, Instant::now());
        let raise =
            report.known().bumped_revision.map(|to| Raise::new(&workspace, to)).transpose()?;
        writer.create(&workspace, size, raise, signals).await?;
        if !writer.is_direct() {
            report.waits.etcdutl = start.elapsed();
        }
        let (database, quota) = (workspace.database(), config.quota);
        let alarms = data_dir::alarms::remove_outdated(&database, quota, &plan.manifest)?;
        report.add_alarm_remarks(alarms.remarks);
        let data = workspace.data();
        marker::mark(
            &data,
            &config.restore_id,
            report.known(),
            report.remarks(),
            &report.alarm_remarks,
            report.warning_codes.clone(),
        )?;
        report.add_remarks(data_dir::owner::keep(&data, &config.data_dir).into_iter().collect());
        let start = Instant::now();
        data_dir::publish(&workspace, &config.data_dir)?;
        report.waits.disk += start.elapsed();
        other_members::announce(config, plan, member, raise, alarms.any_removed);
        Ok(())
    };
    let made = Box::pin(made).await;
    // Remove the folder after a failure too, to free a full disk. If the disk hangs or a second signal arrives, the
    // next run removes the folder.
    let removed = tokio::select! {
        removed = stall_timeout::limit().wait(spawn_blocking(move || workspace.remove())) => removed.map_err(RestoreError::from),
        problem = signals.next() => Err(problem),
    };
    let removed = removed.and_then(|it| it.map_err(|error| RestoreError::Other(error.into()))?);
    match &made {
        Ok(()) => refused::forget(&config.data_dir),
        Err(problem) => refused::note(&config.data_dir, reader, plan, problem).await,
    }
    if let (Err(_), Err(left)) = (&made, &removed) {
        eprintln!("the next run will remove the working folder: {left}");
    }
    made.and(removed)
}

/// Finds the backup and the version of etcd, and checks them. Changes nothing on this machine.
async fn prepare(
    config: &Config,
    report: &mut Report,
) -> Result<(Member, Writer, Reader, RestorePlan), RestoreError> {
    let start = Instant::now();
    let selecting = async { Ok((Box::pin(source::select(config)).await?, start.elapsed())) };
    // Concurrently, because each can take a tenth of a second.
    let (method, ((reader, mut plan), took)) = tokio::try_join!(
        Method::find(config.etcd.as_deref(), config.etcdutl.as_deref()),
        selecting
    )?;
    report.waits.store += took;
    let machine = rustix::system::uname();
    let mut member =
        config.member.member(&plan.manifest.members, &machine.nodename().to_string_lossy());
    if member.others().is_empty() {
        other_members::check_alone(config, &plan, &member)?;
    } else {
        let start = Instant::now();
        Box::pin(reader.settle_backup(&mut plan)).await?;
        report.waits.store += start.elapsed();
    }
    let method = method.map_or_else(|| Method::of_backup(&plan), Ok)?;
    plan.warnings.extend(source::left_out(config, &reader).await);
    let mut by = None;
    if let Some(jump) = config.bump {
        let is_alone = member.others().is_empty();
        let earlier =
            if is_alone { EarlierRestores::All } else { EarlierRestores::Before(member.restore) };
        let mut distance =
            Box::pin(reader.jump_distance(&mut plan, jump, earlier, config.is_strict)).await?;
        if jump == Jump::Auto && config.pins {
            distance = reader.reserve_revisions(&mut plan, distance, member.restore).await;
        }
        by = Some(distance);
    }
    if !member.others().is_empty() {
        by = other_members::agree(config, &plan, &mut member, by);
    }
    let bump = method.bump(by);
    if let Some(remark) = bump.remark.filter(|_| config.is_strict) {
        return Err(RestoreError::Doubtful(format!(
            "{remark}. To go ahead, pass --keep-revisions"
        )));
    }
    report.planned(&plan, bump)?;
    compatibility::check(&plan.manifest, method.version())?;
    print(format_args!("for the member {} with the peer URLs {}", member.name, member.peer_urls));
    let raft_index = raft_index::choose(&member, &plan.manifest, config.bump.is_some());
    let writer = Writer::new(method, &member, raft_index)?;
    if let Some(cluster) = writer.cluster() {
        warnings::note_same_id(&mut plan, &cluster);
    }
    let is_raised = raft_index.is_some() && writer.is_direct();
    if is_raised && !member.has_random_token {
        print("the data has passwords, so the cluster gets new IDs instead of those of the token");
    }
    if plan.manifest.auth_enabled && !is_raised {
        report.add_remarks(vec![raft_index::NOT_RAISED.to_owned()]);
    } else if plan.manifest.auth_enabled && raft_index::is_clock_behind(&plan.manifest) {
        report.add_remarks(vec![raft_index::CLOCK_IS_BEHIND.to_owned()]);
    }
    refused::check(&config.data_dir, &reader, &plan).await?;
    Ok((member, writer, reader, plan))
}

/// Writes the database into the workspace. Damage in the log may shorten the plan.
async fn database(
    config: &Config,
    workspace: &Workspace,
    member: &Member,
    writer: &Writer,
    reader: &Reader,
    plan: &mut RestorePlan,
    report: &mut Report,
) -> Result<DatabaseFile, RestoreError> {
    let is_in_place = writer.is_direct()
        && plan.revision >= plan.manifest.revision
        && config.leased != Leased::Skip;
    workspace.check_space(plan.manifest.raw.size, if is_in_place { 1 } else { 2 })?;
    check_passwords(config, reader, plan, None).await?;
    let stage = if config.from.is_local() { "read" } else { "download" };
    let progress = Mutex::new(Progress::new(stage, plan.manifest.stored.size));
    let on_progress =
        |done, _| progress.lock().unwrap_or_else(PoisonError::into_inner).update(done);
    let mut to = Destination::new(workspace.folder(), config.bump.is_none(), &on_progress);
    (to.stall_timeout, to.pins) = (stall_timeout::limit(), config.pins);
    (to.is_durable, to.append_up_to) = (is_in_place, is_in_place.then(|| config.quota.max_size()));
    to.leased = config.leased;
    let planned = plan.revision;
    let mut written = match reader.write_database(plan, &to).await {
        Ok(database) => Ok(database),
        Err(error) => Err(RestoreError::from(Box::pin(reader.with_way_around(plan, error)).await)),
    };
    if let Err(problem) = &written
        && (problem.is_damage() || matches!(problem, RestoreError::Vanished(_)))
        && let Some(copy) = source::copy(config).await?
    {
        output::warn(format_args!("{problem}; reading the backup from the copy instead"));
        workspace.empty()?;
        match reader.with_data_of(&copy).write_database(plan, &to).await {
            Err(archive_reader::Error::Vanished(_)) => {}
            from_copy => written = from_copy.map_err(RestoreError::from),
        }
    }
    report.warn(plan);
    let database = written?;
    report.waits.store += database.store_wait;
    report.waits.disk += database.disk_wait;
    report.set_revision(plan)?;
    if plan.revision != planned || database.other_users.is_some() {
        check_passwords(config, reader, plan, database.other_users).await?;
    }
    if let Some(moved) = &database.moved_locks {
        moved.judge(plan, config.is_strict && config.skip_leased.is_none())?;
    }
    if let Some(revision) = report.known().bumped_revision.filter(|_| config.pins) {
        reader.record_restore(plan, Raised { revision, restore: member.restore }).await;
    }
    report.written(plan);
    report.warn(plan);
    report.add_remarks(database.remarks());
    Ok(database)
}

/// Refuses data without the passwords that protected it, at the restored revision or later.
async fn check_passwords(
    config: &Config,
    reader: &Reader,
    plan: &RestorePlan,
    at_revision: Option<OtherUsers>,
) -> Result<(), RestoreError> {
    if !config.without_passwords
        && (at_revision == Some(OtherUsers::Opened) || reader.lacks_later_passwords(plan).await?)
    {
        return Err(RestoreError::WithoutPasswords(plan.manifest.id.to_string()));
    }
    Ok(())
}
