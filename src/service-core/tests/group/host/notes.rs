//! Passes the runner's events to the checks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use service_core::Definition;
use service_core::group::rules::Hold;
use service_core::lists::Lists;
use service_core::runner::{Deposition, GroupEvent, ServiceEvent};
use service_core::scheduler::Report;
use service_core::startup::{Claim, Decision};

use super::{Failure, Host};
use crate::checks::{Evidence, Witness};
use crate::jobs::JOB;
use crate::world::{Path, TERMINAL};

/// What the checks remember about one process. The keys are the names of its services.
#[derive(Default)]
pub struct Notes {
    /// That of the latest lists. Each service uses an answer before the next request begins.
    pub evidence: BTreeMap<String, Evidence>,
    /// When the master produced the latest list of agents.
    pub listed_at: Duration,
    pub witnesses: BTreeMap<String, Witness>,
    /// The definition whose reload writes the next record.
    pub applying: BTreeMap<String, Option<Definition>>,
    /// Whether its latest start has found replicas.
    pub has_inherited: bool,
    /// When it last launched so that a service had all its replicas on one agent.
    pub stacked_at: Option<Duration>,
}

impl Host {
    pub(super) fn check_service_event(&self, name: &str, event: ServiceEvent<'_, Failure>) {
        let mut notes = self.notes.borrow_mut();
        let evidence = notes.evidence.get(name).copied().unwrap_or_default();
        if name == JOB {
            self.world().check_job_event(&event);
        }
        match event {
            // The other checks are about replicas.
            ServiceEvent::Decided(..) | ServiceEvent::Claimed(..) | ServiceEvent::Scheduled(..)
                if name == JOB => {}
            ServiceEvent::Held(hold) => {
                self.log(format_args!("{name}: {hold}"));
                self.world().took(match hold {
                    Hold::Ended => Path::HeldTornDown,
                    Hold::Released => Path::HeldReleased,
                    Hold::Differs | Hold::NotApplied => Path::HeldOldFiles,
                });
            }
            ServiceEvent::AttemptFailed(failure) => self.log(format_args!("{name}: {failure}")),
            ServiceEvent::Storing { record, applied } => {
                notes.applying.insert(name.to_owned(), applied.cloned());
                if !self.world().has_election {
                    self.world().note_record(name, record, applied);
                }
            }
            ServiceEvent::Decided(decision, lists) => {
                self.check_decision(name, decision, lists, evidence);
            }
            ServiceEvent::AwaitsTornDown(..) => self.world().took(Path::AwaitedTornDown),
            ServiceEvent::Starts {
                template,
                history,
                inherited,
            } => {
                let witness = Witness::new(self.machine, template, history);
                notes.witnesses.insert(name.to_owned(), witness);
                notes.has_inherited = inherited.is_some_and(|count| count > 0);
                let version = &template.version;
                self.log(format_args!(
                    "{name}: Runs version {version}, and inherits {inherited:?}"
                ));
                if notes.has_inherited {
                    self.world().took(Path::TookOverReplicas);
                }
            }
            ServiceEvent::Claimed(id, claim) => {
                self.log(format_args!("{name}: The claim of {id} is {claim:?}"));
                match claim {
                    Claim::Granted => self.world().note_adoption(name, id, evidence),
                    Claim::Lost => self.world().took(Path::ClaimLost),
                    Claim::Hidden => {}
                }
            }
            ServiceEvent::Displaced => self.world().took(Path::Displaced),
            ServiceEvent::ListedAgents => {
                notes.witnesses.get_mut(name).unwrap().listed_at = notes.listed_at;
            }
            ServiceEvent::Scheduled(scheduler, effects) => {
                let witness = notes.witnesses.get_mut(name).unwrap();
                self.world().check_effects(witness, scheduler, effects);
            }
            ServiceEvent::AsksForLeftovers => self.world().check_hurry(name, notes.stacked_at),
            ServiceEvent::Report { report, .. } => self.note_report(name, &report),
            _ => {}
        }
    }

    fn check_decision(
        &self,
        name: &str,
        decision: &Decision<'_>,
        lists: &Lists,
        evidence: Evidence,
    ) {
        let mut world = self.world();
        match decision {
            Decision::Subscribe(_) if self.machine == TERMINAL => {}
            Decision::Subscribe(subscription) => {
                world.check_decision(name, subscription.framework_id.as_deref(), lists, evidence);
            }
            Decision::Leave(found) => world.check_release(found, evidence),
            Decision::Await(_) => world.took(Path::AwaitedAgents),
        }
    }

    fn note_report(&self, name: &str, report: &Report) {
        let (path, subject) = match report {
            Report::Replaced(task) => (Path::Replaced, &*task.id),
            Report::Surplus(task) => (Path::KilledSurplus, &*task.id),
            Report::Ended(task, None) => (Path::AbandonedSilentReplica, &*task.id),
            Report::UpdateFailed(id, _) => (Path::UpdateFailed, &**id),
            Report::UpdateComplete => (Path::UpdateComplete, ""),
            Report::UpdateOutlastsReboot => (Path::UpdateOutlastedReboot, ""),
            _ => return,
        };
        self.world().took(path);
        self.log(format_args!("{name}: {path:?} {subject}"));
    }

    pub(super) fn check_group_event(&self, event: GroupEvent<'_, Self>) {
        match event {
            GroupEvent::Elected(leadership) => {
                self.log(format_args!("Elected as the leader"));
                self.world().machines[self.machine].leadership = Arc::downgrade(leadership);
            }
            GroupEvent::Deposed(cause) => {
                self.log(format_args!("No longer the leader: {cause:?}"));
                self.world().took(match cause {
                    Deposition::MadeWay => Path::MadeWay,
                    _ => Path::LeaseEnded,
                });
            }
            GroupEvent::AwaitsZooKeeper(_) | GroupEvent::StandsBy => {}
        }
    }
}
