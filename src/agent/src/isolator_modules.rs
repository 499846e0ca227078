//! The modules in `--isolation`.

mod plugin;
mod session;

use std::path::Path;
use std::sync::Arc;

use containerizer::IsolatorModule;
use daemon::modules::{COMMAND_ISOLATOR, DVDI, Named, is_instance_of};
use plugins::{Host, Kind};

use self::plugin::PluginIsolator;
pub use self::session::DEADLINE;
use crate::command_modules::CommandIsolator;

/// Waits for `future` in a method of an isolator, which may block.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(future))
}

/// `None` for a name that is not loaded, which the plan reports.
pub fn create(
    name: &str,
    named: &Named,
    host: &Host,
    runtime_dir: &Path,
) -> Result<Option<IsolatorModule>, String> {
    match (named.built_in.get(name), host.plugin(name, Kind::Isolator)) {
        (Some(_), _) if name == DVDI => {
            containerizer::check_dvdcli("dvdi").map(|()| Some(IsolatorModule::Dvdi))
        }
        (Some(parameters), _) if is_instance_of(name, COMMAND_ISOLATOR) => {
            Ok(Some(IsolatorModule::Other(Arc::new(CommandIsolator::new(
                name,
                parameters,
                runtime_dir,
            )?))))
        }
        (Some(_), _) => Err("The module is not an isolator".to_owned()),
        (None, Some(plugin)) => Ok(Some(IsolatorModule::Other(Arc::new(PluginIsolator::new(
            plugin,
            runtime_dir,
        )?)))),
        (None, None) => Ok(None),
    }
}
