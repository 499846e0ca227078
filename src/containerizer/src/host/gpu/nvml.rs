//! Asks the Nvidia Management Library (NVML) for the driver's version and its GPUs.
//!
//! The library is loaded at run time. Only functions that drivers have had since 2013 are called.

use std::sync::LazyLock;

use nvml_wrapper::Nvml;
use nvml_wrapper::error::NvmlError;

use super::selection::{Driver, SelectionError};

/// Initializing NVML can take seconds for each GPU, so a process asks only once.
static DRIVER: LazyLock<Result<Driver, SelectionError>> = LazyLock::new(query);

/// The installed driver. Blocks on the first call.
pub fn driver() -> Result<Driver, SelectionError> {
    DRIVER.clone()
}

fn query() -> Result<Driver, SelectionError> {
    let failed = |error: NvmlError| SelectionError::Nvml(error.to_string());
    // Dropping it closes the devices, so the agent keeps no GPU busy.
    let nvml = Nvml::init().map_err(|error| match error {
        NvmlError::LibloadingError(cause) => SelectionError::NoLibrary(cause.to_string()),
        other => failed(other),
    })?;
    let minor = |index| nvml.device_by_index(index)?.minor_number();
    let minors = (0..nvml.device_count().map_err(failed)?).map(minor);
    Ok(Driver {
        version: nvml.sys_driver_version().map_err(failed)?,
        minors: minors
            .map(|minor| minor.map_err(|error| error.to_string()))
            .collect(),
    })
}
