//! How the layers of an image become one root file system.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/backends/{overlay,copy,bind}.cpp`.

mod copy;

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use linux::{mounts, overlay};

/// One way to do it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    /// Layers stay where they are, below an overlay that gets the changes.
    Overlay,
    /// Everything is copied.
    Copy,
    /// The one layer there is appears, read-only.
    Bind,
}

impl Backend {
    /// As in `--image_provisioner_backend` and in paths.
    pub fn name(self) -> &'static str {
        match self {
            Backend::Overlay => "overlay",
            Backend::Copy => "copy",
            Backend::Bind => "bind",
        }
    }

    /// The form of layers that it needs.
    pub fn format(self) -> images::Format {
        if self == Backend::Overlay { images::Format::Overlay } else { images::Format::Plain }
    }

    /// How many layers it can combine for a top-level container below the provisioner's directory `root`.
    pub fn max_layers(self, root: &Path) -> usize {
        const KERNEL_LIMIT: usize = 500;
        if self != Backend::Overlay {
            return usize::MAX;
        }
        // The options of the mount in `lay_over` must fit into a page.
        let page = nix::unistd::sysconf(nix::unistd::SysconfVar::PAGE_SIZE).ok().flatten().unwrap_or(4096) as usize;
        let scratch = format!("{}/containers/{id}/backends/overlay/scratch/{id}", root.display(), id = uuid::Uuid::nil());
        let mut length = format!("lowerdir=,upperdir={scratch}/upperdir,workdir={scratch}/workdir").len();
        let links = std::env::temp_dir().join("XXXXXX");
        let fits = |number: &usize| {
            length += format!("{}/{number}:", links.display()).len();
            length <= page
        };
        (0..KERNEL_LIMIT).take_while(fits).count()
    }

    /// The one that was asked for, or the best one that works in `directory`.
    pub fn choose(name: Option<&str>, directory: &Path) -> Result<Backend, String> {
        let Some(name) = name else {
            return Ok(match Backend::Overlay.why_not(directory) {
                None => Backend::Overlay,
                Some(why) => {
                    tracing::info!("Provisioner backend 'overlay' is not supported on '{}': {why}", directory.display());
                    Backend::Copy
                }
            });
        };
        let backend = Backend::named(name)?;
        backend.why_not(directory).map_or(Ok(backend), |why| Err(unsupported(name, &why)))
    }

    /// Parses `--image_provisioner_backend`.
    pub fn named(name: &str) -> Result<Backend, String> {
        let backend = [Backend::Overlay, Backend::Copy, Backend::Bind].into_iter().find(|one| one.name() == name);
        let why = if name == "aufs" { "aufs is not part of mainline Linux; use 'overlay' or 'copy'" } else { "Not found" };
        backend.ok_or_else(|| unsupported(name, why))
    }

    fn why_not(self, directory: &Path) -> Option<String> {
        if self == Backend::Copy {
            return None;
        }
        if !nix::unistd::geteuid().is_root() {
            return Some("it requires root privileges".to_owned());
        }
        if self == Backend::Bind {
            return None;
        }
        if !linux::kernel::has_overlay() {
            return Some("the kernel does not have it".to_owned());
        }
        overlay::unfit(directory).map_or_else(|error| Some(stout::strerror(&error)), |why| why.map(str::to_owned))
    }

    /// Makes `rootfs` from `layers`, the lowest first. `directory` is this backend's for the container. Gives the
    /// directories that hold what the container changes, if they are elsewhere. [`Backend::fill`] must follow. Blocks.
    pub fn create(self, layers: &[PathBuf], rootfs: &Path, directory: &Path) -> Result<Vec<PathBuf>, String> {
        let failed = |what: &str, error: std::io::Error| format!("{what} '{}': {}", rootfs.display(), stout::strerror(&error));
        {
            let _umask = crate::files::umask::Scope::private();
            std::fs::create_dir_all(directory).map_err(|error| failed("Failed to create container rootfs at", error))?;
        }
        let _umask = crate::files::umask::Scope::usual();
        std::fs::create_dir_all(rootfs).map_err(|error| failed("Failed to create container rootfs at", error))?;
        match (self, layers) {
            (_, []) => Err("No filesystem layer provided".to_owned()),
            (Backend::Copy, _) => Ok(Vec::new()),
            (Backend::Bind, [layer]) => {
                let mounted = mounts::bind(layer, rootfs, true).and_then(|()| mounts::follow_and_share(rootfs));
                mounted.map_err(|error| failed("Failed to bind mount rootfs", error)).map(|()| Vec::new())
            }
            (Backend::Bind, _) => Err("Multiple layers are not supported by the bind backend".to_owned()),
            (Backend::Overlay, _) => {
                let id = rootfs.file_name().unwrap_or_default();
                let mounted = lay_over(layers, rootfs, &directory.join("scratch").join(id));
                mounted.map_err(|error| failed("Failed to mount rootfs with overlayfs at", error))
            }
        }
    }

    /// Copies the layers into `rootfs`, unless they are mounted there.
    pub async fn fill(self, layers: &[PathBuf], rootfs: &Path) -> Result<(), String> {
        if self == Backend::Copy { copy::copy(layers, rootfs).await } else { Ok(()) }
    }
}

fn unsupported(name: &str, why: &str) -> String {
    format!("The specified provisioner backend '{name}' is not supported: {why}")
}

fn lay_over(layers: &[PathBuf], rootfs: &Path, scratch: &Path) -> std::io::Result<Vec<PathBuf>> {
    let (upper, work) = (scratch.join("upperdir"), scratch.join("workdir"));
    std::fs::create_dir_all(&upper)?;
    std::fs::create_dir_all(&work)?;
    // Many long paths are more than the kernel takes: links to them are short.
    let links = nix::unistd::mkdtemp(&std::env::temp_dir().join("XXXXXX"))?;
    std::os::unix::fs::symlink(&links, scratch.join("links"))?;
    let mut short = Vec::with_capacity(layers.len());
    for (number, layer) in layers.iter().enumerate() {
        let link = links.join(number.to_string());
        std::os::unix::fs::symlink(layer, &link)?;
        short.push(link);
    }
    overlay::mount_layers(&short, &upper, &work, rootfs)?;
    mounts::follow_and_share(rootfs)?;
    Ok(vec![upper, work])
}

/// Removes what the overlays of a container, and of those in it, have outside of its directory.
pub fn remove_links(container: &Path) {
    let scratch = container.join("backends/overlay/scratch");
    for link in std::fs::read_dir(scratch).into_iter().flatten().flatten().map(|entry| entry.path().join("links")) {
        // After a reboot another user may have taken the name.
        if let Ok(links) = std::fs::read_link(&link)
            && links.symlink_metadata().is_ok_and(|found| found.uid() == nix::unistd::geteuid().as_raw())
            && let Err(error) = std::fs::remove_dir_all(&links)
        {
            tracing::warn!("Failed to remove temporary directory '{}': {}", links.display(), stout::strerror(&error));
        }
    }
    let inside = std::fs::read_dir(container.join("containers"));
    inside.into_iter().flatten().flatten().for_each(|entry| remove_links(&entry.path()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backend_that_is_not_there_is_refused() {
        let error = Backend::choose(Some("aufs"), Path::new("/")).unwrap_err();
        assert_eq!(error, "The specified provisioner backend 'aufs' is not supported: aufs is not part of mainline Linux; use 'overlay' or 'copy'");
        assert_eq!(Backend::choose(Some("copy"), Path::new("/")), Ok(Backend::Copy));
    }
}
