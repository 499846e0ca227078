//! Reads a seccomp profile in the format of Docker and Podman.
//!
//! What is for other machines than this one is left out. The texts of errors reach frameworks.
//!
//! A rule with an empty `arches` list applies to every architecture. A call that the host's
//! libseccomp does not know is skipped later, unless that would allow a denied call.
//!
//! Upstream: `src/linux/seccomp/seccomp_parser.cpp`.

use std::collections::BTreeMap;

use launch::seccomp::Verdict;
use nix::errno::Errno;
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

/// As [`field`], for one that may be missing or null.
fn optional<'a, T>(object: &'a Object, name: &str, of: &str, as_kind: fn(&'a Value) -> Option<T>) -> Result<Option<T>, String> {
    let given = object.get(name).filter(|value| !matches!(value, Value::Null));
    given.map(|_| field(object, name, of, as_kind)).transpose()
}

/// If one of the `omissible` fields is missing, an unknown field may be its misspelling, which would change what is allowed.
fn check_spelling(object: &Object, omissible: &[&str], others: &[&str], of: &str) -> Result<(), String> {
    for name in object.keys().filter(|name| !omissible.iter().chain(others).any(|known| known == name)) {
        if !omissible.iter().all(|name| object.contains_key(*name)) {
            return Err(format!("Unknown '{name}' {of}"));
        }
        tracing::warn!("Seccomp profile: ignoring the unknown {name:?} {of}");
    }
    Ok(())
}

/// Whether a value cannot restrict a rule, whatever its key means.
fn is_empty(value: &Value) -> bool {
    matches!(value, Value::Null) || text(value) == Some("") || array(value).is_some_and(<[Value]>::is_empty) || object(value).is_some_and(Object::is_empty)
}

/// The places of a rule's conditions that cannot be evaluated, such as `includes.arch`.
fn unknown_conditions(rule: &Object) -> Vec<String> {
    let mut unknown = Vec::new();
    for name in ["includes", "excludes"] {
        for (key, value) in rule.get(name).and_then(object).into_iter().flatten() {
            if !["arches", "caps", "minKernel", "comment"].contains(&key.as_str()) && !is_empty(value) {
                unknown.push(format!("{name}.{key}"));
            }
        }
    }
    if rule.get("args").is_some_and(|args| array(args).is_none() && !is_empty(args)) {
        unknown.push("args".to_owned());
    }
    unknown
}

/// Names in `arches` that the schema lacks. The agent runs on none of them.
pub(super) const FOREIGN: [&str; 12] = ["loong64", "loongarch64", "m68k", "mips3l64n32", "mips64le", "mipsle", "parisc", "parisc64", "riscv32", "riscv64", "sh", "sheb"];
/// The kernel's limit for error numbers.
const MAX_ERRNO: u16 = 4095;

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
fn named<T>(value: &str, prefix: &str, kind: &str, find: impl Fn(&str) -> Option<T>) -> Result<T, String> {
    let name = value.strip_prefix(prefix).ok_or_else(|| format!("Unexpected {kind}: '{value}'"))?;
    find(name).ok_or_else(|| format!("Unknown {kind}: '{value}'"))
}

/// The error in the field `name`, where Podman has a name such as `EPERM`, or else in `<name>Ret`.
fn errno(item: &Object, name: &str, of: &str) -> Result<Option<u16>, String> {
    let number = optional(item, &format!("{name}Ret"), of, number)?.map(|number| number.to_string());
    let Some(given) = optional(item, name, of, text)?.filter(|name| !name.is_empty()).or(number.as_deref()) else { return Ok(None) };
    let by_name = || (1..MAX_ERRNO).find(|number| format!("{:?}", Errno::from_raw((*number).into())) == given);
    let found = given.parse().ok().or_else(by_name).filter(|number| *number < MAX_ERRNO);
    found.map(Some).ok_or_else(|| format!("Unknown error number: '{given}'"))
}

fn verdict(action: &str, errno: Option<u16>) -> Result<Verdict, String> {
    named(action, "SCMP_", "syscall action", |name| match name {
        "ACT_KILL_THREAD" => Some(Verdict::KILL_THREAD),
        "ACT_KILL_PROCESS" => Some(Verdict::KILL_PROCESS),
        "ACT_LOG" => Some(Verdict::LOG),
        _ => Verdict::new(Action::from_str_name(name)?, errno),
    })
}

/// `None` for one that the schema lacks.
fn architecture(name: &str) -> Result<Option<Architecture>, String> {
    named(name, "SCMP_", "architecture", |name| name.starts_with("ARCH_").then(|| Architecture::from_str_name(name)))
}

fn architecture_list(item: &Object, name: &str, of: &str) -> Result<Vec<i32>, String> {
    let names = all(optional(item, name, of, array)?.unwrap_or_default(), name, "string", text)?;
    names.into_iter().filter_map(|name| architecture(name).transpose()).map(|one| one.map(i32::from)).collect()
}

/// With all that go with it, if this machine is one of them.
fn architectures(item: &Object) -> Result<Vec<i32>, String> {
    match architecture(field(item, "architecture", OF_ARCHITECTURE, text)?)? {
        Some(main) if is_native(main)? => Ok([architecture_list(item, "subArchitectures", OF_ARCHITECTURE)?, vec![main as i32]].concat()),
        _ => Ok(Vec::new()),
    }
}

fn is_native(architecture: Architecture) -> Result<bool, String> {
    launch::seccomp::is_native(architecture).map_err(|error| error.to_string())
}

/// A rule's `includes` or `excludes`: whether this machine passes each of its tests, and the capabilities, if it has them.
fn condition(rule: &Object, name: &str) -> Result<(Vec<bool>, Option<Filter>), String> {
    let Some(item) = optional(rule, name, OF_CALL, object)? else { return Ok((Vec::new(), None)) };
    let list = |name: &str| match item.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(value) => all(array(value).ok_or("Found JSON value of wrong type")?, name, "string", text).map(Some),
    };
    let arches = list("arches")?.filter(|names| !names.is_empty());
    let mut here = arches.as_ref().map(|_| false);
    for name in arches.into_iter().flatten().filter(|name| !FOREIGN.contains(name)) {
        let known = match name {
            "amd64" => Some(Architecture::ArchX8664),
            "arm64" => Some(Architecture::ArchAarch64),
            other => Architecture::from_str_name(&format!("ARCH_{}", other.to_ascii_uppercase())),
        };
        let known = known.ok_or_else(|| format!("Unknown architecture: '{name}'"))?;
        here = Some(here == Some(true) || is_native(known)?);
    }
    let kernel = optional(item, "minKernel", OF_CALL, text)?.filter(|version| !version.is_empty());
    let kernel = kernel.map(|version| linux::kernel::is_at_least(version).ok_or_else(|| format!("Invalid 'minKernel': '{version}'")));
    let here = here.into_iter().chain(kernel.transpose()?).collect();
    let capability = |name| named(name, "CAP_", "capability", launch::capability::number);
    let capabilities = list("caps")?.map(|names| names.into_iter().map(capability).collect::<Result<_, String>>());
    Ok((here, capabilities.transpose()?.map(|capabilities| Filter { capabilities })))
}

fn argument(item: &Object) -> Result<Arg, String> {
    let index = field(item, "index", OF_ARGUMENT, number)? as u32;
    let value = field(item, "value", OF_ARGUMENT, number)?;
    check_spelling(item, &["valueTwo"], &["index", "value", "op", "comment"], OF_ARGUMENT)?;
    let value_two = optional(item, "valueTwo", OF_ARGUMENT, number)?.unwrap_or(0);
    let op = field(item, "op", OF_ARGUMENT, text)?;
    let op = match op.strip_prefix("SCMP_") {
        Some(name) => Operator::from_str_name(name).ok_or_else(|| format!("Unknown operator: '{op}'"))?,
        None => return Err(format!("Unexpected operation: '{op}'")),
    };
    Ok(Arg { index, op: op as i32, value, value_two })
}

/// The rule and its [refinement](Verdict::refinement); nothing if it is for other machines.
fn rule(item: &Object, default: Verdict) -> Result<Vec<Syscall>, String> {
    check_spelling(item, &["includes", "excludes", "args"], &["name", "names", "action", "errno", "errnoRet", "comment"], OF_CALL)?;
    let (here, includes) = condition(item, "includes")?;
    if here.contains(&false) {
        return Ok(Vec::new());
    }
    let (here, excludes) = condition(item, "excludes")?;
    if here.contains(&true) {
        return Ok(Vec::new());
    }
    let names = match item.get("name").and_then(text) {
        Some(name) if !item.contains_key("names") => vec![name],
        _ => all(field(item, "names", OF_CALL, array)?, "names", "string", text)?,
    };
    if names.is_empty() {
        return Err("Syscall 'names' list is empty".to_owned());
    }
    let verdict = verdict(field(item, "action", "for 'syscalls' item", text)?, errno(item, "errno", OF_CALL)?)?;
    let unknown = unknown_conditions(item);
    if !unknown.is_empty() {
        // Whatever the author meant, the stricter reading allows no more than that.
        let allows_more = !verdict.denies() && default.action() != Action::ActAllow;
        let consequence = if allows_more { "allows nothing" } else { "applies without them" };
        tracing::warn!("Seccomp profile: the rule for {names:?} has the unknown conditions {unknown:?}, so it {consequence}");
        if allows_more {
            return Ok(Vec::new());
        }
    }
    let args = item.get("args").and_then(array).unwrap_or_default();
    let args = all(args, "args", "object", object)?.into_iter().map(argument).collect::<Result<_, _>>()?;
    let rule = Syscall { names: names.into_iter().map(str::to_owned).collect(), action: verdict.action() as i32, args, includes, excludes };
    Ok([rule].into_iter().chain(verdict.refinement()).collect())
}

/// The profile as containers are launched with it.
pub fn parse(json: &[u8]) -> Result<ContainerSeccompProfile, String> {
    let json = stout::flags::json::parse(&stout::text::decode_lossy(json))?;
    let json = object(&json).ok_or("Unexpected JSON type parsed")?;
    let default = verdict(field(json, "defaultAction", OF_ALL, text)?, errno(json, "defaultErrno", OF_ALL)?)?;
    let architectures = match optional(json, "archMap", OF_ALL, array)? {
        Some(map) => all(map, "archMap", "object", object)?.into_iter().map(architectures).collect::<Result<Vec<_>, _>>()?.concat(),
        None => architecture_list(json, "architectures", OF_ALL)?,
    };
    check_spelling(json, &["syscalls"], &["defaultAction", "defaultErrno", "defaultErrnoRet", "archMap", "architectures", "flags"], OF_ALL)?;
    let mut syscalls = Vec::from_iter(default.refinement());
    for item in all(optional(json, "syscalls", OF_ALL, array)?.unwrap_or_default(), "syscalls", "object", object)? {
        syscalls.extend(rule(item, default)?);
    }
    Ok(ContainerSeccompProfile { default_action: default.action() as i32, architectures, syscalls })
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
        assert!(launch::seccomp::validate(&profile).is_ok());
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
            ("includes", "include", "Unknown 'include' field for 'syscalls' item"),
            ("[\"uname\"]", "[]", "Syscall 'names' list is empty"),
            ("SCMP_CMP_NE", "SCMP_NE", "Unknown operator: 'SCMP_NE'"),
        ] {
            assert_eq!(parse(PROFILE.replace(from, to).as_bytes()).unwrap_err(), error);
        }
        let profile = parse(PROFILE.replace("uname", "no_such_call").as_bytes()).unwrap();
        let error = launch::seccomp::validate(&profile).err().map(|error| error.to_string());
        assert_eq!(error.as_deref(), Some("Unrecognized syscall 'no_such_call'"));
    }
}
