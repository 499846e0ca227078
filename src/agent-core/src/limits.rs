//! What an executor's container may use at most, from the limits of its tasks.
//!
//! Upstream: `Slave::computeExecutorLimits`, `Slave::validateResourceLimitsAndIsolators`.

use std::collections::BTreeMap;

use proto::mesos;
use proto::mesos::value::Scalar;
use resources::Resources;

/// The part of a task that limits depend on.
pub(crate) struct Share<'a> {
    pub resources: &'a [mesos::Resource],
    pub limits: &'a BTreeMap<String, Scalar>,
}

impl<'a> From<&'a mesos::TaskInfo> for Share<'a> {
    fn from(task: &'a mesos::TaskInfo) -> Self {
        Self { resources: &task.resources, limits: &task.limits }
    }
}

impl<'a> From<&'a mesos::Task> for Share<'a> {
    fn from(task: &'a mesos::Task) -> Self {
        Self { resources: &task.resources, limits: &task.limits }
    }
}

/// The limits of an executor that runs these tasks; empty if no task has any.
pub(crate) fn executor_limits<'a>(
    executor: &[mesos::Resource],
    tasks: impl Iterator<Item = Share<'a>>,
    cfs: bool,
) -> BTreeMap<String, Scalar> {
    let tasks: Vec<Share<'a>> = tasks.collect();
    let mut limits = BTreeMap::new();
    for name in ["cpus", "mem"] {
        if let Some(value) = limit_of(name, executor, &tasks, cfs) {
            limits.insert(name.to_owned(), Scalar { value });
        }
    }
    limits
}

fn limit_of(name: &str, executor: &[mesos::Resource], tasks: &[Share<'_>], cfs: bool) -> Option<f64> {
    if tasks.iter().all(|task| !task.limits.contains_key(name)) {
        return None;
    }
    let amount = |list: &[mesos::Resource]| Resources::from_proto(list).scalar(name).map_or(0.0, |s| s.value());
    let requested: f64 =
        tasks.iter().filter(|t| !t.limits.contains_key(name)).map(|t| amount(t.resources)).sum();
    if name == "cpus" && requested > 0.0 && !cfs {
        return None; // without CFS quotas the tasks without a limit are not limited
    }
    // An infinite limit swallows every addition.
    let limits: f64 = tasks.iter().filter_map(|t| t.limits.get(name)).map(|s| s.value).sum();
    Some(limits + amount(executor) + requested)
}

/// Whether the isolators can enforce the limits; the error is upstream's text.
pub(crate) fn validate(tasks: &[mesos::TaskInfo], isolators: &[&str]) -> Result<(), String> {
    let docker = mesos::container_info::Type::Docker as i32;
    for task in tasks.iter().filter(|t| t.container.as_ref().is_none_or(|c| c.r#type != docker)) {
        // By prefix: 1.11.0 also accepts CPU limits with `cgroups/cpuset`.
        let isolated = |name: &str| isolators.iter().any(|one| one.starts_with(name) || *one == "cgroups/all");
        if task.limits.contains_key("cpus") && !isolated("cgroups/cpu") {
            return Err("CPU limits can only be set on tasks launched in Mesos containers when the agent has loaded \
                        the 'cgroups/cpu' isolator"
                .to_owned());
        }
        if task.limits.contains_key("mem") && !isolated("cgroups/mem") {
            return Err("Memory limits can only be set on tasks launched in Mesos containers when the agent has \
                        loaded the 'cgroups/mem' isolator"
                .to_owned());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cpus(amount: f64) -> Vec<mesos::Resource> {
        Resources::parse(&format!("cpus:{amount}"), "*").unwrap_or_default()
    }

    fn limits(of: &[(&str, f64)]) -> BTreeMap<String, Scalar> {
        of.iter().map(|(name, value)| ((*name).to_owned(), Scalar { value: *value })).collect()
    }

    #[test]
    fn without_limits_there_are_none() {
        let (resources, none) = (cpus(1.0), BTreeMap::new());
        let share = Share { resources: &resources, limits: &none };
        assert!(executor_limits(&cpus(0.1), [share].into_iter(), true).is_empty());
    }

    #[test]
    fn requests_of_tasks_without_a_limit_and_of_the_executor_are_added() {
        let (one, two) = (cpus(1.0), cpus(2.0));
        let (limited, none) = (limits(&[("cpus", 4.0)]), BTreeMap::new());
        let shares = [Share { resources: &one, limits: &limited }, Share { resources: &two, limits: &none }];
        let result = executor_limits(&cpus(0.5), shares.into_iter(), true);
        assert_eq!(result["cpus"].value, 6.5);
    }

    #[test]
    fn an_infinite_limit_stays_infinite() {
        let (one, limited) = (cpus(1.0), limits(&[("cpus", f64::INFINITY)]));
        let shares = [Share { resources: &one, limits: &limited }];
        let result = executor_limits(&cpus(0.5), shares.into_iter(), true);
        assert!(result["cpus"].value.is_infinite());
    }

    #[test]
    fn limits_need_their_isolator() {
        let task = mesos::TaskInfo { limits: limits(&[("mem", 64.0)]), ..mesos::TaskInfo::default() };
        assert!(validate(std::slice::from_ref(&task), &["posix/cpu", "posix/mem"]).is_err());
        assert!(validate(&[task], &["cgroups/mem"]).is_ok());
    }
}
