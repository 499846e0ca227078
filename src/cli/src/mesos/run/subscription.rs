//! One framework's connection to the master, through `mesos-sdk`.

use std::sync::Arc;
use std::time::Duration;

use mesos_sdk::v1::types::framework_info::{Capability, capability};
use mesos_sdk::v1::types::scheduler::{self, call};
use mesos_sdk::v1::types::{AgentId, Credential, Filters, FrameworkInfo, TaskId};
use mesos_sdk::v1::{self, Client, Connecting, Error, Event, Events, Hooks};
use mesos_sdk::v1::{Permit, Permitting, Socket, Subscriber, TlsTransport};
use nix::unistd::{User, geteuid};
use outcomes::runner::Waiting;
use service_core::Definition;
use service_core::runner::Leadership;
use service_core::runner::host::{self, Call, Delivery, Received};
use service_core::scheduler::{Input, Scheduler, Task};

use super::failure::RunFailure;
use super::group::Candidacy;
use super::reporting::progress::Progress;
use super::reporting::service_log::Log;
use crate::mesos::client::Connector;
use crate::mesos::cluster::Cluster;
use crate::mesos::{Failure, Kind};

const TAKEN_OVER: &str = "Another process has taken over the framework";

/// The TLS settings of the command line.
struct Tls(Connector);

impl TlsTransport for Tls {
    fn connect<'a>(&'a self, address: &'a str, hostname: Option<&'a str>) -> Connecting<'a> {
        Box::pin(async move {
            let (stream, _) = self.0.connect(address, hostname).await?;
            Ok(Box::new(stream) as Box<dyn Socket>)
        })
    }
}

pub fn framework_info(
    cluster: &Cluster,
    definition: &Definition,
    name: String,
    failover_timeout: Duration,
) -> Result<FrameworkInfo, Failure> {
    use capability::Type::{
        GpuResources, MultiRole, PartitionAware, RegionAware, ReservationRefinement,
        TaskKillingState,
    };
    let own_name = || Some(User::from_uid(geteuid()).ok()??.name);
    let user = definition.user.clone().or_else(own_name);
    let credential = cluster.master.access.credential.as_ref();
    let capabilities = [
        MultiRole,
        PartitionAware,
        ReservationRefinement,
        TaskKillingState,
    ];
    // Without these, the master keeps some machines from a framework.
    let for_all_machines = match definition.is_per_host() {
        true => vec![GpuResources, RegionAware],
        false => Vec::from_iter(definition.gpus.map(|_| GpuResources)),
    };
    Ok(FrameworkInfo {
        name,
        user: user.ok_or_else(|| Failure::new("Your user ID has no name: use --user"))?,
        roles: vec![definition.role.clone()],
        principal: credential.map(|(principal, _)| principal.clone()),
        hostname: nix::unistd::gethostname()
            .ok()
            .and_then(|name| name.into_string().ok()),
        checkpoint: Some(true),
        failover_timeout: Some(failover_timeout.as_secs_f64()),
        capabilities: capabilities
            .into_iter()
            .chain(for_all_machines)
            .map(|kind| Capability {
                r#type: Some(kind.into()),
            })
            .collect(),
        ..FrameworkInfo::default()
    })
}

struct WhileLeading(Arc<Leadership<Candidacy>>);

impl Permit for WhileLeading {
    fn ask(&self) -> Permitting<'_> {
        Box::pin(self.0.confirm())
    }
}

pub struct Subscription {
    pub cluster: Cluster,
    client: Client,
    events: Events,
    progress: Progress,
}

impl Subscription {
    pub fn start(
        subscriber: &Subscriber,
        cluster: Cluster,
        log: Log,
        framework: &FrameworkInfo,
        leadership: Option<Arc<Leadership<Candidacy>>>,
    ) -> Result<Self, Failure> {
        let access = cluster.master.access.clone();
        let options = v1::Options {
            credential: access.credential.map(|(principal, secret)| Credential {
                principal,
                secret: Some(secret),
            }),
            suppressed_roles: framework.roles.clone(),
            ..v1::Options::default()
        };

        let mut hooks = Hooks::default();
        if let Some(leadership) = leadership {
            hooks.permit = Some(Box::new(WhileLeading(leadership)));
        }
        if let Some(connector) = access.tls {
            hooks.transport = Some(Box::new(Tls(connector)));
        }

        let subscribed = subscriber.subscribe(framework.clone(), options, hooks);
        let (client, events) = subscribed.map_err(failure)?;
        Ok(Self {
            cluster,
            client,
            events,
            progress: Progress::new(log),
        })
    }

    async fn send(&self, call: Call<'_>) -> Result<(), Error> {
        let client = &self.client;
        match call {
            Call::Launch(launch) => {
                let tasks = launch.tasks.into_iter().map(|(task, _)| task).collect();
                let filters = refuse_for(Duration::ZERO);
                client.launch(vec![launch.offer], tasks, filters).await
            }
            Call::Decline(offers, refusal) => {
                let filters = refusal.map(refuse_for).unwrap_or_default();
                client.decline(offers, filters).await
            }
            Call::DeclineInverse(inverse_offer_ids, refusal) => {
                let call = scheduler::Call {
                    r#type: Some(call::Type::DeclineInverseOffers.into()),
                    decline_inverse_offers: Some(call::DeclineInverseOffers {
                        inverse_offer_ids,
                        filters: Some(refuse_for(refusal)),
                    }),
                    ..scheduler::Call::default()
                };
                client.call(call).await
            }
            Call::Acknowledge(status) => client.acknowledge(&status).await,
            Call::Reconcile(tasks) => {
                let tasks = tasks.into_iter().map(identify).collect();
                client.reconcile(tasks).await
            }
            Call::Kill(task) => {
                let task = identify(task);
                client.kill(task.task_id, task.agent_id).await
            }
            Call::Revive => client.revive(Vec::new()).await,
            Call::Suppress => client.suppress(Vec::new()).await,
            Call::UpdateFramework {
                framework,
                wants_offers,
            } => client.call(update_call(framework, wants_offers)).await,
            Call::Teardown => client.teardown().await,
        }
    }
}

impl host::Subscription<RunFailure> for Subscription {
    async fn next(&mut self) -> Result<Option<Received>, RunFailure> {
        match self.events.next().await {
            Err(Error::Ended(message)) if message == "Framework has been removed" => Ok(None),
            event => Ok(event.map_err(failure)?.map(received)),
        }
    }

    async fn call(&self, call: Call<'_>) -> Result<Delivery, RunFailure> {
        let is_update = matches!(call, Call::UpdateFramework { .. });
        match self.send(call).await {
            Ok(()) => Ok(Delivery::Confirmed),
            Err(Error::Disconnected(_)) => Ok(Delivery::Unknown),
            // It becomes a warning, which the remedies for a refused framework do not fit.
            Err(error) if is_update => Err(Failure::new(error.to_string()).into()),
            Err(error) => Err(failure(error).into()),
        }
    }

    async fn pause_during<T>(&self, work: impl Future<Output = T>) -> T {
        self.events.pause_during(work).await
    }

    fn follow_wait(&mut self, framework_id: &str, scheduler: &Scheduler) {
        let (template, wait) = (scheduler.next_template(), scheduler.wait());
        self.progress
            .update(&self.cluster, framework_id, template, wait);
    }

    fn cause_of_wait(&self) -> Option<Waiting> {
        self.progress.waiting()
    }
}

fn received(event: Event) -> Received {
    Received::Other(match event {
        Event::Subscribed(subscribed) => {
            return Received::Subscribed(subscribed.framework_id.value);
        }
        Event::Disconnected(cause) => return Received::Disconnected(cause),
        Event::Offers(offers) => Input::Offers(offers),
        Event::InverseOffers(offers) => {
            Input::InverseOffers(offers.into_iter().map(|offer| offer.id).collect())
        }
        Event::Update(status) => Input::Update(status),
        _ => Input::Tick,
    })
}

fn refuse_for(time: Duration) -> Filters {
    Filters {
        refuse_seconds: Some(time.as_secs_f64()),
    }
}

fn update_call(framework: &FrameworkInfo, wants_offers: bool) -> scheduler::Call {
    scheduler::Call {
        r#type: Some(call::Type::UpdateFramework.into()),
        update_framework: Some(call::UpdateFramework {
            framework_info: framework.clone(),
            suppressed_roles: if wants_offers {
                Vec::new()
            } else {
                framework.roles.clone()
            },
            offer_constraints: None,
        }),
        ..scheduler::Call::default()
    }
}

fn identify(task: Task) -> call::reconcile::Task {
    call::reconcile::Task {
        task_id: TaskId { value: task.id },
        agent_id: Some(AgentId { value: task.agent }),
    }
}

fn failure(error: Error) -> Failure {
    match error {
        Error::Refused { status: 401, .. } => Kind::Denied.because("The master requires a valid credential from frameworks: use --principal and --secret-file"),
        Error::Refused { status: 403, message } => Kind::Denied.because(format!("The master refused the framework: {message}")),
        Error::Ended(message) if message.starts_with("Not authorized") => Kind::Denied.because(message).and("Check --role, --principal and the ACL register_frameworks"),
        Error::Ended(message) if message == "Framework failed over" => Failure::new(TAKEN_OVER),
        error => Failure::new(error.to_string()),
    }
}
