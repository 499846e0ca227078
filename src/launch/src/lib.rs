//! The helper programs that an agent and its executors start: `mesos-containerizer` (prepares a container's
//! process and replaces itself with the command), `mesos-fetcher` (brings URIs into a sandbox),
//! `mesos-io-switchboard` (attaches clients to a container's input and output), `mesos-logrotate-logger` (keeps its output
//! within a size), `mesos-cni-port-mapper` (lets ports of the machine lead to a container) and `mesos-tcp-connect` (the TCP
//! checks of Apache Mesos's executors).
//!
//! Answers for: [`container`], [`fetcher`], [`logrotate`], [`switchboard`], [`tcp_connect`], plugins for networks ([`cni`]), and what executors need as
//! well: the texts for wait statuses ([`wait_status`]), signalling whole process trees ([`process_tree`]), the log lines of
//! small programs ([`log`]), helper calls ([`program`]), filters for system calls ([`seccomp`], which the agent
//! checks as well), HTTP for programs of one thread ([`net`]) and what the [`machine`]
//! has. One process of these stays resident per container, so the crate has few dependencies, no threads of its own and no
//! runtime.
//!
//! Does not answer for: deciding what to launch (crate `agent`, crate `executor`).
//!
//! Upstream: `src/slave/containerizer/mesos/{main,launch}.cpp`, `src/launcher/fetcher.cpp`,
//! `src/slave/containerizer/mesos/io/switchboard_main.cpp`.

/// Writes a line to standard error, which is often a file that an executor shares. Unlike
/// `eprintln!`, it writes the line in one piece, and does not panic if the disk is full.
macro_rules! errln {
    ($($text:tt)*) => {{
        let line = format!("{}\n", format_args!($($text)*));
        let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
    }};
}

pub mod capability;
pub mod cgroup;
pub mod cni;
pub mod container;
pub mod curl;
pub mod durable;
pub mod entry;
pub mod environment;
pub mod fetcher;
pub mod file_capabilities;
pub mod gpu_usage;
pub mod identity;
pub mod log;
pub mod logrotate;
pub mod machine;
pub mod net;
pub mod orphans;
pub mod process_tree;
pub mod program;
pub mod relay;
pub mod seccomp;
pub mod secrets;
pub mod switchboard;
pub mod tcp_connect;
pub mod terminal;
pub mod wait_status;
