//! Says on standard error why a task has not started. Its questions run beside the scheduler, and never delay it.
//! It also keeps the present cause, which a service publishes in its labels.

mod cause;
mod hosts;

use std::sync::Arc;
use std::time::Duration;

use mesos_sdk::v1::types::Offer;
use outcomes::runner::Waiting;
use resources::Resources;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::service_log::Log;
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::explanation::{self, Query};
use crate::mesos::cluster::launch_phase;
use crate::mesos::files::Route;
use crate::mesos::model;
use crate::mesos::run::refresh_leader;
use service_core::runner::QUIET_PERIOD;
use service_core::scheduler::{Task, Wait};
use service_core::template::Template;

const LAUNCH_INTERVAL: Duration = Duration::from_secs(2);
const LONGEST_LAUNCH_INTERVAL: Duration = Duration::from_secs(10);
const OFFER_INTERVAL: Duration = Duration::from_secs(30);

const FAIR_SHARE_REMEDY: &str = "If this lasts, give the role a guarantee with 'mesos quota set'.";
/// By reason. The master's remedies for these are meant for the author of a framework.
const REMEDIES: [(&str, &str); 6] = [
    (
        "missing_capability",
        "Add --gpus to use an agent with GPUs, or use other agents.",
    ),
    ("region", "Add an agent in the master's region."),
    (
        "reserved",
        "Use one of these roles with --role, or remove the reservation.",
    ),
    (
        "filtered",
        "Check that these agents satisfy --on and --port.",
    ),
    ("fair_share", FAIR_SHARE_REMEDY),
    ("allocation_policy", FAIR_SHARE_REMEDY),
];

pub struct Progress {
    log: Log,
    /// That of the launch which the wait is for.
    version: String,
    wait: watch::Sender<Option<Wait>>,
    /// Has tasks only during a wait.
    reporter: JoinSet<()>,
    /// Each wait has its own channel, so no cause outlasts its wait.
    waiting: Option<watch::Receiver<Option<Waiting>>>,
}

impl Progress {
    pub fn new(log: Log) -> Self {
        Self {
            log,
            version: String::new(),
            wait: watch::Sender::new(None),
            reporter: JoinSet::new(),
            waiting: None,
        }
    }

    /// Why no offer is used, once that has lasted for the quiet period.
    pub fn waiting(&self) -> Option<Waiting> {
        self.waiting.as_ref()?.borrow().clone()
    }

    fn begin_wait(&mut self) -> cause::Sender {
        let (sender, receiver) = watch::channel(None);
        self.waiting = Some(receiver);
        sender
    }

    pub fn update(
        &mut self,
        cluster: &Cluster,
        framework: &str,
        template: &Arc<Template>,
        wait: Option<Wait>,
    ) {
        let is_same_version = self.version == template.version;
        self.version.clone_from(&template.version);
        match (self.wait.send_replace(wait.clone()), wait) {
            (None, None) => {}
            (Some(Wait::Offer(_)), Some(Wait::Offer(_))) if is_same_version => {}
            (Some(Wait::Launch(before)), Some(Wait::Launch(task))) if before.id == task.id => {}
            (Some(Wait::Hosts(before)), Some(Wait::Hosts(hosts))) if before == hosts => {}
            (_, None) => {
                self.reporter = JoinSet::new();
                self.waiting = None;
            }
            (_, Some(Wait::Hosts(hosts))) => {
                let (log, sender) = (self.log.clone(), self.begin_wait());
                let reporting =
                    hosts::report(log, sender, cluster.clone(), template.clone(), hosts);
                self.reporter = JoinSet::from_iter([reporting]);
            }
            (_, Some(Wait::Launch(task))) => {
                self.waiting = None;
                self.reporter = JoinSet::from_iter([report_launch(
                    self.log.clone(),
                    cluster.clone(),
                    framework.to_owned(),
                    *task,
                )]);
            }
            (_, Some(Wait::Offer(_))) => {
                let reporting = report_offers(
                    self.log.clone(),
                    cluster.clone(),
                    framework.to_owned(),
                    template.clone(),
                    self.wait.subscribe(),
                );
                self.reporter = JoinSet::from_iter([reporting]);

                let (sender, wait) = (self.begin_wait(), self.wait.subscribe());
                let (cluster, template) = (cluster.clone(), template.clone());
                self.reporter
                    .spawn(cause::follow_offers(sender, cluster, template, wait));
            }
        }
    }
}

async fn report_launch(log: Log, mut cluster: Cluster, framework_id: String, task: Task) {
    let listed = model::Task {
        id: task.id.clone(),
        framework_id,
        slave_id: task.agent.clone(),
        ..model::Task::default()
    };
    let mut printed = String::new();
    let mut interval = LAUNCH_INTERVAL;
    loop {
        sleep(interval).await;
        refresh_leader(&mut cluster).await;
        if let Some(phase) = launch_phase::of(&cluster, &listed, Route::default()).await
            && phase.description() != printed
        {
            printed = phase.description().to_owned();
            // The text of a long pull changes all the time.
            interval = (interval + LAUNCH_INTERVAL / 2).min(LONGEST_LAUNCH_INTERVAL);
            log.note(&format!(
                "Waiting for {} to start on {}: {printed}",
                task.id,
                task.location()
            ));
        }
    }
}

async fn report_offers(
    log: Log,
    mut cluster: Cluster,
    framework: String,
    template: Arc<Template>,
    wait: watch::Receiver<Option<Wait>>,
) {
    sleep(QUIET_PERIOD).await;
    let received = match &*wait.borrow() {
        Some(Wait::Offer(Some(small))) => format!("No offer fits; {}", describe(&small.offer)),
        _ if !template.definition.unique.is_empty() => format!("So far, {}", cause::NO_FREE_SITE),
        _ if !template.definition.on.is_empty() => {
            "No such agent has made an offer; compare --on with 'mesos agent show'".to_owned()
        }
        _ => "No offer has arrived".to_owned(),
    };
    log.note(&format!("Waiting for an offer of {template}. {received}"));
    if let Some(Wait::Offer(Some(small))) = &*wait.borrow()
        && let Some(port) = small.missing_port
    {
        let remedy = if template.definition.port == Some(Some(port)) {
            "Use --port without a number, and listen on $PORT"
        } else if template.definition.extra_port.contains(&Some(port)) {
            "Use --extra-port any, and listen on its variable, such as $PORT1"
        } else {
            "Give --publish only the container's port"
        };
        log.note(&format!(
            "Port {port} is in use, or not among the ports in the agent's --resources. {remedy}"
        ));
    }

    sleep(QUIET_PERIOD).await;
    let query = Query {
        framework,
        agent: None,
        role: None,
        resources: Some(template.scalars()),
    };
    let mut printed = Vec::new();
    loop {
        refresh_leader(&mut cluster).await;
        let answer = explanation::answer_of(&cluster.master, &query, &REMEDIES).await;
        // Apache Mesos gives no reasons, and our own declines are not the cause.
        if answer.reasons.iter().any(|reason| reason != "filtered") && answer.reasons != printed {
            log.note(&answer.lines.join("\n"));
            printed = answer.reasons;
        }
        sleep(OFFER_INTERVAL).await;
    }
}

fn describe(offer: &Offer) -> String {
    let offered = Resources::from_proto(&crate::execute::task::to_v0(&offer.resources));
    format!(
        "{} offers {}",
        offer.hostname,
        offered.unallocated().to_unreserved()
    )
}
