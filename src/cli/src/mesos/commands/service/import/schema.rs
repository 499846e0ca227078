//! The fields that any release of Marathon reads. It ignores all others without a message.

use stout::names::hint;

/// The object that stands for a group in [`OBJECTS`].
pub const GROUP: &str = "group";

/// By the last name in an object's path. The app itself has none.
#[rustfmt::skip]
const OBJECTS: [(&str, &[&str]); 15] = [
    ("", &[
        "acceptedResourceRoles", "args", "backoffFactor", "backoffSeconds", "check", "cmd",
        "constraints", "container", "cpus", "dependencies", "disk", "env", "executor",
        "executorResources", "fetch", "gpus", "healthChecks", "id", "instances", "ipAddress",
        "killSelection", "labels", "maxLaunchDelaySeconds", "mem", "networks", "portDefinitions",
        "ports", "readinessChecks", "requirePorts", "residency", "resourceLimits", "role",
        "secrets", "storeUrls", "taskKillGracePeriodSeconds", "taskRateLimit", "tty",
        "unreachableStrategy", "upgradeStrategy", "uris", "user",
    ]),
    (GROUP, &["apps", "dependencies", "enforceRole", "groups", "id", "pods", "scaleBy"]),
    ("command", &["value"]),
    ("container", &[
        "appc", "docker", "image", "linuxInfo", "options", "portMappings", "type", "volumes",
    ]),
    ("discovery", &["ports"]),
    ("docker", &[
        "credential", "forcePullImage", "image", "network", "parameters", "portMappings",
        "privileged", "pullConfig",
    ]),
    ("fetch", &["cache", "destPath", "executable", "extract", "outputFile", "uri"]),
    ("healthChecks", &[
        "command", "delaySeconds", "gracePeriodSeconds", "ignoreHttp1xx", "intervalSeconds",
        "ipProtocol", "maxConsecutiveFailures", "path", "port", "portIndex", "protocol",
        "timeoutSeconds",
    ]),
    ("ipAddress", &["discovery", "groups", "labels", "networkName"]),
    ("networks", &["labels", "mode", "name"]),
    ("parameters", &["key", "value"]),
    ("portDefinitions", &["labels", "name", "port", "protocol"]),
    ("portMappings", &[
        "containerPort", "hostPort", "labels", "name", "networkNames", "protocol", "servicePort",
    ]),
    ("upgradeStrategy", &["maximumOverCapacity", "minimumHealthCapacity"]),
    ("volumes", &["containerPath", "external", "hostPath", "mode", "persistent", "secret"]),
];

/// The warning for a field that Marathon ignores in the object at `path`. `None` if it reads it.
pub fn why_ignored(path: &str, field: &str) -> Option<String> {
    let last = path.rsplit('.').next().unwrap_or(path);
    let object = last.split('[').next().unwrap_or(last);
    let (_, known) = OBJECTS.iter().find(|(name, _)| *name == object)?;
    if known.contains(&field) {
        return None;
    }
    let hint = hint(field, known.iter().copied());
    Some(format!("Marathon has no such field, and ignores it{hint}"))
}
