//! `mesos run --file`: runs all services of the files in one process, alone or as a group's leader.

use std::future::pending;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use super::election::Candidate;
use super::host::{Candidacy as _, Reloads, Setback};
use super::races::{beside, race, within};
use super::records::Records;
use super::supervisor::{Files, Supervisor};
use super::{Deposition, Error, GroupEvent, Host, Leadership, Reloaded, Runner};
use crate::definition::Definitions;

/// How long a reload waits for a master, or for the result of an election.
pub(super) const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// One process of a group.
pub struct Group<H: Host, R> {
    runner: Rc<Runner<H>>,
    reloads: R,
    files: Files,
    /// Kept here so that a signal can end it.
    leadership: Option<Arc<Leadership<H::Candidacy>>>,
}

impl<H: Host, R: Reloads<H::Failure>> Group<H, R> {
    pub fn new(runner: Rc<Runner<H>>, reloads: R, definitions: Definitions) -> Self {
        let mut files = Files::default();
        files.replace(definitions);
        Self {
            runner,
            reloads,
            files,
            leadership: None,
        }
    }

    /// Without an election, the start counts as a reload.
    pub async fn run_alone(&mut self) -> ! {
        let records = Records::in_memory(&self.files.current);
        let id = self.runner.host.unique_id();
        self.lead(id, records.into()).await
    }

    /// `id` is the same in all processes of the group. Each call of `join` opens a new session.
    pub async fn take_part(
        &mut self,
        id: &str,
        join: impl AsyncFn() -> Result<H::Candidacy, Setback>,
    ) -> Result<!, H::Failure> {
        let runner = self.runner.clone();
        loop {
            let candidate = Candidate::new(&runner.host, self.files.hashes.clone());
            let elected = beside(candidate.campaign(&join), self.stand_by(&candidate)).await?;
            let leadership = Arc::new(elected);
            self.leadership = Some(leadership.clone());
            runner.host.note_group(GroupEvent::Elected(&leadership));

            // The lease comes first, so that a process that wakes up after its end does nothing.
            let lease = async { Ok(leadership.keep().await) };
            let cause = match race(lease, self.hold_office(id, &candidate, &leadership)).await {
                Ok(cause) => cause,
                Err(error) if leadership.is_valid() => return Err(error.into()),
                Err(error) => Deposition::Failed(error.into()),
            };

            runner.host.note_group(GroupEvent::Deposed(cause));
            leadership.resign().await;
            self.leadership = None;
        }
    }

    /// The services must have stopped, because a standby takes over at once.
    pub async fn resign(self) {
        if let Some(leadership) = &self.leadership {
            leadership.resign().await;
        }
    }

    /// Leads until a standby would do better.
    async fn hold_office(
        &mut self,
        id: &str,
        candidate: &Candidate<'_, H>,
        leadership: &Arc<Leadership<H::Candidacy>>,
    ) -> Result<Deposition<H::Failure>, Error> {
        let records = Rc::new(Records::in_zookeeper(leadership.clone()).await?);
        let closing = async {
            leadership.candidacy.close_nodes().await;
            pending().await
        };
        let duties = race(self.lead(id.to_owned(), records.clone()), closing);
        beside(candidate.make_way(&leadership.candidacy, &records), duties).await;
        Ok(Deposition::MadeWay)
    }

    async fn lead(&mut self, id: String, records: Rc<Records<H::Candidacy>>) -> ! {
        let mut supervisor = Supervisor::new(self.runner.clone(), id, records);
        supervisor.start(&self.files);
        loop {
            self.reloads.wait().await;
            let request = self.reloads.take();
            let result = match self.reloads.read_files() {
                Ok(read) => supervisor.reload(read, &mut self.files).await,
                Err(failure) => Reloaded::NothingApplied(failure),
            };
            self.files.update_hashes();
            self.reloads.answer(request, result).await;
        }
    }

    async fn stand_by(&mut self, candidate: &Candidate<'_, H>) -> ! {
        loop {
            // A reload right after the start stays pending if this process wins the election.
            self.reloads.wait().await;
            let known = candidate.await_other_leader();
            let read = match within(&self.runner.host, RELOAD_TIMEOUT, known).await {
                Some(()) => self.reloads.read_files(),
                None => Err(Error::ZooKeeperIsSilent.into()),
            };
            let result = match read {
                Ok(read) => {
                    self.files.replace(read);
                    Reloaded::ReadByStandby
                }
                Err(failure) => Reloaded::NothingApplied(failure),
            };

            let request = self.reloads.take();
            self.reloads.answer(request, result).await;
        }
    }
}
