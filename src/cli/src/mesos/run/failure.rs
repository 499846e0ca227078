//! Words the runner's own failures, and carries the client's through the runner.

use service_core::runner::Error;
use service_core::takeover::Refusal;

use crate::mesos::output::escaped;
use crate::mesos::{Failure, Kind};

/// Unlike a [`Failure`], it can go to every service that has shared a request.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{text}")]
pub struct RunFailure {
    kind: Kind,
    text: String,
}

impl From<Failure> for RunFailure {
    fn from(failure: Failure) -> Self {
        Self {
            kind: failure.kind,
            text: failure.to_string(),
        }
    }
}

impl From<RunFailure> for Failure {
    fn from(failure: RunFailure) -> Self {
        failure.kind.because(failure.text)
    }
}

impl From<Error> for RunFailure {
    fn from(error: Error) -> Self {
        let kind = match error {
            Error::ZooKeeperIsSilent | Error::MasterIsSilent => Kind::Unreachable,
            _ => Kind::Other,
        };
        let text = match error {
            Error::Deposed => "This process no longer leads".to_owned(),
            Error::Election(cause) => format!("--election: {cause}"),
            Error::Record(cause) => cause,
            Error::ZooKeeperIsSilent => "ZooKeeper does not respond".to_owned(),
            Error::MasterIsSilent => "No master responds".to_owned(),
            Error::StartRefused { service, refusal } => match refusal {
                Refusal::NotPermitted(hold) => hold.to_string(),
                _ => escaped(&format!("Cannot start service {service}: {refusal}")),
            },
            Error::ReloadRefused(refusal) => refusal.to_string(),
            Error::FrameworkIsHidden => {
                "The master does not list the new framework, so a second start could not find it. \
                 Check the ACL view_frameworks"
                    .to_owned()
            }
            Error::HeldByPeer(host) => format!("This group's process on {host} has it"),
        };
        Self { kind, text }
    }
}
