//! Which CNI network a Docker task gets as a second interface, as in clusterd.

use proto::mesos::{ContainerInfo, NetworkInfo};

use crate::run::network;

/// A CNI network that a Docker task names.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CniNetwork<'a> {
    /// Its entry in the task's `network_infos`.
    pub info: &'a NetworkInfo,
    /// The task is on a Docker network of the same name, so it probably lacks nothing without the CNI network.
    pub is_also_dockers: bool,
}

/// The first named network for which `is_cni` holds. A container without an address of its own gets none.
pub fn cni_network(
    container: &ContainerInfo,
    is_cni: impl Fn(&str) -> bool,
) -> Option<CniNetwork<'_>> {
    let joined = network::joined(container, container.docker.as_ref()?).ok()?;
    if matches!(joined, "host" | "none") || joined.starts_with("container:") {
        return None;
    }
    let mut infos = container.network_infos.iter();
    let info = infos.find(|info| info.name.as_deref().is_some_and(&is_cni))?;
    Some(CniNetwork {
        info,
        is_also_dockers: info.name() == joined,
    })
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
        let found = cni_network(&container, |name| name == "cni")?;
        (!found.is_also_dockers).then(|| found.info.name().to_owned())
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
