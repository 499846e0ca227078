//! Task statuses that the command executor makes.

use proto::mesos::framework_info::capability;
use proto::mesos::{
    CheckInfo, CheckStatusInfo, FrameworkInfo, TaskState, check_info, check_status_info,
};

/// Whether no status can follow.
pub fn is_terminal(state: TaskState) -> bool {
    state.is_terminal()
}

/// Whether the framework wants to hear of TASK_KILLING.
pub fn knows_killing(framework: Option<&FrameworkInfo>) -> bool {
    let capabilities = framework.into_iter().flat_map(|framework| &framework.capabilities);
    capabilities.into_iter().any(|capability| capability.r#type() == capability::Type::TaskKillingState)
}

/// What is known about a check before it has a result: only its kind.
pub fn empty_check_status(check: &CheckInfo) -> CheckStatusInfo {
    let mut status = CheckStatusInfo { r#type: check.r#type, ..CheckStatusInfo::default() };
    match check.r#type() {
        check_info::Type::Command => status.command = Some(check_status_info::Command::default()),
        check_info::Type::Http => status.http = Some(check_status_info::Http::default()),
        check_info::Type::Tcp => status.tcp = Some(check_status_info::Tcp::default()),
        check_info::Type::Unknown => {}
    }
    status
}
