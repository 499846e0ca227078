//! The configuration of the containerizers. The flags of a containerizer or an isolator that is not used are not checked.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use containerizer::cgroups::{PerfSampling, Settings};
use containerizer::gpu::Gpus;
use containerizer::{Machine, NetworkSettings, PortSettings, Privileges, provisioner};
use images::Credentials;
use resources::{Ranges, Resources};

use super::error::{Errors, Origin as _, PlanError};
use super::modules::ContainerModules;
use super::resources::Offer;
use super::selection::Selection;
use super::volumes;
use crate::flags::{AgentFlags, CgroupsFlags, NetworkFlags};
use crate::launcher_dir;

/// Parts that have errors get their defaults, so that the rest can still be checked.
pub(super) fn plan(
    flags: &AgentFlags,
    selection: &Selection,
    work_dir: &str,
    offer: Option<&Offer>,
    modules: ContainerModules,
    machine: &Machine,
    errors: &mut Errors,
) -> containerizer::Config {
    let directories = &flags.directories;
    let resources = offer.map_or(&[][..], |offer| &offer.resources);
    let images = selection
        .mesos
        .then(|| errors.keep(images(flags)))
        .flatten()
        .unwrap_or_default();
    let host_ports = Resources::from_proto(resources).ports().unwrap_or_default();
    let isolated = selection
        .isolation
        .has("network/ports")
        .then(|| errors.keep(isolated_ports(&flags.network, &host_ports)));
    let ports = PortSettings {
        watch_interval: flags.network.container_ports_watch_interval.to_std(),
        enforce: flags.network.enforce_container_ports,
        isolated: isolated.flatten().flatten(),
    };
    let runtime_dir = errors
        .keep(absolute(&directories.runtime_dir))
        .unwrap_or_default();
    let xfs = selection
        .isolation
        .has("disk/xfs")
        .then(|| errors.keep(volumes::xfs(flags, resources)))
        .flatten();
    let volume_groups = errors.keep(volumes::groups(flags, machine)).flatten();
    let fetcher_cache_dir = errors
        .keep(absolute(&directories.fetcher_cache_dir))
        .unwrap_or_default();
    let variables = flags.executors.environment().into_iter().flatten();
    let variables = variables.map(|(name, _)| name.to_owned()).collect();
    containerizer::Config {
        containerizers: flags.containerizer.containerizers.clone(),
        docker: selection.docker.then(|| docker(flags, machine)),
        launcher: selection.launcher,
        networks: networks(&flags.network, host_ports),
        ports,
        gpus: offer
            .and_then(|offer| offer.gpus.clone())
            .map(|inventory| Arc::new(Gpus::new(inventory, &runtime_dir, variables))),
        images,
        ignore_docker_runtime: flags.images.docker_ignore_runtime,
        sandbox_directory: PathBuf::from(&directories.sandbox_directory),
        systemd: flags.linux.systemd_enable_support
            && machine.is_local()
            && Path::new(&flags.linux.systemd_runtime_directory).is_dir(),
        cgroups: cgroups(&flags.cgroups),
        disk_watch_interval: flags.garbage.container_disk_watch_interval,
        always_pid_namespace: flags.linux.disallow_sharing_agent_pid_namespace,
        always_ipc_namespace: flags.linux.disallow_sharing_agent_ipc_namespace,
        shared_memory: flags.linux.default_container_shm_size,
        agent_address: String::new(),
        creatable_volumes: flags.containerizer.creatable_volumes(),
        docker_volumes: PathBuf::from(&flags.docker.docker_volume_checkpoint_dir),
        chown_docker_volumes: flags.docker.docker_volume_chown,
        csi_config_dir: flags.resources.csi_plugin_config_dir.clone(),
        plugin_volumes: None,
        privileges: Privileges {
            effective: flags
                .linux
                .effective_capabilities
                .as_ref()
                .map(|info| (**info).clone()),
            bounding: flags
                .linux
                .bounding_capabilities
                .as_ref()
                .map(|info| (**info).clone()),
            seccomp_directory: flags.linux.seccomp_config_dir.as_ref().map(PathBuf::from),
            seccomp_profile: flags.linux.seccomp_profile_name.clone(),
        },
        enforce_disk_quota: flags.garbage.disk_enforcement(),
        xfs,
        volume_groups,
        isolation: selection.isolation.clone(),
        modules: modules.modules,
        collect_nested_sandboxes: flags.garbage.gc_non_executor_container_sandboxes,
        heartbeat_interval: flags.executors.http_heartbeat_interval,
        logger: modules.logger,
        // The containerizer opens it when it starts.
        logger_helper: containerizer::LoggerHelper::default(),
        secret_resolver: modules.secret_resolver,
        launcher_dir: if machine.is_local() {
            launcher_dir::find(flags)
        } else {
            PathBuf::from(&directories.launcher_dir)
        },
        runtime_dir,
        work_dir: PathBuf::from(work_dir),
        frameworks_home: directories.frameworks_home.clone(),
        fetcher_cache_dir,
        fetcher_cache_size: directories.fetcher_cache_size,
        fetcher_stall_timeout: directories.fetcher_stall_timeout,
        queue_limits: flags.executors.queue_limits(),
        hadoop_home: directories.hadoop_home.clone(),
    }
}

fn absolute(path: &str) -> Result<PathBuf, PlanError> {
    std::path::absolute(path).map_err(|error| {
        PlanError::flag(format!(
            "Failed to use '{path}': {}",
            stout::strerror(&error)
        ))
        .of_containerizer()
    })
}

fn images(flags: &AgentFlags) -> Result<provisioner::Settings, PlanError> {
    let images = &flags.images;
    let docker = || {
        let credentials = images
            .docker_config
            .as_ref()
            .map(|config| Credentials::parse(&config.0))
            .transpose();
        Ok::<_, PlanError>(images::Settings {
            registry: images.default_registry().to_owned(),
            is_mirror: images.docker_registry_mirror.is_some(),
            hadoop_home: flags.directories.hadoop_home.clone(),
            credentials: credentials
                .map_err(|error| PlanError::flag(error.to_string()).of_containerizer())?
                .unwrap_or_default(),
            store_dir: absolute(&images.docker_store_dir)?,
            stall_timeout: flags.directories.fetcher_stall_timeout,
            pulls: tokio::sync::broadcast::Sender::new(64),
        })
    };
    Ok(provisioner::Settings {
        backend: images.image_provisioner_backend.clone(),
        docker: images.docker().then(docker).transpose()?,
    })
}

fn cgroups(flags: &CgroupsFlags) -> Settings {
    Settings {
        hierarchy: PathBuf::from(&flags.cgroups_hierarchy),
        root: flags.cgroups_root.trim_matches('/').to_owned(),
        destroy_timeout: flags.cgroups_destroy_timeout.to_std(),
        enable_cfs: flags.cgroups_enable_cfs,
        limit_swap: flags.cgroups_limit_swap,
        pids_limit: flags.cgroups_pids_limit,
        count_processes: flags.cgroups_cpu_enable_pids_and_tids_count,
        revocable_low_priority: flags.revocable_cpu_low_priority,
        net_cls_primary: flags.cgroups_net_cls_primary_handle.clone(),
        net_cls_secondary: flags.cgroups_net_cls_secondary_handles.clone(),
        allowed_devices: flags
            .allowed_devices
            .as_ref()
            .map(|devices| (**devices).clone()),
        perf: flags.perf_events.as_ref().map(|events| PerfSampling {
            events: stout::strings::tokenize(events, ",")
                .into_iter()
                .map(str::to_owned)
                .collect(),
            interval: flags.perf_interval.to_std(),
            duration: flags.perf_duration.to_std(),
        }),
    }
}

/// In a container, the mounted socket dies when an upgrade of Docker replaces it.
fn lasting_socket(socket: &str, machine: &Machine) -> String {
    let on_host = (machine.is_local() && socket.starts_with('/'))
        .then_some(socket)
        .and_then(|socket| linux::mounts::path_on_host(socket.as_ref()));
    let on_host = on_host.as_deref().and_then(std::path::Path::to_str);
    on_host.unwrap_or(socket).to_owned()
}

fn docker(flags: &AgentFlags, machine: &Machine) -> containerizer::docker::Settings {
    let docker = &flags.docker;
    containerizer::docker::Settings {
        docker: containerizer::docker::Docker {
            path: docker.docker.clone(),
            socket: lasting_socket(&docker.docker_socket, machine),
        },
        mounted_socket: docker.docker_socket.clone(),
        config: flags
            .images
            .docker_config
            .as_ref()
            .map(stout::flags::FlagValue::stringify),
        remove_delay: docker.docker_remove_delay,
        stop_timeout: docker.docker_stop_timeout,
        unprivileged: docker.docker_unprivileged,
        sessions: flags.cgroups.container_exec(),
        kill_orphans: docker.docker_kill_orphans,
        sandbox_directory: flags.directories.sandbox_directory.clone(),
        mesos_image: docker.docker_mesos_image.clone(),
        systemd_directory: PathBuf::from(&flags.linux.systemd_runtime_directory),
        calls: containerizer::program::Limiter::default(),
        ended: containerizer::docker::EndedContainers::default(),
        links: containerizer::docker::KnownLinks::default(),
        pulls: tokio::sync::broadcast::Sender::new(64),
        default_dns: flags
            .network
            .default_container_dns
            .as_ref()
            .map(|dns| (**dns).clone()),
    }
}

fn networks(flags: &NetworkFlags, host_ports: Ranges) -> NetworkSettings {
    NetworkSettings {
        host_ports,
        plugins_dir: flags.network_cni_plugins_dir.clone(),
        config_dir: flags.network_cni_config_dir.clone(),
        persist: flags.network_cni_root_dir_persist,
        metrics: flags.network_cni_metrics,
        docker: flags.docker_cni,
        dns: flags
            .default_container_dns
            .as_ref()
            .map(|dns| (**dns).clone())
            .unwrap_or_default(),
    }
}

/// For `network/ports`: `None` if all ports matter, else those that the agent offers or that the operator names.
fn isolated_ports(flags: &NetworkFlags, offered: &Ranges) -> Result<Option<Ranges>, PlanError> {
    let refused = |text: &str| PlanError::flag(text).of_isolator("network/ports");
    match (
        &flags.container_ports_isolated_range,
        flags.check_agent_port_range_only,
    ) {
        (Some(_), true) => Err(refused(
            "Only one of `--check_agent_port_range_only` or '--container_ports_isolated_range` should be specified",
        )),
        (Some(range), false) => {
            let named = Resources::parse_combined(&format!("ports:{range}"), "*")
                .ok()
                .and_then(|named| named.ports());
            named
                .map(Some)
                .ok_or_else(|| refused(&format!("Failed to parse isolated ports range '{range}'")))
        }
        (None, only_offered) => Ok(only_offered.then(|| offered.clone())),
    }
}

/// `--csi_plugin_config_dir` needs `volume/csi`.
pub(super) fn check_csi(
    flags: &AgentFlags,
    selection: &Selection,
    machine: &Machine,
) -> Result<(), PlanError> {
    let failed = |why: &str| format!("Failed to initialize the CSI server: {why}");
    match flags.resources.csi_plugin_config_dir.as_deref() {
        Some(_) if !selection.csi => Err(PlanError::flag(failed(
            "Missing required isolator 'volume/csi'",
        ))),
        Some("") => Err(PlanError::flag(failed(
            "Missing required '--csi_plugin_config_dir' flag",
        ))),
        Some(directory) if machine.is_local() => {
            csi::Server::check(directory).map_err(|why| PlanError::file(failed(&why)))
        }
        _ => Ok(()),
    }
}
