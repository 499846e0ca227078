//! Asks the Nvidia Management Library (NVML) for the driver's version and its GPUs.
//!
//! The library is loaded at run time. Only functions that drivers have had since 2013 are required.

use std::ffi::{CStr, OsStr};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::LazyLock;

use nvml_wrapper::Nvml;
use nvml_wrapper::enum_wrappers::device::Brand;
use nvml_wrapper::error::NvmlError;

use super::selection::{Card, Driver, SelectionError};

/// Initializing NVML can take seconds for each GPU, so a process asks only once.
static DRIVER: LazyLock<Result<Driver, SelectionError>> = LazyLock::new(query);

/// The installed driver. Blocks on the first call.
pub fn driver() -> Result<Driver, SelectionError> {
    DRIVER.clone()
}

fn card(nvml: &Nvml, index: u32) -> Result<Card, NvmlError> {
    let device = nvml.device_by_index(index)?;
    let brand = device.brand().ok().filter(|brand| *brand != Brand::Unknown);
    Ok(Card {
        index,
        minor: device.minor_number()?,
        brand: brand.map(|brand| brand.as_c()),
        // Older drivers and smaller cards have no MIG, and answer with an error.
        is_partitioned: device.mig_mode().is_ok_and(|mode| mode.current == 1),
    })
}

fn library(nvml: &Nvml) -> Option<PathBuf> {
    let function = *nvml.lib().nvmlShutdown.as_ref().ok()?;
    // SAFETY: all zeros are a valid `Dl_info`, and its name stays valid while the library is loaded.
    let name = unsafe {
        let mut info: libc::Dl_info = std::mem::zeroed();
        let found = libc::dladdr(function as *const libc::c_void, &raw mut info);
        (found != 0 && !info.dli_fname.is_null()).then(|| CStr::from_ptr(info.dli_fname))?
    };
    std::path::absolute(OsStr::from_bytes(name.to_bytes())).ok()
}

fn query() -> Result<Driver, SelectionError> {
    let failed = |error: NvmlError| SelectionError::Nvml(error.to_string());
    // Dropping it closes the devices, so the agent keeps no GPU busy.
    let nvml = Nvml::init().map_err(|error| match error {
        NvmlError::LibloadingError(cause) => SelectionError::NoLibrary(cause.to_string()),
        other => failed(other),
    })?;
    let indexes = 0..nvml.device_count().map_err(failed)?;
    Ok(Driver {
        version: nvml.sys_driver_version().map_err(failed)?,
        library: library(&nvml),
        cards: indexes
            .map(|index| card(&nvml, index).map_err(|error| error.to_string()))
            .collect(),
    })
}
