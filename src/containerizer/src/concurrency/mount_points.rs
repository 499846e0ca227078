//! Tells which file system a path is on without accessing the path, which may hang.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tokio::sync::Mutex;

/// How long a copy of the mount table is used.
/// For this long, a newly mounted file system can share the queue of the one that contains it.
const MAX_AGE: Duration = Duration::from_secs(2);
/// A path that seems to be on the root file system may lead elsewhere through a symbolic link. Such paths are told apart by this
/// many leading components, including `/`.
const ROOT_COMPONENTS: usize = 4;

/// A recent copy of the mount table.
#[derive(Debug, Default)]
pub(crate) struct MountPoints(Mutex<(Option<Instant>, HashSet<PathBuf>)>);

impl MountPoints {
    /// A text that is equal for paths on the same file systems.
    pub(crate) async fn key(&self, paths: &BTreeSet<PathBuf>) -> String {
        if paths.is_empty() {
            return String::new();
        }
        let (read_at, points) = &mut *self.0.lock().await;
        if read_at.is_none_or(|at| at.elapsed() > MAX_AGE) {
            if let Ok(Ok(table)) = tokio::task::spawn_blocking(linux::mounts::table).await {
                *points = table.into_iter().map(|mount| mount.target).collect();
            }
            *read_at = Some(Instant::now());
        }
        let found: BTreeSet<PathBuf> = paths.iter().map(|path| locate(points, path)).collect();
        format!("{found:?}")
    }
}

fn locate(points: &HashSet<PathBuf>, path: &Path) -> PathBuf {
    match path
        .ancestors()
        .find(|above| above.parent().is_some() && points.contains(*above))
    {
        Some(point) => point.to_owned(),
        None => path.components().take(ROOT_COMPONENTS).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_belongs_to_the_innermost_mount_or_to_its_prefix() {
        let points = ["/", "/mnt", "/mnt/a"].map(PathBuf::from).into();
        for (path, expected) in [
            ("/mnt/a/b/c", "/mnt/a"),
            ("/mnt/ab", "/mnt"),
            ("/srv/link/a/b", "/srv/link/a"),
        ] {
            assert_eq!(locate(&points, path.as_ref()), Path::new(expected));
        }
    }
}
