//! `mesos run --replicas`: runs one service until it ends, or a signal arrives.

use std::time::Duration;

use service_core::Definition;
use service_core::runner::{End, Runner, Service};
use service_core::startup::Origin;
use service_core::takeover::Permissions;
use service_core::template::Template;

use super::host::Host;
use super::reporting::input;
use super::reporting::service_log::Log;
use super::signals::Signals;
use crate::mesos::Failure;
use crate::mesos::cluster::Cluster;
use crate::mesos::output::note;

pub const FAILOVER_TIMEOUT: Duration = Duration::from_secs(365 * 86_400);

pub async fn run(
    cluster: Cluster,
    definition: &Definition,
    permissions: Permissions,
) -> Result<u8, Failure> {
    let mut signals = Signals::new()?;
    input::warn_if_present();

    let runner = Runner::new(Host::new(cluster).await?);
    let log = Log::default();
    let template = Template::new(definition).into();
    let mut service = Service::new(runner, template, Origin::CommandLine(permissions));
    let name = &definition.name;
    loop {
        tokio::select! {
            end = service.supervise() => match end? {
                End::NameLost => {}
                End::TornDown => {
                    log.line(&format!("Service {name} was torn down"));
                    return Ok(0);
                }
                // After a failure, a unit would restart this process, which would later take the
                // service back with its old options.
                End::Displaced(framework) => {
                    let host = framework.hostname;
                    log.line(&format!("Another 'mesos run' on {host} has taken over service {name}"));
                    return Ok(0);
                }
            },
            _ = signals.receive() => {
                if service.live_replicas == Some(0) {
                    note(&format!("Stopped. Service {name} has no replica, but keeps its name and options."));
                } else {
                    note(&format!("Stopped. The replicas of {name} keep running, but are no longer replaced."));
                }
                note("  To continue, run the same command again.");
                note(&format!("  To end the service: mesos framework teardown {name}"));
                return Ok(0);
            }
        }
    }
}
