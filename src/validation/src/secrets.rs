//! Tasks and executors as endpoints show them: a secret keeps its type and its reference, and its value is empty.

use proto::Fields;
use proto::mesos::command_info::Uri;
use proto::mesos::{
    CommandInfo, ContainerInfo, Environment, ExecutorInfo, HealthCheck, Image, Secret, Task,
};
use proto::numbers::mesos::{container_info, health_check, task};

/// Whether the values of secrets are kept in histories and shown by endpoints.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Secrets {
    #[default]
    Hidden,
    Shown,
}

/// A message that can have secrets in it.
pub trait Redact: Clone {
    /// Empties their values.
    fn redact(&mut self);

    /// A copy, with empty values if they are hidden.
    fn redacted(&self, secrets: Secrets) -> Self {
        let mut copy = self.clone();
        if secrets == Secrets::Hidden {
            copy.redact();
        }
        copy
    }
}

impl<M: Redact> Redact for Option<M> {
    fn redact(&mut self) {
        self.iter_mut().for_each(M::redact);
    }
}

impl<M: Redact> Redact for Box<M> {
    fn redact(&mut self) {
        M::redact(self);
    }
}

impl Redact for Secret {
    fn redact(&mut self) {
        if let Some(value) = &mut self.value {
            value.data = Default::default();
        }
    }
}

impl Redact for Environment {
    fn redact(&mut self) {
        self.variables
            .iter_mut()
            .for_each(|variable| variable.secret.redact());
    }
}

impl Redact for Uri {
    fn redact(&mut self) {
        if let Some(shown) = stout::downloads::without_content(&self.value) {
            self.value = shown;
        }
    }
}

impl Redact for CommandInfo {
    fn redact(&mut self) {
        self.environment.redact();
        self.uris.iter_mut().for_each(Uri::redact);
    }
}

impl Redact for HealthCheck {
    fn redact(&mut self) {
        self.command.redact();
    }
}

impl Redact for Image {
    #[allow(deprecated, reason = "frameworks still send `credential`")]
    fn redact(&mut self) {
        let Some(docker) = &mut self.docker else {
            return;
        };
        docker.config.redact();
        if let Some(credential) = &mut docker.credential {
            credential.secret = None;
        }
    }
}

impl Redact for ContainerInfo {
    fn redact(&mut self) {
        self.mesos.iter_mut().for_each(|mesos| mesos.image.redact());
        for volume in &mut self.volumes {
            volume.image.redact();
            let Some(source) = &mut volume.source else {
                continue;
            };
            source.secret.redact();
            if let Some(csi) = source
                .csi_volume
                .as_mut()
                .and_then(|csi| csi.static_provisioning.as_mut())
            {
                csi.node_stage_secrets
                    .values_mut()
                    .chain(csi.node_publish_secrets.values_mut())
                    .for_each(Secret::redact);
            }
        }
    }
}

impl Redact for ExecutorInfo {
    fn redact(&mut self) {
        self.command.redact();
        self.container.redact();
    }
}

impl Redact for Task {
    fn redact(&mut self) {
        self.container.redact();
        self.health_check.redact();
    }
}

/// Whether an encoded [`Task`] has one of the parts in which [`Redact`] looks for secrets.
pub fn may_have_secrets(task: &[u8]) -> bool {
    // Each lookup has its own cursor, so their order does not matter.
    let field = |message, number| Fields::new(message).bytes(number);
    let has = |part: Option<_>, number| part.and_then(|part| field(part, number)).is_some();
    let container = field(task, task::CONTAINER);
    has(container, container_info::VOLUMES)
        || has(container, container_info::MESOS)
        || has(field(task, task::HEALTH_CHECK), health_check::COMMAND)
}
