//! Reads the checkpoint in which Mesos 1.12 and clusterd record the devices of each v2 cgroup. This build never writes it.
//!
//! Upstream (1.12): `src/slave/containerizer/device_manager/state.proto`.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use linux::cgroups::Rule;
use prost::Message;

use crate::files::checkpoint;

/// Relative to the work directory.
pub const FILE: &str = "meta/device_manager/device.state";

#[derive(Clone, PartialEq, Message)]
struct Lists {
    #[prost(string, repeated, tag = "1")]
    allowed: Vec<String>,
    #[prost(string, repeated, tag = "2")]
    denied: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
struct State {
    #[prost(btree_map = "string, message", tag = "1")]
    cgroups: BTreeMap<String, Lists>,
}

fn parse(content: &[u8], cgroup: &Path) -> Option<Vec<Rule>> {
    if content.is_empty() {
        return Some(Vec::new());
    }
    let state = State::decode(checkpoint::split_record(content)?.0).ok()?;
    let absolute = |path: &Path| Path::new("/").join(path);
    let mut entries = state.cgroups.iter();
    let found = entries.find(|(name, _)| absolute(Path::new(name)) == absolute(cgroup));
    let Some((_, lists)) = found else {
        return Some(Vec::new());
    };
    // Entries with wildcards, such as `a`, name no GPU.
    let rules = |list: &[String]| -> Vec<Rule> {
        list.iter().filter_map(|text| text.parse().ok()).collect()
    };
    let device = |rule: &Rule| (rule.kind, rule.major, rule.minor);
    let (mut allowed, denied) = (rules(&lists.allowed), rules(&lists.denied));
    allowed.retain(|rule| denied.iter().all(|other| device(other) != device(rule)));
    Some(allowed)
}

/// The devices that `file` allows `cgroup`, such as `mesos/ID`. Empty if the file is missing or lacks that cgroup.
pub fn allowed(file: &Path, cgroup: &Path) -> io::Result<Vec<Rule>> {
    match std::fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => parse(&read?, cgroup).ok_or_else(|| io::ErrorKind::InvalidData.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content() -> Vec<u8> {
        let texts = |list: &[&str]| list.iter().map(|text| (*text).to_owned()).collect();
        let lists = Lists {
            allowed: texts(&["a", "c 195:1 rw", "c 195:4 rw"]),
            denied: texts(&["c 195:1 rw"]),
        };
        let cgroups = [("mesos/a".to_owned(), lists)].into();
        checkpoint::record(&State { cgroups })
    }

    #[test]
    fn a_cgroup_has_what_is_allowed_and_not_denied() {
        let of = |cgroup| parse(&content(), Path::new(cgroup)).unwrap();
        assert_eq!(of("mesos/a"), ["c 195:4 rw".parse().unwrap()]);
        assert_eq!(of("/mesos/a"), of("mesos/a"));
        assert_eq!(of("mesos/b"), []);
    }

    #[test]
    fn a_truncated_file_is_not_read_as_an_empty_one() {
        let content = content();
        for length in 1..content.len() {
            assert_eq!(parse(&content[..length], Path::new("mesos/a")), None);
        }
    }
}
