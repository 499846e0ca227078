//! Gathers what was found about the volumes of tasks into few lines.
//!
//! Each replica of a service has a volume of its own, and Marathon's IDs are long. Where one cause
//! would fill many lines, a single line therefore counts the tasks of each service.

use std::collections::{BTreeMap, BTreeSet};

use super::Report;
use crate::lasting_volumes::{Launch, Wanted};

/// So many services with one cause still get a line each.
const MAX_SEPARATE_LINES: usize = 2;

/// A task, or an executor whose tasks are unknown.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    framework_id: String,
    name: String,
    service: String,
}

impl Owner {
    pub fn new(framework_id: &str, kind: &str, id: &str) -> Owner {
        Owner {
            framework_id: framework_id.escape_debug().to_string(),
            name: format!("{kind} '{}'", id.escape_debug()),
            service: id.escape_debug().to_string(),
        }
    }

    pub fn of(launch: &Launch<'_>) -> Owner {
        let group = launch.group;
        let Some(task) = launch.task else {
            return Owner::new(group.framework_id, "executor", group.executor_id);
        };
        Owner {
            service: task.service().escape_debug().to_string(),
            ..Owner::new(group.framework_id, "task", &task.id)
        }
    }
}

pub struct Finding {
    owner: Owner,
    /// The one that `text` is about. `None` if the text must stay whole.
    volume: Option<Wanted>,
    text: String,
}

impl Finding {
    pub fn of(launch: &Launch<'_>, volume: Wanted, text: String) -> Finding {
        Finding {
            volume: Some(volume),
            ..Finding::from((Owner::of(launch), text))
        }
    }

    fn cause(&self) -> String {
        let general = self.volume.as_ref().map(|one| one.generalize(&self.text));
        general.unwrap_or_else(|| self.text.clone())
    }

    fn service(&self) -> String {
        let path = self.volume.as_ref().map_or("", |one| &one.path);
        format!("'{}' at '{}'", self.owner.service, path.escape_debug())
    }
}

impl From<(Owner, String)> for Finding {
    fn from((owner, text): (Owner, String)) -> Finding {
        Finding {
            owner,
            volume: None,
            text,
        }
    }
}

/// The names of the findings' owners for each key. A task can be both listed and checkpointed.
fn names_by(findings: &[Finding], key: fn(&Finding) -> String) -> BTreeMap<String, BTreeSet<&str>> {
    let mut names: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for one in findings {
        names.entry(key(one)).or_default().insert(&*one.owner.name);
    }
    names
}

pub fn count_owners(findings: &[Finding]) -> usize {
    BTreeSet::from_iter(findings.iter().map(|one| &one.owner)).len()
}

/// With `-o json`, every task and volume keeps its ID.
pub fn of(findings: Vec<Finding>, report: &Report) -> Vec<String> {
    let mut by_cause: BTreeMap<_, Vec<Finding>> = BTreeMap::new();
    for one in findings {
        let key = (one.owner.framework_id.clone(), one.cause());
        by_cause.entry(key).or_default().push(one);
    }

    let mut lines = Vec::new();
    for ((framework, cause), alike) in by_cause {
        let texts = names_by(&alike, |one| one.text.clone());
        let services = names_by(&alike, Finding::service);

        if report.json.is_some() || texts.len() <= services.len().min(MAX_SEPARATE_LINES) {
            lines.extend(texts.into_iter().map(|(text, names)| {
                let names = Vec::from_iter(names).join(", ");
                format!("{names} of framework {framework}: {text}")
            }));
        } else {
            let counted = services.iter();
            let counted = counted.map(|(service, names)| format!("{service} ({})", names.len()));
            lines.push(format!(
                "{} task(s) of framework {framework}: {cause}. The services are {}",
                count_owners(&alike),
                Vec::from_iter(counted).join(", ")
            ));
        }
    }
    lines
}
