//! Notes on wanted resources that no agent has in that form: typing mistakes, and numbers that count ranges or sets.

use master_core::{Resources, State};
use proto::mesos::value::Type;
use resources::Resource;

use super::Rights;

pub(super) fn notes(state: &State, wanted: &Resources, rights: &Rights) -> Vec<String> {
    let notes = wanted.iter().filter_map(|one| note(state, one, rights));
    notes.collect()
}

fn note(state: &State, wanted: &Resource, rights: &Rights) -> Option<String> {
    let (name, kind) = (wanted.name(), wanted.value().kind());
    let agents = state.agents.values();
    let mut kinds = agents
        .flat_map(|agent| agent.total_resources.iter())
        .filter(|resource| resource.name() == name && rights.viewer.sees_resource(resource))
        .map(|resource| resource.value().kind());
    let Some(actual) = kinds.next() else {
        let scope = if rights.viewer.sees_all_roles() {
            ""
        } else {
            " that you may view"
        };
        return Some(format!("No agent has a resource named '{name}'{scope}."));
    };
    if actual == kind || kinds.any(|other| other == kind) {
        return None;
    }
    let (what, form) = match actual {
        Type::Ranges => ("ranges", "[FIRST-LAST]"),
        Type::Set => ("a set", "{ITEM,ITEM}"),
        Type::Scalar | Type::Text => ("a number", "AMOUNT"),
    };
    Some(match wanted.as_scalar() {
        Some(_) => format!(
            "{name}:{count} means any {count} of them. A task must name the ones it uses: {name}:{form}.",
            count = wanted.value()
        ),
        None => format!("Agents have '{name}' as {what}. Write {name}:{form}."),
    })
}
