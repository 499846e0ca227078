//! The table of isolators. A new one takes a file and a row; [`row`] describes the columns, [`crate::isolators::isolation`] applies
//! them, and [`crate::isolator`] has the trait.
//!
//! Upstream: `MesosContainerizer::create` in `src/slave/containerizer/mesos/containerizer.cpp`, and each isolator's `create`.

pub mod extensions;
pub(crate) mod host_paths;
pub(crate) mod isolation;
pub mod shared_mounts;
pub mod cgroups;
pub mod disk_du;
pub mod disk_xfs;
pub mod docker_runtime;
pub mod docker_volume;
mod driver_volumes;
pub mod dvdi;
pub(crate) mod ended_volume;
pub mod environment_secret;
pub mod filesystem_linux;
pub mod filesystem_posix;
pub mod filesystem_shared;
pub mod gpu_nvidia;
pub mod host_volumes;
pub mod launch_only;
pub mod linux_capabilities;
pub mod linux_devices;
pub mod linux_seccomp;
mod mount_lock;
pub mod namespaces_ipc;
pub mod namespaces_pid;
pub mod network_cni;
pub mod network_ports;
pub mod posix;
pub mod rootfs;
pub mod row;
pub mod volume_csi;
pub mod volume_groups;
pub mod volume_image;
pub(crate) mod volume_paths;
pub mod volume_sandbox_path;
pub mod volume_secret;

use std::sync::Arc;

use stout::Release::Apache;

use self::filesystem_posix::FilesystemPosix;
use self::row::Controllers::{self, Available, These};
use self::row::KernelFeature::{self, AmbientCapabilities, Namespace, SeccompFilters};
use self::row::Requirement::{self, AnyOf, LinuxLauncher, Root};
use self::row::{Group, Row, Unnamed, created};

const FILESYSTEM_LINUX: Requirement = AnyOf(&["filesystem/linux"]);
const MOUNT_NAMESPACES: KernelFeature = Namespace { name: "mnt", option: "CONFIG_NAMESPACES" };

const fn cgroup(name: &'static str, controllers: Controllers) -> Row {
    Row {
        controllers: Some(controllers),
        check_flags: cgroups::check_flags,
        check_machine: cgroups::check,
        extension: |_| extensions::cgroups_v2(),
        ..Row::new(name, |c| created(cgroups::Cgroups::new(c.config)?))
    }
}

/// In the order in which isolators prepare a container. They clean up in the opposite order.
pub(crate) const TABLE: &[Row] = &[
    Row {
        group: Some(Group::Filesystem),
        unnamed: Unnamed::GroupDefault,
        ..Row::new("filesystem/posix", |c| created(FilesystemPosix::new(c.config)))
    },
    Row {
        group: Some(Group::Filesystem),
        implies: &["volume/host_path", "volume/image", "volume/sandbox_path"],
        requires: &[
            (Root, "'filesystem/linux' isolator requires root privileges"),
            (LinuxLauncher, "'filesystem/linux' isolator requires 'linux' launcher"),
        ],
        kernel: &[MOUNT_NAMESPACES],
        ..Row::new("filesystem/linux", |c| created(filesystem_linux::FilesystemLinux::new(c.config)?))
    },
    Row {
        group: Some(Group::Filesystem),
        requires: &[(Root, "The 'filesystem/shared' isolator requires root privileges")],
        kernel: &[MOUNT_NAMESPACES],
        ..Row::new("filesystem/shared", |c| created(filesystem_shared::FilesystemShared(FilesystemPosix::new(c.config))))
    },
    Row {
        unnamed: Unnamed::Internal,
        ..Row::new("volume_gid_range", |c| {
            let Some(settings) = &c.config.volume_groups else { return Ok(None) };
            created(volume_groups::VolumeGroups::new(&c.config.work_dir, settings, c.config.isolation.has("filesystem/linux"))?)
        })
    },
    Row {
        requires: &[(Root, "The XFS disk isolator requires running as root.")],
        check_machine: |config| config.xfs.iter().try_for_each(|xfs| xfs.check(&config.work_dir)),
        ..Row::new("disk/xfs", |c| {
            created(disk_xfs::DiskXfs::new(&c.config.work_dir, c.config.xfs.as_ref().ok_or("It has no settings")?)?)
        })
    },
    Row { old_names: &["process"], ..Row::new("posix/cpu", |_| created(posix::Cpu::default())) },
    Row { old_names: &["process"], ..Row::new("posix/mem", |_| created(posix::Mem)) },
    Row {
        requires: &[(FILESYSTEM_LINUX, "'filesystem/linux' must be enabled to create the volume image isolator")],
        ..Row::new("volume/image", |c| {
            let (provisioner, sandbox_directory) = (Arc::clone(c.provisioner), c.config.sandbox_directory.clone());
            created(volume_image::VolumeImage { provisioner, sandbox_directory })
        })
    },
    Row::new("docker/runtime", |c| if c.config.ignore_docker_runtime { Ok(None) } else { created(docker_runtime::DockerRuntime) }),
    Row::new("posix/rlimits", |_| created(launch_only::ResourceLimits)),
    // `filesystem/linux` mounts the volumes of these two itself, after the persistent volumes.
    Row {
        requires: &[(LinuxLauncher, "'linux' launcher must be used"), (FILESYSTEM_LINUX, "'filesystem/linux' isolator must be used")],
        since: Apache(5),
        ..Row::new("volume/host_path", |_| Ok(None))
    },
    Row::new("volume/sandbox_path", |c| {
        let is_mounted = c.config.isolation.has("filesystem/linux");
        if is_mounted { Ok(None) } else { created(volume_sandbox_path::VolumeSandboxPath::new(&c.config.work_dir)) }
    }),
    Row { since: Apache(7), ..cgroup("cgroups/all", Available) },
    cgroup("cgroups/blkio", These(&["blkio"])),
    Row { old_names: &["cgroups"], ..cgroup("cgroups/cpu", These(&["cpu", "cpuacct"])) },
    cgroup("cgroups/cpuset", These(&["cpuset"])),
    cgroup("cgroups/devices", These(&["devices"])),
    cgroup("cgroups/hugetlb", These(&["hugetlb"])),
    Row { old_names: &["cgroups"], ..cgroup("cgroups/mem", These(&["memory"])) },
    cgroup("cgroups/net_cls", These(&["net_cls"])),
    cgroup("cgroups/net_prio", These(&["net_prio"])),
    cgroup("cgroups/perf_event", These(&["perf_event"])),
    cgroup("cgroups/pids", These(&["pids"])),
    Row {
        requires: &[
            (Root, "The pid namespace isolator requires root permissions"),
            (LinuxLauncher, "'linux' launcher must be used to enable pid namespace"),
            (FILESYSTEM_LINUX, "'filesystem/linux' must be used to enable pid namespace"),
        ],
        kernel: &[Namespace { name: "pid", option: "CONFIG_PID_NS" }],
        ..Row::new("namespaces/pid", |c| {
            created(namespaces_pid::NamespacesPid { runtime_dir: c.config.runtime_dir.clone(), always: c.config.always_pid_namespace })
        })
    },
    Row {
        requires: &[
            (Root, "The IPC namespace isolator requires root permissions"),
            (LinuxLauncher, "The 'linux' launcher must be used to enable the IPC namespace"),
            (FILESYSTEM_LINUX, "'filesystem/linux' must be used to enable IPC namespace"),
        ],
        kernel: &[Namespace { name: "ipc", option: "CONFIG_IPC_NS" }],
        ..Row::new("namespaces/ipc", |c| created(namespaces_ipc::NamespacesIpc::new(c.config)))
    },
    Row {
        requires: &[(Root, "The 'docker/volume' isolator requires root permissions")],
        kernel: &[MOUNT_NAMESPACES],
        check_machine: |_| docker_volume::check_dvdcli("docker/volume"),
        ..Row::new("docker/volume", |c| created(c.docker_volumes.insert(docker_volume::new(c.config)?).clone()))
    },
    Row {
        requires: &[(FILESYSTEM_LINUX, "'filesystem/linux' isolator must be used")],
        check_flags: volume_csi::check_flags,
        since: Apache(11),
        ..Row::new("volume/csi", |c| created(volume_csi::new(c.config)?))
    },
    Row {
        requires: &[(FILESYSTEM_LINUX, "Volume secret isolation requires filesystem/linux isolator.")],
        ..Row::new("volume/secret", |c| created(volume_secret::VolumeSecret::new(c.config)?))
    },
    Row {
        old_names: &["posix/disk"],
        ..Row::new("disk/du", |c| {
            let interval = c.config.disk_watch_interval.to_std();
            created(disk_du::DiskDu::new(
                &c.config.work_dir,
                &c.config.runtime_dir,
                interval,
                c.config.enforce_disk_quota,
            )?)
        })
    },
    Row {
        requires: &[
            (Root, "Linux devices isolator requires root permissions"),
            (LinuxLauncher, "'linux' launcher must be used"),
            (FILESYSTEM_LINUX, "'filesystem/linux' isolator must be used"),
        ],
        check_machine: |config| linux_devices::LinuxDevices::new(config).map(drop),
        since: Apache(7),
        ..Row::new("linux/devices", |c| created(linux_devices::LinuxDevices::new(c.config)?))
    },
    Row {
        requires: &[(Root, "Linux capabilities isolator requires root permissions")],
        kernel: &[AmbientCapabilities],
        check_flags: |config| linux_capabilities::LinuxCapabilities::new(&config.privileges).map(drop),
        extension: |_| extensions::newer_capabilities(),
        ..Row::new("linux/capabilities", |c| created(linux_capabilities::LinuxCapabilities::new(&c.config.privileges)?))
    },
    Row {
        requires: &[(Root, "Linux Seccomp isolator requires root permissions")],
        kernel: &[SeccompFilters],
        check_flags: |config| linux_seccomp::directory(&config.privileges).map(drop),
        check_machine: |config| linux_seccomp::LinuxSeccomp::new(&config.privileges).map(drop),
        since: Apache(8),
        extension: linux_seccomp::apache::extension,
        ..Row::new("linux/seccomp", |c| created(linux_seccomp::LinuxSeccomp::new(&c.config.privileges)?))
    },
    Row { since: Apache(9), ..Row::new("linux/nnp", |_| created(launch_only::NoNewPrivileges)) },
    // After the volumes, which must not hide the driver's files.
    Row {
        requires: &[
            (
                AnyOf(&["cgroups/devices", "cgroups/all"]),
                "The 'cgroups/devices' or 'cgroups/all' isolator must be enabled in order to use the 'gpu/nvidia' isolator",
            ),
            (FILESYSTEM_LINUX, "The 'filesystem/linux' isolator must be enabled in order to use the 'gpu/nvidia' isolator"),
        ],
        ..Row::new(crate::host::gpu::ISOLATOR, |c| created(gpu_nvidia::GpuNvidia::new(c.config)?))
    },
    Row {
        group: Some(Group::Network),
        unnamed: Unnamed::GroupDefault,
        check_flags: |config| network_cni::directories(&config.networks).map(drop),
        check_machine: |config| network_cni::usable_directories(&config.networks).map(drop),
        ..Row::new("network/cni", |c| created(network_cni::NetworkCni::new(c.config)?))
    },
    Row {
        requires: &[(LinuxLauncher, "The 'network/ports' isolator requires the 'linux' launcher")],
        since: Apache(5),
        ..Row::new("network/ports", |c| created(network_ports::NetworkPorts::new(c.config)?))
    },
    Row { unnamed: Unnamed::Always, ..Row::new("environment_secret", |_| created(environment_secret::EnvironmentSecret)) },
];

/// The `old_names` that no longer work in Apache Mesos 1.11.0.
pub(crate) const OWN_NAMES: &[&str] = &["cgroups"];

/// An isolator that only Apache Mesos has.
pub(crate) enum Missing {
    /// Tasks do not notice that it is missing, for this reason.
    WithoutEffect(&'static str),
    /// It is refused, with this remedy.
    Refused(Group, &'static str),
}

/// By name.
pub(crate) const MISSING: &[(&str, Missing)] = &[
    ("appc/runtime", Missing::WithoutEffect("appc images are not built in")),
    ("network/port_mapping", Missing::Refused(Group::Network, "use network/cni or network/ports")),
];
