//! Serves the sandboxes of executors that ended long before the agent started. Attaching each under its three names in `/files`
//! would take several times the memory.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use agent_core::effect::RunPath;
use agent_core::ids::{ContainerId, ExecutorId, FrameworkId, SlaveId};
use agent_core::paths;
use authorizer::Action;
use daemon::authorization::{SharedAuthorizer, readers};
use libprocess::processes::Files;

type Key = (FrameworkId, ExecutorId);

/// An executor's latest run, and the user that decides who may read its sandbox.
type Run = (SlaveId, ContainerId, Arc<str>);

pub(crate) struct OldSandboxes {
    work_dir: PathBuf,
    runs: Mutex<BTreeMap<Key, Run>>,
}

impl OldSandboxes {
    /// An empty set, which `files` consults for names that are not attached.
    pub(crate) fn install(
        work_dir: &str,
        files: &Files,
        authorizer: &SharedAuthorizer,
    ) -> Arc<OldSandboxes> {
        let sandboxes = Arc::new(OldSandboxes {
            work_dir: work_dir.into(),
            runs: Mutex::default(),
        });
        let real = std::fs::canonicalize(work_dir).unwrap_or_else(|_| work_dir.into());
        let (shared, authorizer) = (Arc::clone(&sandboxes), authorizer.clone());
        files.set_fallback(move |name| {
            let (run, user) = shared.find(name)?;
            let path = paths::run(&real.to_string_lossy(), &run);
            Some((
                path.into(),
                readers(&authorizer, Action::AccessSandbox, Some(user.to_string())),
            ))
        });
        sandboxes
    }

    fn runs(&self) -> MutexGuard<'_, BTreeMap<Key, Run>> {
        self.runs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, run: RunPath, user: Arc<str>) {
        self.runs().insert(
            (run.framework, run.executor),
            (run.slave, run.container, user),
        );
    }

    /// Forgets the sandbox at `path`, if it is one of these.
    pub(crate) fn remove(&self, path: &str) {
        if let Some((run, _)) = self.find(path) {
            self.runs().remove(&(run.framework, run.executor));
        }
    }

    /// The sandbox that has exactly this name.
    fn find(&self, name: &str) -> Option<(RunPath, Arc<str>)> {
        let mut parts = name.rsplit('/');
        let (executor, framework) = (
            ExecutorId::new(parts.nth(2)?),
            FrameworkId::new(parts.nth(1)?),
        );
        let (slave, container, user) = self
            .runs()
            .get(&(framework.clone(), executor.clone()))?
            .clone();
        let (run, root) = (
            RunPath {
                slave,
                framework,
                executor,
                container,
            },
            self.work_dir.to_string_lossy(),
        );
        let names = [
            paths::run(&root, &run),
            paths::latest_run(&root, &run),
            paths::virtual_sandbox(&run.framework, &run.executor),
        ];
        names
            .map(PathBuf::from)
            .contains(&name.into())
            .then_some((run, user))
    }
}
