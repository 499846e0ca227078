//! The modules that `--hooks` and `--isolation` name.

use std::sync::Arc;

use crate::Config;
use crate::hooks::Hooks;
use crate::isolator::Isolator;
use crate::isolators::docker_volume::Volumes;
use crate::isolators::dvdi::Dvdi;

/// A module in `--isolation`.
#[derive(Debug, Clone)]
pub enum IsolatorModule {
    /// The built-in dvdi, which the containerizer creates because it shares its volumes with `docker/volume`.
    Dvdi,
    /// Any other.
    Other(Arc<dyn Isolator>),
}

/// Hooks and isolators, each in the order of their flag.
#[derive(Debug, Clone, Default)]
pub struct Modules {
    /// `--hooks`
    pub hooks: Hooks,
    /// They run after all built-in isolators.
    pub isolators: Vec<IsolatorModule>,
}

/// `docker_volumes` is the isolator `docker/volume`, if it is enabled.
pub(crate) fn isolators(
    config: &Config,
    docker_volumes: Option<&Volumes>,
) -> Result<Vec<Arc<dyn Isolator>>, String> {
    let create = |module: &IsolatorModule| match module {
        IsolatorModule::Other(isolator) => Ok(Arc::clone(isolator)),
        IsolatorModule::Dvdi => match Dvdi::new(config, docker_volumes) {
            Ok(dvdi) => Ok(Arc::new(dvdi) as Arc<dyn Isolator>),
            Err(error) => Err(format!(
                "Failed to create isolator '{}': {error}",
                Dvdi::NAME
            )),
        },
    };
    config.modules.isolators.iter().map(create).collect()
}
