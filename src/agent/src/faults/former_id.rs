//! Notices that an agent with persistent volumes has fallen back to a new ID after a reboot.
//!
//! The volumes stay, but a framework that knows them by the agent's ID waits for ever. A volume no
//! longer counts once a task has used it, or it has been destroyed.

use std::collections::BTreeSet;
use std::time::Instant;

use agent_core::ids::SlaveId;
use agent_core::{Event, Snapshot};
use daemon::vitals::FormerId;
use proto::mesos::SlaveInfo;
use resources::Resources;
use tokio::sync::watch;

use crate::shell::Handle;
use crate::views::allocated_resources;

/// Each with its role and persistence ID.
type Volumes = BTreeSet<(String, String)>;

fn volumes(resources: &Resources) -> Volumes {
    let volumes = resources.iter().filter_map(|resource| {
        let role = resource.reservation_role()?;
        Some((role.to_owned(), resource.persistence_id()?.to_owned()))
    });
    volumes.collect()
}

/// The agent whose checkpoints this one found at its start.
pub(crate) struct Predecessor {
    id: SlaveId,
    info: SlaveInfo,
    volumes: Volumes,
}

impl Predecessor {
    /// `None` also if an operator has removed the link `latest`, and so asked for a new ID.
    pub(crate) fn of(first: &Event) -> Option<Self> {
        let Event::Recovered(state) = first else {
            return None;
        };
        let slave = state.slave.as_ref()?;
        Some(Self {
            id: slave.id.clone(),
            info: slave.info.clone(),
            volumes: volumes(&Resources::from_proto(&state.resources)),
        })
    }

    fn difference(&self, now: &SlaveInfo) -> String {
        let (old, new) = (&self.info.hostname, &now.hostname);
        if old == new {
            "its port or domain changed".to_owned()
        } else {
            format!("its host name changed from {old} to {new}")
        }
    }

    fn forget_found_volumes(&mut self, snapshot: &Snapshot) {
        let existing = volumes(&Resources::from_proto(&snapshot.checkpointed_resources));
        let used = volumes(&allocated_resources(snapshot));
        self.volumes
            .retain(|volume| existing.contains(volume) && !used.contains(volume));
    }
}

/// With the time of the registration.
type Change = Option<(Instant, FormerId)>;

#[derive(Clone)]
pub(super) struct IdMonitor(watch::Receiver<Change>);

impl IdMonitor {
    pub(super) fn start(handle: &Handle, predecessor: Option<Predecessor>) -> Self {
        let (sender, change) = watch::channel(None);
        if let Some(predecessor) = predecessor {
            tokio::spawn(follow(handle.clone(), predecessor, sender));
        }
        Self(change)
    }

    pub(super) fn former(&self) -> Option<FormerId> {
        let (since, former) = self.0.borrow().clone()?;
        Some(FormerId {
            seconds: since.elapsed().as_secs_f64(),
            ..former
        })
    }
}

async fn follow(handle: Handle, mut predecessor: Predecessor, change: watch::Sender<Change>) {
    let mut snapshots = handle.watch();
    let has_id = snapshots
        .wait_for(|now| now.slave_id.is_some())
        .await
        .is_ok();
    let first = handle.state();
    if !has_id || first.slave_id.as_ref() == Some(&predecessor.id) {
        return;
    }

    let (since, cause) = (Instant::now(), predecessor.difference(&first.info));
    drop(first);
    loop {
        predecessor.forget_found_volumes(&handle.state());
        if predecessor.volumes.is_empty() {
            change.send_replace(None);
            return;
        }

        let former = FormerId {
            id: predecessor.id.to_string(),
            seconds: 0.0,
            cause: cause.clone(),
            volumes: predecessor.volumes.len(),
        };
        change.send_replace(Some((since, former)));
        if snapshots.changed().await.is_err() {
            return;
        }
    }
}
