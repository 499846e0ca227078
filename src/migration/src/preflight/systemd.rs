//! What `systemctl` says about a unit.

use std::time::Duration;

use daemon::forks::Daemon;
use launch::program::Call;

const TIMEOUT: Duration = Duration::from_secs(60);

/// What `systemctl show` prints about a unit.
pub struct Unit(String);

/// `None` if the command fails, as it does on a machine without systemd.
pub fn systemctl(arguments: &[&str]) -> Option<String> {
    let output = Call::new("systemctl")
        .args(arguments)
        .timeout(TIMEOUT)
        .run()
        .ok()?;
    output.status.success().then(|| output.text())
}

impl Unit {
    /// An absolute path names the mount unit for that directory.
    pub fn named(name: &str) -> Option<Unit> {
        systemctl(&["show", name]).map(Unit)
    }

    /// The services under which the packages run this daemon. They need not exist.
    pub fn of_packages(daemon: Daemon) -> impl Iterator<Item = Unit> {
        let names: &[&str] = match daemon {
            Daemon::Master => &["mesos-master"],
            Daemon::Agent => &["mesos-slave", "mesos-agent"],
        };
        names.iter().filter_map(|name| Unit::named(name))
    }

    pub fn values(&self, properties: &[&str]) -> impl Iterator<Item = &str> {
        let lines = self.0.lines().filter_map(|line| line.split_once('='));
        lines
            .filter(move |(name, _)| properties.contains(name))
            .map(|(_, value)| value)
    }

    /// Empty if the unit lacks the property.
    pub fn value(&self, property: &str) -> &str {
        let mut lines = self.0.lines().filter_map(|line| line.split_once('='));
        let found = lines.find(|(name, _)| *name == property);
        found.map_or("", |(_, value)| value)
    }

    /// The file that defines it. A mount that somebody has made by hand has none.
    pub fn file(&self) -> Option<&str> {
        let file = self.value("FragmentPath");
        (self.value("LoadState") == "loaded" && !file.is_empty()).then_some(file)
    }
}
