//! Whether an image asks for the driver's files, and the variables with which its programs find them.

use super::volume::MOUNT_POINT;

/// Marks images made for nvidia-docker 1.
pub const LABEL: &str = "com.nvidia.volumes.needed";
/// Marks images made for later versions.
const VARIABLE: &str = "NVIDIA_VISIBLE_DEVICES";
/// Libraries of a CUDA image that let it run on an older driver.
const COMPATIBILITY: &str = "/usr/local/cuda/compat";
/// A link to `libcuda.so.VERSION` among them.
pub const COMPATIBILITY_LINK: &str = "/usr/local/cuda/compat/libcuda.so.1";
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The relevant parts of an image's configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageConfig {
    /// Entries of the form `NAME=value`.
    pub environment: Vec<String>,
    /// Whether the image has [`LABEL`].
    pub labelled: bool,
    /// The file name that [`COMPATIBILITY_LINK`] leads to.
    pub compatibility_library: Option<String>,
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

    /// A compatibility library works only with the kernel module of an older driver branch.
    fn has_newer_library(&self, driver_version: &str) -> bool {
        let branch = |version: &str| version.split('.').next()?.parse::<u32>().ok();
        let own = self
            .compatibility_library
            .as_ref()
            .and_then(|name| branch(name.strip_prefix("libcuda.so.")?));
        own.zip(branch(driver_version))
            .is_some_and(|(own, host)| own > host)
    }

    /// The image's `PATH` and `LD_LIBRARY_PATH`, followed by the driver's directories.
    pub fn search_paths(&self, driver_version: &str) -> [(&'static str, String); 2] {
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
        let libraries = if self.has_newer_library(driver_version) {
            [COMPATIBILITY, &lib, &lib64]
        } else {
            [&lib, &lib64, COMPATIBILITY]
        };
        [
            extended("PATH", DEFAULT_PATH, &[&bin]),
            extended("LD_LIBRARY_PATH", "", &libraries),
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
            compatibility_library: None,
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
            image(&["LD_LIBRARY_PATH=/usr/local/nvidia/lib64:/opt"], true)
                .search_paths("580.65.06");
        assert_eq!(path, format!("{DEFAULT_PATH}:/usr/local/nvidia/bin"));
        assert_eq!(
            libraries,
            "/usr/local/nvidia/lib64:/opt:/usr/local/nvidia/lib:/usr/local/cuda/compat"
        );
    }

    #[test]
    fn only_a_library_of_a_newer_branch_precedes_the_driver() {
        let image = ImageConfig {
            compatibility_library: Some("libcuda.so.570.124.06".to_owned()),
            ..ImageConfig::default()
        };
        let precedes = |driver| image.search_paths(driver)[1].1.starts_with(COMPATIBILITY);
        assert_eq!(
            ["535.216.01", "570.86.15", "580.65.06", "1000.1"].map(precedes),
            [true, false, false, false]
        );
    }
}
