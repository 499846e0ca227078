//! `/tasks` (upstream: src/master/readonly_handler.cpp `tasks`).

use std::collections::BTreeMap;

use master_core::State;
use master_core::state::Task;
use proto::json;

use super::{entities, model};

/// What a client asked for; every number that is not one falls back to its default, as upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TasksQuery {
    pub limit: usize,
    pub offset: usize,
    pub ascending: bool,
    pub framework_id: Option<String>,
    pub task_id: Option<String>,
    /// The response has only the number of tasks in each state.
    pub counts: bool,
}

impl Default for TasksQuery {
    fn default() -> Self {
        Self { limit: 100, offset: 0, ascending: false, framework_id: None, task_id: None, counts: false }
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
            counts: get("counts") == Some("true"),
        }
    }

    fn wants(&self, task: &Task) -> bool {
        self.framework_id.as_ref().is_none_or(|id| id == task.framework_id.as_str())
            && self.task_id.as_ref().is_none_or(|id| id == task.id.as_str())
    }
}

/// The places of the `count` times that come first. Equal times stay in their order.
fn first_places(times: impl Iterator<Item = f64>, ascending: bool, count: usize) -> impl Iterator<Item = usize> {
    let mut found: Vec<(f64, usize)> = times.map(|time| if ascending { time } else { -time }).zip(0..).collect();
    let order = |a: &(f64, usize), b: &(f64, usize)| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1));
    if count < found.len() {
        found.select_nth_unstable_by(count, order);
        found.truncate(count);
    }
    found.sort_unstable_by(order);
    found.into_iter().map(|(_, place)| place)
}

/// The body of `/tasks`.
pub fn tasks(state: &State, query: &TasksQuery) -> String {
    let mut found: Vec<&Task> = model::all_frameworks(state).flat_map(entities::all_tasks).collect();
    found.retain(|task| query.wants(task));
    if query.counts {
        return counts(&found);
    }
    let times = found.iter().map(|task| task.first_status_time);
    let places = first_places(times, query.ascending, query.offset.saturating_add(query.limit));
    json::object(|o| {
        o.array("tasks", |a| places.skip(query.offset).for_each(|place| a.object(|o| entities::task(o, found[place]))));
    })
}

fn counts(tasks: &[&Task]) -> String {
    let mut counts = BTreeMap::<_, u64>::new();
    for task in tasks {
        *counts.entry(task.state).or_default() += 1;
    }
    json::object(|o| {
        o.object("task_counts", |o| {
            counts.iter().for_each(|(state, count)| o.field(state.as_str_name(), count));
        });
    })
}

#[cfg(test)]
mod tests {
    use super::{TasksQuery, first_places};

    #[test]
    fn the_first_places_are_those_of_a_stable_sort() {
        let times: Vec<f64> = (0..200).map(|n| [f64::NEG_INFINITY, 0.0, -0.0, 7.5, f64::NAN, f64::from(n)][(n * n % 17 % 6) as usize]).collect();
        for (ascending, count) in [true, false].into_iter().flat_map(|ascending| [0, 1, 50, 199, 200, usize::MAX].map(|count| (ascending, count))) {
            let mut expected: Vec<usize> = (0..times.len()).collect();
            expected.sort_by(|a, b| if ascending { times[*a].total_cmp(&times[*b]) } else { times[*b].total_cmp(&times[*a]) });
            expected.truncate(count);
            assert_eq!(first_places(times.iter().copied(), ascending, count).collect::<Vec<_>>(), expected);
        }
    }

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
