//! Decides which of the driver's files and variables a container with an image gets. Both
//! containerizers carry out the same decision.
//!
//! The whole copy goes to [`MOUNT_POINT`](super::volume::MOUNT_POINT), where CUDA images expect it.
//! Variables lead there, but a task can replace them, and `sudo` and sshd drop them. So each
//! library and program is also put where the image's system looks without variables.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::compatibility::Order;
use super::contents::Contents;
use super::image::{ImageConfig, LIBRARY_PATH};
use super::volume::{CUDA, DriverFiles};

/// A container that may get the driver.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// Its image's configuration.
    pub image: &'a ImageConfig,
    /// Its image's files, and its own mounts.
    pub contents: &'a Contents,
    /// The brand of each GPU that it can open.
    pub brands: &'a [Option<u32>],
    /// Whether it has a GPU, or can get one later.
    pub may_use_gpus: bool,
    /// Whether Nvidia's runtime for Docker will mount the driver.
    pub has_runtime: bool,
    /// Whether it may get a [`LIBRARY_PATH`] that one from the agent would replace.
    pub inherits_library_path: bool,
}

/// Names and values.
pub type Variables = Vec<(&'static str, String)>;

/// What it gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Supply {
    /// Where the whole copy is mounted.
    pub directory: Option<PathBuf>,
    /// The file of the copy for each path in the container.
    pub files: BTreeMap<PathBuf, PathBuf>,
    /// The task's own variables override them.
    pub variables: Variables,
    /// The place of the image's libraries for forward compatibility.
    pub order: Order,
}

/// The driver can count GPUs, but not compute on them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "The Nvidia driver on this agent has no {CUDA}, neither beside libnvidia-ml.so.1 nor in the \
     loader's cache. Install the driver's CUDA library, and restart the agent"
)]
pub struct NoCuda;

impl Contents {
    /// A mount point there would be created in the task's volume, or hide a part of it.
    fn is_in_volume(&self, path: &Path) -> bool {
        self.mounts.iter().any(|mount| path.starts_with(mount))
    }

    /// Whether the task mounts something where the copy's libraries would be.
    fn has_driver_volume(&self) -> bool {
        let paths = ["", "lib", "lib64"].map(|name| self.mount_point.join(name));
        self.mounts.iter().any(|mount| paths.contains(mount))
    }

    /// Whether the copy would hide files of the image or of the task, or be inside a volume.
    fn uses_mount_point(&self) -> bool {
        let is_below = |mount: &PathBuf| mount.starts_with(&self.mount_point);
        self.has_mount_point
            || self.is_in_volume(&self.mount_point)
            || self.mounts.iter().any(is_below)
    }

    fn has_own_driver(&self) -> bool {
        let is_cuda = |mount: &PathBuf| {
            let name = mount.file_name().unwrap_or_default();
            name.as_encoded_bytes().starts_with(b"libcuda.so")
        };
        self.has_driver_volume() || self.mounts.iter().any(is_cuda)
    }
}

fn system_files(
    contents: &Contents,
    driver: &DriverFiles,
    order: Order,
) -> BTreeMap<PathBuf, PathBuf> {
    let usable = contents.compatibility.as_ref();
    let usable = usable.filter(|_| order != Order::Last);
    let is_free = |path: &Path| {
        !contents.is_in_volume(path)
            && !path.starts_with(&contents.mount_point)
            && !usable.is_some_and(|library| path.starts_with(&library.directory))
    };

    let places = contents.places.iter().filter(|(_, path)| is_free(path));
    let files = places.filter_map(|(name, path)| {
        let source = driver.libraries.get(name).or(driver.programs.get(name))?;
        Some((path.clone(), source.clone()))
    });
    files.collect()
}

/// For an image that does not decline the driver.
pub fn plan(request: Request<'_>, driver: &DriverFiles) -> Result<Supply, NoCuda> {
    let Request {
        image, contents, ..
    } = request;
    let has_other_driver = request.has_runtime || contents.has_own_driver();
    if !has_other_driver && !request.brands.is_empty() && !driver.libraries.contains_key(CUDA) {
        return Err(NoCuda);
    }

    let compatibility = contents.compatibility.as_ref();
    let order = compatibility.map_or(Order::Last, |library| {
        library.order(&driver.version, request.brands)
    });
    let (has_directory, variables) = if image.asks_for_driver() {
        let paths = vec![
            ("PATH", image.program_path()),
            (LIBRARY_PATH, image.library_path(order)),
        ];
        (!contents.has_driver_volume(), paths)
    } else if has_other_driver || contents.uses_mount_point() {
        (false, Vec::new())
    } else if request.inherits_library_path {
        // An executor may find libmesos.so by it.
        (true, Vec::new())
    } else {
        // Triton, and the loaders of Nix and Guix, do not search the system's directories.
        (true, vec![(LIBRARY_PATH, image.library_path(order))])
    };

    let has_files = request.may_use_gpus && !has_other_driver;
    let files = has_files.then(|| system_files(contents, driver, order));
    Ok(Supply {
        directory: has_directory.then(|| contents.mount_point.clone()),
        files: files.unwrap_or_default(),
        variables,
        order,
    })
}

#[cfg(test)]
mod tests {
    use super::super::compatibility::Library;
    use super::*;

    fn driver(library: &str) -> DriverFiles {
        DriverFiles {
            directory: "/copy".into(),
            version: "535.1".to_owned(),
            libraries: [(library.to_owned(), "/copy/library".into())].into(),
            programs: [("nvidia-smi".to_owned(), "/copy/program".into())].into(),
        }
    }

    fn contents(mounts: &[&str]) -> Contents {
        Contents {
            mount_point: "/usr/local/nvidia".into(),
            places: vec![
                (CUDA.to_owned(), "/usr/lib/libcuda.so.1".into()),
                ("nvidia-smi".to_owned(), "/usr/bin/nvidia-smi".into()),
            ],
            mounts: mounts.iter().map(PathBuf::from).collect(),
            ..Contents::default()
        }
    }

    fn request<'a>(image: &'a ImageConfig, contents: &'a Contents) -> Request<'a> {
        Request {
            image,
            contents,
            brands: &[Some(2)],
            may_use_gpus: true,
            has_runtime: false,
            inherits_library_path: false,
        }
    }

    fn targets(labelled: bool, contents: &Contents) -> String {
        let image = ImageConfig {
            labelled,
            ..ImageConfig::default()
        };
        let supply = plan(request(&image, contents), &driver(CUDA)).unwrap();
        let paths = supply.directory.iter().chain(supply.files.keys());
        Vec::from_iter(paths.map(|path| path.to_string_lossy())).join(" ")
    }

    #[test]
    fn nothing_is_mounted_in_a_tasks_volume() {
        for (mount, expected) in [
            (
                "/data",
                "/usr/local/nvidia /usr/bin/nvidia-smi /usr/lib/libcuda.so.1",
            ),
            ("/usr/lib", "/usr/local/nvidia /usr/bin/nvidia-smi"),
            ("/usr/local", "/usr/bin/nvidia-smi /usr/lib/libcuda.so.1"),
            ("/usr", ""),
        ] {
            assert_eq!(targets(false, &contents(&[mount])), expected);
        }
    }

    #[test]
    fn a_task_keeps_the_driver_that_it_mounts() {
        let library = contents(&["/opt/libcuda.so.1"]);
        assert_eq!(targets(false, &library), "");
        assert_eq!(targets(true, &library), "/usr/local/nvidia");
        assert_eq!(targets(true, &contents(&["/usr/local/nvidia/"])), "");
        assert_eq!(targets(true, &contents(&["/usr/local/nvidia/lib64"])), "");
        assert_eq!(
            targets(true, &contents(&["/usr/local/nvidia/bin"])),
            targets(true, &contents(&[]))
        );
    }

    #[test]
    fn a_library_in_the_images_cache_is_covered_unless_it_may_be_needed() {
        for (version, is_covered) in [("530.1", true), ("590.1", false)] {
            let contents = Contents {
                places: vec![(CUDA.to_owned(), "/compat/libcuda".into())],
                compatibility: Some(Library {
                    directory: "/compat".into(),
                    version: version.to_owned(),
                    note: None,
                }),
                ..contents(&[])
            };
            assert_eq!(targets(true, &contents).contains("/compat"), is_covered);
        }
    }

    #[test]
    fn a_missing_cuda_library_fails_only_those_who_depend_on_it() {
        let (image, plain) = (ImageConfig::default(), contents(&[]));
        let own = contents(&["/usr/local/nvidia"]);
        let usual = request(&image, &plain);
        let fails = |request| plan(request, &driver("libnvidia-ml.so.1")).is_err();

        assert!(fails(usual));
        assert!(!fails(request(&image, &own)));
        assert!(!fails(Request {
            brands: &[],
            ..usual
        }));
        assert!(!fails(Request {
            has_runtime: true,
            ..usual
        }));
    }
}
