//! The id of a container: a name, and the container that it is nested in.
//!
//! Upstream: `src/common/type_utils.cpp`.

use std::fmt;

use proto::mesos;

/// Written as `parent.child`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContainerId {
    /// Its own name.
    pub value: String,
    /// The container around it; `None` for a top-level one.
    pub parent: Option<Box<ContainerId>>,
}

impl ContainerId {
    /// The id of a container that is in no other.
    pub fn top_level(value: impl Into<String>) -> ContainerId {
        ContainerId { value: value.into(), parent: None }
    }

    /// The id of a container in this one.
    pub fn child(&self, value: impl Into<String>) -> ContainerId {
        ContainerId { value: value.into(), parent: Some(Box::new(self.clone())) }
    }

    /// From the text that `Display` gives.
    pub fn parse(text: &str) -> ContainerId {
        match text.rsplit_once('.') {
            Some((parent, value)) => ContainerId::parse(parent).child(value),
            None => ContainerId::top_level(text),
        }
    }

    /// The outermost container.
    pub fn root(&self) -> &ContainerId {
        self.parent.as_deref().map_or(self, ContainerId::root)
    }

    /// Whether it is named like one attempt of a command check in a task group.
    pub fn is_check(&self) -> bool {
        self.parent.is_some() && self.value.starts_with("check-")
    }

    /// The message.
    pub fn to_proto(&self) -> mesos::ContainerId {
        let parent = self.parent.as_ref().map(|parent| Box::new(parent.to_proto()));
        mesos::ContainerId { value: self.value.clone(), parent }
    }
}

/// Logs a routine step of a container. Those of checks, which can run every second, are verbose.
macro_rules! log_step {
    ($id:expr, $($event:tt)+) => {
        if $id.is_check() { tracing::debug!($($event)+) } else { tracing::info!($($event)+) }
    };
}
pub(crate) use log_step;

impl From<&mesos::ContainerId> for ContainerId {
    fn from(id: &mesos::ContainerId) -> ContainerId {
        let parent = id.parent.as_ref().map(|parent| Box::new(ContainerId::from(&**parent)));
        ContainerId { value: id.value.clone(), parent }
    }
}

impl fmt::Display for ContainerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(parent) = &self.parent {
            write!(f, "{parent}.")?;
        }
        f.write_str(&self.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_leads_back_to_the_container_and_those_around_it() {
        let id = ContainerId::parse("a.b.c");
        assert_eq!(id, ContainerId::top_level("a").child("b").child("c"));
        assert_eq!((id.to_string().as_str(), id.root()), ("a.b.c", &ContainerId::top_level("a")));
    }
}
