//! Cutting the resources of a task out of an offer.

use crate::mesos::v1::{Resource, value};

/// Mesos counts in thousandths.
fn thousandths(amount: f64) -> f64 {
    (amount * 1000.0).round()
}

fn scalar(thousandths: f64) -> Option<value::Scalar> {
    Some(value::Scalar {
        value: thousandths / 1000.0,
    })
}

/// Takes amounts such as `[("cpus", 0.5), ("mem", 64.0)]` out of an offer's resources: all of them, or nothing.
///
/// What is taken keeps its role and reservations, as the master demands. Volumes, special disks and revocable
/// resources are left alone.
pub fn take_scalars(offered: &mut Vec<Resource>, wanted: &[(&str, f64)]) -> Option<Vec<Resource>> {
    let (mut rest, mut taken) = (offered.clone(), Vec::new());
    for (name, amount) in wanted {
        let mut missing = thousandths(*amount);
        let plain = rest
            .iter_mut()
            .filter(|one| one.disk.is_none() && one.revocable.is_none());
        for resource in plain.filter(|one| one.name == *name) {
            let there = resource
                .scalar
                .map_or(0.0, |there| thousandths(there.value));
            let part = there.min(missing);
            if part > 0.0 {
                taken.push(Resource {
                    scalar: scalar(part),
                    ..resource.clone()
                });
                resource.scalar = scalar(there - part);
                missing -= part;
            }
        }
        if missing != 0.0 {
            return None;
        }
    }
    rest.retain(|resource| resource.scalar != scalar(0.0));
    *offered = rest;
    Some(taken)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cpus(amount: f64, more: &str) -> Resource {
        let text =
            format!(r#"{{"name":"cpus","type":"SCALAR","scalar":{{"value":{amount}}}{more}}}"#);
        crate::json::from_str(text.as_bytes()).unwrap()
    }

    #[test]
    fn three_tenths_fit_into_three_tenths() {
        let mut offered = vec![cpus(0.3, "")];
        let tasks = std::iter::from_fn(|| take_scalars(&mut offered, &[("cpus", 0.1)]));
        assert_eq!((tasks.count(), offered), (3, vec![]));
    }

    #[test]
    fn all_is_taken_with_its_reservations_or_nothing() {
        let (reserved, revocable) = (r#","role":"web""#, r#","revocable":{}"#);
        let mut offered = vec![cpus(9.0, revocable), cpus(1.0, reserved), cpus(1.0, "")];
        for more in [
            ("mem", 1.0),
            ("cpus", 1.001),
            ("cpus", -1.0),
            ("cpus", f64::NAN),
        ] {
            assert_eq!(take_scalars(&mut offered, &[("cpus", 1.0), more]), None);
        }
        assert_eq!(
            take_scalars(&mut offered, &[("cpus", 1.5)]),
            Some(vec![cpus(1.0, reserved), cpus(0.5, "")])
        );
        assert_eq!(offered, [cpus(9.0, revocable), cpus(0.5, "")]);
    }
}
