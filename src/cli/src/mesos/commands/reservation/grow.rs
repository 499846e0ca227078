//! `mesos volume grow`: adds disk to a persistent volume, and keeps its files.
//!
//! The master adds only disk of the same source and with exactly the volume's reservation. Free
//! disk of that reservation is used first, and only the rest is reserved. A repeated command
//! therefore picks up what an interrupted one has reserved.

use proto::mesos::offer::operation::Type;
use proto::mesos::resource::disk_info::source;
use proto::mesos::{Resource, value};
use service_core::definition::values;
use tokio::time::sleep;

use super::confirmation::Confirmation;
use super::disks::{self, ATTEMPTS, POLL_INTERVAL, is_conflict};
use super::{Filter, Reserved};
use crate::mesos::client::Write;
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::names::Prefix;
use crate::mesos::model::rounded;
use crate::mesos::output::{escaped, note};
use crate::mesos::{Failure, Kind};

#[derive(clap::Args)]
pub struct Grow {
    /// Persistence ID
    volume: String,
    #[command(flatten)]
    filter: Filter,
    /// New total size in MB, or with a unit such as 20GB
    #[arg(long, value_parser = values::megabytes)]
    size: f64,
}

/// What an agent has of the volume.
struct Found {
    volume: Reserved,
    /// The disk outside volumes that the master could add to it.
    spare: Option<Reserved>,
}

fn megabytes(disk: &Reserved) -> f64 {
    disks::megabytes(&disk.resource.to_proto())
}

impl Found {
    fn among(listed: &[Reserved], wanted: &Reserved) -> Option<Self> {
        let id = wanted.volume.as_deref()?;
        let volume = listed.iter().find(|one| one.is_volume(id, &wanted.role))?;
        let plain = volume.resource.strip_persistent_volume();
        let is_spare = |one: &&Reserved| {
            one.resource.name() == plain.name()
                && one.resource.reservations() == plain.reservations()
                && one.resource.disk() == plain.disk()
        };
        Some(Self {
            volume: volume.clone(),
            spare: listed.iter().find(is_spare).cloned(),
        })
    }

    fn size(&self) -> f64 {
        megabytes(&self.volume)
    }

    fn spare_size(&self) -> f64 {
        self.spare.as_ref().map_or(0.0, megabytes)
    }

    /// Says why the volume cannot grow to `size`, before anything is reserved for it.
    fn obstacle(&self, size: f64) -> Option<String> {
        let (current, resource) = (self.size(), &self.volume.resource);
        if size < current {
            return Some(format!("it has {current} MB, and --size is the new total"));
        }

        let cause = if resource.is_disk(source::Type::Mount) {
            "it has a whole MOUNT disk. Copy its files into a larger volume"
        } else if resource.provider_id().is_some() {
            "it belongs to a resource provider. Copy its files into a larger volume"
        } else if resource.is_shared() {
            "it is shared. Copy its files into a larger volume"
        } else if self.volume.in_use {
            "a task uses it. Stop the task first. To stop a service, set its replicas to 0"
        } else {
            return None;
        };
        Some(cause.to_owned())
    }

    /// How many MB must be reserved first. A static reservation cannot be extended.
    fn shortfall(&self, size: f64) -> f64 {
        if !self.volume.dynamic {
            return 0.0;
        }

        // A framework such as Marathon labels its reservation, and needs the rest for its sandbox.
        let labels = &self.volume.labels;
        let is_own = |label: &String| label.split('=').next() == Some(super::create::LABEL);
        let may_take = labels.is_empty() || labels.iter().any(is_own);

        // The list does not say how much of the spare disk is in use.
        let free = self.spare.iter().filter(|spare| may_take && !spare.in_use);
        rounded(size - self.size() - free.map(megabytes).sum::<f64>()).max(0.0)
    }

    /// Disk that the master can add to the volume.
    fn disk(&self, megabytes: f64) -> Resource {
        Resource {
            scalar: Some(value::Scalar {
                value: rounded(megabytes),
            }),
            ..self.volume.resource.strip_persistent_volume().to_proto()
        }
    }
}

impl Grow {
    pub async fn run(&self, cluster: &Cluster) -> Result<(), Failure> {
        let volume = self.find(cluster).await?;
        let name = escaped(&format!("Volume '{}' on {}", self.volume, volume.hostname));
        let size = rounded(self.size);
        let growth = Growth {
            cluster,
            volume: &volume,
            size,
        };

        let agent = &volume.agent_id;
        let confirmation = Confirmation::prepare(cluster, agent, Type::GrowVolume).await?;
        let found = growth.read().await?;
        let must_grow = found.size() != size;
        if must_grow {
            if let Some(cause) = found.obstacle(size) {
                return Err(Failure::new(format!("{name} cannot grow: {cause}")));
            }
            growth.carry_out(&found).await?;
        }

        // The master also lists the size of an interrupted run that the agent has not confirmed.
        if must_grow || confirmation.is_pending().await? {
            let has_grown = |listed: &[Reserved]| {
                Found::among(listed, &volume).is_some_and(|now| now.size() >= size)
            };
            confirmation.wait(has_grown).await?;
        }
        let outcome = if must_grow { "now" } else { "already" };
        (cluster.format).done(&format!("{name} {outcome} has {size} MB."))
    }

    async fn find(&self, cluster: &Cluster) -> Result<Reserved, Failure> {
        let mut agents = cluster.agents().await?;
        cluster.master.mark_disconnected(&mut agents).await?;
        if let Some(typed) = &self.filter.agent {
            Prefix::Refuse.find(&agents, typed)?;
        }

        let mut volumes = self.filter.apply(&agents)?;
        volumes.retain(|one| one.volume.is_some());
        let volume = Prefix::Refuse.find(&volumes, &self.volume)?;
        disks::check_connected(Prefix::Refuse.find(&agents, &volume.agent_id)?)?;
        Ok(volume.clone())
    }
}

struct Growth<'a> {
    cluster: &'a Cluster,
    volume: &'a Reserved,
    size: f64,
}

impl Growth<'_> {
    async fn read(&self) -> Result<Found, Failure> {
        let listed = disks::reservations(self.cluster, &self.volume.agent_id).await?;
        Found::among(&listed, self.volume)
            .ok_or_else(|| Kind::NotFound.because("The master no longer lists the volume"))
    }

    /// Returns when the new size is listed.
    async fn carry_out(&self, before: &Found) -> Result<(), Failure> {
        let shortfall = before.shortfall(self.size);
        if shortfall > 0.0
            && let Err(failure) = self.reserve(before, shortfall).await
        {
            return self.unless_grown(failure).await;
        }

        let call = || Write::GrowVolume {
            agent: &self.volume.agent_id,
            volume: Box::new(before.volume.resource.to_proto()),
            addition: Box::new(before.disk(self.size - before.size())),
        };
        match self.send(call).await {
            Ok(()) => self.wait_until(|now| now.size() >= self.size).await,
            // Without a response, the master may have used the disk.
            Err(failure) if failure.refusal.is_none() => Err(failure),
            Err(failure) => {
                self.release(shortfall).await;
                self.unless_grown(explain_refusal(failure, before)).await
            }
        }
    }

    async fn reserve(&self, before: &Found, megabytes: f64) -> Result<(), Failure> {
        let call = || Write::ReserveResources {
            agent: &self.volume.agent_id,
            resources: vec![before.disk(megabytes)],
        };
        match self.send(call).await {
            Err(failure) if is_conflict(&failure) => Err(failure.and(&format!(
                "The volume's disk needs {megabytes} MB that are neither reserved nor in use"
            ))),
            Err(failure) => Err(failure),
            Ok(()) => {
                let sizes = |found: &Found| (found.size(), found.spare_size());
                self.wait_until(|now| sizes(now) != sizes(before)).await
            }
        }
    }

    async fn send<'a>(&self, call: impl Fn() -> Write<'a>) -> Result<(), Failure> {
        for _ in 1..ATTEMPTS {
            match self.cluster.master.write(call()).await {
                Err(failure) if is_conflict(&failure) => sleep(POLL_INTERVAL).await,
                result => return result,
            }
        }
        self.cluster.master.write(call()).await
    }

    async fn wait_until(&self, is_listed: impl Fn(&Found) -> bool) -> Result<(), Failure> {
        if disks::wait_until(async || Ok(is_listed(&self.read().await?))).await? {
            return Ok(());
        }
        Err(Failure::new(
            "The master does not list the change yet. Run the command again",
        ))
    }

    /// Another run of this command may have been faster.
    async fn unless_grown(&self, failure: Failure) -> Result<(), Failure> {
        match self.read().await {
            Ok(now) if now.size() == self.size => Ok(()),
            _ => Err(failure),
        }
    }

    /// Returns what this run has reserved, as far as no other run has used it.
    async fn release(&self, reserved: f64) {
        let released = async {
            let now = self.read().await?;
            let left = now.spare_size().min(reserved);
            if left == 0.0 {
                return Ok(());
            }
            let call = || Write::UnreserveResources {
                agent: &self.volume.agent_id,
                resources: vec![now.disk(left)],
            };
            self.send(call).await
        };
        if let Err(failure) = released.await {
            note(&format!(
                "Warning: {reserved} MB may stay reserved beside the volume. {failure}"
            ));
        }
    }
}

fn explain_refusal(failure: Failure, before: &Found) -> Failure {
    match (is_conflict(&failure), before.volume.dynamic) {
        (false, _) => failure,
        (true, true) => {
            failure.and("A task or another command has just claimed the volume or the new disk")
        }
        (true, false) => failure.and(
            "The volume must be unused, and its static reservation must have that much free \
             disk. To reserve more, change the agent's --resources",
        ),
    }
}
