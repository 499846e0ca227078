//! The kinds that a daemon polls: resource estimators, QoS controllers and allocation policies.

use std::collections::BTreeMap;

use agent::oversubscription;
use plugins::Plugin;
use plugins::v1::order_request::{Framework, Role};
use plugins::v1::{
    OrderRequest, allocation_policy::ORDER, qos_controller::CORRECT, resource_estimator::ESTIMATE,
};
use proto::evolve::reinterpret;
use proto::mesos::resource::RevocableInfo;
use proto::mesos::{ResourceUsage, resource_usage, v1};
use resources::Resources;
use serde_json::json;

use super::list;
use crate::plugin::sample::{self, Case, ROLE, Sample, message};
use crate::plugin::verdict::Outcome;

/// How many executors or frameworks a request has.
fn size(case: Case) -> usize {
    match case {
        Case::Minimal => 0,
        Case::Typical => 3,
        Case::Burst(size) => size,
    }
}

/// Of each three executors, the second is revocable and the third is too new for statistics.
fn usage(sample: &Sample, case: Case) -> v1::ResourceUsage {
    let executors = (0..size(case)).map(|number| {
        let launch = sample.launch(case);
        let mut allocated = sample::allocated("cpus:1;mem:256");
        for resource in &mut allocated {
            resource.revocable = (number % 3 == 1).then(RevocableInfo::default);
        }
        let statistics = json!({
            "timestamp": 1.7e9, "cpus_limit": 1.1, "cpus_user_time_secs": 120.5, "cpus_system_time_secs": 8.25,
            "mem_limit_bytes": 288 << 20, "mem_rss_bytes": 100 << 20,
        });
        let task = resource_usage::executor::Task {
            name: launch.task.name,
            id: launch.task.task_id,
            resources: allocated.clone(),
            labels: launch.task.labels,
        };
        resource_usage::Executor {
            executor_info: launch.executor,
            allocated,
            statistics: (number % 3 != 2).then(|| message(statistics)),
            container_id: launch.container.to_proto(),
            tasks: vec![task],
        }
    });
    reinterpret(&ResourceUsage {
        executors: executors.collect(),
        total: sample.agent.resources.clone(),
    })
}

pub(super) async fn estimate(plugin: &Plugin, sample: &Sample, case: Case) -> Outcome {
    let result = oversubscription::estimate(plugin, usage(sample, case)).await;
    Outcome::of(ESTIMATE.name(), result, |method, estimate| {
        let estimate = Resources::from_proto(&estimate);
        Outcome::ok(
            method,
            format!(
                "With {} executors, the agent also offers: {}",
                size(case),
                list(estimate.iter())
            ),
        )
    })
}

pub(super) async fn correct(plugin: &Plugin, sample: &Sample, case: Case) -> Outcome {
    let usage = usage(sample, case);
    let result = oversubscription::correct(plugin, usage.clone()).await;
    Outcome::of(CORRECT.name(), result, |method, response| {
        let revocable = usage.executors.iter().skip(1).step_by(3);
        let revocable: Vec<_> = revocable.map(|executor| &executor.container_id).collect();
        let (evicted, ignored): (Vec<_>, Vec<_>) =
            response.evict.iter().partition(|id| revocable.contains(id));
        if ignored.is_empty() {
            return Outcome::ok(
                method,
                format!(
                    "The agent evicts {} of {} executors",
                    evicted.len(),
                    size(case)
                ),
            );
        }
        let ignored = list(ignored.iter().map(|id| &id.value));
        Outcome::warning(
            method,
            format!(
                "The agent ignores containers that are unknown or have no revocable resources: {ignored}"
            ),
        )
    })
}

fn order_request(case: Case) -> OrderRequest {
    // The last of each three has nothing yet.
    let amounts = |number: usize, cpus: f64| match number % 3 {
        2 => BTreeMap::new(),
        _ => [("cpus", cpus), ("mem", cpus * 2048.0)]
            .map(|(name, value)| (name.to_owned(), v1::value::Scalar { value }))
            .into(),
    };
    let names = [ROLE, "shop/web", "batch"];
    let roles = names
        .iter()
        .take(size(case))
        .enumerate()
        .map(|(number, name)| Role {
            name: (*name).to_owned(),
            weight: 1.0,
            allocated: amounts(number, 8.0),
            offered: BTreeMap::new(),
        });
    let frameworks = (0..size(case)).map(|number| {
        let mut info =
            sample::framework(number, if number % 3 == 2 { Case::Minimal } else { case });
        info.roles = vec![names[number % 3].to_owned()];
        Framework {
            info: reinterpret(&info),
            active: true,
            allocated: amounts(number, 2.0),
            ..Framework::default()
        }
    });
    OrderRequest {
        roles: roles.collect(),
        frameworks: frameworks.collect(),
        total: if case == Case::Minimal {
            BTreeMap::new()
        } else {
            amounts(0, 4096.0)
        },
        quotas: Vec::new(),
    }
}

pub(super) async fn order(plugin: &Plugin, case: Case) -> Outcome {
    let result = master::allocation_policy::ask(plugin, &order_request(case)).await;
    Outcome::of(ORDER.name(), result, |method, order| {
        let roles = list(order.roles.iter().map(|tier| tier.join(" = ")));
        Outcome::ok(
            method,
            format!(
                "Order of roles: {roles}. Tiers of {} frameworks: {}",
                size(case),
                order.frameworks.len()
            ),
        )
    })
}
