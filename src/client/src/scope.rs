//! Which tasks a read is about.

use libprocess::http::percent_encode;

/// The master then lists only these tasks, and the registered agents that have them.
///
/// Apache Mesos lacks most of these filters and responds with more, so callers must select again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scope<'a> {
    /// An ID, as are `agent` and `task`.
    pub framework: Option<&'a str>,
    pub agent: Option<&'a str>,
    /// A whole name.
    pub service: Option<&'a str>,
    pub task: Option<&'a str>,
    /// A part of the task's ID, its name or its service's name.
    pub containing: Option<&'a str>,
    /// An agent's ID. It selects all tasks that may be replicas of the services there.
    pub around_agent: Option<&'a str>,
}

impl<'a> Scope<'a> {
    pub fn service(name: &'a str) -> Self {
        Self {
            service: Some(name),
            ..Self::default()
        }
    }

    pub fn framework(id: &'a str) -> Self {
        Self {
            framework: Some(id),
            ..Self::default()
        }
    }

    pub fn agent(id: &'a str) -> Self {
        Self {
            agent: Some(id),
            ..Self::default()
        }
    }

    pub fn containing(part: &'a str) -> Self {
        Self {
            containing: Some(part).filter(|part| !part.is_empty()),
            ..Self::default()
        }
    }

    pub fn around_agent(id: &'a str) -> Self {
        Self {
            around_agent: Some(id),
            ..Self::default()
        }
    }

    /// The path with this scope's parameters, after the `others` that have a value.
    pub(crate) fn url(self, path: &str, others: &[(&str, Option<&str>)]) -> String {
        let own = [
            ("only_framework", self.framework),
            ("only_agent", self.agent),
            ("only_service", self.service),
            ("only_task", self.task),
            ("only_containing", self.containing),
            ("only_around_agent", self.around_agent),
        ];
        let mut url = path.to_owned();
        let present =
            (others.iter().chain(&own)).filter_map(|(name, value)| Some((name, (*value)?)));
        for (index, (name, value)) in present.enumerate() {
            let separator = if index == 0 { '?' } else { '&' };
            url += &format!("{separator}{name}={}", percent_encode(value));
        }
        url
    }
}
