//! What `mesos-execute` waits for, and how its tasks ended. Only watches the notices; no I/O, no clock.

use proto::mesos::v1::{Offer, TaskState, TaskStatus};
use resources::Resources;
use scheduler::v1::Notice;

use super::task::{Plan, to_v0};

/// The same wait is reported again after so many ticks.
const REMINDER: u32 = 15;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Wait {
    Master,
    Subscription,
    Offer,
    LargerOffer,
}

pub struct Progress {
    master: String,
    role: String,
    required: Resources,
    waiting: Option<Wait>,
    /// What was reported last, and the ticks since.
    reported: (Option<Wait>, u32),
    last_offer: String,
    launched: bool,
    /// Of the task that failed first, and whether it was killed.
    failure: Option<(u8, bool)>,
}

impl Progress {
    pub fn new(master: &str, role: &str, plan: &Plan) -> Self {
        Self {
            master: stout::secrets::address(master),
            role: role.to_owned(),
            required: plan.required(),
            waiting: Some(Wait::Master),
            reported: (None, 0),
            last_offer: String::new(),
            launched: false,
            failure: None,
        }
    }

    pub fn hear(&mut self, notice: &Notice) {
        match notice {
            Notice::Connected => self.waiting = Some(Wait::Subscription),
            Notice::Disconnected => self.waiting = Some(Wait::Master),
            Notice::Event(event) => {
                if event.subscribed.is_some() {
                    self.waiting = (!self.launched).then_some(Wait::Offer);
                }
                for offer in event.offers.iter().flat_map(|offers| &offers.offers) {
                    self.offered(offer);
                }
                if let Some(update) = &event.update {
                    self.updated(&update.status);
                }
            }
        }
    }

    fn offered(&mut self, offer: &Offer) {
        let offered = Resources::from_proto(&to_v0(&offer.resources))
            .unallocated()
            .to_unreserved();
        self.launched |= offered.contains(&self.required);
        self.waiting = (!self.launched).then_some(Wait::LargerOffer);
        self.last_offer = format!("{} offered {offered}", offer.hostname.escape_debug());
    }

    fn updated(&mut self, status: &TaskStatus) {
        let state = status.state();
        // The others of a group are killed because one has failed, and may be reported before it.
        if state.is_terminal()
            && state != TaskState::TaskFinished
            && self.failure.is_none_or(|(_, killed)| killed)
        {
            self.failure = Some((
                crate::exit_status::of(status).unwrap_or(1).max(1),
                state == TaskState::TaskKilled,
            ));
        }
    }

    pub fn awaits_offer(&self) -> bool {
        matches!(self.waiting, Some(Wait::Offer | Wait::LargerOffer))
    }

    /// 0 if every task has finished.
    pub fn exit_status(&self) -> u8 {
        self.failure.map_or(0, |(status, _)| status)
    }

    /// Called at a steady pace: the line to report, if one is due.
    pub fn tick(&mut self) -> Option<String> {
        self.reported.1 += 1;
        if self.reported.0 == self.waiting && self.reported.1 < REMINDER {
            return None;
        }
        self.reported = (self.waiting, 0);
        let Self {
            master,
            role,
            required,
            last_offer,
            ..
        } = self;
        Some(match self.waiting? {
            Wait::Master => format!("Waiting for a master: none answers at {master}"),
            Wait::Subscription => {
                format!("Waiting for the master at {master} to accept the subscription")
            }
            Wait::Offer => format!("Waiting for an offer: none has come for role '{role}'"),
            Wait::LargerOffer => {
                format!("Waiting for a larger offer: {required} is needed, {last_offer}")
            }
        })
    }
}
