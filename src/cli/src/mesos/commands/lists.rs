//! `ps`: tasks with what their containers use.

use std::collections::HashMap;

use crate::mesos::Failure;
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::usage::{Statistics, Usage};
use crate::mesos::model::{Task, rounded};
use crate::mesos::settings::options::Options;
use crate::mesos::output::note;
use crate::mesos::output::table::Table;

/// `mesos ps`.
pub async fn processes(options: &Options) -> Result<(), Failure> {
    let cluster = Cluster::find(options).await?;
    let (agents, frameworks) = tokio::try_join!(cluster.agents(), cluster.master.frameworks::<Task>())?;
    let mut by_agent = HashMap::<_, Vec<_>>::new();
    for framework in &frameworks {
        for task in &framework.tasks {
            by_agent.entry(&task.slave_id).or_default().push((framework, task));
        }
    }
    let busy: Vec<_> = agents.iter().filter(|agent| by_agent.contains_key(&agent.id)).collect();
    let usage = Usage::read(&cluster, &busy, &Usage::default()).await;

    let mut table = Table::new(&["USER", "FRAMEWORK", "TASK", "SLAVE", "MEM", "TIME", "CPU (allocated)"], &["ID"]);
    for agent in busy {
        if let Some(failure) = usage.failure(agent) {
            note(&format!("{}: {failure}", agent.hostname));
        }
        for (framework, task) in &by_agent[&agent.id] {
            let used = usage.of(task).map(|container| &container.statistics);
            let cells = [used.and_then(memory), used.and_then(time), cpus(used, task)];
            let [memory, time, cpus] = cells.map(Option::unwrap_or_default);
            table.row(&[&framework.user, &framework.name, &task.name, &agent.hostname, &memory, &time, &cpus, &task.id]);
        }
    }
    table.print(options.output)
}

fn memory(used: &Statistics) -> Option<String> {
    Some(format!("{}/{}", size(used.mem_rss_bytes?), size(used.mem_limit_bytes?)))
}

/// Hours, minutes, seconds of processors.
fn time(used: &Statistics) -> Option<String> {
    let seconds = used.cpu_seconds()?;
    let whole = seconds as u64;
    Some(format!("{:02}:{:02}:{:09.6}", whole / 3600, whole / 60 % 60, seconds % 60.0))
}

/// The container's limit, which includes its executor. Without one, the task's own share.
fn cpus(used: Option<&Statistics>, task: &Task) -> Option<String> {
    let limit = used.and_then(|used| used.cpus_limit);
    let cpus = limit.or_else(|| task.resources.0.get("cpus")?.as_f64())?;
    Some(format!("{:?}", rounded(cpus)))
}

pub(super) fn size(bytes: u64) -> String {
    let units = ["B", "KB", "MB", "GB"];
    let unit = (0..units.len() - 1).take_while(|unit| bytes >> (10 * (unit + 1)) > 0).count();
    format!("{:.1} {}", bytes as f64 / (1u64 << (10 * unit)) as f64, units[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_written_as_upstream_writes_them() {
        let sizes = [0, 1023, 1024, 33_554_432, 1 << 40].map(size);
        assert_eq!(sizes, ["0.0 B", "1023.0 B", "1.0 KB", "32.0 MB", "1024.0 GB"]);
        let used = Statistics {
            cpus_limit: Some(1.1),
            cpus_system_time_secs: Some(3600.0),
            cpus_user_time_secs: Some(61.5),
            mem_rss_bytes: Some(1),
            ..Statistics::default()
        };
        assert_eq!(time(&used).as_deref(), Some("01:01:01.500000"));
        assert_eq!(cpus(Some(&used), &Task::default()).as_deref(), Some("1.1"));
        assert_eq!(memory(&used), None);
    }
}
