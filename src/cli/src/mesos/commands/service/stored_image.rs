//! Finds the replicas that run an agent's stored image, although their service has `--pull`.
//!
//! `mesos run` launches such a replica after a failed pull, so that a registry's outage does not
//! keep a service down. The replica may run an old build, so no wait reports the service as ready.

use service_core::lists::Container;

use crate::mesos::model::Task;
use crate::mesos::output::{escaped, shell_word};

/// For a replica of a service with `--pull`. Returns why the service is not ready.
pub fn obstacle(replica: &Task) -> Option<String> {
    obstacle_of(&replica.id, Some(replica.container.value().into()))
}

/// [`obstacle`] for the replica with this ID and container.
pub fn obstacle_of(id: &str, container: Option<Container>) -> Option<String> {
    let has_pulled = container.is_some_and(|container| container.has_pulled);
    (!has_pulled).then(|| {
        escaped(&format!(
            "replica {id} runs its agent's stored image, which may be old, because a pull has \
             failed. When the registry works, replace the replica with: mesos task kill {}",
            shell_word(id)
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_replica_that_has_asked_the_registry_is_ready() {
        for (container, is_ready) in [
            (r#"{"docker": {"force_pull_image": true}}"#, true),
            (r#"{"docker": {"force_pull_image": false}}"#, false),
            (r#"{"docker": {}}"#, false),
            (r#"{"mesos": {"image": {"cached": false}}}"#, true),
            (r#"{"mesos": {"image": {"cached": true}}}"#, false),
            (r#"{"mesos": {"image": {}}}"#, false),
        ] {
            let replica = serde_json::from_str(&format!(r#"{{"container": {container}}}"#));
            assert_eq!(
                obstacle(&replica.unwrap()).is_none(),
                is_ready,
                "{container}"
            );
        }
    }
}
