//! What can happen next.

use crate::archive::Work;
use crate::etcd::is_alive;
use crate::world::{Node, Pod, Stage, World};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// An operator reads Kubernetes.
    ReadKubernetes(usize),
    /// The operator reads the membership from the etcd cluster with this first member, and decides. One member, or the
    /// sidecar, may not answer in time.
    Decide {
        operator: usize,
        from: Option<u32>,
        unanswered: Option<Unanswered>,
    },
    /// The operator goes on to its step without the update of the modes that is due.
    SkipUpdate(usize),
    /// The operator makes one call.
    Act(usize),
    /// The operator is killed and starts again.
    Crash(usize),
    /// The kubelet takes a pod to its next stage.
    Progress(u32),
    Wedge(u32),
    /// The voter gets stuck, in this pod and in all later ones.
    Hang(u32),
    /// The operator chooses this member to move to another node.
    Move(u32),
    Lose(u32),
    Wipe(u32),
    /// A person deletes the PVC and the pod.
    LoseVolume(u32),
    /// All pods and PVCs vanish.
    LoseAll,
    /// Kubernetes removes a deleted PVC.
    Release(u32),
    /// A fault begins that lasts.
    Trouble,
    /// A person deletes the pod, which runs until it may end.
    Evict(u32),
    /// The pod ends, since its grace period is over or the operator lets it.
    Expire(u32),
    NodeAway(u32),
    /// The node has been away for longer than the timeout for members.
    Overdue(u32),
    Return(u32),
    /// A person marks the node as gone.
    Remove(u32),
    Resize,
    /// A person edits the storage or TLS.
    Edit,
    /// A person approves plain clients.
    AllowPlainClients,
    /// A person changes the pod template.
    ChangeTemplate,
    /// A person hibernates the cluster, or ends that.
    Hibernate,
    /// A person asks for a restore in place of the first backup.
    Request,
    /// A person deletes that request.
    Withdraw,
    /// A client writes, and one voter may not receive the write.
    Write {
        laggard: Option<u32>,
    },
    /// A scheduled backup of this member is taken.
    BackUp {
        source: u32,
        is_damaged: bool,
    },
    /// The sidecar continues with an order.
    Work(usize, Work),
    /// A backup vanishes from the archive.
    Prune(usize),
    /// The sidecar restarts.
    Restart,
    /// A person approves the recovery that the status names.
    Approve,
}

/// What does not answer the operator in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unanswered {
    Member(u32),
    Sidecar,
}

impl World {
    pub(crate) fn actions(&self, actions: &mut Vec<Action>) {
        if self.budget.deletes_at_once
            && let Some(deletion) = self.next_deletion()
        {
            return actions.push(deletion);
        }
        for index in 0..self.operators.len() {
            self.operator_actions(index, actions);
        }
        for (&number, pod) in &self.pods {
            self.pod_actions(number, pod, actions);
        }
        for (&number, node) in &self.still_running {
            self.node_actions(number, *node, actions);
        }
        for (&number, volume) in &self.volumes {
            if volume.terminating {
                actions.push(Action::Release(number));
            } else if self.budget.volume_losses > 0 {
                actions.push(Action::LoseVolume(number));
            }
        }
        self.sidecar_actions(actions);
        if self.budget.trouble.is_some() {
            actions.push(Action::Trouble);
        }
        if !self.budget.resizes.is_empty() {
            actions.push(Action::Resize);
        }
        if self.budget.disasters > 0 {
            actions.push(Action::LoseAll);
        }
        if self.budget.edits.first().is_some_and(|edit| self.admits(*edit)) {
            actions.push(Action::Edit);
        }
        if self.asks_to_open() {
            actions.push(Action::AllowPlainClients);
        }
        if self.budget.template_changes > 0 {
            actions.push(Action::ChangeTemplate);
        }
        if self.budget.hibernations > 0 {
            actions.push(Action::Hibernate);
        }
        if self.budget.restores > 0 {
            actions.push(Action::Request);
        }
        if self.budget.withdrawals > 0 && self.spec.request.is_some() {
            actions.push(Action::Withdraw);
        }
        if self.budget.writes > 0 {
            actions.extend(self.laggards().into_iter().map(|laggard| Action::Write { laggard }));
        }
        if self.budget.approvals > 0 && self.approval() != self.approved {
            actions.push(Action::Approve);
        }
    }

    /// The removal of a deleted pod or PVC that Kubernetes can finish now.
    fn next_deletion(&self) -> Option<Action> {
        let pod = self.pods.iter().find(|(_, pod)| pod.terminating && pod.node == Node::Ready);
        let mut unused = self.volumes.iter().filter(|(number, _)| !self.pods.contains_key(number));
        let volume = unused.find(|(_, volume)| volume.terminating);
        pod.map(|(&number, _)| Action::Progress(number))
            .or(volume.map(|(&number, _)| Action::Release(number)))
    }

    fn pod_actions(&self, number: u32, pod: &Pod, actions: &mut Vec<Action>) {
        actions.push(Action::Progress(number));
        let is_first = pod.role == planner::PodRole::Seed && !pod.marked;
        if is_first && pod.stage == Stage::Gated && self.budget.wedges > 0 {
            actions.push(Action::Wedge(number));
        }
        let are_all_alive = || self.pods.keys().all(|&other| is_alive(&self.pods, other));
        if self.budget.hangs > 0 && self.pods.len() >= self.spec.size && are_all_alive() {
            actions.push(Action::Hang(number));
        }
        if self.budget.moves > 0 && pod.marked {
            actions.push(Action::Move(number));
        }
        if self.budget.losses > 0 {
            actions.push(Action::Lose(number));
        }
        if self.budget.wipes > 0 && pod.stage == Stage::Running {
            actions.push(Action::Wipe(number));
        }
        let may_leave =
            pod.stage == Stage::Running && !pod.terminating && pod.shutting_down.is_none();
        if may_leave && self.budget.evictions > 0 {
            actions.push(Action::Evict(number));
        }
        if pod.shutting_down == Some(false)
            || pod.shutting_down.is_some() && self.budget.expiries > 0
        {
            actions.push(Action::Expire(number));
        }
        self.node_actions(number, pod.node, actions);
    }

    fn node_actions(&self, number: u32, node: Node, actions: &mut Vec<Action>) {
        match node {
            Node::Ready if self.budget.node_failures > 0 => actions.push(Action::NodeAway(number)),
            Node::Ready | Node::Gone => {}
            Node::Away { long } => {
                actions.push(Action::Return(number));
                if self.spec.has_backups && self.budget.losses > 0 {
                    actions.push(Action::Remove(number));
                }
                if !long {
                    actions.push(Action::Overdue(number));
                }
            }
        }
    }

    fn sidecar_actions(&self, actions: &mut Vec<Action>) {
        for (index, order) in self.archive.orders.iter().enumerate() {
            actions.extend(self.works(order).into_iter().map(|work| Action::Work(index, work)));
        }
        if self.budget.restarts > 0 && !self.archive.orders.is_empty() {
            actions.push(Action::Restart);
        }
        if self.budget.prunes > 0 {
            actions.extend((0..self.archive.backups.len()).map(Action::Prune));
        }
        if self.budget.backups > 0 {
            for source in self.sources() {
                actions.push(Action::BackUp { source, is_damaged: false });
                if self.budget.damages > 0 {
                    actions.push(Action::BackUp { source, is_damaged: true });
                }
            }
        }
    }

    /// The followers that a write can do without, or none. Empty if no client can write.
    fn laggards(&self) -> Vec<Option<u32>> {
        let takes_writes = |home: &&crate::etcd::Etcd| self.is_reachable(home) && !home.is_frozen;
        let Some(home) = self.home().filter(takes_writes) else {
            return Vec::new();
        };
        let alive = home.voters().map(|voter| voter.number);
        let alive: Vec<u32> = alive.filter(|&number| is_alive(&self.pods, number)).collect();
        let one_can_lag = alive.len() > planner::quorum(home.voters().count());
        let followers = alive.into_iter().filter(|&n| one_can_lag && Some(n) != home.leader);
        followers.map(Some).chain([None]).collect()
    }

    /// Applies the action.
    pub(crate) fn take(&mut self, action: &Action) {
        match *action {
            Action::ReadKubernetes(index) => self.read_kubernetes(index),
            Action::Decide { operator, from, unanswered } => {
                self.decide(operator, from, unanswered);
            }
            Action::SkipUpdate(index) => self.skip_update(index),
            Action::Act(index) => self.act(index),
            Action::Crash(index) => self.crash(index),
            Action::Progress(number) => self.progress(number),
            Action::Wedge(number) => {
                self.budget.wedges -= 1;
                self.pod(number).stage = Stage::Wedged;
            }
            Action::Hang(number) => self.hang(number),
            Action::Move(number) => {
                self.budget.moves -= 1;
                self.moving = Some(number);
            }
            Action::Lose(number) => self.lose(number),
            Action::LoseVolume(number) => self.lose_volume(number),
            Action::LoseAll => self.lose_all(),
            Action::Release(number) => self.release(number),
            Action::Trouble => self.trouble = self.budget.trouble.take(),
            Action::Wipe(number) => {
                self.budget.wipes -= 1;
                self.wipe(number);
            }
            Action::Evict(number) => {
                self.budget.evictions -= 1;
                self.pod(number).shutting_down = Some(true);
            }
            Action::Expire(number) => self.expire(number),
            Action::NodeAway(number) => {
                self.budget.node_failures -= 1;
                self.set_node(number, Node::Away { long: false });
            }
            Action::Overdue(number) => self.set_node(number, Node::Away { long: true }),
            Action::Return(number) => self.set_node(number, Node::Ready),
            Action::Remove(number) => {
                self.budget.losses -= 1;
                self.set_node(number, Node::Gone);
            }
            Action::Resize => self.spec.size = self.budget.resizes.remove(0),
            Action::Edit => self.spec.mode = self.budget.edits.remove(0),
            Action::AllowPlainClients => {
                self.spec.may_open = true;
                self.history.must_stay_secure = false;
            }
            Action::ChangeTemplate => {
                self.budget.template_changes -= 1;
                self.spec.template += 1;
            }
            Action::Hibernate => {
                self.budget.hibernations -= 1;
                self.spec.hibernated = !self.spec.hibernated;
            }
            Action::Request => {
                self.budget.restores -= 1;
                self.spec.request = self.archive.backups.first().copied();
            }
            Action::Withdraw => {
                self.budget.withdrawals -= 1;
                self.spec.request = None;
            }
            Action::Write { laggard } => self.write(laggard),
            Action::BackUp { source, is_damaged } => self.back_up(source, is_damaged),
            Action::Work(index, work) => self.work(index, work),
            Action::Prune(index) => {
                self.budget.prunes -= 1;
                self.archive.backups.remove(index);
            }
            Action::Restart => {
                self.budget.restarts -= 1;
                self.archive.restart();
            }
            Action::Approve => {
                self.budget.approvals -= 1;
                self.approved = self.approval();
            }
        }
        self.settle();
    }

    fn pod(&mut self, number: u32) -> &mut Pod {
        self.pods.get_mut(&number).expect("an action on a pod that is there")
    }

    fn write(&mut self, laggard: Option<u32>) {
        self.budget.writes -= 1;
        let Some(seed) = self.home_seed() else { return };
        if let Some(home) = self.etcd.get_mut(&seed) {
            home.write(laggard, &self.pods);
        }
    }
}
