//! What the views keep from one response for the next while somebody polls: the serialized tasks, executors and agents, and the
//! memory of a body.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use master_core::ids::AgentId;
use master_core::state::{Agent, Task};
use proto::mesos::ExecutorInfo;

use super::labeled::TaskLabels;
use super::lists::Lists;
use super::readings::Readings;
use super::scope::Services;

/// What nobody has asked for during a whole period is freed at its end.
const PERIOD: Duration = Duration::from_secs(60);

/// The cache of one master. Agents are cached only for readers who see all roles.
#[derive(Default)]
pub struct Cache {
    /// Tasks as the endpoints print them.
    pub(super) tasks: Lists<Task>,
    /// Executors as the endpoints print them, with their agents.
    pub(super) executors: Lists<ExecutorInfo, AgentId>,
    /// Agents as `/state` and `/state-summary` print them.
    pub(super) agents: Lists<Agent>,
    /// Agents as `/slaves` prints them.
    pub(super) full_agents: Lists<Agent>,
    /// Tasks in the JSON of the operator API. Its protobuf form is what the core stores.
    pub(super) api_tasks: Lists<Task>,
    /// Agents in the JSON of the operator API.
    pub(super) api_agents: Lists<Agent>,
    /// Agents as fields of the operator API's `GetAgents`.
    pub(super) encoded_agents: Lists<Agent, (), Vec<u8>>,
    pub(crate) labeled: Readings<TaskLabels>,
    pub(super) services: Readings<Services>,
    spare: Spare,
}

impl Cache {
    /// An empty cache, and a task that expires its content until it is dropped.
    pub fn start() -> Arc<Self> {
        let cache = Arc::default();
        tokio::spawn(expire_periodically(Arc::downgrade(&cache)));
        cache
    }

    fn expire(&self) {
        let Self {
            tasks,
            executors,
            agents,
            full_agents,
            api_tasks,
            api_agents,
            encoded_agents,
            labeled,
            services,
            spare,
        } = self;
        [tasks, api_tasks].into_iter().for_each(Lists::expire);
        [agents, full_agents, api_agents]
            .into_iter()
            .for_each(Lists::expire);
        executors.expire();
        encoded_agents.expire();
        labeled.expire();
        services.expire();
        spare.take();
    }

    /// An empty buffer for a body of at most about `room` bytes.
    pub(super) fn buffer(&self, room: usize) -> String {
        let spare = String::from_utf8(self.spare.take()).ok();
        spare
            .filter(|spare| spare.capacity() >= room / 2)
            .unwrap_or_else(|| String::with_capacity(room))
    }

    /// A body whose memory [`Self::buffer`] may hand out again once it has been sent.
    pub(super) fn body(&self, bytes: impl Into<Vec<u8>>) -> Bytes {
        Bytes::from_owner(Body {
            bytes: bytes.into(),
            spare: self.spare.clone(),
        })
    }
}

async fn expire_periodically(cache: Weak<Cache>) {
    loop {
        tokio::time::sleep(PERIOD).await;
        let Some(cache) = cache.upgrade() else { return };
        let _ = tokio::task::spawn_blocking(move || cache.expire()).await;
    }
}

/// The memory of a body that has been sent. New pages cost more than what is written to them.
#[derive(Clone, Default)]
struct Spare(Arc<Mutex<Vec<u8>>>);

impl Spare {
    fn lock(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.lock())
    }
}

struct Body {
    bytes: Vec<u8>,
    spare: Spare,
}

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        self.bytes.clear();
        let mut spare = self.spare.lock();
        if spare.capacity() < self.bytes.capacity() {
            std::mem::swap(&mut *spare, &mut self.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_has_the_memory_but_not_the_content_of_an_earlier_body() {
        let cache = Cache::default();
        drop(cache.body("earlier".repeat(1000)));
        let buffer = cache.buffer(10);
        assert!(buffer.is_empty() && buffer.capacity() >= 7000);
    }
}
