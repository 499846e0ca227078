//! What a `Resource` message must be like; the errors are the texts that upstream's clients see
//! (upstream: `Resources::validate` in src/common/resources.cpp).

#![allow(deprecated)] // `Resource.role` is the pre-reservation-refinement form.

use proto::json;
use proto::mesos::resource::disk_info::source;
use proto::mesos::resource::{ReservationInfo, reservation_info};
use proto::mesos::{Resource, value};

use crate::display::{labels_text, source_text};
use crate::resource::labels_eq;
use crate::roles::{self, is_strict_subrole_of};
use crate::{Resources, Scalar};

/// Validates every resource. The error names the first that is not valid.
pub fn validate(resources: &[Resource]) -> Result<(), String> {
    resources.iter().try_for_each(|resource| {
        validate_resource(resource)
            .map_err(|error| format!("Resource '{}' is invalid: {error}", described(resource)))
    })
}

/// As upstream prints it: `role` does not show, the value as it came.
fn described(resource: &Resource) -> String {
    let mut head = Resource { role: None, reservation: None, scalar: Some(value::Scalar { value: 0.0 }), ..resource.clone() };
    head.set_type(value::Type::Scalar);
    let head = crate::Resource::from_proto(&head).map(|head| head.to_string()).unwrap_or_default();
    let value = match value::Type::try_from(resource.r#type) {
        Ok(value::Type::Scalar) => Scalar::from_f64(resource.scalar.map_or(0.0, |scalar| scalar.value)).to_string(),
        Ok(value::Type::Ranges) => {
            let ranges = resource.ranges.iter().flat_map(|ranges| &ranges.range);
            let ranges: Vec<String> = ranges.map(|range| format!("{}-{}", range.begin, range.end)).collect();
            format!("[{}]", ranges.join(", "))
        }
        Ok(value::Type::Set) => format!("{{{}}}", resource.set.clone().unwrap_or_default().item.join(", ")),
        Ok(value::Type::Text) | Err(_) => return json::to_string(resource),
    };
    format!("{}{value}", head.trim_end_matches('0'))
}

/// Whether the GPUs are whole ones.
pub fn validate_gpus(resources: &Resources) -> Result<(), String> {
    let fraction = resources.gpus().map_or(0.0, |gpus| gpus.value().fract());
    if fraction != 0.0 {
        return Err("The 'gpus' resource must be an unsigned integer".into());
    }
    Ok(())
}

/// Validates one resource in any of the wire formats.
pub fn validate_resource(resource: &Resource) -> Result<(), String> {
    if resource.name.is_empty() {
        return Err("Empty resource name".to_owned());
    }
    match value::Type::try_from(resource.r#type) {
        Err(_) => return Err("Invalid resource type".to_owned()),
        Ok(value::Type::Scalar) => validate_scalar(resource)?,
        Ok(value::Type::Ranges) => validate_ranges(resource)?,
        Ok(value::Type::Set) => validate_set(resource)?,
        Ok(value::Type::Text) => return Err("Unsupported resource type".to_owned()),
    }
    validate_disk(resource)?;
    if resource.reservations.is_empty() {
        validate_role(resource)?;
    } else {
        validate_reservations(&resource.reservations)?;
        match resource.reservations.as_slice() {
            [reservation] => validate_single_reservation(resource, reservation)?,
            _ => validate_refined_reservations(resource)?,
        }
    }
    validate_shared(resource)
}

fn validate_scalar(resource: &Resource) -> Result<(), String> {
    match &resource.scalar {
        Some(scalar) if resource.ranges.is_none() && resource.set.is_none() => {
            if scalar.value != 0.0 && Scalar::from_f64(scalar.value) <= Scalar::ZERO {
                return Err("Invalid scalar resource: value <= 0".to_owned());
            }
            Ok(())
        }
        _ => Err("Invalid scalar resource".to_owned()),
    }
}

fn validate_ranges(resource: &Resource) -> Result<(), String> {
    match &resource.ranges {
        Some(ranges) if resource.scalar.is_none() && resource.set.is_none() => {
            if ranges.range.iter().any(|range| range.begin > range.end) {
                return Err("Invalid ranges resource: begin > end".to_owned());
            }
            if ranges.range.is_sorted_by(|left, right| left.end < right.begin) {
                return Ok(());
            }
            let mut sorted: Vec<_> = ranges.range.iter().map(|range| (range.begin, range.end)).collect();
            sorted.sort_unstable();
            if sorted.windows(2).any(|pair| matches!(pair, [left, right] if right.0 <= left.1)) {
                return Err("Invalid ranges resource: overlapping ranges".to_owned());
            }
            Ok(())
        }
        _ => Err("Invalid ranges resource".to_owned()),
    }
}

fn validate_set(resource: &Resource) -> Result<(), String> {
    match &resource.set {
        Some(set) if resource.scalar.is_none() && resource.ranges.is_none() => {
            let mut items: Vec<&String> = set.item.iter().collect();
            items.sort_unstable();
            if items.windows(2).any(|pair| matches!(pair, [left, right] if left == right)) {
                return Err("Invalid set resource: duplicated elements".to_owned());
            }
            Ok(())
        }
        _ => Err("Invalid set resource".to_owned()),
    }
}

fn validate_disk(resource: &Resource) -> Result<(), String> {
    let Some(disk) = &resource.disk else { return Ok(()) };
    if resource.name != "disk" {
        return Err(format!("DiskInfo should not be set for {} resource", resource.name));
    }
    let Some(source) = &disk.source else { return Ok(()) };
    match source.r#type() {
        source::Type::Path | source::Type::Mount => Ok(()),
        kind @ (source::Type::Block | source::Type::Raw) => {
            let kind = kind.as_str_name();
            if source.mount.is_some() {
                return Err(format!("Mount should not be set for {kind} disk source"));
            }
            if source.path.is_some() {
                return Err(format!("Path should not be set for {kind} disk source"));
            }
            Ok(())
        }
        source::Type::Unknown => Err(format!("Unsupported 'DiskInfo.Source.Type' in '{}'", source_text(source))),
    }
}

/// The pre-reservation-refinement form.
fn validate_role(resource: &Resource) -> Result<(), String> {
    roles::validate(resource.role())?;
    let Some(reservation) = &resource.reservation else { return Ok(()) };
    for (is_set, field) in [(reservation.r#type.is_some(), "type"), (reservation.role.is_some(), "role")] {
        if is_set {
            return Err(format!(
                "'Resource.ReservationInfo.{field}' must not be set for the 'Resource.reservation' field"
            ));
        }
    }
    if resource.role() == "*" {
        return Err("Invalid reservation: role \"*\" cannot be dynamically reserved".to_owned());
    }
    Ok(())
}

/// The post-reservation-refinement form: every entry alone, then that each refines the one before.
fn validate_reservations(reservations: &[ReservationInfo]) -> Result<(), String> {
    for reservation in reservations {
        for (is_set, field) in [(reservation.r#type.is_some(), "type"), (reservation.role.is_some(), "role")] {
            if !is_set {
                return Err(format!("Invalid reservation: 'Resource.ReservationInfo.{field}' field must be set."));
            }
        }
        roles::validate(reservation.role())?;
        if reservation.role() == "*" {
            return Err("Invalid reservation: role \"*\" cannot be reserved".to_owned());
        }
    }
    for pair in reservations.windows(2) {
        let [ancestor, descendant] = pair else { continue };
        if descendant.r#type() == reservation_info::Type::Static {
            return Err("Invalid refined reservation: A refined reservation cannot be STATIC".to_owned());
        }
        let (ancestor, descendant) = (ancestor.role(), descendant.role());
        if !is_strict_subrole_of(descendant, ancestor) {
            return Err(format!(
                "Invalid refined reservation: role '{descendant}' is not a refinement of '{ancestor}'"
            ));
        }
    }
    Ok(())
}

/// The pre-refinement fields may stand beside one reservation if they say the same.
fn validate_single_reservation(resource: &Resource, reservation: &ReservationInfo) -> Result<(), String> {
    if resource.role.is_some() && resource.role() != reservation.role() {
        return Err(format!(
            "Invalid resource format: 'Resource.role' field with '{}' does not match the role '{}' in \
             'Resource.reservations'",
            resource.role(),
            reservation.role()
        ));
    }
    match reservation.r#type() {
        reservation_info::Type::Static if resource.reservation.is_some() => {
            Err("Invalid resource format: 'Resource.reservation' must not be set if the single reservation in \
                 'Resource.reservations' is STATIC"
                .to_owned())
        }
        reservation_info::Type::Static => Ok(()),
        reservation_info::Type::Dynamic => validate_single_dynamic_reservation(resource, reservation),
        reservation_info::Type::Unknown => Err("Unsupported 'Resource.ReservationInfo.Type'".to_owned()),
    }
}

fn validate_single_dynamic_reservation(resource: &Resource, reservation: &ReservationInfo) -> Result<(), String> {
    if resource.role.is_some() != resource.reservation.is_some() {
        return Err("Invalid resource format: 'Resource.role' and 'Resource.reservation' must either be both set or \
                    both not set if the single reservation in 'Resource.reservations' is DYNAMIC"
            .to_owned());
    }
    let Some(old) = &resource.reservation else { return Ok(()) };
    if old.principal() != reservation.principal() {
        return Err(format!(
            "Invalid resource format: 'Resource.reservation.principal' field with '{}' does not match the principal \
             '{}' in 'Resource.reservations'",
            old.principal(),
            reservation.principal()
        ));
    }
    let (old, new) = (old.labels.clone().unwrap_or_default(), reservation.labels.clone().unwrap_or_default());
    if !labels_eq(Some(&old), Some(&new)) {
        return Err(format!(
            "Invalid resource format: 'Resource.reservation.labels' field with '{}' does not match the labels '{}' in \
             'Resource.reservations'",
            labels_text(&old),
            labels_text(&new)
        ));
    }
    Ok(())
}

fn validate_refined_reservations(resource: &Resource) -> Result<(), String> {
    for (is_set, field) in [(resource.role.is_some(), "role"), (resource.reservation.is_some(), "reservation")] {
        if is_set {
            return Err(format!(
                "Invalid resource format: 'Resource.{field}' must not be set if there is more than one reservation in \
                 'Resource.reservations'"
            ));
        }
    }
    Ok(())
}

fn validate_shared(resource: &Resource) -> Result<(), String> {
    if resource.shared.is_none() {
        return Ok(());
    }
    if resource.name != "disk" {
        return Err(format!("Resource {} cannot be shared", resource.name));
    }
    if resource.disk.as_ref().is_none_or(|disk| disk.persistence.is_none()) {
        return Err("Only persistent volumes can be shared".to_owned());
    }
    Ok(())
}

/// What a command line may not say although a message may.
pub(crate) fn validate_command_line(resources: &Resources) -> Result<(), String> {
    let mut kinds = std::collections::BTreeMap::new();
    for resource in resources.iter() {
        if resource.is_persistent_volume() {
            return Err("Persistent volumes cannot be specified at the command line".to_owned());
        }
        if resource.is_revocable() {
            return Err("Revocable resources cannot be specified at the command line; do not include a 'revocable' \
                        key in the resources JSON"
                .to_owned());
        }
        if resource.is_dynamically_reserved() {
            return Err("Dynamic reservations cannot be specified at the command line; do not include a reservation \
                        with DYNAMIC type in the resources JSON"
                .to_owned());
        }
        let kind = resource.value().kind();
        if *kinds.entry(resource.name()).or_insert(kind) != kind {
            return Err(format!(
                "Resources with the same name ('{}') but different types are not allowed",
                resource.name()
            ));
        }
    }
    Ok(())
}
