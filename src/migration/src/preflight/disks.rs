//! What would happen to an agent's sandboxes and images soon after its start.

use std::path::Path;

use agent::flags::AgentFlags;
use containerizer::provisioner;
use stout::Release;

use super::Report;
use super::mounts::quote;

/// Where cleaners of temporary files usually work.
const TEMPORARY: [&str; 2] = ["/tmp", "/var/tmp"];

/// The first release whose default image store is in the work directory.
const FIRST_WITH_OWN_STORE: Release = Release::Own(11);

/// The used fractions of a file system.
#[derive(Debug, Clone, Copy)]
struct Usage {
    blocks: f64,
    inodes: f64,
}

impl Usage {
    /// `None` also for a file system without a limit on inodes, such as btrfs.
    fn of(path: &str) -> Option<Usage> {
        let disk = nix::sys::statvfs::statvfs(path).ok()?;
        (disk.blocks() > 0 && disk.files() > 0).then(|| Usage {
            blocks: 1.0 - disk.blocks_free() as f64 / disk.blocks() as f64,
            inodes: 1.0 - disk.files_free() as f64 / disk.files() as f64,
        })
    }

    /// The fractions of `--gc_delay` for which sandboxes are kept, by blocks and by inodes.
    ///
    /// `None` unless inodes halve that time at least. Many healthy disks use a few percent more of
    /// their inodes than of their space.
    fn shortened_ages(self, headroom: f64) -> Option<[f64; 2]> {
        let ages = [self.blocks, self.inodes].map(|used| (1.0 - headroom - used).max(0.0));
        (ages[1] < ages[0] / 2.0).then_some(ages)
    }

    fn describe(self, path: &str) -> String {
        format!(
            "the disk of {} has used {:.0} % of its inodes and {:.0} % of its space, and Apache \
             Mesos counts only space",
            quote(Path::new(path)),
            100.0 * self.inodes,
            100.0 * self.blocks
        )
    }
}

/// For an agent that takes the place of another build.
pub fn check_inodes(flags: &AgentFlags, report: &Report) {
    let work_dir = &flags.directories.work_dir;
    let has_sandboxes = Path::new(work_dir).join("slaves").is_dir();
    if let Some(usage) = Usage::of(work_dir).filter(|_| has_sandboxes)
        && let Some(ages) = usage.shortened_ages(flags.garbage.gc_disk_headroom)
    {
        let [old, new] = ages.map(|age| age * flags.garbage.gc_delay.as_secs_f64() / 3600.0);
        report.warn(format!(
            "{}. This agent would keep finished sandboxes for {new:.1} hours instead of {old:.1}, \
             and delete older ones at its start: copy what you need, or free inodes first",
            usage.describe(work_dir)
        ));
    }

    let store = &flags.images.docker_store_dir;
    if let Some((config, usage)) = flags.images.image_gc_config.as_ref().zip(Usage::of(store))
        && (usage.blocks..usage.inodes).contains(&(1.0 - config.image_disk_headroom))
    {
        report.warn(format!(
            "{}. This agent would delete its unused images (--image_gc_config): free inodes first",
            usage.describe(store)
        ));
    }
}

/// Warns of a store with images that cleaners can damage.
pub fn check_image_store(flags: &AgentFlags, report: &Report) {
    let store = Path::new(&flags.images.docker_store_dir);
    let is_temporary = TEMPORARY.iter().any(|root| store.starts_with(root));

    if is_temporary && has_images(store) {
        report.warn(format!(
            "the image store stays in {}, where a cleaner of temporary files can delete the files \
             of running tasks: exclude it from cleaners, or set --docker_store_dir to another \
             directory, which pulls all images again",
            quote(store)
        ));
    }
}

/// Warns if `target` would not find the images of the Mesos containerizer.
pub fn check_rollback(argv: &[String], flags: &AgentFlags, target: Release, report: &Report) {
    if flags.images.image_providers.is_none() {
        return;
    }
    let release = target.name();
    let store = Path::new(&flags.images.docker_store_dir);
    let is_given = super::flags::given(argv).contains_key("docker_store_dir");
    let is_in_work_dir = store == provisioner::store_in(flags.directories.work_dir.as_ref());
    let is_unknown = is_in_work_dir && target < FIRST_WITH_OWN_STORE;
    if is_unknown && !is_given && has_images(store) {
        report.warn(format!(
            "rollback: {release} uses another image store, so the agent would pull all images \
             again: set --docker_store_dir={}",
            quote(store)
        ));
    }
}

pub fn has_images(store: &Path) -> bool {
    store.join("storedImages").exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inodes_count_only_if_they_halve_the_time_that_blocks_leave() {
        let warns = |blocks, inodes| Usage { blocks, inodes }.shortened_ages(0.1).is_some();
        assert!(warns(0.1, 0.95) && warns(0.1, 0.6) && warns(0.85, 0.9));
        assert!(!warns(0.1, 0.2) && !warns(0.6, 0.1) && !warns(0.95, 0.99));
    }
}
