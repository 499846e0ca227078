//! One run of the program. The simulation polls it once in each tick, unless it is paused.

use std::rc::Rc;
use std::task::{Context, Waker};

use service_core::Definition;
use service_core::definition::Definitions;
use service_core::runner::host::{Clock as _, Host as _, Reloads};
use service_core::runner::{Group, Reloaded, Runner, Service};
use service_core::startup::Origin;
use service_core::takeover::Permissions;
use service_core::template::Template;

use super::{Candidacy, Failure, Host, Job};
use crate::jobs::JOB;
use crate::world::{Path, seconds};

pub struct Process {
    host: Host,
    main: Rc<Job>,
}

impl Process {
    /// `mesos run --file`.
    pub fn of_group(host: Host) -> Self {
        let main = host.spawn(run_group(host.clone()));
        Self { host, main }
    }

    /// `mesos run --force --update`.
    pub fn by_hand(host: Host, definition: &Definition) -> Self {
        let origin = Origin::CommandLine(Permissions {
            update: true,
            force: true,
        });
        let (runner, template) = (Runner::new(host.clone()), Template::new(definition));
        let main = host.spawn(async move {
            let mut service = Service::new(runner.clone(), template.into(), origin);
            let cause = service.supervise().await.err();
            runner.host.log(format_args!("Exits: {cause:?}"));
        });
        Self { host, main }
    }

    pub fn has_ended(&self) -> bool {
        self.main.borrow().is_none()
    }

    /// Its jobs run in any order, so a service can wake up before the lease's keeper.
    pub fn poll(&self) {
        self.host
            .jobs
            .borrow_mut()
            .retain(|job| job.strong_count() > 0);
        let mut jobs = self.host.jobs.borrow().clone();
        let first = self.host.world().below(jobs.len());
        jobs.rotate_left(first);

        let mut context = Context::from_waker(Waker::noop());
        for job in jobs.iter().filter_map(|job| job.upgrade()) {
            let mut job = job.borrow_mut();
            job.take_if(|work| work.as_mut().poll(&mut context).is_ready());
        }
    }
}

async fn run_group(host: Host) {
    let definitions = host.read_files().unwrap();
    while !host.is_reachable().await {
        host.sleep(seconds(1)).await;
    }

    let has_election = host.world().has_election;
    if !has_election && !definitions.contains_key(JOB) {
        host.world().note_start_without_election(&definitions);
    }
    let mut group = Group::new(Runner::new(host.clone()), host.clone(), definitions);
    let Err(failure) = match has_election {
        true => {
            group
                .take_part("/group", async || Candidacy::join(&host).await)
                .await
        }
        false => group.run_alone().await,
    };
    host.world().fail(format!("a process ends: {failure}"));
}

impl Reloads<Failure> for Host {
    type Request = ();

    async fn wait(&mut self) {
        self.until(|world| world.machines[self.machine].has_reload_request)
            .await;
    }

    fn take(&mut self) {
        self.world().machines[self.machine].has_reload_request = false;
    }

    fn read_files(&self) -> Result<Definitions, Failure> {
        Ok(Definitions::clone(
            &self.world().machines[self.machine].files,
        ))
    }

    async fn answer(&self, (): (), result: Reloaded<Failure>) {
        match result {
            Reloaded::Applied { refused, .. } => {
                self.log(format_args!("Reloaded. Refused: {refused:?}"));
                if refused
                    .iter()
                    .any(|(_, cause)| cause.0.starts_with("ReloadRefused(Move"))
                {
                    self.world().took(Path::RefusedMove);
                }
                self.world().refused = Some(refused.into_iter().map(|(name, _)| name).collect());
            }
            Reloaded::ReadByStandby => self.log(format_args!("This standby has read the files")),
            Reloaded::NothingApplied(failure) | Reloaded::Incomplete(failure) => {
                self.log(format_args!("The reload fails: {failure}"));
            }
        }
    }
}
