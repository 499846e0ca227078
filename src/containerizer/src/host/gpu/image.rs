//! What an image says about the driver, and the variables with which its programs find it.

use launch::environment::DEFAULT_PATH;

use super::compatibility::{DIRECTORY as COMPATIBILITY, Order};
use super::volume::MOUNT_POINT;

/// Marks images made for nvidia-docker 1.
pub const LABEL: &str = "com.nvidia.volumes.needed";
/// Marks images made for later versions.
pub const VARIABLE: &str = "NVIDIA_VISIBLE_DEVICES";
/// The loader's search path.
pub const LIBRARY_PATH: &str = "LD_LIBRARY_PATH";

/// The relevant parts of an image's configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageConfig {
    /// Entries of the form `NAME=value`.
    pub environment: Vec<String>,
    /// Whether the image has [`LABEL`].
    pub labelled: bool,
}

/// Whether this value of [`VARIABLE`] asks for no driver. No value selects GPUs: the allocation does.
pub fn is_void(value: &str) -> bool {
    matches!(value, "" | "void")
}

impl ImageConfig {
    /// The value of one of the image's variables.
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.environment
            .iter()
            .rev()
            .find_map(|entry| entry.strip_prefix(name)?.strip_prefix('='))
    }

    /// Whether the image expects the driver at [`MOUNT_POINT`]. The variable overrides the label.
    pub fn asks_for_driver(&self) -> bool {
        self.variable(VARIABLE)
            .map_or(self.labelled, |value| !is_void(value))
    }

    /// Whether the image wants no driver, even with a GPU.
    pub fn declines_driver(&self) -> bool {
        self.variable(VARIABLE).is_some_and(is_void)
    }

    fn extended<'a>(&'a self, name: &str, default: &'a str, added: &[&'a str]) -> Vec<&'a str> {
        // An empty element means the working directory. Apache Mesos drops it for images that ask.
        let value = self.variable(name).unwrap_or(default);
        let keeps_empty = !self.asks_for_driver() && !value.is_empty();
        let mut all = Vec::from_iter(
            value
                .split(':')
                .filter(|one| keeps_empty || !one.is_empty()),
        );
        for directory in added {
            if !all.contains(directory) {
                all.push(directory);
            }
        }
        all
    }

    /// The image's `PATH`, followed by the driver's directory.
    pub fn program_path(&self) -> String {
        let bin = format!("{MOUNT_POINT}/bin");
        self.extended("PATH", DEFAULT_PATH, &[&bin]).join(":")
    }

    /// The image's [`LIBRARY_PATH`], with the driver's directories and the image's own libraries.
    pub fn library_path(&self, order: Order) -> String {
        let [lib, lib64] = ["lib", "lib64"].map(|name| format!("{MOUNT_POINT}/{name}"));
        let added = match order {
            Order::Unknown => [COMPATIBILITY, &lib, &lib64],
            Order::First | Order::Last => [&lib, &lib64, COMPATIBILITY],
        };

        let mut all = self.extended(LIBRARY_PATH, "", &added);
        if order == Order::First {
            all.sort_by_key(|directory| *directory != COMPATIBILITY);
        }
        all.join(":")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DRIVER: &str = "/usr/local/nvidia/lib:/usr/local/nvidia/lib64";

    fn image(environment: &[&str], labelled: bool) -> ImageConfig {
        ImageConfig {
            environment: environment
                .iter()
                .map(|entry| (*entry).to_owned())
                .collect(),
            labelled,
        }
    }

    #[test]
    fn the_variable_overrides_the_label() {
        assert!(image(&[], true).asks_for_driver());
        assert!(image(&["NVIDIA_VISIBLE_DEVICES=none"], false).asks_for_driver());
        assert!(!image(&["NVIDIA_VISIBLE_DEVICES_2=all"], false).asks_for_driver());
        for entry in ["NVIDIA_VISIBLE_DEVICES=void", "NVIDIA_VISIBLE_DEVICES="] {
            assert!(!image(&[entry], true).asks_for_driver());
            assert!(image(&[entry], true).declines_driver());
        }
        assert!(!image(&[], false).declines_driver());
    }

    #[test]
    fn directories_are_appended_once_and_an_image_without_a_path_keeps_the_usual_one() {
        let image = image(&["LD_LIBRARY_PATH=/usr/local/nvidia/lib64:/opt"], true);
        assert_eq!(
            image.program_path(),
            format!("{DEFAULT_PATH}:/usr/local/nvidia/bin")
        );
        assert_eq!(
            image.library_path(Order::Last),
            "/usr/local/nvidia/lib64:/opt:/usr/local/nvidia/lib:/usr/local/cuda/compat"
        );
    }

    #[test]
    fn a_plain_image_keeps_the_working_directory_in_its_path() {
        let plain = image(&["LD_LIBRARY_PATH=:/opt"], false);
        assert!(plain.library_path(Order::Last).starts_with(":/opt:/usr/"));
    }

    #[test]
    fn only_libraries_that_are_known_to_work_precede_the_images_own_directories() {
        let cuda = image(&[&format!("LD_LIBRARY_PATH={DRIVER}")], true);
        let (first, last) = (
            format!("{COMPATIBILITY}:{DRIVER}"),
            format!("{DRIVER}:{COMPATIBILITY}"),
        );
        assert_eq!(cuda.library_path(Order::First), first);
        assert_eq!(cuda.library_path(Order::Unknown), last);
        assert_eq!(image(&[], true).library_path(Order::Unknown), first);
    }
}
