//! `mesos explain offers`: prints the master's reasons.

use serde_json::Value;

use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::explanation::{Query, Report};
use crate::mesos::model::name_and_id;
use crate::mesos::output::{self, Format};
use crate::mesos::settings::options::Options;
use crate::mesos::{Failure, Kind};

#[derive(clap::Subcommand)]
pub enum Command {
    /// Group the agents by the first reason that blocks an offer to a framework
    #[command(after_help = "Example: mesos explain offers marathon --resources cpus:4")]
    Offers(Query),
}

impl Command {
    pub async fn run(self, options: &Options) -> Result<(), Failure> {
        let Self::Offers(mut query) = self;
        let cluster = &Cluster::find(options).await?;
        let json = match query.send(&cluster.master).await {
            Err(failure) if failure.kind == Kind::NotFound => {
                query.resolve(cluster).await?;
                query.send(&cluster.master).await?
            }
            response => response?,
        };
        if cluster.format == Format::Json {
            return output::json(&cluster.master.parse::<Value>(&json)?);
        }
        let report: Report = cluster.master.parse(&json)?;
        let wanted = report
            .resources
            .map(|resources| format!(" of {resources}"))
            .unwrap_or_default();
        output::say(&format!(
            "Offers{wanted} to framework {}",
            name_and_id(&report.framework_name, &report.framework_id)
        ))?;
        if let Some(waiting) = &report.waiting {
            output::heading(&format!("A replica waits for {}", waiting.request))?;
            output::say(&format!("  Its scheduler reports: {}", waiting.cause))?;
        }
        for group in &report.groups {
            output::heading(&group.heading())?;
            group
                .lines(cluster.format == Format::Wide)
                .iter()
                .try_for_each(|line| output::say(line))?;
        }
        report
            .notes
            .iter()
            .for_each(|note| output::note(&format!("Warning: {note}")));
        Ok(())
    }
}
