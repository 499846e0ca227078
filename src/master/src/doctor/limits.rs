//! Frameworks that a quota limit holds back. They are still offered what the limit allows, and look idle when they decline.
//!
//! A limit is too low if it is below 32 MB or 0.01 CPUs, but not 0, or if the framework runs
//! nothing and its last task exceeds the limit.

use std::collections::BTreeMap;

use master_core::State;
use master_core::state::{Framework, Task};
use proto::mesos::quota::QuotaConfig;
use resources::{ResourceQuantities, Scalar};

use super::evidence::Object;
use super::report::Report;
use super::report::Severity::Warning;
use super::scene::{Scene, named};

/// The least that an executor is expected to have.
const SMALLEST_TASK: [(&str, f64); 2] = [("cpus", 0.01), ("mem", 32.0)];

/// So many of a framework's live tasks show the size of its next one.
const SAMPLE: usize = 100;

/// Only the adaptive policy `binds_subroles`.
pub(super) fn check(report: &mut Report, scene: &Scene<'_>, binds_subroles: bool) {
    let state = scene.state;
    let limited = state
        .quota_configs
        .iter()
        .filter(|config| scene.reader.sees_all && !config.limits.is_empty());
    let mut too_low = Vec::new();
    let mut reached = Vec::new();
    for config in limited {
        let members = members(state, &config.role);
        let mut used = ResourceQuantities::new();
        for framework in &members {
            let counted = framework.total_used_resources.filter(|resource| {
                !resource.is_revocable() && resource.is_allocated_to_role_subtree(&config.role)
            });
            used += &counted.scalar_quantities();
        }
        for framework in members.into_iter().filter(|framework| framework.active) {
            let mut wanted = framework.roles.difference(&framework.suppressed_roles);
            let Some(role) = wanted.find(|role| {
                **role == config.role || (binds_subroles && is_within(role, &config.role))
            }) else {
                continue;
            };
            if let Some(text) = below_last_task(framework, role, config)
                .or_else(|| below_any_task(framework, config))
            {
                too_low.push(Object::framework(framework).with(text));
            } else {
                reached.extend(without_room(framework, role, config, &used));
            }
        }
    }
    report.add(
        "quota_too_low",
        Warning,
        "Quota limits are below the size of a single task.",
        too_low,
        "Raise the limit with 'mesos quota set', or make the tasks smaller. Memory and disk without a unit are in MB.",
    );
    report.add_not_checked(reached, "framework");
}

fn is_within(role: &str, ancestor: &str) -> bool {
    role.strip_prefix(ancestor)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The frameworks of the role and its subroles, each once.
fn members<'a>(state: &'a State, role: &str) -> Vec<&'a Framework> {
    let roles = state
        .roles
        .range(std::sync::Arc::<str>::from(role)..)
        .take_while(|(name, _)| name.starts_with(role));
    let ids = roles
        .filter(|(name, _)| is_within(name, role))
        .flat_map(|(_, ids)| ids);
    let by_id: BTreeMap<_, _> = ids
        .filter_map(|id| Some((id, &**state.frameworks.get(id)?)))
        .collect();
    by_id.into_values().collect()
}

/// What a launch of the task needs under a limit.
fn size(task: &Task) -> ResourceQuantities {
    task.resources.non_revocable().unreserved().quantities()
}

fn below_last_task(framework: &Framework, role: &str, config: &QuotaConfig) -> Option<String> {
    let task = framework
        .completed_tasks
        .newest()
        .filter(|task| framework.tasks.is_empty() && task.role() == Some(role))?;
    let needed = size(task);
    let (name, limit) = config
        .limits
        .iter()
        .find(|(name, limit)| needed.get(name).value() > limit.value)?;
    Some(format!(
        "{} runs nothing; role {} is limited to {} {name}, and its last task {} needed {}",
        named(framework),
        config.role,
        limit.value,
        task.id,
        needed.get(name)
    ))
}

/// A limit of 0 is deliberate.
fn below_any_task(framework: &Framework, config: &QuotaConfig) -> Option<String> {
    SMALLEST_TASK.iter().find_map(|(name, least)| {
        let limit = config.limits.get(*name)?.value;
        (limit > 0.0 && limit < *least).then(|| {
            format!("{} wants offers; role {} is limited to {limit} {name}, and a task usually needs at least {least}", named(framework), config.role)
        })
    })
}

/// A limit that is in use is no fault, but the master cannot see whether work waits behind it.
fn without_room(
    framework: &Framework,
    role: &str,
    config: &QuotaConfig,
    used: &ResourceQuantities,
) -> Option<String> {
    let sample = framework
        .tasks
        .values()
        .take(SAMPLE)
        .chain(framework.completed_tasks.newest());
    let sizes: Vec<_> = sample
        .filter(|task| task.role() == Some(role))
        .map(|task| size(task))
        .collect();
    let (name, limit) = config.limits.iter().find(|(name, limit)| {
        let room = Scalar::from_f64(limit.value) - used.get(name);
        (limit.value > 0.0 && room <= Scalar::ZERO)
            || sizes.iter().any(|size| size.get(name) > room)
    })?;
    Some(format!(
        "whether {} has work waiting: role {} uses {} of its quota limit of {} {name}, which leaves no room for another task. See 'mesos role list'",
        named(framework),
        config.role,
        used.get(name),
        limit.value
    ))
}
