//! Whether an image asks for the driver's files, and the variables with which its programs find them.

use super::volume::MOUNT_POINT;

/// Marks images made for nvidia-docker 1.
pub const LABEL: &str = "com.nvidia.volumes.needed";
/// Marks images made for later versions.
const VARIABLE: &str = "NVIDIA_VISIBLE_DEVICES";
/// Libraries of a CUDA image that let it run on an older driver. They must precede the host's.
const COMPATIBILITY: &str = "/usr/local/cuda/compat";
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The relevant parts of an image's configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageConfig {
    /// Entries of the form `NAME=value`.
    pub environment: Vec<String>,
    /// Whether the image has [`LABEL`].
    pub labelled: bool,
}

impl ImageConfig {
    fn variable(&self, name: &str) -> Option<&str> {
        self.environment
            .iter()
            .rev()
            .find_map(|entry| entry.strip_prefix(name)?.strip_prefix('='))
    }

    /// The variable overrides the label. Its value never selects GPUs: the allocation does.
    pub fn needs_driver(&self) -> bool {
        self.variable(VARIABLE)
            .map_or(self.labelled, |value| !matches!(value, "" | "void"))
    }

    /// The image's `PATH` and `LD_LIBRARY_PATH`, followed by the driver's directories.
    pub fn search_paths(&self) -> [(&'static str, String); 2] {
        let [bin, lib, lib64] = ["bin", "lib", "lib64"].map(|name| format!("{MOUNT_POINT}/{name}"));
        let extended = |name, default, added: &[&str]| {
            let mut all = stout::strings::tokenize(self.variable(name).unwrap_or(default), ":");
            let missing: Vec<&str> = added
                .iter()
                .copied()
                .filter(|directory| !all.contains(directory))
                .collect();
            all.extend(missing);
            (name, all.join(":"))
        };
        [
            extended("PATH", DEFAULT_PATH, &[&bin]),
            extended("LD_LIBRARY_PATH", "", &[COMPATIBILITY, &lib, &lib64]),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        assert!(image(&[], true).needs_driver());
        assert!(image(&["NVIDIA_VISIBLE_DEVICES=none"], false).needs_driver());
        assert!(!image(&["NVIDIA_VISIBLE_DEVICES_2=all"], false).needs_driver());
        assert!(!image(&["NVIDIA_VISIBLE_DEVICES=void"], true).needs_driver());
        assert!(!image(&["NVIDIA_VISIBLE_DEVICES="], true).needs_driver());
    }

    #[test]
    fn directories_are_appended_once_and_an_image_without_a_path_keeps_the_usual_one() {
        let [(_, path), (_, libraries)] =
            image(&["LD_LIBRARY_PATH=/usr/local/nvidia/lib64:/opt"], true).search_paths();
        assert_eq!(path, format!("{DEFAULT_PATH}:/usr/local/nvidia/bin"));
        assert_eq!(
            libraries,
            "/usr/local/nvidia/lib64:/opt:/usr/local/cuda/compat:/usr/local/nvidia/lib"
        );
    }
}
