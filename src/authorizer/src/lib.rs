//! What a principal may do: the access control lists of `--acls`, as decisions.
//!
//! A list holds the rules of one [`Action`]. The first rule that matches both who asks and what it is about decides; if
//! none does, `permissive` decides. Who has no access control lists has an open [`Authorizer`], which allows everything
//! and costs nothing.
//!
//! A *delegated* authorizer has no lists. It evaluates the [`Permissions`] that a plug-in has granted to each subject, and denies
//! everything to a subject without any.
//!
//! Does not answer for who somebody is, nor for what an answer to a refused request looks like.
//!
//! Upstream: `src/authorizer/local/authorizer.cpp`, `include/mesos/authorizer/acls.proto`.

mod action;
mod lists;
mod names;
mod objects;
mod permissions;
mod surprises;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::mesos::AcLs;

pub use action::Action;
pub use lists::{UnknownNames, check_names};
pub use objects::{executor_user, task_user};
pub use permissions::{PermissionRule, Permissions, PermissionsError};
pub use surprises::surprising_entities;

use names::Names;
use permissions::KnownPermissions;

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
    /// A subject that brings the permissions that a plug-in has granted to it.
    Granted(&'a Permissions),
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

#[derive(Debug, Clone, Default)]
enum Source {
    #[default]
    Open,
    Lists(Arc<Rules>),
    Delegated(Arc<KnownPermissions>),
}

/// The access control lists. They never change: a reload makes a new authorizer.
#[derive(Debug, Clone, Default)]
pub struct Authorizer(Source);

impl Authorizer {
    /// From `--acls`.
    pub fn new(acls: &AcLs) -> Result<Self, AclError> {
        Ok(Self(Source::Lists(Arc::new(Rules::new(acls)?))))
    }

    /// For a plug-in. It knows no permissions yet.
    pub fn delegated() -> Self {
        Self(Source::Delegated(Arc::default()))
    }

    /// Whether a plug-in decides.
    pub fn is_delegated(&self) -> bool {
        matches!(self.0, Source::Delegated(_))
    }

    /// What the plug-in has granted to a name; `None` is the anonymous subject.
    pub fn permissions(&self, name: Option<&str>) -> Option<&Permissions> {
        match &self.0 {
            Source::Delegated(known) => known.get(name),
            Source::Open | Source::Lists(_) => None,
        }
    }

    /// Replaces or removes what the plug-in has granted to a name.
    pub fn set_permissions(&mut self, name: Option<&str>, permissions: Option<Permissions>) {
        if let Source::Delegated(known) = &mut self.0 {
            Arc::make_mut(known).set(name, permissions);
        }
    }

    /// Whether there are no lists at all.
    pub fn is_open(&self) -> bool {
        matches!(self.0, Source::Open)
    }

    /// Whether the subject may do this to the object; `None` stands for any object.
    pub fn approves(&self, subject: Subject<'_>, action: Action, object: Option<&str>) -> bool {
        self.is_open() || self.approver(subject, action).approves(object)
    }

    /// What one subject may do, for questions about many objects.
    pub fn approver(&self, subject: Subject<'_>, action: Action) -> Approver {
        let name = match subject {
            _ if self.is_open() => return Approver::everything(),
            Subject::Anyone => None,
            Subject::Named(name) => Some(name),
            Subject::Unnamed => return Approver::nothing(),
            Subject::Granted(permissions) => return permissions.approver(action),
        };
        let Source::Lists(rules) = &self.0 else {
            return self.permissions(name).map_or_else(Approver::nothing, |permissions| permissions.approver(action));
        };
        let list = rules.lists.get(&action).map_or(&[][..], Vec::as_slice);
        let own = list.iter().filter(|rule| rule.principals.covers(name));
        Approver::new(own.map(|rule| (rule.objects.clone(), !rule.principals.is_none() && !rule.objects.is_none())), rules.permissive)
    }
}

/// What one subject may do to the objects of one action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Approver {
    /// In order: the first that covers an object decides about it.
    verdicts: Vec<(Names, bool)>,
    otherwise: bool,
}

impl Approver {
    fn new(verdicts: impl IntoIterator<Item = (Names, bool)>, otherwise: bool) -> Self {
        let mut approver = Self { verdicts: Vec::new(), otherwise };
        for (objects, allowed) in verdicts {
            if objects.covers_all() {
                approver.otherwise = allowed;
                break;
            }
            approver.verdicts.push((objects, allowed));
        }
        if approver.verdicts.iter().all(|(_, allowed)| *allowed == approver.otherwise) {
            approver.verdicts.clear();
        }
        approver
    }

    fn nothing() -> Self {
        Self { verdicts: Vec::new(), otherwise: false }
    }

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
