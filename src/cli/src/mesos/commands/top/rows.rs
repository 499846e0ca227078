//! The rows of `mesos top`, and their table.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use serde::Serialize;

use super::figures::{Figure, Figures};
use crate::mesos::cluster::usage::Usage;
use crate::mesos::commands::lists::size;
use crate::mesos::model::{Task, name_or};
use crate::mesos::output::counted;
use crate::mesos::output::table::Table;

const MISSING: &str = "-";
const FIGURES: [&str; 4] = ["CPU used", "Reserved", "Memory used", "Reserved"];
const GPU_FIGURES: [&str; 4] = ["GPU used", "Reserved", "GPU memory", "Total"];

/// An executor with its tasks, because agents measure nothing smaller; or a service.
#[derive(Serialize)]
pub struct Row {
    /// The task's ID, the executor's if it has several tasks, or the service's name.
    pub name: String,
    tasks: Vec<String>,
    /// The tasks of a pod can belong to several services, which are then joined by `+`.
    service: String,
    framework_id: String,
    framework_name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    agent_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hostname: Option<String>,
    #[serde(flatten)]
    pub figures: Figures,
}

fn groups<T, K: Ord>(all: impl IntoIterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<Vec<T>> {
    let mut groups = BTreeMap::<K, Vec<T>>::new();
    for one in all {
        groups.entry(key(&one)).or_default().push(one);
    }
    groups.into_values().collect()
}

pub fn of_executors(tasks: &[Task], before: &Usage, now: &Usage) -> Vec<Row> {
    let row = |tasks: Vec<&Task>| {
        let first = tasks[0];
        let ids: BTreeSet<_> = tasks.iter().map(|task| task.id.clone()).collect();
        let services: BTreeSet<_> = tasks.iter().map(|task| &*task.service).collect();
        let name = if tasks.len() > 1 {
            first.executor()
        } else {
            &first.id
        };
        Row {
            name: name.to_owned(),
            tasks: Vec::from_iter(ids),
            service: Vec::from_iter(services).join("+"),
            framework_id: first.framework_id.clone(),
            framework_name: first.framework_name.clone(),
            agent_id: Some(first.slave_id.clone()),
            hostname: Some(first.hostname.clone()),
            figures: Figures::of(&tasks, before.of(first), now.of(first)),
        }
    };
    let executors = groups(tasks, |&task| {
        (&task.slave_id, &task.framework_id, task.executor())
    });
    executors.into_iter().map(row).collect()
}

pub fn of_services(executors: Vec<Row>) -> Vec<Row> {
    let row = |members: Vec<Row>| {
        let first = &members[0];
        let figures: Vec<_> = members.iter().map(|member| member.figures).collect();
        Row {
            name: first.service.clone(),
            tasks: members.iter().flat_map(|one| one.tasks.clone()).collect(),
            service: first.service.clone(),
            framework_id: first.framework_id.clone(),
            framework_name: first.framework_name.clone(),
            agent_id: None,
            hostname: None,
            figures: Figures::total(&figures),
        }
    };
    let services = groups(executors, |row| {
        (row.framework_id.clone(), row.service.clone())
    });
    services.into_iter().map(row).collect()
}

pub fn table(rows: &[Row], has_services: bool) -> Table {
    let has_gpus = rows.iter().any(|row| row.figures.gpus.is_some());
    let (first, last, wide): (_, _, &[_]) = if has_services {
        (["Service"], ["Tasks"], &["Framework ID"])
    } else {
        (["Task"], ["Agent"], &["Service", "Framework ID"])
    };
    let gpus = if has_gpus { &GPU_FIGURES[..] } else { &[] };
    let titles = [&first[..], &FIGURES, gpus, &last, &["Framework"]].concat();
    let mut table = Table::new(&titles, wide);

    for row in rows {
        let Figures {
            cpus,
            memory_bytes,
            gpus,
            gpu_memory_bytes,
        } = row.figures;
        let mut cells = vec![match row.tasks.len() {
            count @ 2.. if !has_services => format!("{} ({})", row.name, counted(count, "task")),
            _ => row.name.clone(),
        }];
        cells.extend(cpu_cells(cpus));
        cells.extend(memory_cells(memory_bytes));
        if has_gpus {
            cells.extend(gpus.map(gpu_cells).unwrap_or_default());
            cells.extend(gpu_memory_bytes.map(gpu_memory_cells).unwrap_or_default());
        }

        let framework = name_or(&row.framework_name, &row.framework_id).to_owned();
        match row.hostname.as_deref().zip(row.agent_id.as_deref()) {
            Some((host, id)) => {
                cells.extend([name_or(host, id).into(), framework, row.service.clone()])
            }
            None => cells.extend([row.tasks.len().to_string(), framework]),
        }
        cells.push(row.framework_id.clone());
        table.row(&Vec::from_iter(
            cells.iter().map(|cell| cell as &dyn Display),
        ));
    }
    table
}

/// `missing` is the number of parts that the amount lacks.
fn cell(amount: Option<f64>, missing: usize, text: impl Fn(f64) -> String) -> String {
    match amount {
        Some(amount) if missing > 0 => format!(">={}", text(amount)),
        Some(amount) => text(amount),
        None => MISSING.to_owned(),
    }
}

fn cpu_cells(cpus: Figure) -> [String; 2] {
    let used = cell(cpus.used, cpus.missing, |busy| format!("{busy:.2}"));
    [used, cell(cpus.reserved, 0, |count| count.to_string())]
}

fn memory_cells(memory: Figure) -> [String; 2] {
    let used = cell(memory.used, memory.missing, bytes);
    [used, cell(memory.reserved, 0, bytes)]
}

/// The mean utilization of the cards, and their number.
fn gpu_cells(gpus: Figure) -> [String; 2] {
    let percent = |busy: f64| format!("{:.0}%", 100.0 * busy / gpus.reserved.unwrap_or(1.0));
    let used = cell(gpus.used, gpus.missing, percent);
    [used, cell(gpus.reserved, 0, |count| count.to_string())]
}

/// Only the driver knows a card's size, so the total lacks the same cards.
fn gpu_memory_cells(memory: Figure) -> [String; 2] {
    [memory.used, memory.reserved].map(|amount| cell(amount, memory.missing, bytes))
}

fn bytes(amount: f64) -> String {
    size(amount as u64)
}
