//! The flags that Apache Mesos 1.11.0 does not have. It exits at one on its command line and ignores one in its environment.

/// Of masters and agents.
pub const OWN_FLAGS: &[&str] = &[
    "agent_proxy_credentials",
    "audit_log",
    "audit_reads",
    "cleanup_log_files",
    "disabled_guards",
    "docker_unprivileged",
    "fast_disk_quota_enforcement",
    "framework_principals",
    "legacy_json_endpoints",
    "log_format",
    "max_concurrent_fetches",
    "max_concurrent_launches",
    "max_concurrent_layer_downloads",
    "max_concurrent_pulls",
    "max_concurrent_unpacks",
    "max_stall_time",
    "offer_policy",
    "on_lost_leadership",
    "require_verified_master",
];
