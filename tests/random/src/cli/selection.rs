//! Turns a request into flags, and judges which data a command chose for them.

use anyhow::Result;

use super::{
    advice::{ALLOW_INEXACT, LENIENT, SKIP_LEASED, WITH_LEASED},
    contents::{Contents, Object},
    keyring::Held,
    program::{Call, Output},
    upkeep::opens_all,
    warnings::Concern,
    world::World,
};
use crate::{
    ledger::StateId,
    plan::{Alarm, Moment, Request, Scope, Style, Which, from_end},
    rules::Rule,
};

#[derive(Clone, Debug)]
pub enum Target {
    Latest,
    Revision(StateId),
    /// Seconds since 1970.
    Time(i64),
    Backup(Object),
}

/// A request with its references resolved.
pub struct Selection {
    pub request: Request,
    pub target: Target,
    /// The backup that the request's scope refers to.
    scope: Option<Object>,
    pub keys: Held,
    /// The store before the command.
    pub contents: Contents,
    /// etcd's state before the command.
    pub state: StateId,
}

impl Selection {
    /// Adds the flags that both programs share.
    pub fn pass(&self, world: &World, call: Call) -> Call {
        let uid = self.scope.as_ref().map(|it| it.uid.as_str());
        let call = match self.request.scope {
            Scope::Name => call,
            Scope::Uid(_) => call.with_some("--uid", uid),
            Scope::UidVariable(_) => call.variable("ETCD_BACKUP_UID", uid),
            Scope::Backup(_) => {
                call.with_some("--backup", self.scope.as_ref().and_then(Object::id))
            }
        };
        let at = match &self.target {
            Target::Latest => "latest".to_owned(),
            Target::Revision(state) => world.ledger[*state].revision.to_string(),
            Target::Time(seconds) => format!("@{seconds}"),
            Target::Backup(backup) => backup.id().unwrap_or_default().to_owned(),
        };
        // A drill has no moments.
        if call.words[0] == "drill" {
            return self.keys.pass(call);
        }
        let is_default = matches!(self.target, Target::Latest)
            && !matches!(self.request.scope, Scope::Backup(_))
            && ["run", "keys", "get", "history"].contains(&call.words[0].as_str());
        let call = self.keys.pass(call).with_some("--at", (!is_default).then_some(at));
        let call = self.style(&call.words[0]).iter().fold(call.clone(), |call, it| call.flag(it));
        let call = call.flag_if(self.request.allow_inexact, ALLOW_INEXACT);
        if self.request.skip_leased && call.words[0] != "keys" {
            call.set(SKIP_LEASED)
        } else {
            call
        }
    }

    /// `fetch_bumped` adds `--bump-revision` to a saved `fetch`.
    fn style(&self, command: &str) -> &'static [&'static str] {
        match (self.request.style, command) {
            (Style::Saved, "run") => &["--strict", "--bump-revision=auto"],
            (Style::Saved, "fetch") => &["--strict"],
            (Style::Saved, "put-back") => &["--strict", SKIP_LEASED, "--settle"],
            (Style::Lenient, "run" | "fetch" | "put-back" | "keys" | "get" | "history") => {
                &[LENIENT]
            }
            (Style::WithLeased, "run" | "fetch" | "put-back") => &[WITH_LEASED],
            _ => &[],
        }
    }

    pub fn sidecar(&self, world: &World, command: &str) -> Call {
        self.pass(world, world.on_store(command, self.request.store)).flag("--json")
    }

    pub fn restore_init(&self, world: &World, command: &str) -> Call {
        let from = world.store(self.request.store).path.display();
        self.pass(world, Call::restore_init(command).with("--from", from).with("--cluster", "kv"))
    }
}

impl World {
    /// `None` if the store has nothing that the request could refer to.
    pub fn select(&self, mut request: Request) -> Result<Option<Selection>> {
        let contents = self.store(request.store).contents.clone();
        let backups = contents.backups();
        let backup = |back| from_end(&backups, back).map(|it| (*it).clone());
        let states = self.ledger.find(|_| true);
        let state = |back| from_end(&states, back).copied();
        let target = match request.at {
            Moment::Latest => Some(Target::Latest),
            Moment::Revision(back) => state(back).map(Target::Revision),
            Moment::Time(back) => {
                state(back).map(|it| Target::Time(self.ledger.middle(it, self.clock.now()) / 1000))
            }
            Moment::Backup(back) => {
                request.scope = Scope::Name;
                backup(back).map(Target::Backup)
            }
            Moment::OldestBackup => {
                request.scope = Scope::Name;
                backups.first().map(|it| Target::Backup((*it).clone()))
            }
        };
        let scope = match request.scope {
            Scope::Name => None,
            Scope::Uid(back) | Scope::UidVariable(back) | Scope::Backup(back) => backup(back),
        };
        let Some(target) = target.filter(|_| !contents.objects.is_empty()) else { return Ok(None) };
        if scope.is_none() {
            request.scope = Scope::Name;
        }
        let keys = self.keyring.hold(request.keys)?;
        Ok(Some(Selection { request, target, scope, keys, contents, state: self.ledger.current() }))
    }

    /// Judges a command's choice. `states` are those that equal what it returned.
    pub fn judge(&mut self, selection: &Selection, output: &Output, states: &[StateId]) {
        let command = output.command.as_str();
        if !output.is_ok() {
            if self.must_answer(selection) {
                self.unavailable(command, selection.request.store, output);
            }
            return;
        }
        self.judge_refusals(selection, output);
        if states.is_empty() {
            self.violate(Rule::Exact, command, format!("etcd never had that data: {output}"));
            return;
        }
        let is_latest = matches!(selection.target, Target::Latest);
        if output.is_redirected() {
            return self.judge_redirected(output, states);
        }
        if output.accepts(Concern::Inexact) || is_latest && output.accepts(Concern::LaterData) {
            return;
        }
        let any = |is_right: &dyn Fn(StateId) -> bool| states.iter().any(|it| is_right(*it));
        let equals = |other: StateId| any(&|it| self.ledger[it].data == self.ledger[other].data);
        let (rule, subject, is_right) = match &selection.target {
            Target::Latest => {
                let latest = selection.contents.latest().unwrap_or_default();
                let reaches = |state| equals(state) || any(&|it| it > state);
                let is_as_limited = self.latest_in_scope(selection).is_some_and(reaches)
                    && output.warns_of(Concern::LaterData);
                (Rule::LaterData, self.obstacle(selection), reaches(latest) || is_as_limited)
            }
            Target::Revision(state) => {
                let revision = self.ledger[*state].revision;
                (Rule::Exact, "revision", any(&|it| self.ledger[it].revision == revision))
            }
            Target::Time(seconds) => {
                (Rule::Exact, "time", any(&|it| self.fits_time(selection, it, seconds * 1000)))
            }
            Target::Backup(backup) => {
                let mut same =
                    selection.contents.objects.iter().filter(|it| it.kind == backup.kind);
                (Rule::Exact, "backup", same.any(|it| equals(it.state)))
            }
        };
        if !is_right {
            let wanted = match &selection.target {
                Target::Latest => format!(
                    "{:?}",
                    selection.contents.objects.last().map(|it| (it.state, &it.path))
                ),
                other => format!("{other:?}"),
            };
            self.violate(rule, subject, format!("got states {states:?} for {wanted}: {output}"));
        }
    }

    /// After a refusal, the user has named a backup or a revision.
    fn judge_redirected(&mut self, output: &Output, states: &[StateId]) {
        let revision = output.call.value("--at").and_then(|it| it.parse::<i64>().ok());
        let has_revision =
            states.iter().any(|it| revision.is_none_or(|at| self.ledger[*it].revision == at));
        let mut named = ["backup", "id"].into_iter().filter_map(|it| output.json[it].as_str());
        let has_backup = named.all(|id| output.call.value("--backup").is_none_or(|it| it == id));
        if !has_backup || !has_revision && !output.accepts(Concern::Inexact) {
            self.violate(Rule::Exact, "advised", format!("got states {states:?}: {output}"));
        }
    }

    /// What `latest` means together with `--uid` or `--backup`.
    pub fn latest_in_scope(&self, selection: &Selection) -> Option<StateId> {
        let backup = selection.scope.as_ref()?;
        let own = selection.contents.objects.iter().filter(|it| it.uid == backup.uid);
        if !matches!(selection.request.scope, Scope::Backup(_)) {
            return own.map(|it| it.state).max();
        }
        let continues = |it: &Object| {
            let is_usable = it.is_intact && selection.keys.opens(it.key.as_ref());
            let is_own = self.ledger.branch(it.state) == self.ledger.branch(backup.state);
            it.path == backup.path || it.id().is_none() && is_usable && is_own
        };
        selection.contents.reach_with(&self.ledger, continues).all.last().copied()
    }

    /// Unless the user has chosen otherwise, a restore continues above every stored revision.
    pub fn judge_raised(&mut self, selection: &Selection, output: &Output, revision: Option<i64>) {
        let intact = selection.contents.objects.iter().filter(|it| it.is_intact);
        let highest = intact.map(|it| self.ledger[it.state].revision).max();
        if output.is_ok() && !has_chosen_revision(output) && revision <= highest {
            let details =
                format!("etcd has revision {revision:?}, the store {highest:?}: {output}");
            self.violate(Rule::Exact, &format!("stored+{}", output.command), details);
        }
    }

    /// A `run` from a store also continues above the earlier ones, whose clients may have written for a long time.
    pub fn judge_against_earlier_runs(&mut self, selection: &Selection, output: &Output) {
        const WRITES: i64 = 100_000_000;
        let Some(revision) = output.json["bumpedRevision"].as_i64() else { return };
        let store = self.store_mut(selection.request.store);
        let earlier = store.raised.values().copied().max().filter(|_| !has_chosen_revision(output));
        if store.is_writable() {
            let highest = store.raised.entry(output.text("backup").to_owned()).or_default();
            *highest = revision.max(*highest);
        }
        if let Some(earlier) = earlier.filter(|earlier| revision <= earlier + WRITES) {
            let details = format!("an earlier run has continued at {earlier}: {output}");
            self.violate(Rule::Exact, "earlier-run", details);
        }
    }

    /// What may have kept a command from using the latest data, to tell failures apart.
    fn obstacle(&self, selection: &Selection) -> &'static str {
        let Some(last) = selection.contents.objects.last() else { return "none" };
        let reach = selection.contents.reach(&self.ledger, &selection.keys).all;
        match last {
            _ if selection.request.scope != Scope::Name => "scope",
            Object { key: None, .. } if !selection.keys.is_empty() => "unsigned",
            Object { key, .. } if !selection.keys.opens(key.as_ref()) => "key",
            Object { is_broken: true, .. } => "damage",
            Object { state, .. } if !reach.contains(&self.ledger.original(*state)) => "gap",
            _ if self.clock.was_wrong => "clock",
            _ => "none",
        }
    }

    /// Nobody can know that a clock was wrong unless it was seen to go back. Until then, its times count too.
    fn fits_time(&self, selection: &Selection, state: StateId, time: i64) -> bool {
        let is_limited = selection.request.scope != Scope::Name;
        // The manual promises the last stored state before a time, so another etcd counts once it is stored.
        let is_stored = |it| !is_limited && selection.contents.mentioned_by(&self.ledger, it, time);
        self.ledger.was_current(state, time, |it| it.right, is_stored)
            || !selection.contents.shows_clock_set_back(time)
                && self.ledger.was_current(state, time, |it| it.shown, is_stored)
    }

    /// Whether the command has no excuse for refusing.
    pub fn must_answer(&self, selection: &Selection) -> bool {
        self.is_owed(selection) && !self.has_alarm(selection.request.store)
    }

    /// Whether the store has the requested data beyond doubt.
    fn is_owed(&self, selection: &Selection) -> bool {
        let store = self.store(selection.request.store);
        let is_sound = !store.is_tampered
            && selection.request.scope == Scope::Name
            && opens_all(&selection.keys, &selection.contents);
        // The follower may have deleted it meanwhile.
        let is_reached = |state| {
            let reach = |it: &Contents| it.reach(&self.ledger, &selection.keys).all;
            let state = self.ledger.original(state);
            reach(&selection.contents).contains(&state) && reach(&store.contents).contains(&state)
        };
        match &selection.target {
            Target::Latest => {
                is_sound
                    && selection.contents.leads_to_latest(&self.ledger)
                    && selection.contents.latest().is_some_and(is_reached)
            }
            Target::Revision(state) => {
                // If a restored etcd has just taken over, the follower may have recorded that and no backup of it yet.
                let may_mix = self.follower.is_some() && selection.state != self.ledger.current();
                let is_unique = !may_mix
                    && !self.ledger.is_ambiguous(self.ledger[*state].revision)
                    && !store.contents.mixes_histories(&self.ledger)
                    && !store.contents.has_twice(&self.ledger, *state);
                is_sound && is_unique && is_reached(*state)
            }
            Target::Time(_) => false,
            Target::Backup(backup) => {
                let same = selection.contents.objects.iter().filter(|it| it.kind == backup.kind);
                let is_readable = selection.keys.opens(backup.key.as_ref());
                let is_intact = backup.is_intact && store.contents.has_intact(&backup.path);
                same.count() == 1 && is_readable && is_intact
            }
        }
    }

    /// Whether a backup in the store was taken while etcd reported corruption.
    pub fn has_alarm(&self, which: Which) -> bool {
        let backups = self.store(which).contents.backups();
        let mut extras = backups.iter().filter_map(|it| self.taken.get(it.id()?));
        extras.any(|it| it.alarm == Some(Alarm::Corrupt))
    }
}

fn has_chosen_revision(output: &Output) -> bool {
    output.call.has("--keep-revisions")
        || output.call.value("--bump-revision").is_some_and(|it| it != "auto")
}
