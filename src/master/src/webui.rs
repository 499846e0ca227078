//! The web UI: static files that show the master's and the agents' endpoints.
//!
//! Upstream: the three `provide` of `Master::initialize`; the files are ours (`src/master/webui`).

use std::path::Path;

use libprocess::http::{BuiltIn, Router};

const INDEX: BuiltIn = &[("index.html", include_bytes!("../webui/index.html"))];

macro_rules! files {
    ($directory:literal: $($file:literal)+) => {
        &[$(($file, include_bytes!(concat!("../webui/", $directory, "/", $file)))),+]
    };
}

/// The master serves its own runbooks, because a browser cannot open those of the package.
macro_rules! assets {
    ($($runbook:literal)+) => {
        &[
            ("mesos.css", include_bytes!("../webui/assets/mesos.css")),
            $((
                concat!("runbooks/", $runbook, ".txt"),
                include_bytes!(concat!("../../../docs/runbooks/", $runbook, ".md")),
            )),+
        ]
    };
}

const APP: BuiltIn = files!("app": "actions.js" "api.js" "cluster.js" "columns.js" "dialog.js" "doctor.js" "dom.js" "format.js" "main.js"
    "launch.js" "model.js" "pages/agents.js" "pages/executor.js" "pages/frameworks.js" "pages/home.js" "pages/maintenance.js" "pages/offers.js"
    "pages/roles.js" "pages/sandbox.js" "pages/task.js" "relay.html" "sources.js" "stream.js" "table.js" "usage.js" "explain.js"
    "bars.js" "pages/services.js" "selection.js" "service.js"
    "contact.js" "volumes.js" "declared.js" "output.js" "pages/map.js" "pages/search.js" "pages/runbook.js"
    "measurements.js" "pages/usage.js" "job.js" "log.js" "pages/jobs.js" "service-state.js");
const ASSETS: BuiltIn = assets!(
    "README" "agent-lost" "agent-proxy-differs" "agent-refused" "agent-unused"
    "certificate-expiring" "clock-skew" "daemon-down" "disk-full" "empty-password"
    "few-descriptors" "kill-stuck" "launches-fail" "log-lines-lost" "maintenance-due"
    "master-missing" "master-slow" "no-leader" "nothing-starts" "plugin-failing" "quorum-wrong"
    "quota-not-kept" "reload-failed" "reservations-unused" "scheduler-disconnected"
    "scheduler-refused" "service-unhealthy" "task-fails" "task-stuck" "version-skew"
    "volume-data" "job-failed" "proxy-returns-503"
);

/// Serves the UI that is installed in `directory` (`--webui_dir`), such as that of Apache Mesos; without one, ours.
pub fn provide(router: Router, directory: &Path) -> Router {
    let index = directory.join("index.html");
    if index.is_file() {
        router.provide("", index).provide("app", directory.join("app")).provide("assets", directory.join("assets"))
    } else {
        router.provide_built_in("", INDEX).provide_built_in("app", APP).provide_built_in("assets", ASSETS)
    }
}
