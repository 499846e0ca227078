//! The steps of `src/cli/src/mesos/run`, in their order. Each file names the one that it mirrors.
//!
//! A process is a future that the simulation polls once in each tick, unless it is paused. Any
//! request can take several ticks, so a fault can happen between any two steps.

mod election;
mod host;
mod member;
mod service;
mod session;
mod supervisor;

use std::sync::Arc;

use service_core::Definition;
use service_core::startup::Origin;
use service_core::takeover::Permissions;
use service_core::template::Template;

use self::host::race;
pub use self::host::{Host, Job};
use self::member::Records;
use self::service::Service;
use self::supervisor::{Files, Supervisor};
use crate::world::{TICK, seconds};

type Failure = String;

/// `mesos run --file`, as in `group.rs`.
pub async fn run_group(host: Host) {
    let mut files = Files::default();
    files.replace(&host.read_files());
    while !host.is_reachable().await {
        host.sleep(seconds(1)).await;
    }

    if !host.world().has_election {
        let id = host.world().serial().to_string();
        let records = Records::in_memory(&host, &files.current);
        return Supervisor::new(id, records).lead(&mut files).await;
    }
    loop {
        let hashes = files.hashes.clone();
        race(host.campaign(&hashes), stand_by(&host, &mut files)).await;
        host.log(format_args!("Elected as the leader"));

        let term = async {
            if let Ok(records) = Records::in_zookeeper(&host).await {
                let supervisor = Supervisor::new("/group".to_owned(), records);
                supervisor.lead(&mut files).await;
            }
        };
        race(host.keep_lease(), race(host.make_way(&hashes), term)).await;

        host.log(format_args!("No longer the leader"));
        host.world().resign(host.machine);
    }
}

/// A reload stays pending until another process is known to lead.
async fn stand_by(host: &Host, files: &mut Files) {
    loop {
        host.sleep(TICK).await;
        if host.is_standby.get() && host.take_reload_request() {
            host.log(format_args!("This standby has read the files"));
            files.replace(&host.read_files());
        }
    }
}

/// `mesos run --force --update`, as in `service.rs`.
pub async fn run_by_hand(host: Host, definition: Definition) {
    let origin = Origin::CommandLine(Permissions {
        update: true,
        force: true,
    });
    let template = Arc::new(Template::new(&definition));
    let service = Service::new(&host, template, origin, None);
    let cause = service.supervise().await.err();
    host.log(format_args!("Exits: {cause:?}"));
}
