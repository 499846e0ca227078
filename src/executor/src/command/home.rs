//! A default for `HOME`: the user's home directory if the user owns it, and otherwise the sandbox.
//!
//! Many programs look the directory up themselves if `HOME` is unset. Always using the sandbox
//! would hide their files from them.

use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;

use guards::Held;
use nix::unistd::{User, geteuid};
use proto::mesos::environment::{Variable, variable};
use proto::mesos::slave::ContainerLaunchInfo;

const MAX_PASSWD_BYTES: u64 = 1 << 20;

/// Sets `HOME` and returns its value, unless it is already set.
pub fn set_default(info: &mut ContainerLaunchInfo) -> Option<String> {
    if value_of(info, "HOME").is_some() {
        return None;
    }

    let home = own_directory(info).or_else(|| value_of(info, "MESOS_SANDBOX"))?;
    info.environment.as_mut()?.variables.push(Variable {
        name: "HOME".to_owned(),
        value: Some(home.clone()),
        r#type: Some(variable::Type::Value.into()),
        ..Variable::default()
    });
    Some(home)
}

fn value_of(info: &ContainerLaunchInfo, name: &str) -> Option<String> {
    let variables = &info.environment.as_ref()?.variables;
    let found = variables.iter().find(|variable| variable.name == name)?;
    Some(found.value().to_owned())
}

fn own_directory(info: &ContainerLaunchInfo) -> Option<String> {
    let user = match &info.user {
        Some(name) => User::from_name(name).ok()??,
        None => User::from_uid(geteuid()).ok()??,
    };

    let (path, metadata) = match &info.rootfs {
        None => (user.dir.to_str()?.to_owned(), user.dir.metadata().ok()?),
        Some(rootfs) => {
            // The image's links must not lead to the host's files.
            let root = Held::trusted(rootfs).ok()?;
            let path = listed_in_image(&root, &user.uid.to_string())?;
            let metadata = root.follow(path.strip_prefix('/')?).ok()?.metadata().ok()?;
            (path, metadata)
        }
    };
    (metadata.is_dir() && metadata.uid() == user.uid.as_raw()).then_some(path)
}

fn listed_in_image(root: &Held, uid: &str) -> Option<String> {
    let file = root.follow("etc/passwd").ok()?.read().ok()?;
    let text = std::io::read_to_string(file.take(MAX_PASSWD_BYTES)).ok()?;
    let line = text
        .lines()
        .find(|line| line.split(':').nth(2) == Some(uid))?;
    line.split(':').nth(5).map(str::to_owned)
}
