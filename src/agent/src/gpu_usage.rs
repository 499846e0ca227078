//! Shows what executors use of their GPUs, for which the schema has no fields.

use containerizer::Containerizer;
use containerizer::gpu::Usage;
use libprocess::metrics::exposition::{Exposition, Kind, Labels};
use proto::json::Object;

/// The GPUs of one container, each with its index.
pub(crate) struct GpuUsage(Vec<(u32, Usage)>);

fn utilization(usage: &Usage) -> Option<f64> {
    usage.busy_percent.map(|percent| percent as f64 / 100.0)
}

impl GpuUsage {
    pub(crate) fn of(containerizer: &Containerizer, container: &str) -> GpuUsage {
        let usage = containerizer.gpus().map(|gpus| gpus.usage(container));
        GpuUsage(usage.unwrap_or_default())
    }

    /// Adds the key `gpus`, if the container has any.
    pub(crate) fn write(&self, container: &mut Object<'_>) {
        if self.0.is_empty() {
            return;
        }
        container.array("gpus", |gpus| {
            for (index, usage) in &self.0 {
                gpus.object(|gpu| {
                    gpu.field("index", index);
                    gpu.optional("memory_total_bytes", usage.memory_total);
                    gpu.optional("memory_used_bytes", usage.memory_used);
                    gpu.optional("utilization", utilization(usage));
                });
            }
        });
    }

    /// A figure that the driver has not delivered has no series.
    pub(crate) fn expose(&self, all: &mut Exposition, executor: [(&str, &str); 3]) {
        for (index, usage) in &self.0 {
            let index = index.to_string();
            let labels = Labels::new(executor.into_iter().chain([("gpu", index.as_str())]));
            let figures = [
                (
                    "mesos_agent_gpu_memory_used_bytes",
                    "Used memory of each GPU of an executor, in bytes.",
                    usage.memory_used.map(|bytes| bytes as f64),
                ),
                (
                    "mesos_agent_gpu_memory_total_bytes",
                    "All memory of each GPU of an executor, in bytes.",
                    usage.memory_total.map(|bytes| bytes as f64),
                ),
                (
                    "mesos_agent_gpu_utilization_ratio",
                    "The part of the time in which each GPU of an executor is busy, from 0 to 1.",
                    utilization(usage),
                ),
            ];
            for (name, help, value) in figures {
                if let Some(value) = value {
                    all.family(name, Kind::Gauge, help)
                        .set(labels.clone(), value);
                }
            }
        }
    }
}
