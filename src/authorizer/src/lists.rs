//! Lists in `--acls` that do not exist. Upstream ignores them without a word, and what they were to forbid is allowed.

use proto::descriptor::MessageDescriptor;
use proto::json::Value;
use proto::mesos::AcLs;

/// Lists that earlier releases had, and what they are called now.
const RENAMED: [(&str, &str); 3] = [
    ("shutdown_frameworks", "teardown_frameworks"),
    ("set_quotas", "update_quotas"),
    ("remove_quotas", "update_quotas"),
];

/// A name that means nothing in access control lists.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("there is no '{name}' in access control lists; did you mean '{nearest}'?")]
pub struct UnknownName {
    /// As it was written.
    pub name: String,
    /// The one that is most like it.
    pub nearest: String,
}

/// Whether each name in these lists means something.
pub fn check_names(acls: &Value) -> Result<(), UnknownName> {
    MessageDescriptor::of::<AcLs>().map_or(Ok(()), |descriptor| check(acls, descriptor))
}

fn check(value: &Value, descriptor: MessageDescriptor) -> Result<(), UnknownName> {
    match value {
        Value::Array(values) => values.iter().try_for_each(|value| check(value, descriptor)),
        Value::Object(fields) => fields.iter().try_for_each(|(name, value)| {
            let field = descriptor.fields().find(|field| field.name() == name);
            let field = field.ok_or_else(|| UnknownName {
                name: name.clone(),
                nearest: nearest(name, descriptor),
            })?;
            // It would count as SOME, of nobody.
            if let (Some(types), Value::String(name)) = (field.enumeration(), value)
                && types.number_of(name).is_none()
            {
                let nearest = stout::names::nearest(name, types.values().map(|(name, _)| name));
                return Err(UnknownName {
                    name: name.clone(),
                    nearest: nearest.unwrap_or_default().to_owned(),
                });
            }
            field.message().map_or(Ok(()), |inner| check(value, inner))
        }),
        Value::Null | Value::Boolean(_) | Value::Number(_) | Value::String(_) => Ok(()),
    }
}

fn nearest(name: &str, descriptor: MessageDescriptor) -> String {
    let renamed = RENAMED
        .iter()
        .find(|(old, _)| *old == name)
        .map(|(_, new)| (*new).to_owned());
    let alike = || stout::names::nearest(name, descriptor.fields().map(|field| field.name()));
    renamed
        .or_else(|| alike().map(str::to_owned))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meant(acls: &str) -> Option<String> {
        check_names(&proto::json::parse_value(acls.as_bytes()).unwrap())
            .err()
            .map(|unknown| unknown.nearest)
    }

    #[test]
    fn a_mistyped_name_is_told_with_the_nearest_one() {
        let rule = r#"{"principals": {"type": "ANY"}, "roles": {"type": "NONE"}}"#;
        assert_eq!(
            meant(&format!(
                r#"{{"permissive": false, "register_frameworks": [{rule}]}}"#
            )),
            None
        );
        for (name, nearest) in [
            ("register_framewroks", "register_frameworks"),
            ("register_framework", "register_frameworks"),
            ("Permissive", "permissive"),
            ("shutdown_frameworks", "teardown_frameworks"),
            ("set_quotas", "update_quotas"),
        ] {
            assert_eq!(
                meant(&format!(r#"{{"{name}": [{rule}]}}"#)).as_deref(),
                Some(nearest)
            );
        }
        assert_eq!(
            meant(r#"{"run_tasks": [{"principals": {"vaules": ["a"]}}]}"#).as_deref(),
            Some("values")
        );
        assert_eq!(
            meant(r#"{"run_tasks": [{"users": {"type": "none"}}]}"#).as_deref(),
            Some("NONE")
        );
    }
}
