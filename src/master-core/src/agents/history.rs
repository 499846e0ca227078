//! What happened to agents under this leader. The registry keeps neither these times nor the host name of a removed agent.

use crate::ids::AgentId;
use crate::master::Master;
use crate::state::AgentEvent;

impl Master {
    /// Call it before the agent is removed from the state.
    pub(crate) fn note_agent_event(&mut self, id: &AgentId, what: &'static str) {
        let state = &mut self.state;
        let info = state
            .agents
            .get(id)
            .map(|agent| &agent.info)
            .or(state.recovered_agents.get(id));
        if let Some(info) = info {
            state.hostnames.set(id.clone(), info.hostname().into());
        }
        state.agent_events.push(AgentEvent {
            time: self.now.wall,
            agent: id.clone(),
            what,
        });
    }
}
