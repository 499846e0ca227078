//! The principals or objects that a rule is about (upstream: `ACL.Entity`).

use std::collections::BTreeSet;
use std::sync::Arc;

use proto::mesos::acl::{Entity, entity};

/// Whom or what a rule matches. A rule that is about nobody or nothing matches everybody and everything, and forbids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Names {
    Any,
    None,
    Some(Arc<Listed>),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Listed {
    names: BTreeSet<String>,
    /// `eng/` for the roles below `eng`.
    subtrees: Vec<String>,
}

impl Names {
    /// Names as they are.
    pub(crate) fn plain(entity: &Entity) -> Self {
        Self::new(entity, |_| false)
    }

    /// Names of roles: `eng/%` are all roles below `eng`.
    pub(crate) fn roles(entity: &Entity) -> Self {
        Self::new(entity, |name| name.ends_with("/%"))
    }

    fn new(entity: &Entity, is_subtree: fn(&str) -> bool) -> Self {
        match entity.r#type() {
            entity::Type::Any => Self::Any,
            entity::Type::None => Self::None,
            entity::Type::Some => {
                let (subtrees, names): (Vec<&String>, Vec<&String>) = entity.values.iter().partition(|name| is_subtree(name));
                Self::Some(Arc::new(Listed {
                    names: names.into_iter().cloned().collect(),
                    subtrees: subtrees.into_iter().map(|name| name.trim_end_matches('%').to_owned()).collect(),
                }))
            }
        }
    }

    /// Whether a rule with these names is about `name`; `None` stands for anybody or anything.
    pub(crate) fn covers(&self, name: Option<&str>) -> bool {
        match self {
            Self::Any | Self::None => true,
            Self::Some(listed) => name.is_some_and(|name| {
                listed.names.contains(name) || listed.subtrees.iter().any(|subtree| name.starts_with(subtree.as_str()))
            }),
        }
    }

    pub(crate) fn covers_all(&self) -> bool {
        !matches!(self, Self::Some(_))
    }

    pub(crate) fn is_none(&self) -> bool {
        matches!(self, Self::None)
    }
}
