//! `mesos volume create`: reserves disk, and turns it into a persistent volume.
//!
//! The reservation has a label with the volume's name. Each step therefore follows from the
//! master's list, so the command can be repeated, and it never touches another reservation.

use proto::mesos::offer::operation::Type;
use proto::mesos::resource::disk_info::Persistence;
use proto::mesos::resource::{DiskInfo, ReservationInfo, reservation_info};
use proto::mesos::{Label, Labels, Resource, Volume, value, volume};
use tokio::time::sleep;

use super::Reserved;
use super::confirmation::Confirmation;
use super::disks::{self, ATTEMPTS, POLL_INTERVAL, is_conflict, megabytes};
use crate::mesos::Failure;
use crate::mesos::client::Write;
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::names::Prefix;
use crate::mesos::model::rounded;
use crate::mesos::output::note;
use service_core::definition::values;

pub(super) const LABEL: &str = "mesos.volume";
/// The master lists a volume whose directory is gone. This command creates none, because an empty
/// directory in place of a disk that is not mounted would let a database start without its data.
const IF_DELETED: &str = "Its directory was not checked. If tasks report that as missing, check \
    with 'findmnt' on the agent that all disks are mounted. If the data is lost, create the \
    directory with 'mkdir -p', and restore a backup";

#[derive(clap::Args)]
pub struct Create {
    /// Name of the volume, which becomes its persistence ID
    #[arg(value_parser = values::name)]
    volume: String,
    /// Host name or ID of the agent
    #[arg(long)]
    agent: String,
    /// Role whose tasks can use it
    #[arg(long, value_parser = role)]
    role: String,
    /// Size in MB, or with a unit such as 10GB
    #[arg(long, value_parser = values::megabytes)]
    size: f64,
}

fn role(text: &str) -> Result<String, String> {
    if text == "*" {
        return Err("a volume needs reserved disk, and the role '*' has no reservations".into());
    }
    values::role(text)
}

/// What an agent has of the volume.
#[derive(PartialEq)]
struct Found {
    volume: Option<Resource>,
    /// Disk with the volume's label that is not part of the volume.
    spare: Vec<Resource>,
}

impl Create {
    pub async fn run(&self, cluster: &Cluster) -> Result<(), Failure> {
        let mut agents = cluster.agents().await?;
        cluster.master.mark_disconnected(&mut agents).await?;
        let agent = Prefix::Refuse.find(&agents, &self.agent)?;
        disks::check_connected(agent)?;

        let creation = Creation {
            options: self,
            cluster,
            agent: &agent.id,
        };
        let confirmation = Confirmation::prepare(cluster, &agent.id, Type::Create).await?;
        let has_existed = creation.read().await?.volume.is_some();
        let found = creation.create().await?;
        creation.release(found.spare).await;

        // The master also lists the volume of an interrupted run that the agent has not confirmed.
        if !has_existed || confirmation.is_pending().await? {
            let is_own = |one: &Reserved| one.is_volume(&self.volume, &self.role);
            (confirmation.wait(|listed| listed.iter().any(is_own))).await?;
        }

        let name = format!("Volume '{}' on {}", self.volume, agent.hostname);
        let size = found.volume.as_ref().map_or(0.0, megabytes);
        if size != rounded(self.size) {
            let failure = Failure::new(format!("{name} exists with another size, {size} MB"));
            return Err(failure.and("To enlarge it, use 'mesos volume grow'"));
        }
        let outcome = if has_existed { "exists" } else { "is created" };
        cluster.format.done(&format!("{name} {outcome}."))?;
        if has_existed {
            note(IF_DELETED);
        }
        Ok(())
    }
}

struct Creation<'a> {
    options: &'a Create,
    cluster: &'a Cluster,
    agent: &'a str,
}

impl Creation<'_> {
    async fn read(&self) -> Result<Found, Failure> {
        let reserved = disks::reservations(self.cluster, self.agent).await?;

        let (id, role) = (&self.options.volume, &self.options.role);
        let label = format!("{LABEL}={id}");
        let is_spare = |one: &&Reserved| {
            one.role == *role
                && one.name == "disk"
                && one.resource.disk().is_none()
                && one.labels.contains(&label)
        };
        let volume = reserved.iter().find(|one| one.is_volume(id, role));
        let spare = reserved.iter().filter(is_spare);
        Ok(Found {
            volume: volume.map(|one| one.resource.to_proto()),
            spare: spare.map(|one| one.resource.to_proto()).collect(),
        })
    }

    /// Returns when the volume is listed.
    async fn create(&self) -> Result<Found, Failure> {
        let size = rounded(self.options.size);
        let mut found = self.read().await?;
        let mut has_reserved = false;
        let mut refusals = 0;

        while found.volume.is_none() {
            let room = found.spare.iter().find(|disk| megabytes(disk) >= size);
            let result = match room {
                Some(disk) => self.create_on(disk, &found).await,
                None if has_reserved => {
                    return Err(Failure::new("The new reservation is gone. Try again"));
                }
                None => {
                    let result = self.reserve(&found).await;
                    has_reserved = result.is_ok();
                    result
                }
            };

            found = self.read().await?;
            match result {
                Ok(()) => {}
                // Another run of this command may have been faster.
                Err(_) if found.volume.is_some() => {}
                Err(failure) if is_conflict(&failure) && refusals + 1 < ATTEMPTS => {
                    refusals += 1;
                    sleep(POLL_INTERVAL).await;
                }
                Err(failure) if is_conflict(&failure) => {
                    return Err(failure.and(&format!(
                        "The agent needs {size} MB of disk that is neither reserved nor in use"
                    )));
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(found)
    }

    async fn reserve(&self, before: &Found) -> Result<(), Failure> {
        let resources = vec![self.disk(vec![self.reservation()])];
        let call = Write::ReserveResources {
            agent: self.agent,
            resources: resources.clone(),
        };
        self.cluster.master.write(call).await?;
        if self.wait_for_change(before).await? {
            return Ok(());
        }

        // A later run would not see this reservation either, and would make another.
        self.release(resources).await;
        Err(Failure::new(
            "The master does not list the new reservation. Check the ACL view_roles",
        ))
    }

    async fn create_on(&self, reserved: &Resource, before: &Found) -> Result<(), Failure> {
        let mut disk = self.disk(reserved.reservations.clone());
        disk.disk = Some(Box::new(DiskInfo {
            persistence: Some(Persistence {
                id: self.options.volume.clone(),
                principal: self.principal(),
            }),
            // Each task names its own path.
            volume: Some(Volume {
                container_path: "data".to_owned(),
                mode: volume::Mode::Rw.into(),
                ..Volume::default()
            }),
            ..DiskInfo::default()
        }));

        let call = Write::CreateVolumes {
            agent: self.agent,
            volumes: vec![disk],
        };
        self.cluster.master.write(call).await?;
        if self.wait_for_change(before).await? {
            return Ok(());
        }
        Err(Failure::new(
            "The master does not list the new volume yet. Run the command again",
        ))
    }

    /// Returns whether the list has changed in time.
    async fn wait_for_change(&self, before: &Found) -> Result<bool, Failure> {
        disks::wait_until(async || Ok(self.read().await? != *before)).await
    }

    /// Spare disk remains of a removed volume of another size, or if two runs overlap.
    async fn release(&self, resources: Vec<Resource>) {
        if resources.is_empty() {
            return;
        }

        let agent = self.agent;
        let call = Write::UnreserveResources { agent, resources };
        if let Err(failure) = self.cluster.master.write(call).await {
            note(&format!(
                "Warning: disk with the label {LABEL}={} may stay reserved without a volume. \
                 {failure}",
                self.options.volume
            ));
        }
    }

    fn disk(&self, reservations: Vec<ReservationInfo>) -> Resource {
        Resource {
            name: "disk".to_owned(),
            r#type: value::Type::Scalar.into(),
            scalar: Some(value::Scalar {
                value: rounded(self.options.size),
            }),
            reservations,
            ..Resource::default()
        }
    }

    fn reservation(&self) -> ReservationInfo {
        let label = Label {
            key: LABEL.to_owned(),
            value: Some(self.options.volume.clone()),
        };
        ReservationInfo {
            r#type: Some(reservation_info::Type::Dynamic.into()),
            role: Some(self.options.role.clone()),
            principal: self.principal(),
            labels: Some(Labels {
                labels: vec![label],
            }),
        }
    }

    fn principal(&self) -> Option<String> {
        let credential = self.cluster.master.access.credential.as_ref();
        credential.map(|(principal, _)| principal.clone())
    }
}
