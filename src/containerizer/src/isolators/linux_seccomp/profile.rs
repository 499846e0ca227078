//! Reads a seccomp profile as Docker has them: `defaultAction`, `archMap` and `syscalls` with all their fields.
//!
//! What is for other machines than this one is left out. The texts of errors reach frameworks.
//!
//! Upstream: `src/linux/seccomp/seccomp_parser.cpp`.

use std::collections::BTreeMap;

use proto::json::Value;
use proto::mesos::seccomp::ContainerSeccompProfile;
use proto::mesos::seccomp::container_seccomp_profile::syscall::{Action, Arg, Filter, arg::Operator};
use proto::mesos::seccomp::container_seccomp_profile::{Architecture, Syscall};

type Object = BTreeMap<String, Value>;

/// The field, if it is there and `as_kind` takes it.
fn field<'a, T>(object: &'a Object, name: &str, of: &str, as_kind: fn(&'a Value) -> Option<T>) -> Result<T, String> {
    let why = match object.get(name) {
        Some(value) => match as_kind(value) {
            Some(value) => return Ok(value),
            None => "Found JSON value of wrong type",
        },
        None => "Not found",
    };
    Err(format!("Cannot determine '{name}' {of}: {why}"))
}

const OF_ALL: &str = "for the Seccomp configuration";
const OF_ARCHITECTURE: &str = "field for 'archMap' item";
const OF_CALL: &str = "field for 'syscalls' item";
const OF_ARGUMENT: &str = "field for 'args' item";

fn text(value: &Value) -> Option<&str> {
    if let Value::String(text) = value { Some(text) } else { None }
}

fn array(value: &Value) -> Option<&[Value]> {
    if let Value::Array(values) = value { Some(values) } else { None }
}

fn object(value: &Value) -> Option<&Object> {
    if let Value::Object(fields) = value { Some(fields) } else { None }
}

fn number(value: &Value) -> Option<u64> {
    if let Value::Number(number) = value { Some(number.as_u64()) } else { None }
}

fn all<'a, T>(values: &'a [Value], name: &str, kind: &str, as_kind: fn(&'a Value) -> Option<T>) -> Result<Vec<T>, String> {
    values.iter().map(|value| as_kind(value).ok_or_else(|| format!("'{name}' contains a non-{kind} item"))).collect()
}

/// The value that the schema has under the name without `prefix`.
fn named<T>(value: &str, prefix: &str, kind: &str, find: fn(&str) -> Option<T>) -> Result<T, String> {
    let name = value.strip_prefix(prefix).ok_or_else(|| format!("Unexpected {kind}: '{value}'"))?;
    find(name).ok_or_else(|| format!("Unknown {kind}: '{value}'"))
}

fn action(value: &str) -> Result<i32, String> {
    named(value, "SCMP_", "syscall action", Action::from_str_name).map(|action| action as i32)
}

/// With all that go with it, if this machine is one of them.
fn architectures(item: &Object) -> Result<Vec<i32>, String> {
    let find = |name: &str| named(name, "SCMP_", "architecture", Architecture::from_str_name);
    let main = find(field(item, "architecture", OF_ARCHITECTURE, text)?)?;
    if !is_native(main)? {
        return Ok(Vec::new());
    }
    let others = all(field(item, "subArchitectures", OF_ARCHITECTURE, array)?, "subArchitectures", "string", text)?;
    let all = others.into_iter().map(find).chain([Ok(main)]);
    all.map(|one| one.map(|one| one as i32)).collect()
}

fn is_native(architecture: Architecture) -> Result<bool, String> {
    launch::seccomp::is_native(architecture).map_err(|error| error.to_string())
}

/// A condition: whether it names this machine, if it names any, and the capabilities, if it has them.
fn condition(item: &Object) -> Result<(Option<bool>, Option<Filter>), String> {
    let list = |name: &str| match item.get(name) {
        Some(value) => all(array(value).ok_or("Found JSON value of wrong type")?, name, "string", text).map(Some),
        None => Ok(None),
    };
    let mut here = None;
    for name in list("arches")?.into_iter().flatten() {
        let known = match name {
            "amd64" => Some(Architecture::ArchX8664),
            "arm64" => Some(Architecture::ArchAarch64),
            other => Architecture::from_str_name(&format!("ARCH_{}", other.to_ascii_uppercase())),
        };
        let known = known.ok_or_else(|| format!("Unknown architecture: '{name}'"))?;
        here = Some(here == Some(true) || is_native(known)?);
    }
    let here = here.or_else(|| item.contains_key("arches").then_some(false));
    let capability = |name| named(name, "CAP_", "capability", launch::capability::number);
    let capabilities = list("caps")?.map(|names| names.into_iter().map(capability).collect::<Result<_, String>>());
    Ok((here, capabilities.transpose()?.map(|capabilities| Filter { capabilities })))
}

fn argument(item: &Object) -> Result<Arg, String> {
    let index = field(item, "index", OF_ARGUMENT, number)? as u32;
    let value = field(item, "value", OF_ARGUMENT, number)?;
    let value_two = field(item, "valueTwo", OF_ARGUMENT, number)?;
    let op = field(item, "op", OF_ARGUMENT, text)?;
    let op = match op.strip_prefix("SCMP_") {
        Some(name) => Operator::from_str_name(name).ok_or_else(|| format!("Unknown operator: '{op}'"))?,
        None => return Err(format!("Unexpected operation: '{op}'")),
    };
    Ok(Arg { index, op: op as i32, value, value_two })
}

/// `None` if the rule is for other machines.
fn rule(item: &Object) -> Result<Option<Syscall>, String> {
    let (here, includes) = condition(field(item, "includes", OF_CALL, object)?)?;
    if here == Some(false) {
        return Ok(None);
    }
    let (here, excludes) = condition(field(item, "excludes", OF_CALL, object)?)?;
    if here == Some(true) {
        return Ok(None);
    }
    let names = all(field(item, "names", OF_CALL, array)?, "names", "string", text)?;
    if names.is_empty() {
        return Err("Syscall 'names' list is empty".to_owned());
    }
    let action = action(field(item, "action", "for 'syscalls' item", text)?)?;
    // Docker writes null where there are none.
    let args = array(field(item, "args", OF_CALL, Some)?).unwrap_or_default();
    let args = all(args, "args", "object", object)?.into_iter().map(argument).collect::<Result<_, _>>()?;
    Ok(Some(Syscall { names: names.into_iter().map(str::to_owned).collect(), action, args, includes, excludes }))
}

/// The profile as containers are launched with it.
pub fn parse(json: &[u8]) -> Result<ContainerSeccompProfile, String> {
    let json = stout::flags::json::parse(&stout::text::decode(json))?;
    let json = object(&json).ok_or("Unexpected JSON type parsed")?;
    let default_action = action(field(json, "defaultAction", OF_ALL, text)?)?;
    let map = all(field(json, "archMap", OF_ALL, array)?, "archMap", "object", object)?;
    let architectures = map.into_iter().map(architectures).collect::<Result<Vec<_>, _>>()?.concat();
    let rules = all(field(json, "syscalls", OF_ALL, array)?, "syscalls", "object", object)?;
    let syscalls = rules.into_iter().filter_map(|item| rule(item).transpose()).collect::<Result<_, _>>()?;
    Ok(ContainerSeccompProfile { default_action, architectures, syscalls })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::capability_info::Capability;

    const PROFILE: &str = r#"{"defaultAction": "SCMP_ACT_ALLOW",
        "archMap": [{"architecture": "SCMP_ARCH_X86_64", "subArchitectures": ["SCMP_ARCH_X86"]},
                    {"architecture": "SCMP_ARCH_AARCH64", "subArchitectures": ["SCMP_ARCH_ARM"]}],
        "syscalls": [{"names": ["uname"], "action": "SCMP_ACT_ERRNO", "includes": {}, "excludes": {"caps": ["CAP_KILL"]},
                      "args": [{"index": 0, "value": 1, "valueTwo": 0, "op": "SCMP_CMP_NE"}]},
                     {"names": ["acct"], "action": "SCMP_ACT_KILL", "args": null, "excludes": {},
                      "includes": {"arches": ["s390"]}}]}"#;

    fn has_library() -> bool {
        let found = is_native(Architecture::ArchX86);
        if let Err(error) = &found {
            eprintln!("SKIPPED: {error}");
        }
        found.is_ok()
    }

    // upstream: SeccompParserTest.SECCOMP_ParseSeccompProfile
    #[test]
    fn what_is_for_other_machines_is_left_out() {
        if !has_library() {
            return;
        }
        let profile = parse(PROFILE.as_bytes()).unwrap();
        assert_eq!((profile.default_action(), profile.architectures.len()), (Action::ActAllow, 2));
        let [rule] = &profile.syscalls[..] else { panic!("{profile:?}") };
        assert_eq!((rule.names[0].as_str(), rule.action(), rule.args[0].op()), ("uname", Action::ActErrno, Operator::CmpNe));
        assert_eq!(rule.excludes, Some(Filter { capabilities: vec![Capability::Kill as i32] }));
        assert!(launch::seccomp::Filter::new(&profile, None).is_ok());
    }

    #[test]
    fn a_profile_that_lacks_something_or_has_too_much_is_refused_by_name() {
        if !has_library() {
            return;
        }
        for (from, to, error) in [
            ("defaultAction", "other", "Cannot determine 'defaultAction' for the Seccomp configuration: Not found"),
            ("SCMP_ACT_ALLOW", "ALLOW", "Unexpected syscall action: 'ALLOW'"),
            ("SCMP_ACT_ALLOW", "SCMP_ALLOW", "Unknown syscall action: 'SCMP_ALLOW'"),
            ("CAP_KILL", "CAP_LIVE", "Unknown capability: 'CAP_LIVE'"),
            ("\"includes\": {}, ", "", "Cannot determine 'includes' field for 'syscalls' item: Not found"),
            ("[\"uname\"]", "[]", "Syscall 'names' list is empty"),
            ("SCMP_CMP_NE", "SCMP_NE", "Unknown operator: 'SCMP_NE'"),
        ] {
            assert_eq!(parse(PROFILE.replace(from, to).as_bytes()).unwrap_err(), error);
        }
        let profile = parse(PROFILE.replace("uname", "no_such_call").as_bytes()).unwrap();
        let error = launch::seccomp::Filter::new(&profile, None).err().map(|error| error.to_string());
        assert_eq!(error.as_deref(), Some("Unrecognized syscall 'no_such_call'"));
    }
}
