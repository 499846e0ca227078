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
//! steps. Only the modules that implement [`Containerizer`] know the driver; `scripts/tidy` checks this.
//!
//! Upstream: `src/slave/containerizer/{composing,docker,fetcher}.cpp`,
//! `src/slave/containerizer/mesos/{containerizer,launcher}.cpp`.

pub mod attach;
pub mod blocking;
pub mod cgroups;
pub mod checkpoint;
mod config;
mod config_error;
mod confinement;
mod container;
mod containerizer;
mod dependency;
pub mod detect;
pub mod docker;
mod docker_session;
mod driver;
mod error;
mod fetcher;
mod file_tree;
pub mod gpu;
mod guard_notes;
mod helper;
pub mod hooks;
mod host_paths;
mod id;
mod id_range;
mod inspection;
pub mod extensions;
mod isolation;
pub mod isolator;
mod isolators;
mod keyed_lock;
mod lanes;
mod launch_info;
pub mod launcher;
mod logger;
mod machine;
mod module_parameters;
mod modules;
mod mount_points;
mod nested;
mod notice;
mod origin;
mod parallel;
pub mod paths;
mod periodic;
mod private;
pub mod process;
pub mod program;
mod progress;
pub mod provisioner;
mod queues;
mod recovery;
mod release;
mod removal;
mod retries;
mod runtime_dir;
mod sandbox;
mod secrets;
pub mod spawn;
mod statistics;
mod steps;
mod store_dir;
mod switchboard;
mod systemd;
mod timeline;
pub mod umask;
mod unfinished;

pub use config::{Config, LauncherKind, NetworkSettings, PortSettings, Privileges};
pub use config_error::{ConfigError, ConfigErrorKind};
pub use container::LaunchRequest;
pub use containerizer::Containerizer;
pub use docker_session::{SessionError, SessionUser};
pub use error::{Error, ErrorKind, with_retries};
pub use id::ContainerId;
pub use id_range::{IdRange, IdRangeError};
pub use logger::{ExternalLogger, JournaldFlags, Logger, ask_logger};
pub use machine::Machine;
pub use modules::{IsolatorModule, Modules};
pub use nested::Launched;
pub use notice::Notice;
pub use private::close_disks;
pub use progress::{Pending, Stuck};
pub use launch::secrets::value as secret_value;
pub use secrets::{FileResolver, SecretResolver, VaultResolver};
pub use timeline::{Phase, Stage};
pub use queues::Limits as QueueLimits;
pub use recovery::{Kind, Recoverable};
pub use removal::{empty_directory, remove_directory};
pub use isolation::{Isolation, Resolved, check};
pub use isolators::disk_du::Enforcement as DiskEnforcement;
pub use isolators::row::KernelFeature;
pub use isolators::disk_xfs::{XfsEnforcement, XfsSettings};
pub use isolators::docker_volume::check_dvdcli;
pub use isolators::filesystem_posix::{csi_target, volume_path};
pub use isolators::volume_csi::PluginVolumes;
pub use isolators::volume_groups::VolumeGroupSettings;
pub use sandbox::{chown_to_user, hold as hold_sandbox, make as make_sandbox, remove as remove_sandbox};
