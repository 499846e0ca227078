//! `/tasks` (upstream: src/master/readonly_handler.cpp `tasks`).

use master_core::State;
use master_core::state::Task;
use proto::json;
use proto::numbers::mesos::task_status::TIMESTAMP;

use super::entities;

/// What a client asked for; every number that is not one falls back to its default, as upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TasksQuery {
    pub limit: usize,
    pub offset: usize,
    pub ascending: bool,
    pub framework_id: Option<String>,
    pub task_id: Option<String>,
}

impl Default for TasksQuery {
    fn default() -> Self {
        Self { limit: 100, offset: 0, ascending: false, framework_id: None, task_id: None }
    }
}

impl TasksQuery {
    /// From the parameters of a query string.
    pub fn new<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Self {
        let number = |name: &str| get(name).and_then(|text| text.parse().ok());
        let default = Self::default();
        Self {
            limit: number("limit").unwrap_or(default.limit),
            offset: number("offset").unwrap_or(default.offset),
            ascending: get("order") == Some("asc"),
            framework_id: get("framework_id").map(str::to_owned),
            task_id: get("task_id").map(str::to_owned),
        }
    }

    fn wants(&self, task: &Task) -> bool {
        self.framework_id.as_ref().is_none_or(|id| id == task.framework_id.as_str())
            && self.task_id.as_ref().is_none_or(|id| id == task.id.as_str())
    }
}

/// The time of a task's first status; a task without any sorts first in ascending order.
fn first_status(task: &Task) -> f64 {
    task.statuses().next().map_or(f64::NEG_INFINITY, |mut status| status.double(TIMESTAMP).unwrap_or_default())
}

/// The body of `/tasks`.
pub fn tasks(state: &State, query: &TasksQuery) -> String {
    let frameworks = state.frameworks.values().chain(state.completed_frameworks.iter().map(|(_, framework)| framework));
    let found = frameworks.flat_map(|f| entities::all_tasks(f)).filter(|task| query.wants(task));
    let mut found: Vec<_> = found.map(|task| (first_status(task), task)).collect();
    found.sort_by(|a, b| {
        let order = a.0.total_cmp(&b.0);
        if query.ascending { order } else { order.reverse() }
    });
    json::object(|o| {
        o.array("tasks", |a| {
            for (_, task) in found.into_iter().skip(query.offset).take(query.limit) {
                a.object(|o| entities::task(o, task));
            }
        });
    })
}

#[cfg(test)]
mod tests {
    use super::TasksQuery;

    #[test]
    fn numbers_that_are_none_fall_back_to_the_defaults() {
        let query = TasksQuery::new(|name| match name {
            "limit" => Some("many"),
            "offset" => Some("3"),
            "order" => Some("asc"),
            _ => None,
        });
        assert_eq!((query.limit, query.offset, query.ascending), (100, 3, true));
    }
}
