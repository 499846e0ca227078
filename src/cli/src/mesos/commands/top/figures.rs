//! Computes what tasks use and have reserved. The web UI's page `usage.js` has the same rules.

use std::iter::Sum;

use serde::{Serialize, Serializer};

use crate::mesos::cluster::usage::{Container, Gpu, Statistics};
use crate::mesos::model::{Task, rounded};

const MEGABYTE: f64 = 1024.0 * 1024.0;

/// The use of one resource by one or more containers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct Figure {
    /// The sum of what agents delivered; `None` if that is nothing.
    #[serde(serialize_with = "serialize_amount")]
    pub used: Option<f64>,
    #[serde(serialize_with = "serialize_amount")]
    pub reserved: Option<f64>,
    /// How many containers or cards are missing from `used`.
    pub missing: usize,
}

/// Scripts expect bytes to be integers.
fn serialize_amount<S: Serializer>(amount: &Option<f64>, to: S) -> Result<S::Ok, S::Error> {
    match amount {
        Some(whole) if whole.fract() == 0.0 => to.serialize_i64(*whole as i64),
        other => other.serialize(to),
    }
}

impl Figure {
    fn new(used: Option<f64>, reserved: Option<f64>) -> Self {
        Self {
            used: used.map(rounded),
            reserved: reserved.map(rounded),
            missing: used.is_none().into(),
        }
    }
}

impl Sum for Figure {
    fn sum<I: Iterator<Item = Self>>(figures: I) -> Self {
        let add = |a: Option<f64>, b: Option<f64>| a.into_iter().chain(b).reduce(|a, b| a + b);
        figures.fold(Self::default(), |sum, one| Self {
            used: add(sum.used, one.used).map(rounded),
            reserved: add(sum.reserved, one.reserved).map(rounded),
            missing: sum.missing + one.missing,
        })
    }
}

#[derive(Debug, Clone, Copy, Serialize)]
pub struct Figures {
    pub cpus: Figure,
    pub memory_bytes: Figure,
    /// `used` is the sum of the cards' utilization, so a card that is half busy counts 0.5.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpus: Option<Figure>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpu_memory_bytes: Option<Figure>,
}

impl Figures {
    /// For the `tasks` of one executor, from two readings of its container.
    pub fn of(tasks: &[&Task], before: Option<&Container>, now: Option<&Container>) -> Self {
        let requested = |name: &str| -> f64 {
            let amount = |task: &&Task| task.resources.0.get(name)?.as_f64();
            tasks
                .iter()
                .filter_map(amount)
                .fold(0.0, |sum, one| sum + one)
        };
        let statistics = now.map(|container| &container.statistics);

        // A pod or a custom executor has resources of its own, which the agent's figure includes.
        // What an agent adds for the executor of a command task is reserved nowhere.
        let has_executor = tasks.iter().any(|task| !task.executor_id.is_empty());
        let whole = statistics.filter(|_| has_executor);
        let cpus = whole.and_then(|all| all.cpus_soft_limit.or(all.cpus_limit));
        let memory = whole.and_then(|all| all.mem_soft_limit_bytes.or(all.mem_limit_bytes));

        let cards = now.map_or(&[][..], |container| &container.gpus);
        let count = cards.len().max(requested("gpus") as usize);
        let of_cards = |figure: fn(&Gpu) -> Figure| {
            let unknown = Gpu::default();
            let all = (0..count).map(|index| figure(cards.get(index).unwrap_or(&unknown)));
            (count > 0).then(|| all.sum())
        };

        Self {
            cpus: Figure::new(
                before
                    .zip(statistics)
                    .and_then(|(before, now)| rate(&before.statistics, now)),
                cpus.or(Some(requested("cpus"))),
            ),
            memory_bytes: Figure::new(
                bytes(statistics.and_then(|all| all.mem_rss_bytes)),
                bytes(memory).or(Some((requested("mem") * MEGABYTE).round())),
            ),
            gpus: of_cards(|card| Figure::new(card.utilization, Some(1.0))),
            gpu_memory_bytes: of_cards(|card| {
                Figure::new(
                    bytes(card.memory_used_bytes),
                    bytes(card.memory_total_bytes),
                )
            }),
        }
    }

    pub fn total(all: &[Self]) -> Self {
        let optional = |figure: fn(&Self) -> Option<Figure>| {
            let mut present = all.iter().filter_map(figure).peekable();
            present.peek().is_some().then(|| present.sum())
        };
        Self {
            cpus: all.iter().map(|one| one.cpus).sum(),
            memory_bytes: all.iter().map(|one| one.memory_bytes).sum(),
            gpus: optional(|one| one.gpus),
            gpu_memory_bytes: optional(|one| one.gpu_memory_bytes),
        }
    }
}

fn bytes(amount: Option<u64>) -> Option<f64> {
    amount.map(|amount| amount as f64)
}

/// The CPUs that were busy between two readings, by the agent's clock. The CPU time falls if the
/// container was replaced, or if an agent of Apache Mesos forgets a child that has ended.
fn rate(before: &Statistics, now: &Statistics) -> Option<f64> {
    let busy = now.cpu_seconds()? - before.cpu_seconds()?;
    let elapsed = now.timestamp? - before.timestamp?;
    (busy >= 0.0 && elapsed > 0.0).then(|| busy / elapsed)
}
