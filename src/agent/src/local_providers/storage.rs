//! One storage resource provider: it asks the plugin what [`StorageProvider`] needs, and tells the agent.
//!
//! ```text
//! plugin answers -> subscribed -> unfinished operations -> what there is -> state told, ready for operations
//! ```
//!
//! Upstream: src/resource_provider/storage/provider.cpp.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use agent_core::ids::{SlaveId, Uuid};
use agent_core::storage_provider::{Outcome, Profile, StorageProvider, Volume, Work, moves_room};
use csi::{Services, Volumes};
use proto::mesos::resource_provider::call::update_publish_resources_status::Status as Published;
use proto::mesos::resource_provider::call::{Type, UpdatePublishResourcesStatus};
use proto::mesos::resource_provider::event::{self, PublishResources};
use proto::mesos::ResourceProviderInfo;
use proto::mesos::resource_provider::{Call, Event};
use tokio::sync::mpsc;

use super::connection::Connection;
use super::records::Records;
use super::tally::Tally;
use super::{Surroundings, container_prefix};

/// How often the plugin is asked what there is, unless the configuration says it.
const RECONCILIATION: Duration = Duration::from_secs(10);
/// Wait before unacknowledged statuses are sent again; doubled each time, up to the most.
const RETRY: Duration = Duration::from_secs(10);
const MOST_RETRY: Duration = Duration::from_secs(600);
/// Wait before a provider whose stream has ended subscribes again.
const RESUBSCRIPTION: Duration = Duration::from_secs(1);
/// After failures that wait is doubled, up to this.
const MOST_RESUBSCRIPTION: Duration = Duration::from_secs(30);

/// What the plugin said.
enum Answer {
    Ended(Uuid, Result<Outcome, String>),
    Found(Result<(Vec<Volume>, BTreeMap<String, u64>), String>),
}

/// Runs the provider until it is dropped. Whatever fails is tried again: plugins get ready, and disks get room.
pub async fn serve(surroundings: Surroundings, mut info: ResourceProviderInfo, slave: SlaveId, tally: Arc<Tally>) {
    let name = format!("resource provider with type '{}' and name '{}'", info.r#type, info.name);
    let records = Records::new(&surroundings.work_dir, &slave, &info);
    info.id = records.id();
    let mut wait = RESUBSCRIPTION;
    let mut pause = |error: String| {
        tracing::error!("Failed to run {name}: {error}. Retrying in {wait:?}");
        let pause = tokio::time::sleep(wait);
        wait = (wait * 2).min(MOST_RESUBSCRIPTION);
        pause
    };
    let volumes = loop {
        match recover(&surroundings, &info, &slave, &records, &tally).await {
            Ok(volumes) => break volumes,
            Err(error) => pause(error).await,
        }
    };
    let _republishing = volumes.republish().await;
    while let Err(error) = run(&surroundings, &mut info, &slave, &records, &volumes, &tally).await {
        pause(error).await;
    }
}

async fn recover(surroundings: &Surroundings, info: &ResourceProviderInfo, slave: &SlaveId, records: &Records, tally: &Tally) -> Result<Volumes, String> {
    let plugin = info.storage.clone().unwrap_or_default().plugin;
    let site = surroundings.site(slave);
    let prefix = container_prefix(&info.r#type, &info.name);
    let services = Services::start(&site, &plugin, &prefix, &tally.plugin).await.map_err(|error| error.to_string())?;
    let root = csi::paths::root(&surroundings.work_dir);
    let volumes = Volumes::recover(services, &root, &plugin).await.map_err(|error| error.to_string())?;
    if let Some(id) = &info.id {
        records.read(id)?.operations.iter().for_each(|operation| tally.began(operation));
    }
    Ok(volumes)
}

async fn run(
    surroundings: &Surroundings,
    info: &mut ResourceProviderInfo,
    slave: &SlaveId,
    records: &Records,
    volumes: &Volumes,
    tally: &Arc<Tally>,
) -> Result<(), String> {
    loop {
        if let Some((connection, events)) = Connection::open(&surroundings.handle, info).await {
            info.id = Some(connection.id.clone());
            records.remember(&connection.id)?;
            let state = records.read(&connection.id)?;
            let (answers, answered) = mpsc::unbounded_channel();
            let provider = Provider {
                core: StorageProvider::new(info.clone(), slave.to_proto(), state, new_uuid()),
                info: info.clone(),
                records: records.clone(),
                volumes: volumes.clone(),
                tally: tally.clone(),
                connection,
                events,
                postponed: VecDeque::new(),
                answers,
                ready: false,
                looking: None,
                wanted: None,
                moving: BTreeSet::new(),
            };
            provider.work(answered, surroundings.profiles.clone()).await?;
        }
        tokio::time::sleep(RESUBSCRIPTION).await;
    }
}

fn new_uuid() -> Uuid {
    Uuid(*uuid::Uuid::new_v4().as_bytes())
}

/// A subscribed provider.
struct Provider {
    core: StorageProvider,
    info: ResourceProviderInfo,
    records: Records,
    volumes: Volumes,
    tally: Arc<Tally>,
    connection: Connection,
    events: mpsc::Receiver<Event>,
    /// Events that arrived while volumes were being emptied.
    postponed: VecDeque<Event>,
    answers: mpsc::UnboundedSender<Answer>,
    /// What there is is known.
    ready: bool,
    /// The plugin is being asked what there is; whether the agent is told in any case.
    looking: Option<bool>,
    /// It is to be asked next, likewise.
    wanted: Option<bool>,
    /// Operations that change how much room there is. The plugin is not asked meanwhile.
    moving: BTreeSet<Uuid>,
}

impl Provider {
    /// Until the stream ends. An error means that the plugin does not say what there is.
    async fn work(
        mut self,
        mut answered: mpsc::UnboundedReceiver<Answer>,
        mut profiles: super::Profiles,
    ) -> Result<(), String> {
        // At first, profiles mean what they meant before a restart.
        profiles.look_again();
        for uuid in self.core.pending() {
            self.begin(uuid, self.core.work(uuid)).await?;
        }
        self.look(true);
        let seconds = self.info.storage.as_ref().and_then(|storage| storage.reconciliation_interval_seconds);
        let interval = seconds.map_or(RECONCILIATION, |seconds| Duration::try_from_secs_f64(seconds).unwrap_or(RECONCILIATION));
        let mut retry = RETRY;
        let (mut next_retry, mut next_look) = (tokio::time::Instant::now() + retry, tokio::time::Instant::now() + interval);
        loop {
            while let Some(event) = self.postponed.pop_front() {
                self.received(event).await?;
            }
            tokio::select! {
                event = self.events.recv() => match event {
                    Some(event) => self.received(event).await?,
                    None => return Ok(()),
                },
                Some(answer) = answered.recv() => {
                    if self.answered(answer).await? {
                        (retry, next_retry) = (RETRY, tokio::time::Instant::now() + RETRY);
                    }
                }
                () = profiles.changed(), if self.ready => {
                    if profiles.of(&self.info).is_some_and(|profiles| self.core.set_profiles(profiles)) {
                        self.look(false);
                    }
                }
                () = tokio::time::sleep_until(next_look), if !interval.is_zero() => {
                    next_look += interval;
                    self.look(false);
                }
                () = tokio::time::sleep_until(next_retry), if self.ready => {
                    self.tell_statuses().await;
                    retry = (retry * 2).min(MOST_RETRY);
                    next_retry += retry;
                }
            }
        }
    }

    async fn save(&self) {
        self.records.write(&self.connection.id, &self.core.state()).await;
    }

    async fn received(&mut self, event: Event) -> Result<(), String> {
        match event.r#type() {
            event::Type::ApplyOperation => {
                if let Some(apply) = event.apply_operation {
                    self.apply(apply).await?;
                }
            }
            event::Type::PublishResources => {
                if let Some(publish) = event.publish_resources {
                    self.publish(publish);
                }
            }
            event::Type::AcknowledgeOperationStatus => {
                if let Some(acknowledge) = event.acknowledge_operation_status
                    && self.core.acknowledged(&acknowledge.operation_uuid, &acknowledge.status_uuid)
                {
                    self.save().await;
                    self.records.forget(&self.connection.id, &acknowledge.operation_uuid.value);
                }
            }
            event::Type::ReconcileOperations => {
                let asked = event.reconcile_operations.unwrap_or_default().operation_uuids;
                for update in asked.iter().filter_map(|uuid| self.core.unknown(uuid)) {
                    let call = Call { update_operation_status: Some(update), ..Call::default() };
                    self.connection.call(Type::UpdateOperationStatus, call).await;
                    self.tally.unknown();
                }
            }
            event::Type::Unknown | event::Type::Subscribed | event::Type::Teardown => {}
        }
        Ok(())
    }

    async fn apply(&mut self, apply: event::ApplyOperation) -> Result<(), String> {
        let obstacle = if !self.ready {
            Some("Cannot apply operation in SUBSCRIBED state")
        } else if (self.looking.is_some() || self.wanted.is_some()) && moves_room(&apply.info) {
            Some("Cannot apply operation when reconciling storage pools")
        } else {
            None
        };
        let uuid = Uuid::from_bytes(&apply.operation_uuid.value);
        let applied = self.core.apply(apply, obstacle, new_uuid());
        uuid.and_then(|uuid| self.core.operation(uuid)).into_iter().for_each(|operation| self.tally.began(operation));
        self.save().await;
        match applied {
            Ok((uuid, work)) => self.begin(uuid, work).await?,
            Err(why) => {
                tracing::warn!("Dropping an operation: {why}");
                self.tell_statuses().await;
            }
        }
        Ok(())
    }

    /// What needs no plugin is done at once: the next event may be about what comes of it.
    async fn begin(&mut self, uuid: Uuid, work: Work) -> Result<(), String> {
        if matches!(work, Work::None | Work::Empty(_)) {
            let outcome = self.carry_out_in_order(work).await;
            return self.answered(Answer::Ended(uuid, outcome)).await.map(drop);
        }
        if self.core.moves_room(uuid) {
            self.moving.insert(uuid);
        }
        let (volumes, answers) = (self.volumes.clone(), self.answers.clone());
        tokio::spawn(async move {
            // The provider may have ended.
            let _ = answers.send(Answer::Ended(uuid, carry_out(&volumes, work).await));
        });
        Ok(())
    }

    /// Emptying a volume may hang. Later operations wait for it, but launches with other volumes do not.
    async fn carry_out_in_order(&mut self, work: Work) -> Result<Outcome, String> {
        let emptied = if let Work::Empty(ids) = &work { ids.clone() } else { Vec::new() };
        let mut outcome = std::pin::pin!(carry_out(&self.volumes, work));
        loop {
            tokio::select! {
                biased;
                outcome = &mut outcome => return outcome,
                Some(event) = self.events.recv() => match event.publish_resources {
                    Some(publish) if self.is_unaffected(&publish, &emptied) => self.publish(publish),
                    _ => self.postponed.push_back(event),
                },
            }
        }
    }

    /// Whether the resources exist already, and none of their volumes is being emptied or has a postponed DESTROY.
    fn is_unaffected(&self, publish: &PublishResources, emptied: &[String]) -> bool {
        let destroys = self.postponed.iter().filter_map(|event| event.apply_operation.as_ref()?.info.destroy.as_ref());
        let later = destroys.flat_map(|destroy| &destroy.volumes).filter_map(|volume| volume.disk.as_ref()?.source.as_ref()?.id.as_ref());
        self.core.volumes_of(&publish.resources).is_ok_and(|wanted| !emptied.iter().chain(later).any(|id| wanted.contains(id)))
    }

    /// Asks the plugin what there is, once no operation changes that.
    fn look(&mut self, tell: bool) {
        self.wanted = Some(tell || self.wanted == Some(true));
        if self.looking.is_some() || !self.moving.is_empty() {
            return;
        }
        self.looking = self.wanted.take();
        let (volumes, answers, profiles) = (self.volumes.clone(), self.answers.clone(), self.core.profiles().clone());
        tokio::spawn(async move {
            let _ = answers.send(Answer::Found(find(&volumes, &profiles).await.map_err(|error| error.to_string())));
        });
    }

    /// Whether there is a new status.
    async fn answered(&mut self, answer: Answer) -> Result<bool, String> {
        match answer {
            Answer::Ended(uuid, outcome) => {
                self.moving.remove(&uuid);
                let after = self.core.ended(uuid, outcome, new_uuid());
                self.core.operation(uuid).into_iter().for_each(|operation| self.tally.ended(operation));
                self.save().await;
                if after.tell {
                    self.tell_state().await;
                }
                if self.ready {
                    self.tell_statuses().await;
                }
                if after.look || self.wanted.is_some() {
                    self.look(false);
                }
                Ok(true)
            }
            Answer::Found(found) => {
                let tell = self.looking.take().unwrap_or(false);
                let changed = match found {
                    Ok((volumes, rooms)) => self.core.found(&volumes, &rooms),
                    Err(error) if self.ready => {
                        tracing::error!("Failed to reconcile storage pools and volumes: {error}");
                        false
                    }
                    Err(error) => return Err(error),
                };
                if changed {
                    self.save().await;
                }
                if changed || tell {
                    self.tell_state().await;
                }
                if !self.ready {
                    self.ready = true;
                    self.tell_statuses().await;
                }
                if self.wanted.is_some() {
                    self.look(false);
                }
                Ok(false)
            }
        }
    }

    async fn tell_state(&mut self) {
        let state = self.core.report(new_uuid());
        self.connection.call(Type::UpdateState, Call { update_state: Some(state), ..Call::default() }).await;
    }

    async fn tell_statuses(&self) {
        for update in self.core.unacknowledged() {
            let call = Call { update_operation_status: Some(update), ..Call::default() };
            self.connection.call(Type::UpdateOperationStatus, call).await;
        }
    }

    fn publish(&self, publish: PublishResources) {
        let wanted = if self.ready { self.core.volumes_of(&publish.resources) } else { Err("Cannot publish resources in SUBSCRIBED state".to_owned()) };
        let (volumes, connection) = (self.volumes.clone(), self.connection.clone());
        tokio::spawn(async move {
            let mut published = wanted.as_ref().map(drop).map_err(Clone::clone);
            for volume in wanted.unwrap_or_default() {
                published = published.and(volumes.publish(&volume).await.map_err(|error| error.to_string()));
            }
            if let Err(error) = &published {
                tracing::error!("Failed to publish resources: {error}");
            }
            let status = if published.is_ok() { Published::Ok } else { Published::Failed };
            let answer = UpdatePublishResourcesStatus { uuid: publish.uuid, status: status as i32 };
            let call = Call { update_publish_resources_status: Some(answer), ..Call::default() };
            connection.call(Type::UpdatePublishResourcesStatus, call).await;
        });
    }
}

fn described(volume: csi::Volume) -> Volume {
    Volume { id: volume.id, capacity: volume.capacity, context: volume.context }
}

async fn find(volumes: &Volumes, profiles: &BTreeMap<String, Profile>) -> Result<(Vec<Volume>, BTreeMap<String, u64>), csi::VolumeError> {
    let found = volumes.list().await?.into_iter().map(described).collect();
    let mut rooms = BTreeMap::new();
    for (name, profile) in profiles {
        rooms.insert(name.clone(), volumes.capacity(&profile.capability, &profile.parameters).await?);
    }
    Ok((found, rooms))
}

async fn carry_out(volumes: &Volumes, work: Work) -> Result<Outcome, String> {
    let failed = |error: csi::VolumeError| error.to_string();
    match work {
        Work::None => Ok(Outcome::Done),
        Work::Empty(ids) => {
            for volume in ids {
                volumes.empty(&volume).await.map_err(failed)?;
            }
            Ok(Outcome::Done)
        }
        Work::Make { name, bytes, profile } => {
            let made = volumes.create(&name, bytes, &profile.capability, &profile.parameters).await;
            made.map(|volume| Outcome::Made(described(volume))).map_err(failed)
        }
        Work::Check { volume, profile, name } => {
            let volume = csi::Volume { id: volume.id, capacity: volume.capacity, context: volume.context };
            let valid = volumes.validate(&volume, &profile.capability, &profile.parameters).await.map_err(failed)?;
            valid.map(|()| Outcome::Done).map_err(|error| format!("Cannot apply profile '{name}' to volume '{}': {error}", volume.id))
        }
        Work::Delete(volume) => volumes.delete(&volume).await.map(Outcome::Deleted).map_err(failed),
    }
}
