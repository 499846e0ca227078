//! Decides from the master's list of frameworks whether a service is new, can be taken over, or is refused.

use std::collections::BTreeSet;

use outcomes::version::LABEL_PREFIX;

use crate::definition::{Definition, values, version};
use crate::group::rules::Hold;
use crate::lists::Framework;
use crate::volume_claims::{Conflict, Move};

/// What a start may do to a service that exists.
#[derive(Clone, Copy, Default)]
pub struct Permissions {
    /// Replace the replicas that have other options.
    pub update: bool,
    /// Take the framework from a scheduler that is still connected.
    pub force: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    #[error("framework {0} has that name, and 'mesos run' did not start it. Choose another --name")]
    Foreign(String),
    #[error("it exists with {0}. Use the same, or choose another --name")]
    OtherOwner(String),
    /// A mistyped role must not start a second copy of a service.
    #[error(
        "it exists with --role '{existing}', and all roles share one set of names. Use that role, \
         or give this service a prefix, as in '{suggestion}'"
    )]
    OtherRole {
        existing: String,
        suggestion: String,
    },
    #[error(
        "it is already running, and its 'mesos run' on {0} is still connected. \
         Stop that process first; the replicas keep running. If its machine is down, add --force"
    )]
    Connected(String),
    #[error(
        "it exists with different task options: {0}. \
         To replace its replicas one at a time, add --update"
    )]
    Changed(String),
    #[error(
        "several frameworks have that name: {0}. End all but one with 'mesos framework teardown ID'"
    )]
    Ambiguous(String),
    #[error(transparent)]
    Volume(#[from] Conflict),
    #[error(transparent)]
    Move(#[from] Move),
    #[error(
        "the master does not list its framework, and this change may leave its data behind. \
         Restore the applied definition, and reload. If its hosts will never return, run \
         'mesos agent gone' for them, tear the service down, and make the change again"
    )]
    UnknownVolumes,
    #[error(
        "another 'mesos run' on {0} is connected. Stop that process first; the replicas keep running"
    )]
    Held(String),
    #[error(
        "a job cannot become a service, nor a service a job, and the master does not list its \
         framework. Use another name"
    )]
    UnlistedOtherKind,
    #[error(
        "its record in ZooKeeper names framework {0}, which has another name. Reload to fix that"
    )]
    WrongRecord(String),
    #[error(
        "a job cannot become a service, nor a service a job. Use another name, \
         or first end it with 'mesos framework teardown {0}'"
    )]
    OtherKind(String),
    /// The group leaves the service alone.
    #[error(transparent)]
    NotPermitted(#[from] Hold),
}

impl Refusal {
    /// Whether the cause may be a process that has just ended, which the master has yet to notice.
    pub fn may_pass(&self) -> bool {
        matches!(
            self,
            Self::Connected(_) | Self::Ambiguous(_) | Self::Volume(_)
        )
    }
}

/// The framework to take over among those with the service's name, if there is one.
pub fn choose<'a>(
    namesakes: Vec<&'a Framework>,
    definition: &Definition,
    principal: &str,
    permissions: Permissions,
) -> Result<Option<&'a Framework>, Refusal> {
    let check_options = |framework: &Framework| match changed_options(framework, definition) {
        changed if changed.is_empty() || permissions.update => Ok(()),
        changed => Err(Refusal::Changed(changed.join(", "))),
    };
    let is_same_service = |framework: &Framework| {
        check_owner(framework, definition, principal).is_ok() && check_options(framework).is_ok()
    };
    let Some(found) = only_one(namesakes, is_same_service)? else {
        return Ok(None);
    };

    check_owner(found, definition, principal)?;
    if definition
        .user
        .as_ref()
        .is_some_and(|user| *user != found.user)
    {
        return Err(Refusal::OtherOwner(format!("--user '{}'", found.user)));
    }
    // The master needs many minutes to notice that a scheduler's machine has lost power.
    if found.connected && !permissions.force {
        return Err(Refusal::Connected(found.hostname.clone()));
    }
    check_options(found)?;
    Ok(Some(found))
}

/// A first SUBSCRIBE whose response was lost leaves an empty framework behind, which does not count.
fn only_one(
    mut namesakes: Vec<&Framework>,
    is_same_service: impl Fn(&Framework) -> bool,
) -> Result<Option<&Framework>, Refusal> {
    let is_in_use = |framework: &&Framework| framework.connected || !framework.is_empty();
    if namesakes.iter().any(is_in_use) {
        namesakes.retain(is_in_use);
    } else if namesakes.iter().all(|framework| is_same_service(framework)) {
        namesakes.sort_by(|left, right| right.id.cmp(&left.id));
        namesakes.truncate(1);
    }

    if namesakes.len() > 1 {
        let ids: Vec<_> = namesakes.iter().map(|one| one.id.as_str()).collect();
        return Err(Refusal::Ambiguous(ids.join(", ")));
    }
    Ok(namesakes.pop())
}

fn check_owner(found: &Framework, definition: &Definition, principal: &str) -> Result<(), Refusal> {
    if found.versions().is_none() {
        return Err(Refusal::Foreign(found.id.clone()));
    }
    // Another team has another principal too, and needs the advice for its role.
    if found.roles != [definition.role.as_str()] {
        let prefixed = format!("{}-{}", definition.role.replace('/', "-"), definition.name);
        return Err(Refusal::OtherRole {
            existing: found.roles.join(","),
            suggestion: values::name(&prefixed).unwrap_or_else(|_| "TEAM-NAME".to_owned()),
        });
    }
    if found.principal != principal {
        return Err(Refusal::OtherOwner(match found.principal.as_str() {
            "" => "no --principal".to_owned(),
            principal => format!("--principal '{principal}'"),
        }));
    }
    if found.label_values(outcomes::job::LABEL).next().is_some() != definition.is_job() {
        return Err(Refusal::OtherKind(found.id.clone()));
    }
    Ok(())
}

fn changed_options(found: &Framework, definition: &Definition) -> Vec<String> {
    let keys = changed_keys(found, definition).into_iter();
    let options = keys.map(|key| match key.as_str() {
        "command" => "the command".to_owned(),
        option => format!("--{option}"),
    });
    options.collect()
}

/// The task options that differ, as a service file spells them.
pub fn changed_keys(found: &Framework, definition: &Definition) -> Vec<String> {
    let before = found.labels.iter();
    let before: BTreeSet<_> = before.map(|one| (&one.key, one.value.as_str())).collect();
    let labels = version::labels(definition);
    let after: BTreeSet<_> = labels.iter().map(|one| (&one.key, one.value())).collect();

    let options = before
        .symmetric_difference(&after)
        .filter_map(|(key, _)| key.strip_prefix(LABEL_PREFIX));
    let mut changed: Vec<_> = options.map(str::to_owned).collect();
    changed.dedup();
    changed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn another_role_is_refused_the_name_and_advised_a_prefix() {
        let labels = json!([{"key": "mesos.run.command"}]);
        let listed = json!({"id": "1", "roles": ["shop"], "principal": "shop", "labels": labels});
        let listed: Framework = serde_json::from_value(listed).unwrap();
        for (role, advice) in [("blog/eu", "'blog-eu-web'"), ("*", "'TEAM-NAME'")] {
            let definition = Definition::of(&format!("--name web --role {role} -- serve"));
            let refusal = choose(vec![&listed], &definition, "blog", Permissions::default());
            let text = refusal.unwrap_err().to_string();
            assert!(text.ends_with(advice), "{text}");
        }
    }

    #[test]
    fn an_empty_leftover_framework_does_not_prevent_a_start() {
        let labels = json!([{"key": "mesos.run.command"}]);
        let permissions = Permissions {
            update: true,
            force: false,
        };
        for (unreachable, expected) in [(json!([]), "2"), (json!([{}]), "1")] {
            let listed = json!([
                {"id": "1", "roles": ["*"], "labels": labels, "unreachable_tasks": unreachable},
                {"id": "2", "roles": ["*"], "labels": labels},
            ]);
            let listed: Vec<Framework> = serde_json::from_value(listed).unwrap();
            let found = choose(
                listed.iter().collect(),
                &Definition::of("-- serve"),
                "",
                permissions,
            );
            assert_eq!(found.unwrap().unwrap().id, expected);
        }
    }
}
