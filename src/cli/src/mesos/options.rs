//! The options that every command takes.

use std::path::PathBuf;
use std::time::Duration;

use super::output::Format;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Global options")]
pub struct Options {
    /// HOST:PORT[,HOST:PORT...], zk://HOST:PORT/PATH or file://PATH
    #[arg(long, global = true)]
    pub master: Option<String>,
    /// A cluster of the settings file [env: MESOS_CLI_CLUSTER]
    #[arg(long, global = true)]
    pub cluster: Option<String>,
    /// Who to authenticate as
    #[arg(long, global = true)]
    pub principal: Option<String>,
    /// File with the secret [default: $MESOS_CLI_SECRET, or ask]
    #[arg(long, global = true, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
    /// Time limit [default: 5s to find and connect, 30s to respond]
    #[arg(long, global = true, value_name = "DURATION", value_parser = super::time::duration)]
    pub timeout: Option<Duration>,
    /// Form of the output
    #[arg(
        short,
        long,
        global = true,
        value_name = "FORMAT",
        default_value = "table"
    )]
    pub output: Format,
}
