//! The canary's options. Each command declares `--canary` itself, to say where the task runs.

use std::path::PathBuf;
use std::time::Duration;

use crate::mesos::Failure;

#[derive(clap::Args)]
pub struct CanaryOptions {
    /// Role of the canary
    #[arg(long, requires = "canary", value_name = "ROLE", default_value = "*")]
    pub canary_role: String,
    /// Unix user of the canary
    #[arg(
        long,
        requires = "canary",
        value_name = "USER",
        default_value = "nobody"
    )]
    pub canary_user: String,
    /// Docker image of the canary; it needs /bin/sh
    #[arg(long, requires = "canary", value_name = "IMAGE")]
    pub canary_image: Option<String>,
    /// Run the image with the Docker containerizer
    #[arg(long, requires = "canary_image")]
    pub canary_docker: bool,
    /// Shell command that must succeed
    #[arg(
        long,
        requires = "canary",
        value_name = "COMMAND",
        default_value = "exit 0"
    )]
    pub canary_command: String,
    /// Principal of the canary [default: --principal]
    #[arg(long, requires_all = ["canary", "canary_secret_file"], value_name = "PRINCIPAL")]
    canary_principal: Option<String>,
    /// File with the secret of --canary-principal
    #[arg(long, requires = "canary_principal", value_name = "FILE")]
    canary_secret_file: Option<PathBuf>,
    /// Time limit of the canary
    #[arg(
        long,
        requires = "canary",
        value_name = "DURATION",
        default_value = "5m"
    )]
    #[arg(value_parser = crate::mesos::output::time::duration)]
    pub canary_timeout: Duration,
    /// How much of that time the canary waits for offers
    #[arg(
        long,
        requires = "canary",
        value_name = "DURATION",
        default_value = "30s"
    )]
    #[arg(value_parser = crate::mesos::output::time::duration)]
    pub canary_offer_wait: Duration,
}

impl CanaryOptions {
    pub fn credential(&self) -> Result<Option<(String, String)>, Failure> {
        let secret = self
            .canary_secret_file
            .as_deref()
            .map(crate::mesos::settings::read_secret);
        Ok(self.canary_principal.clone().zip(secret.transpose()?))
    }
}
