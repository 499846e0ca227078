//! The file names in log lines. They are those of Apache Mesos 1.11.0, which filters and `GLOG_vmodule` name.

/// A file of 1.11.0, for a record that is made elsewhere than the table below says.
#[derive(Clone, Copy, Debug)]
pub struct Source(pub &'static str);

/// How a path below `src/` begins, and its name in the log. The first row that fits counts; the busiest come first.
const NAMES: &[(&str, &str)] = &[
    ("master-core/", "master.cpp"),
    ("agent-core/", "slave.cpp"),
    ("daemon/src/requests", "http.cpp"),
    ("daemon/src/authorization", "http.cpp"),
    ("daemon/src/realms", "http.cpp"),
    ("daemon/", "main.cpp"),
    ("master/src/http", "http.cpp"),
    ("master/src/registrar", "registrar.cpp"),
    ("master/", "master.cpp"),
    ("agent/src/http", "http.cpp"),
    ("agent/src/local_providers", "provider.cpp"),
    ("agent/", "slave.cpp"),
    ("containerizer/src/docker", "docker.cpp"),
    (
        "containerizer/src/containerizer/docker_session",
        "docker.cpp",
    ),
    ("containerizer/src/fetcher", "fetcher.cpp"),
    (
        "containerizer/src/host/launcher/linux",
        "linux_launcher.cpp",
    ),
    ("images/src/registry", "registry_puller.cpp"),
    ("images/", "store.cpp"),
    ("containerizer/src/provisioner", "provisioner.cpp"),
    ("containerizer/src/io/switchboard", "switchboard.cpp"),
    ("containerizer/src/isolators/cgroups/memory", "memory.cpp"),
    ("containerizer/src/isolators/cgroups/cpu", "cpu.cpp"),
    ("containerizer/src/isolators/cgroups", "cgroups.cpp"),
    ("containerizer/src/isolators/network_cni", "cni.cpp"),
    ("containerizer/src/isolators/network_ports", "ports.cpp"),
    ("containerizer/src/isolators/disk_du", "disk.cpp"),
    ("containerizer/", "containerizer.cpp"),
    ("csi/src/services", "service_manager.cpp"),
    ("csi/src/server", "csi_server.cpp"),
    ("csi/", "v1_volume_manager.cpp"),
    ("executor/src/checks/health", "health_checker.cpp"),
    ("executor/src/checks", "checker_process.cpp"),
    ("executor/src/default_executor", "default_executor.cpp"),
    ("executor/src/v0", "exec.cpp"),
    ("executor/", "executor.cpp"),
    ("launch/src/fetcher", "fetcher.cpp"),
    ("libprocess/src/tls", "openssl.cpp"),
    ("libprocess/", "process.cpp"),
    ("logging/", "logging.cpp"),
    ("scheduler/src/v0", "sched.cpp"),
    ("scheduler/", "scheduler.cpp"),
    ("security/src/authenticatee", "authenticatee.cpp"),
    ("security/src/authenticator", "master.cpp"),
    ("state-store/src/leveldb", "leveldb.cpp"),
    ("state-store/", "log.cpp"),
    ("zookeeper/src/contender", "contender.cpp"),
    ("zookeeper/src/detector", "detector.cpp"),
    ("zookeeper/src/replicas", "log.cpp"),
    ("zookeeper/", "group.cpp"),
];

/// The name that lines from this file show. Without a row it is the file's own.
pub fn source_name(file: &str) -> &str {
    name_beside(file!(), file)
}

/// The compiler's paths are relative in the workspace, but absolute under `cargo install` and in a dependent project.
/// `own`, the path of this file, shows where the crates are.
fn name_beside<'a>(own: &str, file: &'a str) -> &'a str {
    let row = own
        .strip_suffix("record/src/source.rs")
        .and_then(|crates| file.strip_prefix(crates))
        .and_then(|path| NAMES.iter().find(|row| path.starts_with(row.0)));
    row.map_or_else(|| file.rsplit('/').next().unwrap_or(file), |row| row.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_names_code_that_exists_and_is_hidden_by_no_other() {
        for (start, name) in NAMES {
            let path = std::path::Path::new("..").join(start);
            assert!(
                path.exists() || path.with_extension("rs").exists(),
                "{start}"
            );
            assert_eq!(source_name(&format!("src/{start}")), *name);
        }
    }

    #[test]
    fn a_build_outside_the_workspace_has_the_same_names() {
        let own = "/checkout/src/record/src/source.rs";
        for (file, name) in [
            ("/checkout/src/master-core/src/lib.rs", "master.cpp"),
            ("/checkout/src/daemon/src/requests.rs", "http.cpp"),
            // A file of the dependent project.
            ("src/scheduler/offers.rs", "offers.rs"),
        ] {
            assert_eq!(name_beside(own, file), name);
        }
    }

    #[test]
    fn lines_about_storage_have_the_names_that_people_search_for() {
        for (file, searched) in [
            ("src/csi/src/services.rs", "service_manager.cpp"),
            ("src/csi/src/volumes.rs", "volume_manager.cpp"),
            ("src/agent/src/local_providers/storage.rs", "provider.cpp"),
        ] {
            assert!(source_name(file).ends_with(searched), "{file}");
        }
    }
}
