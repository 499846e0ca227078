//! The options that every command takes.

use std::path::PathBuf;
use std::time::Duration;

use crate::mesos::output::Format;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Global options")]
pub struct Options {
    /// HOST:PORT[,HOST:PORT...], zk://HOST:PORT/PATH or file://PATH
    #[arg(long, global = true)]
    pub master: Option<String>,
    /// Cluster name from the settings file [env: MESOS_CLI_CLUSTER]
    #[arg(long, global = true)]
    pub cluster: Option<String>,
    /// Principal to authenticate as
    #[arg(long, global = true)]
    pub principal: Option<String>,
    /// File with the secret [default: $MESOS_CLI_SECRET, or prompt]
    #[arg(long, global = true, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
    /// Use TLS, and trust only the CAs in this PEM file or directory
    #[arg(long, global = true, alias = "cacert", value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Use TLS with this client certificate (PEM)
    #[arg(long, global = true, value_name = "FILE")]
    pub cert: Option<PathBuf>,
    /// Key of the client certificate [default: in the --cert file]
    #[arg(long, global = true, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// Do not verify the certificates of servers
    #[arg(short = 'k', long, global = true)]
    pub insecure: bool,
    /// Time limit [default: 5s to find and connect, 30s to respond]
    #[arg(long, global = true, value_name = "DURATION", value_parser = crate::mesos::output::time::duration)]
    pub timeout: Option<Duration>,
    /// Output format
    #[arg(
        short,
        long,
        global = true,
        value_name = "FORMAT",
        default_value = "table"
    )]
    pub output: Format,
}
