//! Asks the master why a framework gets no suitable offer.

use libprocess::http::percent_encode;
use serde::Deserialize;

use super::{Cluster, names};
use crate::mesos::client::{Access, Server};
use crate::mesos::model::name_and_id;
use crate::mesos::output::{counted, escaped};
use crate::mesos::{Failure, Kind};

const ROUTE: &str = "/master/explain-offers";

#[derive(Clone, clap::Args)]
pub struct Query {
    /// Name, ID, or a unique prefix of either
    pub framework: String,
    /// Only this agent: host name, ID, or a unique prefix of either
    #[arg(long)]
    pub agent: Option<String>,
    /// Only this role of the framework
    #[arg(long)]
    pub role: Option<String>,
    /// What one agent must offer, such as 'cpus:4;mem:8192' [default: anything, or the size of
    /// a waiting replica of 'mesos run']
    #[arg(long)]
    pub resources: Option<String>,
}

#[derive(Deserialize)]
pub struct Report {
    pub framework_id: String,
    pub framework_name: String,
    pub resources: Option<String>,
    pub waiting: Option<Waiting>,
    pub groups: Vec<Group>,
    pub notes: Vec<String>,
}

/// What the scheduler of a service of `mesos run` reports.
#[derive(Deserialize)]
pub struct Waiting {
    pub request: String,
    pub cause: String,
}

#[derive(Deserialize)]
pub struct Group {
    role: Option<String>,
    reason: String,
    summary: String,
    remedy: String,
    detail: Option<String>,
    agent_count: Option<usize>,
    agents: Vec<Example>,
}

#[derive(Deserialize)]
struct Example {
    id: String,
    hostname: String,
    detail: Option<String>,
}

impl Group {
    pub fn heading(&self) -> String {
        let agents = self
            .agent_count
            .map(|count| format!(" on {}", counted(count, "agent")));
        let role = self.role.as_ref().map(|role| format!(" in role {role}"));
        format!(
            "{}{}{}: {}",
            self.reason,
            agents.unwrap_or_default(),
            role.unwrap_or_default(),
            self.summary
        )
    }

    /// The evidence and the remedy.
    pub fn lines(&self, with_ids: bool) -> Vec<String> {
        let agents = self.agents.iter().map(|agent| {
            let name = if with_ids || agent.hostname.is_empty() {
                name_and_id(&agent.hostname, &agent.id)
            } else {
                agent.hostname.clone()
            };
            agent
                .detail
                .as_ref()
                .map_or(name.clone(), |detail| format!("{name}: {detail}"))
        });
        let more = self
            .agent_count
            .unwrap_or(0)
            .saturating_sub(self.agents.len());
        let evidence = self
            .detail
            .clone()
            .into_iter()
            .chain(agents)
            .chain((more > 0).then(|| format!("and {more} more")));
        evidence
            .map(|line| format!("  - {line}"))
            .chain([format!("  Remedy: {}", self.remedy)])
            .collect()
    }
}

impl Query {
    /// The options that are set. The route's parameters have the same names.
    fn options(&self) -> impl Iterator<Item = (&str, &str)> {
        [
            ("agent", &self.agent),
            ("role", &self.role),
            ("resources", &self.resources),
        ]
        .into_iter()
        .filter_map(|(name, value)| Some((name, value.as_deref()?)))
    }

    /// The shell command that sends this query.
    fn command(&self) -> String {
        let quoted = crate::mesos::output::shell_word;
        let mut command = format!("mesos explain offers {}", quoted(&self.framework));
        for (name, value) in self.options() {
            command += &format!(" --{name}={}", quoted(value));
        }
        command
    }

    /// The master's report as JSON. The route takes only whole names.
    pub async fn send(&self, master: &Server) -> Result<Vec<u8>, Failure> {
        let mut path = format!("{ROUTE}?framework={}", percent_encode(&self.framework));
        for (name, value) in self.options() {
            path += &format!("&{name}={}", percent_encode(value));
        }
        match master.read(&path).await {
            // A master that has the route refuses a request without parameters with another status.
            Err(failure) if failure.kind == Kind::NotFound => match master.read(ROUTE).await {
                Err(absent) if absent.kind == Kind::NotFound => Err(Failure::new(format!(
                    "{master} cannot explain offers: Apache Mesos does not report its allocator's reasons. Upgrade the leading master"
                ))),
                _ => Err(failure),
            },
            response => response,
        }
    }

    /// Replaces prefixes with IDs. The lists are large, so this is done only for names that the master did not know.
    pub async fn resolve(&mut self, cluster: &Cluster) -> Result<(), Failure> {
        let frameworks = cluster.frameworks().await?;
        let framework = names::find(&frameworks, &self.framework)?;
        self.framework = framework.id.clone();
        if let Some(role) = self
            .role
            .as_ref()
            .filter(|role| !framework.roles.contains(role))
        {
            let roles = escaped(&framework.roles.join(", "));
            return Err(Kind::NotFound.because(format!(
                "The framework is not subscribed to role '{role}'. Its roles: {roles}"
            )));
        }
        if let Some(agent) = &mut self.agent {
            *agent = cluster.find_agent(agent).await?.id;
        }
        Ok(())
    }
}

/// An explanation for another program to print.
pub struct Answer {
    /// Equal for two answers that differ only in counts, amounts and times.
    pub reasons: Vec<String>,
    /// With control characters escaped.
    pub lines: Vec<String>,
}

/// Asks the master at `host:port`. A failure is an answer too.
pub async fn answer(address: &str, credential: Option<(String, String)>, query: &Query) -> Answer {
    let master = Server::new(
        address,
        Access {
            credential,
            ..Access::default()
        },
    );
    answer_of(&master, query, &[]).await
}

/// Like [`answer`], with the caller's settings for TLS, and its own remedies for some reasons.
pub async fn answer_of(master: &Server, query: &Query, remedies: &[(&str, &str)]) -> Answer {
    let (mut reasons, lines): (Vec<_>, Vec<_>) = match query
        .send(master)
        .await
        .and_then(|json| master.parse::<Report>(&json))
    {
        Ok(Report {
            mut groups, notes, ..
        }) => {
            for group in &mut groups {
                if let Some((_, own)) = remedies.iter().find(|(reason, _)| *reason == group.reason)
                {
                    group.remedy = (*own).to_owned();
                }
            }

            let lines = groups
                .iter()
                .flat_map(|group| [group.heading()].into_iter().chain(group.lines(false)));
            let lines = lines.chain(notes).map(|line| format!("  {line}"));
            let lines = ["No suitable offer yet. The master's reasons:".to_owned()]
                .into_iter()
                .chain(lines)
                .collect();
            (
                groups.into_iter().map(|group| group.reason).collect(),
                lines,
            )
        }
        Err(failure) if matches!(failure.kind, Kind::Denied | Kind::NotFound) => {
            let advice = "No suitable offer yet. To see why, run this as a principal that may view the framework:";
            let command = format!("  {}", query.command());
            (Vec::new(), vec![advice.to_owned(), command])
        }
        Err(failure) => (
            Vec::new(),
            vec![format!("No suitable offer yet. {failure}")],
        ),
    };
    reasons.sort();
    Answer {
        reasons,
        lines: lines.iter().map(|line| escaped(line)).collect(),
    }
}
