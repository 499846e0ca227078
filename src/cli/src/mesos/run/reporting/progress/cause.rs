//! Words why a replica waits for an offer, for readers who do not have this process's log.
//!
//! The master passes every change of a label to the agents. These texts therefore name neither the
//! agent nor the amounts of an offer, which change all the time on a busy cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use outcomes::brief;
use outcomes::fit::{self, Constraint, Only, owner_of};
use outcomes::runner::Waiting;
use proto::offered::take_scalars;
use service_core::capacity::SCALARS;
use service_core::definition::Definition;
use service_core::scheduler::{SmallOffer, Wait};
use service_core::template::Template;
use tokio::sync::watch;
use tokio::time::sleep;

use super::QUIET_PERIOD;
use crate::mesos::cluster::Cluster;
use crate::mesos::model::{Agent, AgentState};
use crate::mesos::run::refresh_leader;

/// Between two looks at a lasting wait.
const LONGEST_INTERVAL: Duration = Duration::from_secs(30);

pub const NO_FREE_SITE: &str = "no offer has come from a place that 'unique' and 'on' allow. \
    Each place may have a replica, or the agents may lack the attribute: see 'mesos agent show'";

pub type Sender = watch::Sender<Option<Waiting>>;

/// The pauses before each look, which also limit how often the cause can change.
pub fn intervals() -> impl Iterator<Item = Duration> {
    let next = |last: &Duration| Some((*last + QUIET_PERIOD).min(LONGEST_INTERVAL));
    std::iter::successors(Some(QUIET_PERIOD), next)
}

/// A template's text has no variable or secret.
pub fn send(sender: &Sender, template: &Template, cause: &str) {
    sender.send_replace(Some(Waiting {
        request: brief(&template.to_string()),
        resources: template.scalars(),
        cause: brief(cause),
    }));
}

pub async fn follow_offers(
    sender: Sender,
    mut cluster: Cluster,
    template: Arc<Template>,
    wait: watch::Receiver<Option<Wait>>,
) {
    for interval in intervals() {
        sleep(interval).await;
        let of_offer = match &*wait.borrow() {
            Some(Wait::Offer(Some(small))) => Some(shortage(&template, small)),
            _ => None,
        };
        let cause = match of_offer {
            Some(cause) => cause,
            None => without_offer(&mut cluster, &template.definition).await,
        };
        send(&sender, &template, &cause);
    }
}

async fn without_offer(cluster: &mut Cluster, definition: &Definition) -> String {
    let mut cause = "no offer has arrived";
    if !definition.on.is_empty() {
        refresh_leader(cluster).await;
        // A failure can quote this process's settings.
        let Ok(agents) = cluster.master.brief_agents().await else {
            return "no agent that matches 'on' has made an offer, \
                and the scheduler cannot list the agents"
                .to_owned();
        };
        if let Some(cause) = absence(&definition.on, &agents) {
            return cause;
        }
        cause = "an active agent matches 'on', but the master has not offered it: \
            see 'mesos explain offers'";
    }
    if !definition.unique.is_empty() {
        cause = NO_FREE_SITE;
    }
    cause.to_owned()
}

/// `None` if an active agent matches.
fn absence(on: &[Constraint], agents: &[Agent]) -> Option<String> {
    let matches = |agent: &&Agent| fit::allow_listed(on, &agent.hostname, &agent.attributes);
    let matching = agents.iter().filter(matches);
    let states: BTreeSet<_> = matching.map(|agent| agent.state.as_str()).collect();
    if states.contains(AgentState::Active.as_str()) {
        return None;
    }

    Some(match Vec::from_iter(states).join(" or ").as_str() {
        "" => {
            "the master lists no agent that matches 'on'. Compare it with 'mesos agent list'".into()
        }
        states => format!("each agent that matches 'on' is {states}"),
    })
}

fn shortage(template: &Template, small: &SmallOffer) -> String {
    let lacks = |wanted: &(&str, f64)| {
        let mut offered = small.offer.resources.clone();
        offered.retain(|one| template.definition.usable().includes(owner_of(one)));
        wanted.1 > 0.0 && take_scalars(&mut offered, &[*wanted]).is_none()
    };
    let wanted = std::iter::zip(SCALARS, template.definition.size());
    let lacking: Vec<_> = wanted.filter(lacks).map(|(name, _)| name).collect();

    let kind = match template.definition.usable().only {
        Some(Only::Reserved) => "reserved ",
        Some(Only::Unreserved) => "unreserved ",
        None => "",
    };
    let detail = match small.missing_port {
        _ if !lacking.is_empty() => format!("lacked {kind}{}", lacking.join(" and ")),
        Some(port) => format!(
            "lacked port {port}, which is in use, or not among the ports in the agent's --resources"
        ),
        None => format!("lacked a free {kind}port"),
    };
    format!("no offer fits. The last one {detail}")
}
