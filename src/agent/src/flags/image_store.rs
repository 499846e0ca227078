//! Chooses the image store of an agent that has no `--docker_store_dir`.
//!
//! The flag's declared default is that of Apache Mesos. It is below `/tmp`, where cleaners delete
//! the files of running tasks, so a new store is in the work directory instead.

use std::path::Path;

use containerizer::provisioner;
use stout::flags::Loaded;

use super::AgentFlags;

/// Sets the flag, so that `/flags` and all other readers see the store that is used. Reads files.
pub(crate) fn choose(flags: &mut Loaded<AgentFlags>) {
    if flags.is_given("docker_store_dir") || !flags.images.docker() {
        return;
    }

    let work_dir = Path::new(&flags.directories.work_dir);
    let old = Path::new(&flags.images.docker_store_dir);
    let new = provisioner::store_in(work_dir);

    // The old store's images may have left their registry. After a rollback both stores exist, and
    // only an agent that uses the old one keeps `systemd-tmpfiles` away from its tasks' layers.
    let has_only_old = old.join("storedImages").exists() && !new.exists();
    if !has_only_old && !provisioner::has_containers_of(work_dir, old) {
        flags.images.docker_store_dir = new.to_string_lossy().into_owned();
    }
}
