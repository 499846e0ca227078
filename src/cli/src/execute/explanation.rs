//! Asks the master why no suitable offer comes, and prints its answer on standard error.

use std::time::Duration;

use proto::mesos::{Credential, MasterInfo};
use scheduler::detector::{Detection, Detector};
use scheduler::v1::Notice;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::task::Plan;
use crate::mesos::cluster::explanation::{self, Query};

/// The wait for an offer, counted from the subscription, after which the master is asked.
const FIRST_WAIT: Duration = Duration::from_secs(5);
/// The interval of later questions. Their answers are printed only if the reasons have changed.
const LATER_WAIT: Duration = Duration::from_secs(30);
/// The question names amounts only, so the answer cannot tell that a reservation is missing.
const RESERVED: &str = "  The task asks for reserved resources, but this answer also counts unreserved ones. Check 'mesos reservation list'.";

pub struct Explanation {
    resources: String,
    needs_reservation: bool,
    credential: Option<(String, String)>,
    /// `ip:port`, as the scheduler client last detected it.
    leader: watch::Sender<Option<String>>,
    /// Has one task during a wait for an offer.
    asking: JoinSet<()>,
}

/// Passes on what another detector finds, and publishes the leader's address.
struct Watched {
    detector: Box<dyn Detector>,
    leader: watch::Sender<Option<String>>,
}

impl Detector for Watched {
    fn detect<'a>(&'a mut self, previous: &'a Option<MasterInfo>) -> Detection<'a> {
        Box::pin(async move {
            let leader = self.detector.detect(previous).await?;
            let pid = leader.as_ref().and_then(zookeeper::payload::pid_of);
            self.leader
                .send_replace(pid.map(|pid| pid.address.to_string()));
            Ok(leader)
        })
    }
}

impl Explanation {
    pub fn new(plan: &Plan, credential: Option<&Credential>) -> Self {
        let required = plan.required();
        let resources: Vec<_> = required
            .iter()
            .map(|resource| format!("{}:{}", resource.name(), resource.value()))
            .collect();
        Self {
            resources: resources.join(";"),
            needs_reservation: required.iter().any(|resource| resource.is_reserved()),
            credential: credential
                .map(|credential| (credential.principal.clone(), credential.secret().to_owned())),
            leader: watch::Sender::new(None),
            asking: JoinSet::new(),
        }
    }

    /// Wraps the scheduler client's detector, so that questions go to the master that the client talks to.
    pub fn watch(&self, detector: Box<dyn Detector>) -> Box<dyn Detector> {
        Box::new(Watched {
            detector,
            leader: self.leader.clone(),
        })
    }

    /// Starts asking with a subscription, and stops when the wait for an offer ends.
    pub fn hear(&mut self, notice: &Notice, awaits_offer: bool) {
        if !awaits_offer {
            self.asking = JoinSet::new();
            return;
        }
        let Notice::Event(event) = notice else { return };
        if let (Some(subscribed), Some(leader)) = (&event.subscribed, self.leader.borrow().clone())
        {
            let framework = subscribed.framework_id.value.clone();
            let query = Query {
                framework,
                agent: None,
                role: None,
                resources: Some(self.resources.clone()),
            };
            let credential = self.credential.clone();
            let asking = keep_asking(leader, credential, query, self.needs_reservation);
            self.asking = JoinSet::from_iter([asking]);
        }
    }
}

async fn keep_asking(
    leader: String,
    credential: Option<(String, String)>,
    query: Query,
    needs_reservation: bool,
) {
    sleep(FIRST_WAIT).await;
    let mut printed = None;
    loop {
        let answer = explanation::answer(&leader, credential.clone(), &query).await;
        if printed.as_ref() != Some(&answer.reasons) {
            logging::errln!("{}", answer.lines.join("\n"));
            if needs_reservation && !answer.reasons.is_empty() {
                logging::errln!("{}", RESERVED);
            }
            printed = Some(answer.reasons);
        }
        sleep(LATER_WAIT).await;
    }
}
