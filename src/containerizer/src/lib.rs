//! Runs containers of one agent: starts a helper process for each, fetches what the command needs, lets the
//! command go, watches it, and leaves nothing behind when it ends.
//!
//! Answers for [`Containerizer`] (launch, destroy, usage, status, recovery after the agent was killed), the files
//! under the runtime directory, the agent's default resources ([`detect`]) and the encoding of checkpoints
//! ([`checkpoint`]), which the agent shares.
//!
//! Does not answer for: which container to start (crate `agent-core`), sandboxes' directories (crate `agent`), what
//! happens inside the helper processes (crate `launch`), the files of cgroups (crate `linux`).
//!
//! Containers can be in containers, by calls of the agent's operators and executors ([`Containerizer::launch_for_call`]).
//! The crate `container-core` decides on their life cycle. `driver` runs that core, and `steps` and [`docker`] carry out its
//! steps. Only the modules that implement [`Containerizer`] know the driver; `scripts/internal/tidy` checks this.
//!
//! # Code map
//!
//! | Module | Job |
//! |---|---|
//! | `containerizer` | What the agent calls: launches, nested containers, sessions, statistics, progress |
//! | `driver` | Runs `container-core` |
//! | `steps` | Dispatches every step. Those of a Mesos container are `provision`, `volumes`, `prepare`, `fork`, `release`, `watch`, `update`, `kill`, `cleanup` |
//! | [`docker`] | The steps of a Docker container |
//! | `fetcher` | The fetch step, and the cache of downloads |
//! | [`provisioner`] | Root file systems from images |
//! | `placement` | Where a container gets each lasting volume, and who may use it |
//! | `recovery` | Finds containers after a restart |
//! | [`isolator`], `isolators` | The contract and the isolate step; the table of isolators, and one file for each |
//! | [`hooks`], `secrets` | Hooks and secret resolvers |
//! | `io` | Loggers, I/O switchboards, attaching |
//! | `files` | Checkpoints, the runtime directory, sandboxes, permissions |
//! | `host` | Launchers, processes, cgroups, GPUs, systemd, outside programs |
//! | `concurrency` | Blocking calls, queues, locks, retries |
//! | `config`, `container`, `error` | Settings; a container's ID and data; errors |
//!
//! # Mechanisms behind the manual's rules
//!
//! * To see what an image's `VOLUME` covers, the agent reads the image's symbolic links and
//!   directories through `--docker_socket`, once for each image and path until its next restart.
//!   That time does not count toward `--executor_registration_timeout`.
//! * To notice that an ended task's container runs again, the agent polls `docker ps` for
//!   `--docker_remove_delay`. It then stops the container, and logs a warning.
//! * For Docker, the agent links the GPUs in `/dev/char`, because `systemctl daemon-reload` could
//!   otherwise revoke them.
//! * If a CNI plugin outlives a killed agent, the next agent calls DEL after the plugin has exited,
//!   unless Apache Mesos started it. A failed set-up holds no port if it failed before the mapping
//!   plugin, or if that plugin returned an error.
//! * If a kill stops a download for the fetcher cache, each task that waited for it downloads the
//!   file itself.
//! * A launch keeps the answer to its user lookup. The executor of a command task with an image
//!   looks the user up once more. Checks reuse the user ID and the groups of their running task.
//! * On cgroups v2, a container's processes move to `leaf` when it gets a nested container, because
//!   v2 allows no processes in a cgroup whose children have limits. The cgroups of tasks that share
//!   the pod's limits show a copy of them, because Java and Go read only their own cgroup. A
//!   command check gets that copy only if its parent already has a `leaf`.
//!
//! Two more rules concern hung programs and directories. If an executor in Docker registers before
//! Docker reports its start, its tasks wait for that report, and killing them takes up to 20 s.
//! With `--gc_non_executor_container_sandboxes`, a group's ended tasks keep their directories in
//! `--runtime_dir` as long as their sandboxes.
//!
//! Upstream: `src/slave/containerizer/{composing,docker,fetcher}.cpp`,
//! `src/slave/containerizer/mesos/{containerizer,launcher}.cpp`.

mod concurrency;
mod config;
mod container;
mod containerizer;
pub mod docker;
mod driver;
mod error;
mod fetcher;
mod files;
pub mod hooks;
mod host;
mod io;
pub mod isolator;
mod isolators;
mod placement;
pub mod provisioner;
mod recovery;
mod secrets;
mod steps;

pub use concurrency::blocking;
pub use concurrency::queues::Limits as QueueLimits;
pub use config::config_error::{ConfigError, ConfigErrorKind};
pub use config::id_range::{IdRange, IdRangeError};
pub use config::modules::{IsolatorModule, Modules};
pub use config::{Config, LauncherKind, NetworkSettings, PortSettings, Privileges};
pub use container::LaunchRequest;
pub use container::id::ContainerId;
pub use container::notice::Notice;
pub use container::timeline::{Phase, Stage};
pub use containerizer::Containerizer;
pub use containerizer::docker_session::{SessionError, SessionUser};
pub use containerizer::nested::Launched;
pub use containerizer::progress::{Pending, Stuck};
pub use containerizer::unmounted::UnmountedVolume;
pub use error::{Error, ErrorKind, with_retries};
pub use files::private::close_disks;
pub use files::removal::{empty_directory, remove_directory};
pub use files::sandbox::{chown_to_user, hold as hold_sandbox, make as make_sandbox, remove as remove_sandbox};
pub use files::{checkpoint, paths, umask};
pub use host::container_layer::ends_before;
pub use host::machine::Machine;
pub use host::users::User;
pub use host::{cgroups, detect, gpu, launcher, process, program, spawn};
pub use io::attach;
pub use io::logger::{ExternalLogger, JournaldFlags, Logger, LoggerHelper, ask_logger};
pub use isolators::disk_du::Enforcement as DiskEnforcement;
pub use isolators::disk_xfs::{XfsEnforcement, XfsSettings};
pub use isolators::docker_volume::check_dvdcli;
pub use isolators::{extensions, shared_mounts};
pub use isolators::filesystem_posix::{csi_target, volume_path};
pub use isolators::isolation::{Isolation, Resolved, check};
pub use isolators::row::KernelFeature;
pub use isolators::volume_csi::PluginVolumes;
pub use isolators::volume_groups::VolumeGroupSettings;
pub use launch::secrets::value as secret_value;
pub use placement::forecast;
pub use recovery::{Kind, Recoverable};
pub use secrets::{FileResolver, SecretResolver, VaultResolver, check_docker_check, check_docker_volumes, docker_variables};
pub use steps::cut_off_volumes::{describe as describe_cut_off, recorded as cut_off_volumes};
pub use steps::guard_notes::notes as guard_notes;
pub use steps::volume_admission::TaskRequest;
