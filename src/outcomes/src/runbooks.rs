//! The findings of doctor, each with the page of the manual that says what to do.

/// The ID of a finding, and the name of its runbook.
const RUNBOOKS: &[(&str, &str)] = &[
    ("agent_id_changed", "agent-lost"),
    ("agent_proxy_differs", "agent-proxy-differs"),
    ("agents_flapping", "agent-lost"),
    ("agents_refused", "agent-refused"),
    ("agents_unresponsive", "agent-lost"),
    ("agents_unused", "agent-unused"),
    ("certificate_expiring", "certificate-expiring"),
    ("clock_skew", "clock-skew"),
    ("containers_stuck", "task-stuck"),
    ("crash_loop", "task-fails"),
    ("credentials_without_secret", "empty-password"),
    ("data_disk_failing", "disk-full"),
    ("dead_agents", "agent-lost"),
    ("descriptors_exhausted", "few-descriptors"),
    ("disk_filling", "disk-full"),
    ("disk_read_only", "disk-full"),
    ("docker_down", "task-stuck"),
    ("drains_overdue", "kill-stuck"),
    ("frameworks_disconnected", "scheduler-disconnected"),
    ("frameworks_flapping", "scheduler-disconnected"),
    ("frameworks_removed", "scheduler-disconnected"),
    ("frameworks_starved", "nothing-starts"),
    ("gpus_unusable", "launches-fail"),
    ("hosts_unmatched", "agent-unused"),
    ("jobs_failed", "job-failed"),
    ("jobs_missed", "job-failed"),
    ("kills_overdue", "kill-stuck"),
    ("launches_failing", "launches-fail"),
    ("launches_overdue", "task-stuck"),
    ("launches_rejected", "nothing-starts"),
    ("leader_unresponsive", "no-leader"),
    ("maintenance_due", "maintenance-due"),
    ("master_behind", "master-slow"),
    ("masters_missing", "master-missing"),
    ("masters_unreachable", "master-missing"),
    ("no_leader", "no-leader"),
    ("offers_blocked", "nothing-starts"),
    ("offers_hoarded", "nothing-starts"),
    ("plugins_down", "plugin-failing"),
    ("quorum_lost", "no-leader"),
    ("quorum_wrong", "quorum-wrong"),
    ("quota_too_low", "nothing-starts"),
    ("quota_unmet", "quota-not-kept"),
    ("reservations_unusable", "reservations-unused"),
    ("schedulers_refused", "scheduler-refused"),
    ("service_updates_stuck", "service-unhealthy"),
    ("services_unhealthy", "service-unhealthy"),
    ("several_leaders", "quorum-wrong"),
    ("subroles_outside_quota", "quota-not-kept"),
    ("updates_unacknowledged", "kill-stuck"),
    ("version_skew", "version-skew"),
    ("volumes_undeleted", "disk-full"),
    ("volumes_unmounted", "volume-data"),
    ("volumes_unusable", "reservations-unused"),
    ("volumes_unused", "volume-data"),
    ("volumes_unwritable", "volume-data"),
    ("work_dir_replaced", "disk-full"),
    ("work_stalled", "task-stuck"),
    ("zookeeper_unreachable", "no-leader"),
];

/// The IDs of all findings.
pub fn findings() -> impl Iterator<Item = &'static str> {
    RUNBOOKS.iter().map(|(finding, _)| *finding)
}

/// The path of a finding's runbook, or else of the list of runbooks.
pub fn path(finding: &str) -> String {
    let row = RUNBOOKS.iter().find(|(id, _)| *id == finding);
    format!(
        "docs/runbooks/{}.md",
        row.map_or("README", |(_, name)| name)
    )
}
