//! What an authorizer plug-in has granted to one subject, in a form that can be evaluated without asking it again.

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::mesos::acl::{Entity, entity};

use crate::action::{self, LISTS};
use crate::{AclError, Action, Approver};

/// In [`PermissionRule::actions`], stands for every action.
const ALL_ACTIONS: &str = "*";

const MAX_RULES: usize = 1000;

/// Of actions times objects, over all rules.
const MAX_OBJECTS: usize = 100_000;

/// One rule as a plug-in states it.
#[derive(Debug, Clone)]
pub struct PermissionRule {
    /// False: the rule denies.
    pub allow: bool,
    /// Names of lists in `--acls`, such as `run_tasks`, or `*`.
    pub actions: Vec<String>,
    /// `None` matches every object.
    pub objects: Option<Vec<String>>,
}

/// Why rules were rejected. A rule that was ignored instead could allow what it was meant to deny.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PermissionsError {
    /// The name is not that of a list in `--acls`.
    #[error("there is no action '{0}'")]
    UnknownAction(String),
    /// Objects were named for an action that has none.
    #[error("the action '{0}' requires any_object")]
    ObjectsNotAllowed(String),
    /// `get_endpoints` does not cover this path.
    #[error("'{0}' is not a path of get_endpoints")]
    UnknownPath(String),
    /// A limit was exceeded.
    #[error("there are more than {MAX_RULES} rules or {MAX_OBJECTS} objects")]
    TooLarge,
}

/// The first rule that matches action and object decides. If none matches, the action is denied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permissions(Arc<BTreeMap<Action, Approver>>);

impl Permissions {
    /// Validates the rules and sorts them by action.
    pub fn new(rules: &[PermissionRule]) -> Result<Self, PermissionsError> {
        let size = |rule: &PermissionRule| {
            rule.actions.len()
                * rule
                    .objects
                    .as_ref()
                    .map_or(1, |objects| objects.len().max(1))
        };
        if rules.len() > MAX_RULES || rules.iter().map(size).sum::<usize>() > MAX_OBJECTS {
            return Err(PermissionsError::TooLarge);
        }
        let mut by_action: BTreeMap<Action, Vec<_>> = BTreeMap::new();
        for rule in rules {
            let kind = if rule.objects.is_some() {
                entity::Type::Some
            } else {
                entity::Type::Any
            };
            let objects = Entity {
                r#type: Some(kind as i32),
                values: rule.objects.clone().unwrap_or_default(),
            };
            for name in &rule.actions {
                for (action, kind) in actions(name)? {
                    let names = kind.parse(&objects).map_err(|error| match error {
                        AclError::Named(_) => PermissionsError::ObjectsNotAllowed(name.clone()),
                        AclError::Path(path) => PermissionsError::UnknownPath(path),
                    })?;
                    by_action
                        .entry(*action)
                        .or_default()
                        .push((names, rule.allow));
                }
            }
        }
        let approvers = by_action
            .into_iter()
            .map(|(action, verdicts)| (action, Approver::new(verdicts, false)));
        Ok(Self(Arc::new(approvers.collect())))
    }

    /// The decisions for one action.
    pub fn approver(&self, action: Action) -> Approver {
        self.0
            .get(&action)
            .cloned()
            .unwrap_or_else(Approver::nothing)
    }
}

fn actions(
    name: &str,
) -> Result<Vec<(&'static Action, &'static action::Objects)>, PermissionsError> {
    let lists = LISTS
        .iter()
        .filter(|(list, ..)| name == ALL_ACTIONS || name == *list);
    let found: Vec<_> = lists
        .map(|(_, action, objects)| (action, objects))
        .collect();
    if found.is_empty() {
        return Err(PermissionsError::UnknownAction(
            name.chars().take(100).collect(),
        ));
    }
    Ok(found)
}

/// The permissions of subjects that are identified by name alone, or not at all.
#[derive(Debug, Clone, Default)]
pub(crate) struct KnownPermissions {
    anonymous: Option<Permissions>,
    named: BTreeMap<String, Permissions>,
}

impl KnownPermissions {
    pub(crate) fn get(&self, name: Option<&str>) -> Option<&Permissions> {
        name.map_or(self.anonymous.as_ref(), |name| self.named.get(name))
    }

    pub(crate) fn set(&mut self, name: Option<&str>, permissions: Option<Permissions>) {
        match (name, permissions) {
            (None, permissions) => self.anonymous = permissions,
            (Some(name), Some(permissions)) => {
                drop(self.named.insert(name.to_owned(), permissions))
            }
            (Some(name), None) => drop(self.named.remove(name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Authorizer, Subject};

    fn rule(allow: bool, action: &str, objects: Option<&[&str]>) -> PermissionRule {
        let objects = objects.map(|names| names.iter().map(|name| (*name).to_owned()).collect());
        PermissionRule {
            allow,
            actions: vec![action.to_owned()],
            objects,
        }
    }

    #[test]
    fn the_first_matching_rule_decides() {
        let permissions = Permissions::new(&[
            rule(false, "run_tasks", Some(&["root"])),
            rule(true, "*", None),
        ])
        .unwrap();
        assert!(!permissions.approver(Action::RunTask).approves(Some("root")));
        assert!(permissions.approver(Action::RunTask).approves(Some("www")));
        assert!(permissions.approver(Action::ViewTask).approves_everything());
    }

    #[test]
    fn what_no_rule_matches_is_denied() {
        let permissions = Permissions::new(&[
            rule(true, "view_roles", Some(&["eng/%"])),
            rule(true, "run_tasks", Some(&[])),
        ])
        .unwrap();
        assert!(
            permissions
                .approver(Action::ViewRole)
                .approves(Some("eng/web"))
        );
        assert!(!permissions.approver(Action::ViewRole).approves(Some("eng")));
        assert!(!permissions.approver(Action::ViewRole).approves(None));
        assert!(!permissions.approver(Action::RunTask).approves(Some("www")));
        assert!(!permissions.approver(Action::ViewFlags).approves(None));
    }

    #[test]
    fn rules_that_could_never_match_are_rejected() {
        let error =
            |action, objects| Permissions::new(&[rule(false, action, objects)]).unwrap_err();
        assert_eq!(
            error("run_task", None),
            PermissionsError::UnknownAction("run_task".to_owned())
        );
        assert_eq!(
            error("view_flags", Some(&["a"])),
            PermissionsError::ObjectsNotAllowed("view_flags".to_owned())
        );
        assert_eq!(
            error("*", Some(&["a"])),
            PermissionsError::ObjectsNotAllowed("*".to_owned())
        );
        assert_eq!(
            error("get_endpoints", Some(&["/a"])),
            PermissionsError::UnknownPath("/a".to_owned())
        );
        assert_eq!(
            Permissions::new(&vec![rule(true, "*", None); MAX_RULES + 1]),
            Err(PermissionsError::TooLarge)
        );
    }

    #[test]
    fn a_delegated_authorizer_denies_every_action_to_a_subject_without_permissions() {
        let mut authorizer = Authorizer::delegated();
        authorizer.set_permissions(
            Some("a"),
            Some(Permissions::new(&[rule(true, "*", None)]).unwrap()),
        );
        for (_, action, _) in LISTS {
            assert!(authorizer.approves(Subject::Named("a"), *action, None));
            for subject in [Subject::Named("b"), Subject::Anyone, Subject::Unnamed] {
                assert!(!authorizer.approves(subject, *action, Some("a")));
            }
        }
    }
}
