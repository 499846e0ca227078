//! The ACL that a refused request needs. Masters and agents answer 403 without naming it.

/// `request` is a call's name, an endpoint or a file's path.
pub fn hint(request: &str) -> String {
    let names = match request {
        "DRAIN_AGENT" => {
            "drain_agents and deactivate_agents (with --mark-gone also mark_agents_gone)"
        }
        "DEACTIVATE_AGENT" => "deactivate_agents",
        "REACTIVATE_AGENT" => "reactivate_agents",
        "MARK_AGENT_GONE" => "mark_agents_gone",
        "TEARDOWN" | "/master/kill-task" => "teardown_frameworks",
        "UPDATE_QUOTA" => "update_quotas",
        "UPDATE_WEIGHTS" => "update_weights",
        "UPDATE_MAINTENANCE_SCHEDULE" => "update_maintenance_schedules",
        "START_MAINTENANCE" => "start_maintenances",
        "STOP_MAINTENANCE" => "stop_maintenances",
        "UNRESERVE_RESOURCES" => "unreserve_resources",
        "DESTROY_VOLUMES" => "destroy_volumes",
        "SET_LOGGING_LEVEL" => "set_log_level",
        "LAUNCH_NESTED_CONTAINER_SESSION" => {
            "launch_nested_container_sessions_as_user and launch_nested_container_sessions_under_parent_with_user"
        }
        "ATTACH_CONTAINER_INPUT" => "attach_containers_input",
        "ATTACH_CONTAINER_OUTPUT" => "attach_containers_output",
        "WAIT_CONTAINER" | "WAIT_NESTED_CONTAINER" => "wait_nested_containers",
        "/master/log" | "/slave/log" => "access_mesos_logs",
        crate::REGISTRY => "view_roles, get_quotas and get_maintenance_schedules",
        path if path.starts_with("/frameworks/") => "access_sandboxes",
        path if path.ends_with("/monitor/statistics") => "get_endpoints",
        _ => return String::new(),
    };
    format!(". Its --acls must grant {names}")
}
