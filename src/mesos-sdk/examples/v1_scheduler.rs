//! Runs shell commands as tasks, also across a change of leader: `v1_scheduler MASTER COMMAND...`.
//!
//! Optional variables: `PRINCIPAL` and `SECRET`; `CA_FILE`; `CERT_FILE` and `KEY_FILE`.

use std::collections::{BTreeMap, VecDeque};
use std::env::var;
use std::process::ExitCode;
use std::time::Duration;

use mesos_sdk::v1::types::scheduler::call::reconcile;
use mesos_sdk::v1::types::{
    CommandInfo, Credential, Filters, FrameworkInfo, Offer, TaskId, TaskInfo, TaskState,
};
use mesos_sdk::v1::{self, Client, Error, Event, Options, Tls};

struct Batch {
    client: Client,
    waiting: VecDeque<(usize, String)>,
    launched: BTreeMap<String, reconcile::Task>,
    failed: bool,
}

impl Batch {
    async fn handle(&mut self, event: Event) -> Result<(), Error> {
        match event {
            Event::Subscribed(subscribed) => {
                println!("subscribed as {}", subscribed.framework_id.value);
                self.reconcile().await?;
            }
            Event::Disconnected(cause) => eprintln!("trying again: {cause}"),
            Event::Offers(offers) => {
                for offer in offers {
                    self.answer(offer).await?;
                }
            }
            Event::Update(status) => {
                let (id, state) = (&status.task_id.value, status.state());
                println!("{id} {} {}", state.as_str_name(), status.message());
                if v1::is_terminal(state) && self.launched.remove(id).is_some() {
                    self.failed |= state != TaskState::TaskFinished;
                }
                self.client.acknowledge(&status).await?;
            }
            _ => {}
        }
        if self.waiting.is_empty() && self.launched.is_empty() {
            self.client.teardown().await?;
        }
        Ok(())
    }

    /// Launches as many tasks as fit.
    async fn answer(&mut self, mut offer: Offer) -> Result<(), Error> {
        let mut tasks = Vec::new();
        while let Some(resources) =
            v1::take_scalars(&mut offer.resources, &[("cpus", 0.1), ("mem", 32.0)])
            && let Some((number, command)) = self.waiting.pop_front()
        {
            let name = format!("task-{number}");
            let (task_id, agent_id) = (
                TaskId {
                    value: name.clone(),
                },
                offer.agent_id.clone(),
            );
            self.launched.insert(
                name.clone(),
                reconcile::Task {
                    task_id: task_id.clone(),
                    agent_id: Some(agent_id.clone()),
                },
            );
            let command = Some(CommandInfo {
                value: Some(command),
                ..Default::default()
            });
            tasks.push(TaskInfo {
                name,
                task_id,
                agent_id,
                resources,
                command,
                ..Default::default()
            });
        }
        if self.waiting.is_empty() {
            self.client.suppress(vec![]).await?;
        }
        if tasks.is_empty() {
            self.client
                .decline(vec![offer.id], Filters::default())
                .await
        } else {
            self.client
                .launch(vec![offer.id], tasks, Filters::default())
                .await
        }
    }

    /// Only this shows a launch that was lost on its way.
    async fn reconcile(&self) -> Result<(), Error> {
        self.client
            .reconcile(self.launched.values().cloned().collect())
            .await
    }
}

fn options() -> Options {
    let file = |name| var(name).ok().map(Into::into);
    let (ca_file, identity) = (file("CA_FILE"), file("CERT_FILE").zip(file("KEY_FILE")));
    Options {
        credential: var("PRINCIPAL").ok().map(|principal| Credential {
            principal,
            secret: var("SECRET").ok(),
        }),
        tls: (ca_file.is_some() || identity.is_some()).then_some(Tls { ca_file, identity }),
        ..Default::default()
    }
}

async fn run(master: &str, commands: impl Iterator<Item = String>) -> Result<ExitCode, Error> {
    let framework = FrameworkInfo {
        name: "v1 example".into(),
        user: var("USER").unwrap_or("root".into()),
        principal: var("PRINCIPAL").ok(),
        failover_timeout: Some(300.0),
        ..Default::default()
    };
    let (client, mut events) = v1::subscribe(master, framework, options()).await?;
    let mut batch = Batch {
        client,
        waiting: commands.enumerate().collect(),
        launched: BTreeMap::new(),
        failed: false,
    };
    let mut minutes = tokio::time::interval(Duration::from_secs(60));
    loop {
        let result = tokio::select! {
            event = events.next() => match event? {
                Some(event) => batch.handle(event).await,
                None => return Ok(u8::from(batch.failed).into()),
            },
            _ = minutes.tick() => batch.reconcile().await,
        };
        // After a disconnection the client subscribes again by itself.
        if !matches!(result, Err(Error::Disconnected(_))) {
            result?;
        }
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let Some(master) = arguments.next() else {
        eprintln!("usage: v1_scheduler MASTER COMMAND...");
        return ExitCode::from(2);
    };
    run(&master, arguments).await.unwrap_or_else(|error| {
        eprintln!("{error}");
        ExitCode::FAILURE
    })
}
