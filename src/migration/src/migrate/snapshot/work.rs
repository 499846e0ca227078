//! The baseline for the shared assessment of outcomes.

use client::Observed;
use outcomes::{Baseline, Observation, Question};

use super::diagnosis::Diagnosis;
use super::model::{Snapshot, Work};
use super::{capacity, masters};

impl Work {
    pub fn of(observed: &Observed, state: &Snapshot, diagnoses: &[Diagnosis]) -> Self {
        let mut observation = observed.observation();
        // More digits would not survive the file.
        observation.time = (observation.time * 1000.0).round() / 1000.0;
        if observation.quorum.is_none() {
            observation.quorum = masters::presumed_quorum(&state.masters);
        }
        let assessment = outcomes::assess(&observation);
        let unseen = assessment
            .blocking()
            .find(|check| check.question == Question::Visibility);
        // An infinite timeout is not a JSON number.
        let lasting = (observed.state.frameworks.iter())
            .filter(|one| !one.failover_timeout.is_null() && one.failover_timeout != 0.0);
        let threats = diagnoses.iter().flat_map(|diagnosis| {
            diagnosis
                .objects
                .iter()
                .filter(|object| diagnosis.threatens_work(object))
                .map(|object| diagnosis.key(object))
        });
        let capacities = observed
            .state
            .agents
            .iter()
            .map(|agent| (agent.id.clone(), capacity::of(&agent.total_resources)));
        Self {
            threats: threats.collect(),
            capacities: capacities.collect(),
            lasting: lasting.map(|one| one.id.clone()).collect(),
            baseline: Baseline::of(&observation),
            unseen: unseen.map(|check| check.detail.clone()),
            ..Self::default()
        }
    }
}

impl Snapshot {
    /// For a snapshot without [`Work`]. It covers only schedulers and votes.
    pub fn partial_baseline(&self) -> Baseline {
        let frameworks = self.frameworks.iter().map(|(id, one)| outcomes::Framework {
            id: id.into(),
            name: one.name.as_str().into(),
            subscribed: one.connected,
            completed: one.completed,
            ..outcomes::Framework::default()
        });
        Baseline::of(&Observation {
            time: self.taken_ms as f64 / 1000.0,
            frameworks: frameworks.collect(),
            quorum: masters::presumed_quorum(&self.masters),
            ..Observation::default()
        })
    }
}
