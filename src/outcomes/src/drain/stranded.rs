//! Replicas that no other agent can run. A drain stops one of each service, and ends with a note.

use std::fmt;

use super::room::Pin;
use super::rule::Service;
use super::{Guard, IndexedReading};

/// A service that lacks a replica until its agent is back. It prints as a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stranded {
    pub service: String,
    /// `NAME@FRAMEWORK_ID`.
    pub id: String,
    /// It has no other replica.
    pub is_down: bool,
    pub pin: Pin,
}

impl Stranded {
    pub(super) fn new(indexed: &IndexedReading<'_>, service: Service<'_>, pin: Pin) -> Self {
        Self {
            service: service.key.describe(&indexed.index),
            id: service.key.id(),
            is_down: service.is_single(),
            pin,
        }
    }
}

impl fmt::Display for Stranded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let effect = if self.is_down {
            "is down until the undrain"
        } else {
            "stays one replica short while its agent is out of service"
        };
        let cause = match self.pin {
            Pin::Volume => "the replica has a persistent volume",
            Pin::Labels => "its fixed port or --on excludes every other agent",
            Pin::Unique => "its label mesos.service.unique excludes every other agent",
            Pin::Room => "no other agent has room for the replica",
        };
        write!(f, "{} {effect}, because {cause}", self.service)
    }
}

impl Guard {
    /// Whether the drain may finish without a replacement for such a replica.
    pub(super) fn may_strand(&self, service: Service<'_>, pin: Pin) -> bool {
        // An agent that is marked gone never returns. Only a service that has a replica on every
        // machine is expected to shrink with the cluster.
        if self.settings.mark_gone {
            return matches!(pin, Pin::Labels | Pin::Unique) && !service.is_single();
        }

        // More room would bring a single replica back, so its outage remains a failure.
        matches!(pin, Pin::Volume | Pin::Labels) || !service.is_single()
    }

    /// The services that lack a replica because of this drain, or of the one that it repeats.
    pub fn stranded_services(&self) -> impl Iterator<Item = &Stranded> {
        self.stranded.values()
    }

    /// Room can appear after all, and a scheduler can create a new volume.
    pub(super) fn forget_replaced_stranded(&mut self, indexed: &IndexedReading<'_>) {
        for service in indexed.declared() {
            if self.stranded.contains_key(service.key) && !self.is_short(indexed, service) {
                self.stranded.remove(service.key);
            }
        }
    }
}
