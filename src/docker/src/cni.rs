//! clusterd attaches Docker tasks to CNI networks, as a second interface. This build does not, so such a task must not start.

use proto::mesos::ContainerInfo;

use crate::run::network;

/// A task names a CNI network that Docker would not give it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "The Docker task needs the CNI network '{network}'. Attaching Docker tasks to CNI networks is a feature of clusterd that this \
     build lacks: use a Docker network (mode USER) or the Mesos containerizer, or remove the name from 'network_infos'. \
     To run such tasks without it, as Apache Mesos does, add \"ignoredByDockerTasks\": true to the network's configuration"
)]
pub struct NeedsCni {
    /// The name in the task's `network_infos`.
    pub network: String,
}

/// Fails for a task that would start without a network that clusterd gives it. `is_cni` tells whether the agent has a CNI
/// network of that name.
///
/// A task on a Docker network of the same name has its network, as in Apache Mesos. clusterd does not attach containers that
/// have no address of their own.
pub fn check_cni(container: &ContainerInfo, is_cni: impl Fn(&str) -> bool) -> Result<(), NeedsCni> {
    let joined = container.docker.as_ref();
    let Some(Ok(joined)) = joined.map(|docker| network::joined(container, docker)) else {
        return Ok(());
    };
    if matches!(joined, "host" | "none") || joined.starts_with("container:") {
        return Ok(());
    }
    let infos = container.network_infos.iter();
    let mut names = infos.filter_map(|info| info.name.as_deref());
    match names.find(|name| *name != joined && is_cni(name)) {
        Some(name) => Err(NeedsCni {
            network: name.to_owned(),
        }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needed(mode: &str, parameter: Option<&str>, name: &str) -> Option<String> {
        let parameter = parameter.map(|value| format!(r#"{{"key":"net","value":"{value}"}}"#));
        let text = format!(
            r#"{{"type":"DOCKER","docker":{{"image":"i","network":"{mode}","parameters":[{}]}},"network_infos":[{{"name":"{name}"}}]}}"#,
            parameter.unwrap_or_default()
        );
        let container = proto::json::from_str(text.as_bytes()).unwrap();
        let checked = check_cni(&container, |name| name == "cni");
        checked.err().map(|error| error.network)
    }

    #[test]
    fn a_cni_network_beside_dockers_is_needed() {
        assert_eq!(needed("BRIDGE", None, "cni").unwrap(), "cni");
        assert_eq!(needed("USER", Some("bridge"), "cni").unwrap(), "cni");
        assert_eq!(needed("HOST", Some("other"), "cni").unwrap(), "cni");
    }

    #[test]
    fn other_tasks_do_not_need_cni() {
        assert_eq!(needed("BRIDGE", None, "other"), None);
        assert_eq!(needed("USER", None, "cni"), None);
        assert_eq!(needed("HOST", None, "cni"), None);
        assert_eq!(needed("NONE", None, "cni"), None);
        assert_eq!(needed("BRIDGE", Some("container:c"), "cni"), None);
    }
}
