//! Where Java programs find the native side of Mesos: executors are told, if it is installed.
//!
//! Upstream: `executorEnvironment` in src/slave/slave.cpp, where the directory is that of the build.

use std::path::{Path, PathBuf};

/// The library's name, with the version whose API it has.
const NAME: &str = "libmesos-1.11.0.so";

/// Its name in a build directory.
const BUILT_NAME: &str = "libmesos.so";

/// The library that was built or installed with this program, or the one where packages put it. `None` if there is none.
pub fn find() -> Option<String> {
    let program = std::env::current_exe().ok();
    let beside = program
        .as_ref()
        .map(|program| program.with_file_name(BUILT_NAME));
    let installed = || find_in(&directories(program.as_deref(), Path::new("/")));
    let found = beside.filter(|path| path.exists()).or_else(installed)?;
    Some(found.to_string_lossy().into_owned())
}

/// For `/opt/mesos/sbin/mesos-agent` those of `/opt/mesos` first.
fn directories(program: Option<&Path>, root: &Path) -> Vec<PathBuf> {
    let directory = program.and_then(Path::parent);
    let own = directory
        .filter(|directory| directory.ends_with("sbin"))
        .and_then(Path::parent);
    let prefixes = own
        .map(Path::to_owned)
        .into_iter()
        .chain(["usr", "usr/local"].map(|prefix| root.join(prefix)));
    prefixes
        .flat_map(|prefix| ["lib", "lib64"].map(|lib| prefix.join(lib)))
        .collect()
}

fn find_in(directories: &[PathBuf]) -> Option<PathBuf> {
    directories
        .iter()
        .map(|directory| directory.join(NAME))
        .find(|path| path.exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_library_beside_the_program_comes_first() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("root");
        let install = |directory: &str| {
            std::fs::create_dir_all(root.join(directory)).unwrap();
            std::fs::write(root.join(directory).join(NAME), "").unwrap();
        };
        let find = || {
            find_in(&directories(
                Some(&root.join("opt/mesos/sbin/mesos-agent")),
                &root,
            ))
        };
        assert_eq!(find(), None);
        install("usr/lib64");
        assert_eq!(find(), Some(root.join("usr/lib64").join(NAME)));
        install("usr/lib");
        assert_eq!(find(), Some(root.join("usr/lib").join(NAME)));
        install("opt/mesos/lib");
        assert_eq!(find(), Some(root.join("opt/mesos/lib").join(NAME)));
    }
}
