//! What a master's restart or rollback opens or closes of the routes that Apache Mesos lacks.

use std::path::Path;

use daemon::forks::Daemon;
use libprocess::http::HeaderMap;
use master::flags::MasterFlags;
use stout::Release;
use stout::flags::Loaded;

use super::{Report, peers};
use crate::exposure;
use crate::migrate::build::{self, Build};

const FIRST_CLOSED_BY_DEFAULT: Release = Release::Own(11);
/// Where this file exists, the packages of release 0.10 close the proxy.
const MARKER: &str = "/usr/share/mesos-closed-agent-proxy";

pub fn check(flags: &Loaded<MasterFlags>, rollback_to: Option<Release>, report: &Report) {
    let is_open = flags.security.agent_proxy;
    let rules = flags.security.firewall_rules.as_deref();
    let Some(target) = rollback_to else {
        for text in exposure::warnings(is_open, rules) {
            report.warn(text);
        }
        return;
    };
    if !target.is_own() || is_open || rules.is_some_and(exposure::replace_the_flag) {
        return;
    }

    if target < FIRST_CLOSED_BY_DEFAULT && depends_on_the_default(flags) {
        report.warn(format!(
            "rollback: {} serves sandboxes through /agent-proxy and commands through \
             /task-command by default: to keep them closed, set MESOS_AGENT_PROXY=false",
            target.name()
        ));
    }
}

/// Warns if the master at `address` has the proxy, and its successor would not.
pub async fn check_predecessor(address: &str, flags: &Loaded<MasterFlags>, report: &Report) {
    if !depends_on_the_default(flags) {
        return;
    }
    let server = peers::server(Daemon::Master, address);
    if !matches!(build::identify(&server, None).await, Build::Ours { .. }) {
        return;
    }

    // `/flags` omits a default, and may need a password. A firewall rule answers 403.
    let response = peers::ask(server.probe("/master/agent-proxy", HeaderMap::new())).await;
    if !response.is_some_and(|response| matches!(response.status.as_u16(), 403 | 404)) {
        report.warn(
            "the restart would turn --agent_proxy off, which is the default. If users cannot \
             connect to the agents, set MESOS_AGENT_PROXY=true on all masters. Otherwise they lose \
             the tasks' logs and files, in mesos and in the web UI",
        );
    }
}

fn depends_on_the_default(flags: &Loaded<MasterFlags>) -> bool {
    !flags.is_given("agent_proxy") && !Path::new(MARKER).exists()
}
