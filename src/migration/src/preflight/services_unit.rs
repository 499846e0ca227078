//! The units `mesos-services` and `mesos-proxy`, which a rollback can remove with their commands.

use stout::Release;

use super::Report;
use super::systemd::Unit;

/// Only warns: the replicas keep running, and the daemons' rollback may be urgent.
pub fn check_rollback(target: Release, report: &Report) {
    let has_proxy = matches!(target, Release::Own(11..));
    if !has_proxy && Unit::named("mesos-proxy").is_some_and(is_in_use) {
        report.warn(format!(
            "rollback: the unit mesos-proxy is enabled or running, but {} lacks 'mesos proxy'. \
             Its process keeps running, but cannot be reloaded or started again. First move it to \
             a machine that keeps this release. See docs/guides/proxy.md",
            target.name()
        ));
    }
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
