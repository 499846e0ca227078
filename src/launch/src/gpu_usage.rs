//! `mesos-containerizer gpu-usage`: reads the use of GPUs from NVML for the agent.
//!
//! A call into a broken driver can hang beyond any signal, or crash. In the agent's own process,
//! that would keep the agent from restarting, or end it.
//!
//! Each line of input is the index of a GPU, and is answered by one [`Usage`]. NVML stays open
//! until the input ends, because opening it can take seconds.

use std::fmt;
use std::io::{self, Write};

use nvml_wrapper::error::NvmlError;
use nvml_wrapper::{Device, Nvml};

/// The argument that selects this program.
pub const SUBCOMMAND: &str = "gpu-usage";

/// The figures of one GPU. Not every card and driver has all of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// In bytes.
    pub memory_used: Option<u64>,
    /// In bytes.
    pub memory_total: Option<u64>,
    /// The part of the driver's last period, of up to a second, in which a kernel ran.
    pub busy_percent: Option<u64>,
}

impl Usage {
    /// The opposite of its `Display`.
    pub fn parse(line: &str) -> Usage {
        let mut figures = line.split_whitespace().map(|word| word.parse().ok());
        Usage {
            memory_used: figures.next().flatten(),
            memory_total: figures.next().flatten(),
            busy_percent: figures.next().flatten(),
        }
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let figures = [self.memory_used, self.memory_total, self.busy_percent];
        figures.into_iter().try_for_each(|figure| match figure {
            Some(figure) => write!(formatter, "{figure} "),
            None => write!(formatter, "- "),
        })
    }
}

/// The used and the total memory. Drivers before 510 have only the first version of the call.
fn memory(device: &Device<'_>) -> Option<(u64, u64)> {
    if let Ok(memory) = device.memory_info() {
        return Some((memory.used, memory.total));
    }

    let first = device.nvml().lib().nvmlDeviceGetMemoryInfo.as_ref().ok()?;
    // SAFETY: the handle is valid while `device` is, and the function fills a struct of integers.
    unsafe {
        let mut memory = std::mem::MaybeUninit::zeroed();
        let has_succeeded = first(device.handle(), memory.as_mut_ptr()) == 0;
        let memory = memory.assume_init();
        has_succeeded.then_some((memory.used, memory.total))
    }
}

fn usage(nvml: &Nvml, index: &str) -> Option<Usage> {
    let device = nvml.device_by_index(index.parse().ok()?).ok()?;
    let (memory_used, memory_total) = memory(&device).unzip();
    let rates = device.utilization_rates().ok();
    Some(Usage {
        memory_used,
        memory_total,
        busy_percent: rates.map(|rates| rates.gpu.into()),
    })
}

fn serve() -> Result<(), NvmlError> {
    let nvml = Nvml::init()?;
    for index in io::stdin().lines().map_while(Result::ok) {
        let usage = usage(&nvml, &index).unwrap_or_default();
        if writeln!(io::stdout(), "{usage}").is_err() {
            break;
        }
    }
    Ok(())
}

/// Returns the exit status.
pub fn main() -> i32 {
    // While a call hangs, this process would not notice that the agent has ended.
    let _ = nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGKILL);

    let served = serve().inspect_err(|error| errln!("NVML failed: {error}"));
    served.is_err().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_figure_stays_missing() {
        let usage = Usage {
            memory_used: None,
            memory_total: Some(1 << 40),
            busy_percent: Some(0),
        };
        assert_eq!(Usage::parse(&usage.to_string()), usage);
    }
}
