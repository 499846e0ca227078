//! The unit `mesos-services`, which a rollback to Apache Mesos removes with `mesos run --file`.

use stout::Release;

use super::Report;
use super::systemd::Unit;

/// Only warns: the replicas keep running, and the daemons' rollback may be urgent.
pub fn check_rollback(target: Release, report: &Report) {
    if target.is_own() || !Unit::named("mesos-services").is_some_and(is_in_use) {
        return;
    }

    report.warn(format!(
        "rollback: the unit mesos-services is enabled or running, but {} has neither that unit nor \
         'mesos run --file'. Its process keeps running, but cannot be reloaded or started again. \
         Once no machine runs it, the replicas keep running, but nothing replaces them. First move \
         the unit to machines that keep this release, or move each service to a command line. Then \
         run 'systemctl disable --now mesos-services' here. \
         See docs/guides/services-in-git.md#before-a-rollback",
        target.name()
    ));
}

/// On a machine with both daemons, the first rollback has already removed the unit's file.
fn is_in_use(unit: Unit) -> bool {
    let state = unit.value("ActiveState");
    unit.value("UnitFileState").starts_with("enabled")
        || matches!(state, "active" | "activating" | "reloading")
}
