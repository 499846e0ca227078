//! What is mounted in a container: as its options ask for it, or as `docker inspect` shows it.

use std::path::{Component, Path, PathBuf};

use proto::json::{self, Value};
use proto::mesos::volume::{Mode, source};
use proto::mesos::{ContainerInfo, Parameter, Volume};

use crate::container::{member, text};

/// Where the files of a mount are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// At this absolute path of the daemon's host.
    Host(PathBuf),
    /// In a volume with a name, which outlives the container.
    Named,
    /// In a volume that is removed with the container.
    Anonymous,
    /// In a tmpfs.
    Memory,
}

/// One mount of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    /// The absolute path in the container.
    pub at: PathBuf,
    /// What the container sees there.
    pub origin: Origin,
    /// False for the mode `ro`.
    pub is_writable: bool,
}

/// The absolute path that Docker makes of `path`. It removes `..` without looking at links.
pub fn clean_path(path: impl AsRef<Path>) -> PathBuf {
    let mut clean = PathBuf::from("/");
    for part in path.as_ref().components() {
        match part {
            Component::Normal(name) => clean.push(name),
            Component::ParentDir => drop(clean.pop()),
            Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
        }
    }
    clean
}

impl Origin {
    fn of(source: &str) -> Origin {
        match source {
            "" => Origin::Anonymous,
            path if path.starts_with('/') => Origin::Host(clean_path(path)),
            _ => Origin::Named,
        }
    }
}

impl Mount {
    fn new(at: impl AsRef<Path>, origin: Origin, is_writable: bool) -> Mount {
        Mount {
            at: clean_path(at),
            origin,
            is_writable,
        }
    }

    /// `None` unless that option of `docker run` mounts something at one path.
    pub fn of_parameter(parameter: &Parameter) -> Option<Mount> {
        let value = parameter.value.as_str();
        match parameter.key.as_str() {
            "volume" => Some(Mount::of_volume_option(value)),
            "tmpfs" => Some(Mount::new(value.split(':').next()?, Origin::Memory, true)),
            "mount" => Mount::of_mount_option(value),
            _ => None,
        }
    }

    /// `[SOURCE:]PATH[:OPTIONS]`
    fn of_volume_option(value: &str) -> Mount {
        let mut fields = value.split(':');
        let source = fields.next().unwrap_or_default();
        let Some(at) = fields.next() else {
            return Mount::new(source, Origin::Anonymous, true);
        };

        let mut options = fields.flat_map(|options| options.split(','));
        Mount::new(at, Origin::of(source), !options.any(|one| one == "ro"))
    }

    /// `KEY[=VALUE],...`
    fn of_mount_option(value: &str) -> Option<Mount> {
        let field = |names: &[&str]| {
            let fields = value.rsplit(',');
            let mut fields = fields.map(|one| one.split_once('=').unwrap_or((one, "true")));
            let (_, value) = fields.find(|(key, _)| names.contains(&&*key.to_lowercase()))?;
            Some(value)
        };

        let origin = match field(&["type"]) {
            Some("tmpfs") => Origin::Memory,
            _ => Origin::of(field(&["source", "src"]).unwrap_or_default()),
        };
        let read_only = field(&["readonly", "ro"]).unwrap_or("false");
        let is_writable = read_only.starts_with(['0', 'f', 'F']);
        let at = field(&["target", "dst", "destination"])?;
        Some(Mount::new(at, origin, is_writable))
    }

    /// The sandbox, and what the framework has asked for. `mapped` is the sandbox's path inside.
    pub fn all_of(container: &ContainerInfo, sandbox: &Path, mapped: &Path) -> Vec<Mount> {
        let docker = container.docker.as_ref();
        #[allow(deprecated)]
        let has_driver = docker.is_some_and(|info| info.volume_driver.is_some());

        let of_volume = |volume: &Volume| {
            let origin = match &volume.host_path {
                Some(name) if has_driver => Origin::of(name),
                Some(path) => Origin::Host(clean_path(sandbox.join(path))),
                None => {
                    let source = volume.source.as_ref();
                    let source = source.filter(|one| one.r#type() == source::Type::DockerVolume)?;
                    Origin::of(&source.docker_volume.as_ref()?.name)
                }
            };
            let at = mapped.join(&volume.container_path);
            Some(Mount::new(at, origin, volume.mode() != Mode::Ro))
        };

        let mut mounts = vec![Mount::new(mapped, Origin::Host(clean_path(sandbox)), true)];
        mounts.extend(container.volumes.iter().filter_map(of_volume));
        let parameters = docker.into_iter().flat_map(|info| &info.parameters);
        mounts.extend(parameters.filter_map(Mount::of_parameter));
        mounts
    }

    fn of_inspected(mount: &Value) -> Option<Mount> {
        // Docker and Podman name an anonymous volume with 64 hexadecimal digits.
        let name = text(mount, &["Name"]).unwrap_or_default();
        let is_anonymous = name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit());

        let origin = match text(mount, &["Source"]) {
            _ if is_anonymous => Origin::Anonymous,
            _ if !name.is_empty() => Origin::Named,
            Some(path) if path.starts_with('/') => Origin::Host(clean_path(path)),
            _ => Origin::Memory,
        };
        let is_writable = member(mount, &["RW"]) != Some(&Value::Boolean(false));
        Some(Mount::new(
            text(mount, &["Destination"])?,
            origin,
            is_writable,
        ))
    }
}

/// The ID of a container's image and its mounts, from the output of [`crate::Docker::inspect`].
pub fn parse_mounts(output: &str) -> Option<(String, Vec<Mount>)> {
    let Value::Array(found) = json::parse_value(output.as_bytes()).ok()? else {
        return None;
    };
    let container = found.first()?;
    let Value::Array(listed) = member(container, &["Mounts"])? else {
        return None;
    };

    let mut mounts = Vec::from_iter(listed.iter().filter_map(Mount::of_inspected));
    if let Some(Value::Object(paths)) = member(container, &["HostConfig", "Tmpfs"]) {
        mounts.extend(paths.keys().map(|at| Mount::new(at, Origin::Memory, true)));
    }
    Some((text(container, &["Image"])?, mounts))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(key: &str, value: &str) -> Option<Mount> {
        Mount::of_parameter(&Parameter {
            key: key.to_owned(),
            value: value.to_owned(),
        })
    }

    fn host(path: &str) -> Origin {
        Origin::Host(path.into())
    }

    #[test]
    fn each_spelling_of_an_option_gives_its_origin_and_mode() {
        let cases = [
            ("volume", "/srv/:/db/", host("/srv"), true),
            ("volume", "/srv:/db:z,ro", host("/srv"), false),
            ("volume", "pg:/x/../db:rw", Origin::Named, true),
            ("volume", "/db", Origin::Anonymous, true),
            ("tmpfs", "/db:size=1m", Origin::Memory, true),
            ("mount", "type=bind,src=/a:b,dst=/db", host("/a:b"), true),
            ("mount", "source=pg,target=/db,ro", Origin::Named, false),
            ("mount", "dst=/db,readonly=false", Origin::Anonymous, true),
            ("mount", "Type=tmpfs,destination=/db", Origin::Memory, true),
        ];
        for (key, value, origin, is_writable) in cases {
            let expected = Mount::new("/db", origin, is_writable);
            assert_eq!(parsed(key, value), Some(expected), "{value}");
        }
        assert_eq!(parsed("workdir", "/db"), None);
    }

    #[test]
    fn any_sequence_of_an_options_pieces_gives_a_clean_path_or_nothing() {
        let pieces = ["/", ":", ",", "=", "..", "dst", "ro", "é"];
        for number in 0..pieces.len().pow(5) {
            let piece = |place: u32| pieces[number / pieces.len().pow(place) % pieces.len()];
            let value: String = (0..5).map(piece).collect();
            let keys = ["volume", "tmpfs", "mount"];
            for mount in keys.iter().filter_map(|key| parsed(key, &value)) {
                assert!(mount.at.is_absolute(), "{value}");
                assert!(mount.at.iter().all(|name| name != ".."), "{value}");
            }
        }
    }

    #[test]
    fn an_inspected_container_shows_which_volumes_are_anonymous() {
        let output = format!(
            r#"[{{"Image":"sha256:1","HostConfig":{{"Tmpfs":{{"/d":""}}}},"Mounts":[
                {{"Name":"{}","Source":"/v/1","Destination":"/a","RW":true}},
                {{"Name":"pg","Source":"/v/pg","Destination":"/b","RW":true}},
                {{"Source":"/srv","Destination":"/c","RW":false}}]}}]"#,
            "0f".repeat(32)
        );
        let expected = vec![
            Mount::new("/a", Origin::Anonymous, true),
            Mount::new("/b", Origin::Named, true),
            Mount::new("/c", host("/srv"), false),
            Mount::new("/d", Origin::Memory, true),
        ];
        assert_eq!(parse_mounts(&output), Some(("sha256:1".into(), expected)));
        assert_eq!(parse_mounts("[]"), None);
    }
}
