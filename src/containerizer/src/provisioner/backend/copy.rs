//! `copy`: one layer after the other is copied over what is there.

use std::io;
use std::path::{Path, PathBuf};

use guards::Held;
use images::whiteout::{self, Whiteout};

use super::super::program;
use crate::concurrency::queues::{self, Queue};

/// Copies `layers`, the lowest first, into an empty directory.
pub async fn copy(layers: &[PathBuf], rootfs: &Path) -> Result<(), String> {
    let _turn = queues::enter(Queue::Copy).await;
    for layer in layers {
        let failed = |error: io::Error| format!("Failed to copy layer '{}': {}", layer.display(), stout::strerror(&error));
        let whiteouts = {
            let (layer, rootfs) = (layer.clone(), rootfs.to_owned());
            let cleared = tokio::task::spawn_blocking(move || clear(&layer, &rootfs)).await;
            cleared.map_err(|error| format!("internal failure: {error}"))?.map_err(failed)?
        };
        let arguments = ["-aT".to_owned(), layer.to_string_lossy().into_owned(), rootfs.to_string_lossy().into_owned()];
        program::succeed("cp", &arguments).await.map_err(|error| format!("Failed to copy layer: {error}"))?;
        Held::trusted(rootfs).and_then(|rootfs| whiteouts.iter().try_for_each(|mark| rootfs.remove(mark))).map_err(failed)?;
    }
    Ok(())
}

/// Removes from `rootfs` what a layer hides or replaces by something of another kind, so that nothing is copied through
/// a link. Gives where the marks for hiding will be.
fn clear(layer: &Path, rootfs: &Path) -> io::Result<Vec<PathBuf>> {
    let (layer, rootfs) = (Held::trusted(layer)?, Held::trusted(rootfs)?);
    let mut marks = Vec::new();
    let mut queue = vec![PathBuf::new()];
    while let Some(below) = queue.pop() {
        let lower = match rootfs.find(&below) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            found => Some(found?),
        };
        for entry in layer.find(&below)?.list()? {
            let entry = entry?;
            let (name, kind) = (entry.file_name(), entry.file_type()?);
            let hidden = whiteout::parse(&name, kind)?;
            if hidden.is_some() {
                marks.push(below.join(&name));
            } else if kind.is_dir() {
                queue.push(below.join(&name));
            }
            let Some(lower) = &lower else { continue };
            // In the place of a mark, too: it is copied like any file.
            if !kind.is_dir() || !lower.path().join(&name).symlink_metadata().is_ok_and(|there| there.is_dir()) {
                lower.remove_all(&name)?;
            }
            match hidden {
                Some(Whiteout::Entry(hidden)) => lower.remove_all(hidden)?,
                Some(Whiteout::AllBelow) => lower.list()?.try_for_each(|entry| lower.remove_all(entry?.file_name()))?,
                Some(Whiteout::Nothing) | None => {}
            }
        }
    }
    Ok(marks)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(root: &Path, files: &[&str]) {
        for file in files {
            let path = root.join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, file).unwrap();
        }
    }

    // upstream: ProvisionerDockerBackendTest.ROOT_INTERNET_CURL_DTYPE_Overwrite
    #[tokio::test]
    async fn an_upper_layer_hides_and_replaces_what_is_below_and_never_follows_links() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("root");
        let [lower, upper, outside, rootfs] = ["lower", "upper", "outside", "rootfs"].map(|name| root.join(name));
        write(&lower, &["gone", "kept", "all/a", "all/b/c", "was-directory/x"]);
        write(&outside, &["victim"]);
        std::os::unix::fs::symlink(&outside, lower.join("link")).unwrap();
        std::os::unix::fs::symlink(outside.join("victim"), lower.join(".wh.gone")).unwrap();
        write(&upper, &[".wh.gone", "all/.wh..wh..opq", "all/new", "was-directory", "link/victim"]);
        std::fs::create_dir_all(&rootfs).unwrap();
        copy(&[lower.clone(), upper.clone()], &rootfs).await.unwrap();
        let mut found: Vec<String> = Vec::new();
        let mut queue = vec![rootfs.clone()];
        while let Some(directory) = queue.pop() {
            for path in std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
                if path.is_dir() { queue.push(path) } else { found.push(path.strip_prefix(&rootfs).unwrap().display().to_string()) }
            }
        }
        found.sort();
        assert_eq!(found, ["all/new", "kept", "link/victim", "was-directory"]);
        assert_eq!(std::fs::read_to_string(outside.join("victim")).unwrap(), "victim");

        write(&upper, &["all/.wh..."]);
        let error = copy(&[lower, upper], &rootfs).await.unwrap_err();
        assert!(error.contains("hides '..'"), "{error}");
    }
}
