//! What a principal may do: the access control lists of `--acls`, as decisions.
//!
//! A list holds the rules of one [`Action`]. The first rule that matches both who asks and what it is about decides; if
//! none does, `permissive` decides. Who has no access control lists has an open [`Authorizer`], which allows everything
//! and costs nothing.
//!
//! Does not answer for who somebody is, nor for what an answer to a refused request looks like.
//!
//! Upstream: `src/authorizer/local/authorizer.cpp`, `include/mesos/authorizer/acls.proto`.

mod action;
mod lists;
mod names;
mod objects;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::mesos::AcLs;

pub use action::Action;
pub use lists::{UnknownName, check_names};
pub use objects::{executor_user, task_user};

use names::Names;

/// Why access control lists were refused; the texts are upstream's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AclError {
    /// A list whose objects have no names was given some.
    #[error("ACL.{0} type must be either NONE or ANY")]
    Named(&'static str),
    /// `get_endpoints` knows a few paths only.
    #[error("Path: '{0}' is not an authorizable path")]
    Path(String),
}

/// Who asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject<'a> {
    /// Nobody was authenticated.
    Anyone,
    /// A principal with a name.
    Named(&'a str),
    /// A principal that is known by its claims only: an executor. No list is about it.
    Unnamed,
}

impl<'a> Subject<'a> {
    /// From the name that was authenticated or claimed, if any.
    pub fn new(name: Option<&'a str>) -> Self {
        name.map_or(Self::Anyone, Self::Named)
    }
}

/// One entry of a list.
#[derive(Debug, Clone)]
struct Rule {
    principals: Names,
    objects: Names,
}

#[derive(Debug)]
struct Rules {
    lists: BTreeMap<Action, Vec<Rule>>,
    permissive: bool,
}

impl Rules {
    fn new(acls: &AcLs) -> Result<Self, AclError> {
        Ok(Self { lists: action::lists(acls)?, permissive: acls.permissive() })
    }
}

/// The access control lists. They never change: a reload makes a new authorizer.
#[derive(Debug, Clone, Default)]
pub struct Authorizer(Option<Arc<Rules>>);

impl Authorizer {
    /// From `--acls`.
    pub fn new(acls: &AcLs) -> Result<Self, AclError> {
        Ok(Self(Some(Arc::new(Rules::new(acls)?))))
    }

    /// Whether there are no lists at all.
    pub fn is_open(&self) -> bool {
        self.0.is_none()
    }

    /// Whether the subject may do this to the object; `None` stands for any object.
    pub fn approves(&self, subject: Subject<'_>, action: Action, object: Option<&str>) -> bool {
        self.is_open() || self.approver(subject, action).approves(object)
    }

    /// What one subject may do, for questions about many objects.
    pub fn approver(&self, subject: Subject<'_>, action: Action) -> Approver {
        let Some(rules) = &self.0 else { return Approver::everything() };
        let name = match subject {
            Subject::Anyone => None,
            Subject::Named(name) => Some(name),
            Subject::Unnamed => return Approver { verdicts: Vec::new(), otherwise: false },
        };
        let list = rules.lists.get(&action).map_or(&[][..], Vec::as_slice);
        let mut approver = Approver { verdicts: Vec::new(), otherwise: rules.permissive };
        for rule in list.iter().filter(|rule| rule.principals.covers(name)) {
            let allowed = !rule.principals.is_none() && !rule.objects.is_none();
            if rule.objects.covers_all() {
                approver.otherwise = allowed;
                break;
            }
            approver.verdicts.push((rule.objects.clone(), allowed));
        }
        if approver.verdicts.iter().all(|(_, allowed)| *allowed == approver.otherwise) {
            approver.verdicts.clear();
        }
        approver
    }
}

/// What one subject may do to the objects of one action.
#[derive(Debug, Clone)]
pub struct Approver {
    /// In order: the first that covers an object decides about it.
    verdicts: Vec<(Names, bool)>,
    otherwise: bool,
}

impl Approver {
    /// Allows everything.
    pub fn everything() -> Self {
        Self { verdicts: Vec::new(), otherwise: true }
    }

    /// Whether this object is allowed; `None` stands for any object.
    pub fn approves(&self, object: Option<&str>) -> bool {
        self.verdicts.iter().find(|(names, _)| names.covers(object)).map_or(self.otherwise, |(_, allowed)| *allowed)
    }

    /// Whether every object is: then none has to be looked at.
    pub fn approves_everything(&self) -> bool {
        self.verdicts.is_empty() && self.otherwise
    }
}
