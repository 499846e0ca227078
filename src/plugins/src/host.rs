//! The plug-ins of one daemon.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::coverage::Coverage;
use crate::metrics::Counters;
use crate::supervisor::{State, Supervisor};
use crate::{Daemon, Kind, Module, Observer, Plugin};

/// Gives access to modules by name. The default has none, and does no work.
#[derive(Debug, Clone, Default)]
pub struct Host {
    modules: BTreeMap<String, Arc<Hosted>>,
    programs: Vec<Arc<Supervisor>>,
    runtime: Arc<OnceLock<Handle>>,
}

/// A module and the program that serves it.
#[derive(Debug)]
pub(crate) struct Hosted {
    pub(crate) module: Module,
    pub(crate) program: Arc<Supervisor>,
    pub(crate) counters: Counters,
    coverage: Mutex<Coverage>,
    pub(crate) observer: OnceLock<Arc<dyn Observer>>,
    /// Later generations are reported as down. See [`Plugin::report_up_to`].
    pub(crate) up_to: AtomicU64,
    /// Set by [`Host::start`].
    pub(crate) runtime: Arc<OnceLock<Handle>>,
}

impl Hosted {
    pub(crate) fn coverage(&self) -> MutexGuard<'_, Coverage> {
        self.coverage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the module can do all that the daemon uses it for.
    fn is_up(&self) -> bool {
        let State::Up(instance) = &*self.program.state.borrow() else {
            return false;
        };
        let used = self.program.used();
        let mut own = used.iter().filter(|(name, _)| *name == self.module.name);
        instance.link.is_open()
            && instance.generation <= self.up_to.load(Ordering::Relaxed)
            && own.all(|(name, kind)| instance.declares(name, *kind))
    }
}

impl Host {
    /// Executes nothing yet, and needs no runtime.
    pub fn new(
        modules: impl IntoIterator<Item = Module>,
        daemon: Daemon,
        work_dir: Option<&str>,
    ) -> Self {
        let mut by_file: BTreeMap<PathBuf, Vec<Module>> = BTreeMap::new();
        for module in modules {
            by_file.entry(module.file.clone()).or_default().push(module);
        }
        let mut host = Self::default();
        for (file, modules) in by_file {
            let program = Arc::new(Supervisor {
                file,
                modules,
                daemon,
                work_dir: work_dir.map(str::to_owned),
                state: watch::Sender::new(State::Starting),
                generation: watch::Sender::new(0),
                used: Mutex::default(),
                handovers: Mutex::default(),
            });
            for module in &program.modules {
                let hosted = Hosted {
                    module: module.clone(),
                    program: program.clone(),
                    counters: Counters::default(),
                    coverage: Mutex::default(),
                    observer: OnceLock::new(),
                    up_to: AtomicU64::new(u64::MAX),
                    runtime: host.runtime.clone(),
                };
                host.modules.insert(module.name.clone(), Arc::new(hosted));
            }
            host.programs.push(program);
        }
        host
    }

    /// Starts the programs without waiting for them. They run until the current runtime or the process ends.
    pub fn start(&self) {
        self.start_owned().detach_all();
    }

    /// As [`Self::start`], but dropping the result kills the programs. The rest of their output is still logged.
    pub fn start_owned(&self) -> JoinSet<()> {
        let is_first = self.runtime.set(Handle::current()).is_ok();
        let programs = self.programs.iter().filter(|_| is_first);
        programs.map(|program| program.clone().run()).collect()
    }

    /// Reports all later calls. Only the first observer counts.
    pub fn observe(&self, observer: Arc<dyn Observer>) {
        for hosted in self.modules.values() {
            let _ = hosted.observer.set(observer.clone());
        }
    }

    pub fn is_empty(&self) -> bool {
        self.modules.is_empty()
    }

    /// The module with this name, to be called as `kind`. Whether it is of that kind shows when its program has started.
    pub fn plugin(&self, module: &str, kind: Kind) -> Option<Plugin> {
        let hosted = self.modules.get(module)?;
        hosted.program.used().insert((module.to_owned(), kind));
        Some(Plugin::new(hosted.clone(), kind))
    }

    /// Describes the methods that a mandatory hook was found to lack, as a text that follows its name.
    pub fn missing_methods(&self, module: &str) -> Option<String> {
        let hosted = self.modules.get(module)?;
        let generation = *hosted.program.generation.borrow();
        hosted.coverage().gap(
            hosted.program.daemon,
            generation,
            &hosted.module.settings.required_methods,
        )
    }

    /// Names and values for `/metrics/snapshot`.
    pub fn metrics(&self) -> Vec<(String, f64)> {
        let mut all = Vec::new();
        for (module, hosted) in &self.modules {
            let process = [
                ("up", f64::from(hosted.is_up())),
                ("starts", *hosted.program.generation.borrow() as f64),
            ];
            let values = process.into_iter().chain(hosted.counters.values());
            all.extend(values.map(|(name, value)| (format!("plugins/{module}/{name}"), value)));
        }
        all
    }
}
