//! Why a task is or is not a server, and why a route lacks servers, as the operator reads it.

use std::fmt;

use crate::routes::PortChoice;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Healthy,
    Stopping,
    AgentAway,
    FailedCheck,

    Starting,
    Unhealthy,
    Job,
    OtherFramework,
    NoPort,
    NoAddress,
    ExecutorUnread,
    ExecutorHidden,
    PortTaken,
    Contested,
    Refused,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    NoTask,
    NoTaskWhileAgentsRecover,
    /// The name and ID of each framework that has the service.
    SeveralFrameworks(Vec<String>),
    /// Some healthy replicas lack the port. The others are servers.
    NoPort(PortChoice),
    ExecutorHidden,
    NoneHealthy,
    LastResort,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Healthy => "It is healthy",
            Self::Stopping => "It is stopping",
            Self::AgentAway => "Its agent is disconnected or draining",
            Self::FailedCheck => "It has failed its last health check",
            Self::Starting => "It is starting, or has not yet passed its health check",
            Self::Unhealthy => "It is not healthy",
            Self::Job => "It is a job, not a replica",
            Self::OtherFramework => "The route's 'framework' does not select it",
            Self::NoPort => "It holds no TCP port that the route's 'port' selects",
            Self::NoAddress => "The master has no IP address for its agent",
            Self::ExecutorUnread => "The proxy has not yet read its executor's ports",
            Self::ExecutorHidden => "The ACL view_executors hides its executor's ports",
            Self::PortTaken => "A task of another agent on its machine holds the same port",
            Self::Contested => "A newer task names its port, so the proxy is asking the master",
            Self::Refused => "It refused a connection while no master answered",
        })
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoTask => f.write_str(
                "The master lists no such task with a port. If one runs, check 'role', \
                 'service' and 'framework', and the ACLs view_frameworks and view_tasks",
            ),
            Self::NoTaskWhileAgentsRecover => {
                f.write_str("The master lists no such task, but still waits for agents")
            }
            Self::SeveralFrameworks(frameworks) => write!(
                f,
                "Several frameworks have this service: {}. Name one with 'framework'",
                frameworks.join(", ")
            ),
            Self::NoPort(port) => write!(
                f,
                "A healthy replica has no TCP port of its agent {port}. Check 'port'"
            ),
            Self::ExecutorHidden => f.write_str(
                "A replica's executor may hold its port, but the master does not show that \
                 executor. Give the proxy the ACL view_executors for the pod's user",
            ),
            Self::NoneHealthy => f.write_str("No replica is known to be healthy"),
            Self::LastResort => f.write_str(
                "Only replicas that are stopping, on a disconnected agent, or failing their \
                 health check are left",
            ),
        }
    }
}
