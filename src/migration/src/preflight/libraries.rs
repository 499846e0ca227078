//! Programs on this machine that have loaded a library of Apache Mesos: C++ and Python executors and frameworks. They need it
//! at their next start, too, and this build has no equal of it.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::Report;

/// Names them, by the file that they use.
pub fn check(report: &Report) {
    if !nix::unistd::geteuid().is_root() && is_installed() {
        report.not_checked(
            "which programs of other users need the library of Apache Mesos: run this check as \
             root",
        );
    }

    for (library, programs) in users() {
        report.warn(format!(
            "{library} of Apache Mesos is in use by {}: do not delete it. The package keeps it",
            programs.join(", ")
        ));
    }
}

/// Our package makes only links with these names.
fn is_installed() -> bool {
    let directories = ["/usr/lib", "/usr/lib64", "/usr/local/lib"];
    let mut entries = directories
        .iter()
        .flat_map(fs::read_dir)
        .flatten()
        .flatten();
    entries.any(|entry| !entry.path().is_symlink() && is_theirs(&entry.path().to_string_lossy()))
}

fn users() -> BTreeMap<String, Vec<String>> {
    let mut users: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let Ok(pid) = process.file_name().to_string_lossy().parse::<u32>() else {
            continue;
        };
        // Gone, or somebody else's.
        let Ok(maps) = fs::read_to_string(process.path().join("maps")) else {
            continue;
        };
        let name = fs::read_to_string(process.path().join("comm")).unwrap_or_default();
        // Mesos's own programs have their equals here.
        if name.starts_with("mesos-") || name.starts_with("lt-mesos") {
            continue;
        }
        let libraries = maps.lines().filter_map(|line| line.get(line.find('/')?..));
        if let Some(library) = libraries
            .filter(|path| is_theirs(path))
            .find(|path| is_of_this_machine(&process.path(), path))
        {
            let program = format!("{} (process {pid})", name.trim_end());
            users.entry(library.to_owned()).or_default().push(program);
        }
    }
    users
}

/// Whether a process means the same file by `path` as we do: in a container it may be one of an image.
fn is_of_this_machine(process: &Path, path: &str) -> bool {
    let file = |root: &Path| {
        fs::metadata(root.join(path.trim_start_matches('/'))).map(|file| (file.dev(), file.ino()))
    };
    matches!((file(&process.join("root")), file(Path::new("/"))), (Ok(theirs), Ok(ours)) if theirs == ours)
}

/// What the package of Apache Mesos installs: `libmesos-1.11.0.so`, and modules for Python.
fn is_theirs(path: &str) -> bool {
    let Some((directory, name)) = path.rsplit_once('/') else {
        return false;
    };
    let versioned = name
        .strip_prefix("libmesos-")
        .is_some_and(|rest| rest.starts_with(|first: char| first.is_ascii_digit()));
    let python = ["executor", "native", "scheduler"]
        .iter()
        .any(|module| directory.ends_with(&format!("-packages/mesos/{module}")));
    path.starts_with("/usr/") && name.ends_with(".so") && (versioned || python)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_of_the_other_package_count() {
        for path in [
            "/usr/lib/libmesos-1.11.0.so",
            "/usr/local/lib/libmesos-1.9.0.so",
            "/usr/lib/python2.7/site-packages/mesos/executor/_executor.so",
        ] {
            assert!(is_theirs(path), "{path}");
        }
        for path in [
            "/usr/lib/libmesos.so",
            "/home/a/libmesos-1.11.0.so",
            "/usr/lib/libmesos-1.11.0.so (deleted)",
            "/usr/lib/libc.so.6",
        ] {
            assert!(!is_theirs(path), "{path}");
        }
    }
}
