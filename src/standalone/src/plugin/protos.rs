//! `mesos plugin protos`: the contract and the files that it imports, for installations without `/usr/include/mesos`.

use std::path::Path;

use cli::mesos::Failure;
use cli::mesos::output::Format;

macro_rules! embed {
    ($root:literal: $($name:literal),* $(,)?) => {
        &[$((concat!("mesos/", $name), include_str!(concat!($root, "/mesos/", $name)))),*]
    };
}

const CONTRACT: &[(&str, &str)] = embed!("../../../plugins/proto":
    "plugin/v1/agent_hook.proto",
    "plugin/v1/allocation_policy.proto",
    "plugin/v1/authorizer.proto",
    "plugin/v1/container_logger.proto",
    "plugin/v1/http_authenticator.proto",
    "plugin/v1/isolator.proto",
    "plugin/v1/master_hook.proto",
    "plugin/v1/plugin.proto",
    "plugin/v1/qos_controller.proto",
    "plugin/v1/resource_estimator.proto",
    "plugin/v1/secret_resolver.proto",
);

const IMPORTS: &[(&str, &str)] = embed!("../../../../include":
    "appc/spec.proto",
    "docker/v1.proto",
    "mesos.proto",
    "seccomp/seccomp.proto",
    "slave/containerizer.proto",
    "v1/mesos.proto",
    "v1/quota/quota.proto",
);

pub(super) fn write(directory: &Path, format: Format) -> Result<(), Failure> {
    for (name, text) in CONTRACT.iter().chain(IMPORTS) {
        let path = directory.join(name);
        std::fs::create_dir_all(path.parent().unwrap_or(directory))
            .and_then(|()| std::fs::write(&path, text))
            .map_err(|error| Failure::of_file(&path, &error))?;
    }
    format.done(&format!(
        "Wrote {} files to {}",
        CONTRACT.len() + IMPORTS.len(),
        directory.join("mesos").display()
    ))
}
