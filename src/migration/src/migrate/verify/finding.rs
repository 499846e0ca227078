//! One difference between a snapshot and the cluster.

use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// A finding of doctor that does not count against the change.
    Listed,
    /// The release cannot report it, or nothing has exercised it.
    NotTested,
    /// It did not work at the snapshot either.
    Preexisting,
    /// A loss that the operator was told of, or that began before the snapshot.
    Expected,
    /// Undecided, and time may decide it.
    Waiting,
    Undecided,
    /// Tasks fail on an agent.
    Failing,
    Lost,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Object {
    Cluster,
    Master,
    Agent,
    Framework,
    Service,
    Canary,
    /// Of doctor.
    Finding,
    Task,
    Reservation,
    Volume,
    Quota,
    Weight,
    Maintenance,
}

impl Object {
    pub fn name(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::Master => "master",
            Self::Agent => "agent",
            Self::Framework => "framework",
            Self::Service => "service",
            Self::Canary => "canary",
            Self::Finding => "finding",
            Self::Task => "task",
            Self::Reservation => "reservation",
            Self::Volume => "volume",
            Self::Quota => "quota",
            Self::Weight => "weight",
            Self::Maintenance => "maintenance",
        }
    }
}

impl Serialize for Object {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Finding {
    #[serde(skip)]
    pub verdict: Verdict,
    pub kind: Object,
    pub id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub agent_id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub hostname: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub framework_id: String,
    pub evidence: String,
}

/// What is wrong with an object, and why.
pub struct Judgement(pub Verdict, pub String);

impl Verdict {
    pub fn because(self, evidence: impl Into<String>) -> Judgement {
        Judgement(self, evidence.into())
    }
}

impl Judgement {
    pub fn about(self, kind: Object, id: &str) -> Finding {
        Finding {
            verdict: self.0,
            kind,
            id: id.to_owned(),
            agent_id: String::new(),
            hostname: String::new(),
            framework_id: String::new(),
            evidence: self.1,
        }
    }
}

impl Finding {
    pub fn on(self, agent_id: &str, hostname: &str) -> Self {
        Self {
            agent_id: agent_id.to_owned(),
            hostname: hostname.to_owned(),
            ..self
        }
    }
}
