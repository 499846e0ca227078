//! One session in ZooKeeper.

use std::rc::Rc;
use std::time::Duration;

use service_core::group::lease::{Position, position};
use service_core::runner::host::{self, Clock, Node, Setback};

use super::Host;
use crate::world::World;
use crate::zookeeper::SESSION_TIMEOUT;

pub struct Candidacy {
    host: Host,
    /// The name of its node. The client pings for as long as this exists.
    name: Rc<String>,
}

async fn ask<T>(host: &Host, handle: impl FnOnce(&mut World) -> T) -> Result<T, Setback> {
    let response = host.request(World::reaches_zookeeper, handle).await;
    response.ok_or_else(|| Setback::Passing("the connection is lost".to_owned()))
}

impl Candidacy {
    pub async fn join(host: &Host) -> Result<Self, Setback> {
        let name = ask(host, |world| world.join(host.machine)).await?;
        let host = host.clone();
        Ok(Self { host, name })
    }

    /// ZooKeeper refuses the requests of an expired session.
    async fn in_session<T>(&self, handle: impl FnOnce(&mut World) -> T) -> Result<T, Setback> {
        let request = |world: &mut World| {
            let has_session = world.zookeeper.members.contains_key(&*self.name);
            has_session.then(|| handle(world))
        };
        let response = ask(&self.host, request).await?;
        response.ok_or_else(|| Setback::Passing("the session has expired".to_owned()))
    }
}

impl Clock for Candidacy {
    fn now(&self) -> Duration {
        self.host.now()
    }

    async fn sleep(&self, time: Duration) {
        self.host.sleep(time).await;
    }
}

impl host::Candidacy for Candidacy {
    fn session_timeout(&self) -> Duration {
        SESSION_TIMEOUT
    }

    async fn position(&self) -> Result<Position, Setback> {
        let list = |world: &mut World| Vec::from_iter(world.zookeeper.members.keys().cloned());
        Ok(position(&ask(&self.host, list).await?, &self.name))
    }

    async fn write_own_node(&self, content: &[u8]) -> bool {
        let write = |world: &mut World| {
            world
                .zookeeper
                .members
                .get_mut(&*self.name)
                .unwrap()
                .content = content.to_vec();
        };
        self.in_session(write).await.is_ok()
    }

    async fn delete_own_node(&self) {
        let delete = |world: &mut World| world.zookeeper.members.remove(&*self.name);
        self.in_session(delete).await.ok();
    }

    async fn other_members(&self) -> Result<Vec<Node>, Setback> {
        self.in_session(|world| {
            let members = world.zookeeper.members.iter();
            let others = members.filter(|(name, _)| **name != *self.name);
            others
                .map(|(name, node)| (name.clone(), node.content.clone()))
                .collect()
        })
        .await
    }

    async fn close_nodes(&self) {}

    async fn read_records(&self) -> Result<Vec<Node>, Setback> {
        self.in_session(|world| world.zookeeper.records.clone().into_iter().collect())
            .await
    }

    /// The checks hear of it when it happens, because the response can be lost.
    async fn write_record(&self, service: &str, content: &[u8]) -> Result<(), Setback> {
        self.in_session(|world| {
            world
                .zookeeper
                .records
                .insert(service.to_owned(), content.to_vec());
            let record = serde_json::from_slice(content).unwrap();
            let notes = self.host.notes.borrow();
            world.note_record(service, &record, notes.applying[service].as_ref());
        })
        .await
    }

    async fn delete_record(&self, service: &str) -> Result<(), Setback> {
        self.in_session(|world| drop(world.zookeeper.records.remove(service)))
            .await
    }
}
