//! A launch stays pending while one of the [`crate::agent::resources::holders`] has something that it needs, and is dropped if that lasts too long.
//!
//! Resources stay held over a restart. An exclusive volume is also held while its executor's URIs
//! download, and a port after a CNI set-up that a timeout of the mapping plugin or a restart has
//! cut off, until DEL succeeds. After surviving processes or a failing CNI plugin, a resource can
//! be released late. A hung CNI plugin's ports are forgotten at the second restart, or for a Docker
//! task at the first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::mesos::task_status::Reason;
use record::{info, warning};
use resources::Resources;

use super::run_task::describe;
use crate::agent::Agent;
use crate::agent::resources::holders::{Obstacle, RELEASE_TIMEOUT};
use crate::holdings::{self, Needs, Volume};
use crate::ids::{ContainerId, ExecutorId, FrameworkId, Ticket};
use crate::state::{Awaited, FrameworkState, Hold, PendingLaunch};
use crate::timers::Timer;

/// A launch is held only when it waits for nothing else.
pub(super) fn hold_of(launch: &PendingLaunch) -> Option<&Hold> {
    match &launch.awaited[..] {
        [Awaited::Release(hold)] => Some(hold),
        _ => None,
    }
}

/// Whether later launches for the same executor may pass this one.
pub(super) fn may_be_overtaken(launch: &PendingLaunch) -> bool {
    launch.launch_executor == Some(false) && hold_of(launch).is_some()
}

impl Agent {
    /// What a launch has to wait for, if something that it needs is held.
    pub(super) fn awaited_release(
        &mut self,
        framework: &FrameworkId,
        launch: &PendingLaunch,
    ) -> Option<Awaited> {
        let Obstacle {
            message, holder, ..
        } = self.obstacle_of(framework, launch)?;
        let what = describe(&launch.tasks, launch.group);
        info!(
            self,
            [framework],
            "The launch of {what} of framework {framework} waits: {message}"
        );
        if !launch.generated && launch.launch_executor == Some(true) {
            self.report_changed();
        }
        self.next_ticket += 1;
        let ticket = Ticket(self.next_ticket);
        let timer = Timer::HeldLaunch(framework.clone(), ticket);
        self.timers.count_down(self.now, RELEASE_TIMEOUT, timer);
        Some(Awaited::Release(Hold { ticket, holder }))
    }

    fn obstacle_of(&self, id: &FrameworkId, launch: &PendingLaunch) -> Option<Obstacle> {
        // A launch that is going to be refused has no reason to wait.
        let framework = self.frameworks.get(id)?;
        if framework.state == FrameworkState::Terminating || self.drain_config.is_some() {
            return None;
        }
        let executor = ExecutorId::from(&launch.executor.executor_id);
        let own = framework
            .executors
            .get(&executor)
            .map(|executor| &executor.container);
        self.launch_obstacle(&Needs::of(launch, own.is_none()), own)
    }

    /// Lets the launch proceed if it can. Otherwise returns it with its obstacle.
    fn try_to_resume(
        &mut self,
        id: &FrameworkId,
        ticket: Ticket,
    ) -> Option<(Arc<PendingLaunch>, Obstacle)> {
        let pending = &self.frameworks.get(id)?.pending;
        let place = pending
            .iter()
            .position(|launch| hold_of(launch).is_some_and(|hold| hold.ticket == ticket))?;
        let obstacle = self.obstacle_of(id, &pending[place]);
        let launch = &mut self.framework_mut(id)?.pending[place];

        if let Some(obstacle) = obstacle {
            let holder = obstacle.holder.clone();
            Arc::make_mut(launch).awaited = vec![Awaited::Release(Hold { ticket, holder })];
            return Some((Arc::clone(launch), obstacle));
        }

        Arc::make_mut(launch).awaited.clear();
        self.timers
            .cancel_countdown(&Timer::HeldLaunch(id.clone(), ticket));
        self.launch_ready(id);
        None
    }

    /// Examines the launches that wait for one of these containers, oldest first.
    pub(in crate::agent) fn resume_held_launches(&mut self, changed: &BTreeSet<ContainerId>) {
        let mut affected = BTreeMap::new();
        for (id, framework) in &self.frameworks {
            for hold in framework.pending.iter().filter_map(|one| hold_of(one)) {
                if hold.holder.as_ref().is_none_or(|one| changed.contains(one)) {
                    affected.insert(hold.ticket, id.clone());
                }
            }
        }

        for (ticket, id) in affected {
            self.try_to_resume(&id, ticket);
        }
    }

    pub(in crate::agent) fn resume_held_launches_of(&mut self, id: &FrameworkId) {
        let Some(framework) = self.framework(id) else {
            return;
        };
        for hold in framework.pending.iter().filter_map(|one| hold_of(one)) {
            self.try_to_resume(id, hold.ticket);
        }
    }

    pub(in crate::agent) fn held_launch_timed_out(&mut self, id: &FrameworkId, ticket: Ticket) {
        let Some((launch, obstacle)) = self.try_to_resume(id, ticket) else {
            return;
        };
        self.holders.mark_blocking(&obstacle.volumes);
        self.drop_held_launch(
            id,
            &launch,
            &format!(
                "{}. The launch has waited for {RELEASE_TIMEOUT}",
                obstacle.message
            ),
        );
        self.launch_ready(id);
    }

    /// Only those that wait for one of these writes of resources. `dropped` has the volumes of dropped operations, with the cause.
    pub(in crate::agent) fn drop_launches_on_stale_volumes(
        &mut self,
        writes: &[Ticket],
        dropped: &BTreeMap<Volume, String>,
    ) {
        let is_write = |awaited: &Awaited| matches!(awaited, Awaited::Resources(ticket) if writes.contains(ticket));
        for framework in self.frameworks.clone().values() {
            for launch in framework
                .pending
                .iter()
                .filter(|launch| launch.awaited.iter().any(is_write))
            {
                let lists = launch
                    .tasks
                    .iter()
                    .map(|task| &task.resources)
                    .chain([&launch.executor.resources]);
                let resources = lists.map(|list| Resources::from_proto(list)).sum();
                let volumes = holdings::volumes(&resources);
                let stale = volumes.iter().find_map(|volume| {
                    let cause = dropped.get(volume)?;
                    Some(format!(
                        "An operation on persistent volume '{}' was dropped: {cause}",
                        volume.id
                    ))
                });
                if let Some(obstacle) = self.holders.volume_obstacle(&volumes).or(stale) {
                    self.drop_held_launch(&framework.id, launch, &obstacle);
                }
            }
        }
    }

    pub(super) fn drop_held_launch(
        &mut self,
        id: &FrameworkId,
        launch: &PendingLaunch,
        message: &str,
    ) {
        warning!(
            self,
            [id],
            "Dropping {} of framework {id}: {message}",
            describe(&launch.tasks, launch.group)
        );
        // The update of its last task removes the launch, and tells the master that there is no new executor.
        let executor = ExecutorId::from(&launch.executor.executor_id);
        self.drop_tasks(
            id,
            &launch.framework,
            &launch.tasks,
            Some(&executor),
            Reason::ContainerLaunchFailed,
            message,
        );
    }
}
