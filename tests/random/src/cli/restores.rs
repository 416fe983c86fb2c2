//! Restores one member, starts etcd on it, and compares that with the ledger.

use std::{path::Path, time::Duration};

use anyhow::Result;
use etcd_client::Client;

use super::{
    advice::{ALLOW_INEXACT, Taste, WITH_LEASED},
    etcd::{self, FIRST_TOKEN},
    folders::files,
    leases::restored,
    program::{ABORTED, Call, Output},
    selection::{Selection, Target},
    warnings::Concern,
    world::{Extras, Snapshot, World},
};
use crate::{
    ledger::{Origin, StateId},
    plan::{Alarm, Feature, Form, Request, Scope, Source, Then, from_end},
    rules::Rule,
};

const JUMP: i64 = 1_000_000_000;
/// How long a client from before the restore may take, once etcd has answered a new one. It is shorter than the
/// client's own timeout, after which it might recover from a request that hangs.
const RECONNECT: Duration = Duration::from_secs(45);

/// A source with its references resolved.
enum Input {
    Store(Selection),
    Sidecar(Selection),
    File(Snapshot, Form),
}

impl World {
    pub async fn restore(
        &mut self,
        source: Source,
        used_directory: bool,
        then: Then,
        kill_at: Option<&str>,
    ) -> Result<bool> {
        let Some((input, call)) = self.input(source)? else { return Ok(false) };
        let used = self.used.clone().filter(|_| used_directory && then == Then::Inspect);
        let folder = match &used {
            Some((folder, _)) => folder.clone(),
            None => self.new_folder()?,
        };
        let directory = folder.join(&self.site.live.name);
        let (same_id, keep_revisions) = match then {
            Then::Inspect => (false, false),
            Then::Continue { same_id, keep_revisions } => (same_id, keep_revisions),
        };
        let mut call = call
            .with("--data-dir", directory.display())
            .with("--name", &self.site.live.name)
            .with("--initial-advertise-peer-urls", &self.site.live.peer_url)
            .with_some("--initial-cluster-token", same_id.then_some(FIRST_TOKEN))
            .flag_if(keep_revisions, "--keep-revisions");
        call.words.retain(|it| !keep_revisions || !it.starts_with("--bump-revision"));
        // The plan's later operations count on the data that it has asked for.
        let taste = if then == Then::Inspect { self.any_taste() } else { Taste::SameData };

        let before = fingerprint(&directory);
        let mut output = self.insist(&call.clone().kill_at(kill_at), taste).await?;
        if output.code == ABORTED {
            output = self.insist(&call, taste).await?;
        }
        let call = output.call.clone();
        // The manual promises that the same command changes nothing, although the store may have changed.
        let is_repeated = used.as_ref().is_some_and(|it| it.1 == choice(&call))
            && !matches!(input, Input::File(..));
        let has_selected = if output.is_ok() { !is_repeated } else { used.is_none() };
        // Once the restored etcd runs, a follower stores data that `run` has not seen.
        if has_selected && let Input::Store(selection) = &input {
            self.compare_with_fetch(selection, &output, taste).await?;
        }
        if !output.is_ok() {
            if fingerprint(&directory) != before && kill_at.is_none() {
                self.violate(Rule::Unchanged, "run", format!("the directory changed: {output}"));
            }
            if has_selected {
                self.judge_input(&input, &output, &[]);
            }
            return Ok(true);
        }

        if used.is_some() && !output.stderr.contains("nothing was restored") {
            self.violate(Rule::Explained, "repeated", &output);
        }

        if let (Input::Store(selection), None) = (&input, &used) {
            self.judge_against_earlier_runs(selection, &output);
        }

        let states = if then == Then::Inspect {
            self.judge_new_token(&output);
            let _process = self.site.start(&self.site.spare[0], &folder, FIRST_TOKEN);
            let mut client =
                self.site.connect(&self.site.spare[0], self.site.has_passwords).await?;
            self.used = Some((folder, choice(&call)));
            // The first inspection has cleared the alarms.
            self.inspect(&mut client, &input, &output, used.is_none(), keep_revisions).await?
        } else {
            self.continue_on(&folder, &input, &output, same_id, keep_revisions).await?
        };
        if let (Input::Store(selection), None) = (&input, &used) {
            self.judge_restored_leases(selection, &output, &states);
        }
        if let (Input::File(_, form), None) = (&input, &used) {
            self.judge_file_refusals(*form, &output);
        }
        if has_selected || states.is_empty() {
            self.judge_input(&input, &output, &states);
        }
        Ok(true)
    }

    fn input(&self, source: Source) -> Result<Option<(Input, Call)>> {
        let run = Call::restore_init("run");
        Ok(match source {
            Source::Store(request) => self.select(request)?.map(|selection| {
                let call = selection.restore_init(self, "run");
                (Input::Store(selection), call)
            }),
            Source::Sidecar(_) if self.follower.is_none() || !self.config.has(Feature::Serve) => {
                None
            }
            Source::Sidecar(at) => self.select(Request { at, ..Request::default() })?.map(|it| {
                let call = run.with("--from", format!("https://{}", self.site.sidecar[0]));
                let call = call.with("--tls-dir", self.site.certificates.folder.display());
                let call = it.pass(self, call);
                (Input::Sidecar(it), call)
            }),
            Source::File { index, form, pipe } => {
                let Some(snapshot) = from_end(&self.snapshots, index) else { return Ok(None) };
                let call = self.pass_file(run, "--from", &snapshot.bytes, form, pipe)?;
                Some((Input::File(snapshot.clone(), form), call))
            }
        })
    }

    /// Lets the restored etcd take the place of the running one.
    async fn continue_on(
        &mut self,
        folder: &Path,
        input: &Input,
        output: &Output,
        same_id: bool,
        keep_revisions: bool,
    ) -> Result<Vec<StateId>> {
        let mut old_client = self.site.connect(&self.site.live, self.site.has_passwords).await?;
        self.hand_over(folder.into()).await?;
        self.start_live(FIRST_TOKEN, self.site.has_passwords).await?;
        let mut client = self.live.client.clone();
        let states = self.inspect(&mut client, input, output, true, keep_revisions).await?;
        self.record(0, states.last().map_or(Origin::Empty, |it| Origin::Continued(*it))).await?;
        let source = match input {
            Input::File(snapshot, _) => Some(snapshot.state),
            Input::Store(selection) | Input::Sidecar(selection) => {
                let mut objects = selection.contents.objects.iter();
                objects.find(|it| it.id() == Some(output.text("backup"))).map(|it| it.state)
            }
        };
        self.judge_cluster_id(output, source);

        let carry_on = async {
            while etcd::read(&mut old_client, 0).await.is_err() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        // The two cases of docs/command-line.md#clients-with-a-password.
        let keeps_ids = same_id && keep_revisions && output.warns_of(Concern::ClientsMustRestart);
        let is_excused = keeps_ids || self.clock.has_gone_back_since_a_restore;
        self.clock.has_dated_a_restore = true;
        if !is_excused && tokio::time::timeout(RECONNECT, carry_on).await.is_err() {
            self.violate(Rule::Clients, "run", "a client from before the restore gets no answer");
        }
        Ok(states)
    }

    /// Checks a restored etcd, and returns the states that have its keys and the reported revision.
    async fn inspect(
        &mut self,
        client: &mut Client,
        input: &Input,
        output: &Output,
        is_fresh: bool,
        keep_revisions: bool,
    ) -> Result<Vec<StateId>> {
        let alarms = self.disarm_as_told(client, output).await?;
        let (revision, data) = etcd::read(client, 0).await?;
        let mut states = self.states_with_revision(output);
        states.retain(|it| restored(&self.ledger[*it].data, output) == data);

        let least = output.json["revision"].as_i64().unwrap_or_default();
        let least = if keep_revisions { least } else { least + JUMP };
        if revision < least {
            self.violate(Rule::Exact, "jump", format!("etcd has revision {revision}: {output}"));
        }
        if let (Input::Store(selection) | Input::Sidecar(selection), true) = (input, is_fresh) {
            self.judge_raised(selection, output, Some(revision));
        }
        let leases = etcd::leases(client).await?;
        if let Some((key, _)) =
            data.iter().find(|it| it.1.lease != 0 && !leases.contains(&it.1.lease))
        {
            self.violate(Rule::Exact, "leases", format!("the lease of {key} is missing: {output}"));
        }
        if alarms.iter().any(|it| *it != Alarm::Corrupt) {
            self.violate(Rule::Available, "alarm", format!("{alarms:?} was not cleared: {output}"));
        }
        let extras: Option<Extras> = match input {
            Input::File(snapshot, _) => Some(snapshot.extras.clone()),
            _ => self.taken.get(output.text("backup")).cloned(),
        };
        let Some(extras) = extras.filter(|_| is_fresh) else { return Ok(states) };
        let is_cleared = extras.alarm == Some(Alarm::Corrupt) && !alarms.contains(&Alarm::Corrupt);
        if is_cleared && !output.warns_of(Concern::Corruption) {
            self.violate(Rule::Whole, "alarm", format!("CORRUPT was cleared: {output}"));
        }
        // With passwords, the client has logged in, which fails if authentication is off.
        let users = etcd::users(client).await?;
        if users != extras.users {
            self.violate(Rule::Access, "users", format!("{users:?} for {:?}", extras.users));
        }
        Ok(states)
    }

    /// Returns the alarms of a restored etcd. A user disarms them only if told to, but the run must go on.
    pub async fn disarm_as_told(
        &mut self,
        client: &mut Client,
        output: &Output,
    ) -> Result<Vec<Alarm>> {
        let alarms = etcd::disarm(client).await?;
        if !alarms.is_empty() && !output.warns_of(Concern::RaisedAlarm) {
            let details = format!("etcd refuses writes because of {alarms:?}, but {output}");
            self.violate(Rule::Explained, "alarm", details);
        }
        Ok(alarms)
    }

    fn judge_input(&mut self, input: &Input, run: &Output, states: &[StateId]) {
        match input {
            Input::Store(selection) => self.judge(selection, run, states),
            // A sidecar reads its own UID with its own keys, from both stores.
            Input::Sidecar(selection) => {
                let is_specific =
                    matches!(selection.target, Target::Revision(_) | Target::Backup(_));
                if run.is_ok() && (is_specific || states.is_empty()) {
                    self.judge(selection, run, states);
                }
            }
            Input::File(snapshot, _) if run.is_ok() => {
                if !states.contains(&snapshot.state) {
                    let details = format!("got {states:?} for state {}: {run}", snapshot.state);
                    self.violate(Rule::Exact, "file", details);
                }
            }
            Input::File(snapshot, form) => {
                if !form.is_damaged() && snapshot.extras.alarm != Some(Alarm::Corrupt) {
                    self.violate(Rule::Available, "file", run);
                }
            }
        }
    }

    async fn compare_with_fetch(
        &mut self,
        selection: &Selection,
        run: &Output,
        taste: Taste,
    ) -> Result<()> {
        let fetch = self.fetch(selection, taste).await?;
        // A follower changes the store between the two commands, and moves the end of the log.
        let is_moving = self.follower.is_some() && matches!(selection.target, Target::Time(_));
        let files = &self.store(selection.request.store).contents.files;
        let is_changed = is_moving || *files != selection.contents.files;
        let is_same = if run.is_ok() {
            // Without `--at`, a `--backup` that `run` has named leaves out the log.
            let has_same_flags = run.added == fetch.added
                && (run.call.value("--at").is_some() || !run.has_added("--backup"));
            let has_same_data = fetch.is_ok() && fetch.json["revision"] == run.json["revision"];
            run.was_refused() == fetch.was_refused() && (has_same_data || !has_same_flags)
        } else {
            // Only `run` looks at passwords, versions and alarms.
            !fetch.is_ok() || !["backup", "store"].contains(&run.text("fault"))
        };
        let is_ignored = matches!(selection.request.scope, Scope::UidVariable(_));
        let is_excused =
            is_changed || is_ignored && (run.warns_of(Concern::IgnoredUid) || !run.is_ok());
        if !is_same && !is_excused {
            let subject = if is_ignored { "variable" } else { "flags" };
            self.violate(Rule::SameSelection, subject, format!("{run}, but {fetch}"));
        }
        Ok(())
    }
}

/// The flags that choose the data and the member.
fn choice(call: &Call) -> Vec<String> {
    let others = ["--key-file", "--strict", "--bump-revision=auto", ALLOW_INEXACT, WITH_LEASED];
    let chooses = |word: &&String| !others.iter().any(|it| word.starts_with(it));
    call.words.iter().filter(chooses).cloned().collect()
}

/// The names, sizes and times of the files in a folder.
fn fingerprint(folder: &Path) -> Vec<String> {
    let describe = |name: String| {
        let metadata = folder.join(&name).metadata().map(|it| (it.len(), it.modified().ok()));
        format!("{name} {metadata:?}")
    };
    files(folder).into_iter().map(describe).collect()
}
