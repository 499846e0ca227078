//! From flags and the address that was bound to what the core and the containerizer work with.
//!
//! Upstream: `Slave::initialize` in src/slave/slave.cpp, src/slave/main.cpp, `AGENT_CAPABILITIES` in
//! src/slave/constants.cpp.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use agent_core::config::{ReconfigurationPolicy, Recover};
use agent_core::Config;
use agent_core::ids::Pid;
use containerizer::cgroups::{PerfSampling, Settings};
use containerizer::gpu::Gpus;
use containerizer::provisioner::docker::Credentials;
use containerizer::{LauncherKind, NetworkSettings, PortSettings, Privileges, detect, provisioner};
use libprocess::Address;
use proto::mesos::slave_info::Capability;
use proto::mesos::{self, SlaveInfo};
use resources::{Attributes, Resources};
use zookeeper::MasterDetector;

use crate::flags::{AgentFlags, CgroupsFlags, NetworkFlags, Reconfiguration};
use crate::{hexadecimal, modules, volume_settings};
use crate::shell::PROCESS_ID;

/// A flag whose value is refused when the agent is set up; logged as `EXIT with status 1: ` and the text.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct SettingsError(String);

pub(crate) fn refuse(text: impl Into<String>) -> SettingsError {
    SettingsError(text.into())
}

/// What this agent says that it can do.
pub fn capabilities(flags: &AgentFlags) -> Vec<Capability> {
    if let Some(features) = &flags.resources.agent_features {
        return features.capabilities.clone();
    }
    agent_core::config::default_capabilities()
}

/// `--work_dir` as an absolute path, created if it is not there.
pub fn work_dir(flags: &AgentFlags) -> Result<String, SettingsError> {
    let given = &flags.directories.work_dir;
    let failed = |error: &std::io::Error| {
        refuse(format!("Failed to create agent work directory '{given}': {}", stout::strerror(error)))
    };
    let path = std::path::absolute(given).map_err(|error| failed(&error))?;
    std::fs::create_dir_all(&path).map_err(|error| failed(&error))?;
    Ok(path.to_string_lossy().trim_end_matches('/').to_owned())
}

fn resources(flags: &AgentFlags, work_dir: &str) -> Result<Vec<mesos::Resource>, SettingsError> {
    let completed = crate::gpus::complete(flags, configured_resources(flags, work_dir)?);
    completed.map_err(|error| refuse(format!("Failed to determine agent resources: {error}")))
}

/// Errors in the GPU flags are reported with the resources.
fn gpus(flags: &AgentFlags, work_dir: &str, runtime_dir: &Path) -> Option<Arc<Gpus>> {
    let inventory = crate::gpus::inventory(flags, &configured_resources(flags, work_dir).ok()?).ok()??;
    Some(Arc::new(Gpus::new(inventory, runtime_dir)))
}

fn configured_resources(flags: &AgentFlags, work_dir: &str) -> Result<Vec<mesos::Resource>, SettingsError> {
    let text = flags.resources.resources.as_deref().unwrap_or_default();
    let read = |text: &str| detect::resources(text, &flags.resources.default_role, Path::new(work_dir));
    let earlier = |error| hexadecimal::as_checkpointed(text, Path::new(work_dir)).map_or(Err(error), |text| read(&text));
    read(text).or_else(earlier).map_err(|error| {
        let error = stout::flags::json::mistake(text).map_or(error, |mistake| format!("--resources is no JSON: {mistake}"));
        refuse(format!("Failed to determine agent resources: {error}"))
    })
}

fn attributes(flags: &AgentFlags) -> Result<Vec<mesos::Attribute>, SettingsError> {
    match &flags.resources.attributes {
        Some(text) => Ok(Attributes::parse(text).map_err(refuse)?.to_proto()),
        None => Ok(Vec::new()),
    }
}

fn slave_info(flags: &AgentFlags, work_dir: &str, address: Address) -> Result<SlaveInfo, SettingsError> {
    let resources = resources(flags, work_dir)?;
    make_disks(&resources)?;
    check_disks(&resources)?;
    let attributes = attributes(flags)?;
    Ok(SlaveInfo {
        hostname: daemon::hostname(flags.address.hostname.as_deref(), flags.address.hostname_lookup, address.ip),
        port: Some(i32::from(address.port)),
        resources,
        attributes,
        checkpoint: Some(true),
        domain: flags.resources.domain.as_ref().map(|domain| domain.0.clone()),
        ..SlaveInfo::default()
    })
}

/// Makes the directories of disks of the kind `PATH`.
fn make_disks(resources: &[mesos::Resource]) -> Result<(), SettingsError> {
    let sources = resources.iter().filter_map(|resource| resource.disk.as_ref()?.source.as_ref());
    for root in sources.filter_map(|source| source.path.as_ref()?.root.as_deref()) {
        std::fs::create_dir_all(root).map_err(|error| {
            refuse(format!("Failed to create DiskInfo path directory '{root}': {}", stout::strerror(&error)))
        })?;
    }
    Ok(())
}

/// Disks that have a source: `PATH` ones must have a directory, `MOUNT` ones must be mounted, others are not known.
fn check_disks(resources: &[mesos::Resource]) -> Result<(), SettingsError> {
    use mesos::resource::disk_info::source::Type as Kind;
    for source in resources.iter().filter_map(|resource| resource.disk.as_ref()?.source.as_ref()) {
        match source.r#type() {
            Kind::Path => {
                let root = source.path.as_ref().and_then(|path| path.root.as_deref());
                root.ok_or_else(|| refuse("PATH disk root directory is not specified"))?;
            }
            Kind::Mount => {
                let root = source.mount.as_ref().and_then(|mount| mount.root.as_deref());
                let root = root.ok_or_else(|| refuse("MOUNT disk root directory is not specified"))?;
                let real = Path::new(root).canonicalize().map_err(|_| {
                    refuse(format!("Failed to determine `realpath` for DiskInfo mount with path '{root}': no such path"))
                })?;
                let mounts = linux::mounts::table().map_err(|error| refuse(format!("Failed to open mount table: {}", stout::strerror(&error))))?;
                if !mounts.iter().any(|mount| mount.target == real) {
                    return Err(refuse(format!("Failed to find mount '{}' in /proc/mounts", real.display())));
                }
            }
            Kind::Block | Kind::Raw | Kind::Unknown => return Err(refuse("Unsupported 'DiskInfo.Source.Type'")),
        }
    }
    Ok(())
}

fn helper(flags: &AgentFlags, name: &str) -> Result<String, String> {
    let path = crate::launcher_dir::find(flags).join(name);
    let real = path.canonicalize().map_err(|error| stout::strerror(&error))?;
    Ok(real.to_string_lossy().into_owned())
}

fn ipv6(text: &str) -> Result<String, SettingsError> {
    let parsed = libprocess::Config::from_vars([("LIBPROCESS_IP6".to_owned(), text.to_owned())]);
    let parsed = parsed.map_err(|error| refuse(error.to_string()))?.ip6;
    Ok(parsed.map(|ip| ip.to_string()).unwrap_or_default())
}

/// The core's configuration.
pub fn config(flags: &AgentFlags, address: Address) -> Result<Config, SettingsError> {
    let work_dir = work_dir(flags)?;
    let info = slave_info(flags, &work_dir, address)?;
    let mut seed = [0; 32];
    for half in seed.chunks_exact_mut(16) {
        half.copy_from_slice(uuid::Uuid::new_v4().as_bytes());
    }
    let pid = Pid::new(format!("{PROCESS_ID}@{address}"));
    let mut config = Config::new(pid, info, work_dir, seed);
    config.secrets = daemon::hardening::secrets();
    config.capabilities = capabilities(flags);
    config.launcher_dir = crate::launcher_dir::find(flags).to_string_lossy().into_owned();
    config.command_executor = helper(flags, "mesos-executor");
    config.default_executor = helper(flags, "mesos-default-executor");
    config.sandbox_directory = flags.directories.sandbox_directory.clone();
    config.cgroups_enable_cfs = flags.cgroups.cgroups_enable_cfs;
    config.libprocess_ip = std::env::var("LIBPROCESS_IP").ok().or_else(|| flags.address.ip.clone());
    config.native_library = crate::native_library::find();
    config.ip6 = match &flags.address.ip6_discovery_command {
        Some(command) => Some(ipv6(&daemon::discover(command).map_err(|error| refuse(error.to_string()))?)?),
        None => flags.address.ip6.as_deref().map(ipv6).transpose()?,
    };
    config.isolation = flags.containerizer.isolation.clone();
    config.default_container_info = flags.containerizer.default_container_info.as_ref().map(|info| (**info).clone());
    config.authentication = flags.registration.credential.is_some().then_some(agent_core::config::Authentication {
        timeout_min: flags.registration.authentication_timeout_min,
        timeout_max: flags.registration.authentication_timeout_max,
        backoff_factor: flags.registration.authentication_backoff_factor,
    });
    config.registration_backoff_factor = flags.registration.registration_backoff_factor;

    let executors = &flags.executors;
    config.executor_environment_variables = executors.environment().map(|pairs| {
        pairs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    });
    config.http_command_executor = executors.http_command_executor;
    config.switch_user = executors.switch_user;
    config.oversubscribed_resources = modules::oversubscribed_resources(flags)?;
    config.recover = match executors.recover().map_err(|error| refuse(error.to_string()))? {
        crate::flags::Recover::Reconnect => Recover::Reconnect,
        crate::flags::Recover::Cleanup => Recover::Cleanup,
    };
    config.reconfiguration_policy = match executors.reconfiguration().map_err(|error| refuse(error.to_string()))? {
        Reconfiguration::Equal => ReconfigurationPolicy::Equal,
        Reconfiguration::Additive => ReconfigurationPolicy::Additive,
        Reconfiguration::Safe => ReconfigurationPolicy::Safe,
    };
    config.strict = executors.strict;
    let by_cores = std::thread::available_parallelism().map_or(0, |cores| 4 * cores.get());
    config.max_concurrent_launches = executors.max_concurrent_launches.unwrap_or(by_cores.max(config.max_concurrent_launches));
    config.executor_registration_timeout = executors.executor_registration_timeout;
    config.time_to_settle = agent_core::config::TIME_TO_SETTLE;
    config.executor_reregistration_timeout = executors.executor_reregistration_timeout;
    config.executor_reregistration_retry_interval = executors.executor_reregistration_retry_interval;
    config.executor_shutdown_grace_period = executors.executor_shutdown_grace_period;
    config.recovery_timeout = executors.recovery_timeout;
    config.max_completed_executors_per_framework = executors.max_completed_executors_per_framework;
    config.gc_delay = flags.garbage.gc_delay;
    config.gc_disk_headroom = flags.garbage.gc_disk_headroom;
    config.disk_watch_interval = flags.garbage.disk_watch_interval;
    Ok(config)
}

/// What `--cgroups_...` say.
pub fn cgroups(flags: &CgroupsFlags) -> Settings {
    Settings {
        hierarchy: PathBuf::from(&flags.cgroups_hierarchy),
        root: flags.cgroups_root.trim_matches('/').to_owned(),
        destroy_timeout: flags.cgroups_destroy_timeout.to_std(),
        enable_cfs: flags.cgroups_enable_cfs,
        limit_swap: flags.cgroups_limit_swap,
        count_processes: flags.cgroups_cpu_enable_pids_and_tids_count,
        revocable_low_priority: flags.revocable_cpu_low_priority,
        net_cls_primary: flags.cgroups_net_cls_primary_handle.clone(),
        net_cls_secondary: flags.cgroups_net_cls_secondary_handles.clone(),
        allowed_devices: flags.allowed_devices.as_ref().map(|devices| (**devices).clone()),
        perf: flags.perf_events.as_ref().map(|events| PerfSampling {
            events: stout::strings::tokenize(events, ",").into_iter().map(str::to_owned).collect(),
            interval: flags.perf_interval.to_std(),
            duration: flags.perf_duration.to_std(),
        }),
    }
}

fn docker(flags: &AgentFlags) -> containerizer::docker::Settings {
    let docker = &flags.docker;
    containerizer::docker::Settings {
        docker: containerizer::docker::Docker { path: docker.docker.clone(), socket: docker.docker_socket.clone() },
        config: flags.images.docker_config.as_ref().map(stout::flags::FlagValue::stringify),
        remove_delay: docker.docker_remove_delay,
        stop_timeout: docker.docker_stop_timeout,
        unprivileged: docker.docker_unprivileged,
        kill_orphans: docker.docker_kill_orphans,
        sandbox_directory: flags.directories.sandbox_directory.clone(),
        mesos_image: docker.docker_mesos_image.clone(),
        systemd_directory: PathBuf::from(&flags.linux.systemd_runtime_directory),
        calls: containerizer::program::Limiter::default(),
        pulls: tokio::sync::broadcast::Sender::new(64),
        default_dns: flags.network.default_container_dns.as_ref().map(|dns| (**dns).clone()),
    }
}

fn networks(flags: &NetworkFlags, host_ports: resources::Ranges) -> NetworkSettings {
    NetworkSettings {
        host_ports,
        plugins_dir: flags.network_cni_plugins_dir.clone(),
        config_dir: flags.network_cni_config_dir.clone(),
        persist: flags.network_cni_root_dir_persist,
        metrics: flags.network_cni_metrics,
        dns: flags.default_container_dns.as_ref().map(|dns| (**dns).clone()).unwrap_or_default(),
    }
}

fn offered_ports(flags: &AgentFlags, work_dir: &str) -> Result<resources::Ranges, String> {
    let text = flags.resources.resources.as_deref().unwrap_or_default();
    let offered = detect::resources(text, &flags.resources.default_role, Path::new(work_dir));
    let offered = offered.map_err(|error| format!("Failed to parse agent resources: {error}"))?;
    Ok(Resources::from_proto(&offered).ports().unwrap_or_default())
}

/// For `network/ports`: all ports matter, or those that the agent offers, or those that the operator names.
fn ports(flags: &AgentFlags, work_dir: &str) -> Result<PortSettings, String> {
    let network = &flags.network;
    let isolated = match (&network.container_ports_isolated_range, network.check_agent_port_range_only) {
        (Some(_), true) => {
            return Err("Only one of `--check_agent_port_range_only` or '--container_ports_isolated_range` should be specified"
                .to_owned());
        }
        (Some(range), false) => {
            let named = Resources::parse_combined(&format!("ports:{range}"), "*").ok().and_then(|named| named.ports());
            Some(named.ok_or_else(|| format!("Failed to parse isolated ports range '{range}'"))?)
        }
        (None, true) => Some(offered_ports(flags, work_dir)?),
        (None, false) => None,
    };
    let watch_interval = network.container_ports_watch_interval.to_std();
    Ok(PortSettings { watch_interval, enforce: network.enforce_container_ports, isolated })
}

/// Everything that [`config`] and [`containerizer()`] refuse, but for what [`AgentFlags::check`] finds. Makes nothing.
pub fn errors(flags: &AgentFlags) -> Vec<String> {
    let work_dir = &flags.directories.work_dir;
    let why = daemon::obstacles::cannot_make(Path::new(work_dir)).filter(|_| !work_dir.is_empty());
    let why = why.map(|why| refuse(format!("Failed to create agent work directory '{work_dir}': {why}")));
    let isolation = flags.containerizer.isolation();
    let results = [
        why.map_or(Ok(()), Err),
        resources(flags, work_dir).and_then(|resources| check_disks(&resources)),
        attributes(flags).map(drop),
        flags.address.ip6.as_deref().map_or(Ok(()), |text| ipv6(text).map(drop)),
        check_networks(flags).map_err(in_context),
        // What it needs of modules is told with these.
        match isolation {
            Ok(_) if modules::errors(flags).is_empty() => check_machine(flags),
            _ => Ok(()),
        },
    ];
    results.into_iter().filter_map(Result::err).map(|error| error.to_string()).collect()
}

/// Whether the flags of `network/cni` belong together.
fn check_networks(flags: &AgentFlags) -> Result<(), String> {
    let NetworkFlags { network_cni_plugins_dir: plugins, network_cni_config_dir: config, .. } = &flags.network;
    let isolation = flags.containerizer.isolation().map(|isolation| isolation.isolators).unwrap_or_default();
    let mesos = flags.containerizer.containerizers.split(',').any(|name| name == "mesos");
    if !mesos || !isolation.contains("network/cni") || (plugins.is_none() && config.is_none()) {
        return Ok(());
    }
    let failed = |text: String| format!("Could not create MesosContainerizer: Failed to create isolator 'network/cni': {text}");
    for (flag, value) in [("network_cni_plugins_dir", plugins), ("network_cni_config_dir", config)] {
        if value.as_deref().unwrap_or_default().is_empty() {
            return Err(failed(format!("Missing required '--{flag}' flag")));
        }
    }
    match config {
        Some(directory) if !Path::new(directory).exists() => {
            Err(failed(format!("The CNI network configuration directory '{directory}' does not exist")))
        }
        _ => Ok(()),
    }
}

fn in_context(text: String) -> SettingsError {
    refuse(format!("Failed to create a containerizer: {text}"))
}

/// Whether this machine has what launcher and isolators need. Makes nothing.
fn check_machine(flags: &AgentFlags) -> Result<(), SettingsError> {
    let isolation = flags.containerizer.isolation().map_err(|error| refuse(error.to_string()))?;
    let config = containerizer(flags, isolation.isolators.into_iter().collect(), &flags.directories.work_dir)?;
    containerizer::check(&config).map_err(in_context)
}

/// The containerizer's configuration.
pub fn containerizer(
    flags: &AgentFlags,
    isolation: Vec<String>,
    work_dir: &str,
) -> Result<containerizer::Config, SettingsError> {
    let directories = &flags.directories;
    let absolute = |path: &str| {
        std::path::absolute(path).map_err(|error| in_context(format!("Failed to use '{path}': {}", stout::strerror(&error))))
    };
    let images = &flags.images;
    let credentials = images.docker_config.as_ref().map(|config| Credentials::parse(&config.0)).transpose();
    let credentials = credentials.map_err(|error| refuse(format!("Failed to create a containerizer: {error}")))?;
    let docker_images = provisioner::docker::Settings {
        registry: images.docker_registry.clone(),
        hadoop_home: directories.hadoop_home.clone(),
        store_dir: absolute(&images.docker_store_dir)?,
        credentials: credentials.unwrap_or_default(),
        stall_timeout: directories.fetcher_stall_timeout,
        pulls: tokio::sync::broadcast::Sender::new(64),
    };
    let ports = ports(flags, work_dir).map_err(|error| {
        refuse(format!(
            "Failed to create a containerizer: Could not create MesosContainerizer: Failed to create isolator 'network/ports': {error}"
        ))
    })?;
    let has = |name: &str| flags.containerizer.containerizers.split(',').any(|one| one == name);
    let linux = flags.containerizer.launcher == "linux" && has("mesos");
    let xfs = has("mesos") && isolation.iter().any(|name| name == "disk/xfs");
    Ok(containerizer::Config {
        containerizers: flags.containerizer.containerizers.clone(),
        docker: has("docker").then(|| docker(flags)),
        launcher: if linux { LauncherKind::Linux } else { LauncherKind::Posix },
        // Wrong resources are refused with the agent's info.
        networks: networks(&flags.network, offered_ports(flags, work_dir).unwrap_or_default()),
        ports,
        gpus: gpus(flags, work_dir, &absolute(&directories.runtime_dir)?),
        images: provisioner::Settings {
            backend: images.image_provisioner_backend.clone(),
            docker: images.docker().then_some(docker_images),
        },
        ignore_docker_runtime: images.docker_ignore_runtime,
        sandbox_directory: PathBuf::from(&directories.sandbox_directory),
        systemd: flags.linux.systemd_enable_support && Path::new(&flags.linux.systemd_runtime_directory).is_dir(),
        cgroups: cgroups(&flags.cgroups),
        disk_watch_interval: flags.garbage.container_disk_watch_interval,
        always_pid_namespace: flags.linux.disallow_sharing_agent_pid_namespace,
        always_ipc_namespace: flags.linux.disallow_sharing_agent_ipc_namespace,
        shared_memory: flags.linux.default_container_shm_size,
        creatable_volumes: flags.containerizer.creatable_volumes(),
        docker_volumes: PathBuf::from(&flags.docker.docker_volume_checkpoint_dir),
        chown_docker_volumes: flags.docker.docker_volume_chown,
        plugin_volumes: None,
        privileges: Privileges {
            effective: flags.linux.effective_capabilities.as_ref().map(|info| (**info).clone()),
            bounding: flags.linux.bounding_capabilities.as_ref().map(|info| (**info).clone()),
            seccomp_directory: flags.linux.seccomp_config_dir.as_ref().map(PathBuf::from),
            seccomp_profile: flags.linux.seccomp_profile_name.clone(),
        },
        enforce_disk_quota: flags.garbage.enforce_container_disk_quota,
        xfs: xfs.then(|| volume_settings::xfs(flags, &resources(flags, work_dir).unwrap_or_default())).transpose()?,
        volume_groups: volume_settings::groups(flags)?,
        isolation: if has("mesos") { isolation } else { Vec::new() },
        modules: containerizer::Modules::default(),
        collect_nested_sandboxes: flags.garbage.gc_non_executor_container_sandboxes,
        heartbeat_interval: flags.executors.http_heartbeat_interval,
        logger: containerizer::Logger::Sandbox,
        secret_resolver: None,
        launcher_dir: crate::launcher_dir::find(flags),
        runtime_dir: absolute(&directories.runtime_dir)?,
        work_dir: PathBuf::from(work_dir),
        frameworks_home: directories.frameworks_home.clone(),
        fetcher_cache_dir: absolute(&directories.fetcher_cache_dir)?,
        fetcher_cache_size: directories.fetcher_cache_size,
        fetcher_stall_timeout: directories.fetcher_stall_timeout,
        queue_limits: flags.executors.queue_limits(),
        hadoop_home: directories.hadoop_home.clone(),
    })
}

/// Who leads, by `--master`.
pub async fn detector(flags: &AgentFlags) -> Result<MasterDetector, SettingsError> {
    let timeout = flags.registration.zk_session_timeout.to_std();
    let master = flags.registration.master_address().map_err(|error| refuse(error.to_string()))?;
    let failed = |error: zookeeper::DetectorError| refuse(format!("Failed to create a master detector: {error}"));
    MasterDetector::create(master, timeout).await.map_err(failed)
}
