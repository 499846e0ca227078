//! Whether an agent may keep its id with a changed SlaveInfo.
//!
//! Upstream: src/slave/compatibility.cpp, the SlaveInfo comparison of src/common/type_utils.cpp.

use proto::mesos::{self, Attribute, SlaveInfo, value};
use resources::{Attributes, Ranges, Resource, Resources, Scalar, Value};

use crate::config::ReconfigurationPolicy;

#[cfg(test)]
mod tests;

/// Whether `current` may replace `previous`; the errors are upstream's texts.
pub(crate) fn check(policy: ReconfigurationPolicy, previous: &SlaveInfo, current: &SlaveInfo) -> Result<(), String> {
    match policy {
        ReconfigurationPolicy::Equal => equal(previous, current),
        ReconfigurationPolicy::Additive => additive(previous, current),
        ReconfigurationPolicy::Safe => same_machine("safe", previous, current),
    }
}

/// Whether both say the same.
pub(crate) fn same(left: &SlaveInfo, right: &SlaveInfo) -> bool {
    left.hostname == right.hostname
        && left.port() == right.port()
        && left.id == right.id
        && left.checkpoint.unwrap_or(true) == right.checkpoint.unwrap_or(true)
        && left.domain == right.domain
        && Resources::from_proto(&left.resources) == Resources::from_proto(&right.resources)
        && Attributes::from_proto(&left.attributes) == Attributes::from_proto(&right.attributes)
}

fn equal(previous: &SlaveInfo, current: &SlaveInfo) -> Result<(), String> {
    if same(previous, current) {
        return Ok(());
    }
    let line = "\n------------------------------------------------------------";
    Err([
        "Incompatible agent info detected. ",
        line,
        &format!("Old agent info:\n{}", text(previous)),
        line,
        &format!("New agent info:\n{}", text(current)),
        line,
    ]
    .join("\n"))
}

fn text(info: &SlaveInfo) -> String {
    proto::json::to_string(info)
}

/// Host name and port stay, and so does a domain.
fn same_machine(policy: &str, previous: &SlaveInfo, current: &SlaveInfo) -> Result<(), String> {
    let refused = |why: String| Err(format!("Configuration change not permitted under `{policy}` policy: {why}"));
    if previous.hostname != current.hostname {
        return refused(format!("Hostname changed from {} to {}", previous.hostname, current.hostname));
    }
    if previous.port() != current.port() {
        return refused(format!("Port changed from {} to {}", previous.port(), current.port()));
    }
    if let Some(old) = &previous.domain
        && current.domain.as_ref() != Some(old)
    {
        let domain = |domain: Option<&mesos::DomainInfo>| domain.map(proto::json::to_string).unwrap_or_default();
        return refused(format!(
            "Domain changed from {} to {}",
            domain(Some(old)),
            domain(current.domain.as_ref())
        ));
    }
    Ok(())
}

fn additive(previous: &SlaveInfo, current: &SlaveInfo) -> Result<(), String> {
    same_machine("additive", previous, current)?;
    let current_resources = Resources::from_proto(&current.resources);
    for resource in Resources::from_proto(&previous.resources).iter() {
        keeps_resource(resource, &current_resources)?;
    }
    previous.attributes.iter().try_for_each(|attribute| keeps_attribute(attribute, &current.attributes))
}

const CHANGED: &str = "Configuration change not permitted under 'additive' policy";

fn keeps_resource(resource: &Resource, current: &Resources) -> Result<(), String> {
    let Some(now) = current.iter().find(|other| matches(resource, other)) else {
        return Err(format!("{CHANGED}. Resource not found: {resource}"));
    };
    let name = resource.name();
    let (old, new) = (resource.value(), now.value());
    if new.contains(old) {
        return Ok(());
    }
    Err(match old {
        Value::Scalar(_) => {
            format!("{CHANGED}: Value of scalar resource '{name}' decreased from {old} to {new}")
        }
        Value::Ranges(_) => {
            format!("{CHANGED}: Previous value of range resource '{name}' ({old}) not included in current {new}")
        }
        Value::Set(_) => {
            format!("{CHANGED}: Previous value of set resource '{name}' ({old}) not included in current {new}")
        }
    })
}

/// Whether two resources differ in their value only.
fn matches(left: &Resource, right: &Resource) -> bool {
    let without_value = |resource: &Resource| mesos::Resource {
        scalar: None,
        ranges: None,
        set: None,
        ..resource.to_proto()
    };
    without_value(left) == without_value(right)
}

fn keeps_attribute(attribute: &Attribute, current: &[Attribute]) -> Result<(), String> {
    let name = &attribute.name;
    let Some(now) = current.iter().find(|other| other.name == *name) else {
        return Err(format!("{CHANGED}: Couldn't find attribute {}", proto::json::to_string(attribute)));
    };
    if now.r#type != attribute.r#type {
        let kind = |a: &Attribute| value::Type::try_from(a.r#type).map_or("UNKNOWN", |kind| kind.as_str_name());
        return Err(format!(
            "{CHANGED}: Type of attribute '{name}' changed from {} to {}",
            kind(attribute),
            kind(now)
        ));
    }
    match attribute.r#type() {
        value::Type::Scalar => {
            let amount = |a: &Attribute| Scalar::from_f64(a.scalar.as_ref().map_or(0.0, |s| s.value));
            let (old, new) = (amount(attribute), amount(now));
            if old == new {
                return Ok(());
            }
            Err(format!("{CHANGED}: Value of scalar attribute '{name}' changed from {old} to {new}"))
        }
        value::Type::Ranges => {
            let ranges = |a: &Attribute| Ranges::from_proto(&a.ranges.clone().unwrap_or_default());
            let (old, new) = (ranges(attribute), ranges(now));
            if new.contains(&old) {
                return Ok(());
            }
            Err(format!("Previous value of ranges resource '{name}' ({old}) not included in current {new}"))
        }
        value::Type::Text => {
            let words = |a: &Attribute| a.text.as_ref().map(|t| t.value.clone()).unwrap_or_default();
            let (old, new) = (words(attribute), words(now));
            if old == new {
                return Ok(());
            }
            Err(format!("{CHANGED}: Value of text attribute '{name}' changed from {old} to {new}"))
        }
        value::Type::Set => Err(format!("{CHANGED}: set attributes are not supported")),
    }
}
