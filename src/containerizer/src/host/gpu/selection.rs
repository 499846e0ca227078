//! Decides from `--resources` and `--nvidia_gpu_devices` which GPUs an agent with `gpu/nvidia` offers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::nodes::MINORS;

/// What NVML reports.
#[derive(Debug, Clone)]
pub struct Driver {
    /// For example `535.104.05`.
    pub version: String,
    /// The path by which the loader has found NVML.
    pub library: Option<PathBuf>,
    /// Each GPU by its index, or why that GPU does not respond.
    pub cards: Vec<Result<Card, String>>,
}

/// One GPU.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Card {
    /// Its number in `nvidia-smi`.
    pub index: u32,
    /// The minor number of its device node.
    pub minor: u32,
    /// NVML's number for its product line, if the driver knows it.
    pub brand: Option<u32>,
    /// Whether it is in MIG mode, where CUDA uses only its instances.
    pub is_partitioned: bool,
}

/// What the agent's flags say.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The amount of `gpus` in `--resources`.
    pub amount: Option<f64>,
    /// `--nvidia_gpu_devices`
    pub indexes: Option<&'a [u32]>,
}

impl Request<'_> {
    /// Whether the two flags agree, on any machine.
    pub fn check(self) -> Result<(), SelectionError> {
        indexes(self, 0).map(drop).map_err(SelectionError::Flags)
    }
}

/// The GPUs to offer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inventory {
    /// The version of their driver.
    pub driver_version: String,
    /// The path by which the loader has found NVML.
    pub library: Option<PathBuf>,
    /// By minor number.
    pub cards: BTreeMap<u32, Card>,
}

/// Why the GPUs to offer cannot be determined.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SelectionError {
    /// The loader does not find `libnvidia-ml.so.1`.
    #[error(
        "NVML is not available ({0}): install the Nvidia driver, or remove 'gpu/nvidia' from --isolation"
    )]
    NoLibrary(String),
    /// The library is there, but a call failed.
    #[error("NVML failed: {0}. Check the driver with nvidia-smi")]
    Nvml(String),
    /// One GPU cannot be used.
    #[error("GPU {0} cannot be used: {1}. List the other GPUs in --nvidia_gpu_devices")]
    Unusable(u32, String),
    /// An index is out of range.
    #[error(
        "'--nvidia_gpu_devices' names GPU {index}, but this machine has {present}, numbered from 0"
    )]
    NoSuchGpu {
        /// The index in the flag.
        index: u32,
        /// The number of GPUs in the machine.
        present: usize,
    },
    /// The flags contradict each other.
    #[error("{0}")]
    Flags(&'static str),
}

/// The indexes that the flags select on a machine with `present` GPUs.
fn indexes(request: Request<'_>, present: usize) -> Result<Vec<u32>, &'static str> {
    let count = request.amount.map(|amount| {
        super::whole(amount).ok_or("The 'gpus' resource must be a non-negative integer")
    });
    match (count.transpose()?, request.indexes) {
        (None, None) => Ok((0..).take(present).collect()),
        (Some(0), None) => Ok(Vec::new()),
        (Some(0), Some(_)) => {
            Err("'--nvidia_gpu_devices' cannot be specified when '--resources' specifies 0 GPUs")
        }
        (None, Some(_)) => {
            Err("'--nvidia_gpu_devices' cannot be set without also setting 'gpus' in '--resources'")
        }
        (Some(_), None) => {
            Err("The `gpus` resource cannot be set without also setting `--nvidia_gpu_devices`")
        }
        (Some(_), Some(indexes)) if BTreeSet::from_iter(indexes).len() < indexes.len() => {
            Err("'--nvidia_gpu_devices' contains duplicates")
        }
        (Some(count), Some(indexes)) if count != indexes.len() => {
            Err("'--resources' and '--nvidia_gpu_devices' specify different numbers of GPU devices")
        }
        (Some(_), Some(indexes)) => Ok(indexes.to_vec()),
    }
}

/// Applies the rules of 1.11.0: either both flags select the same number of GPUs, or all GPUs are offered.
pub fn select(request: Request<'_>, driver: Driver) -> Result<Inventory, SelectionError> {
    let present = driver.cards.len();
    let card = |index: u32| match driver.cards.get(index as usize) {
        Some(Ok(card)) if MINORS.contains(&card.minor) => Ok((card.minor, *card)),
        Some(Ok(Card { minor, .. })) => Err(SelectionError::Unusable(
            index,
            format!("its minor number {minor} is not below {}", MINORS.end),
        )),
        Some(Err(cause)) => Err(SelectionError::Unusable(index, cause.clone())),
        None => Err(SelectionError::NoSuchGpu { index, present }),
    };
    let indexes = indexes(request, present).map_err(SelectionError::Flags)?;
    let cards = indexes.into_iter().map(card).collect::<Result<_, _>>()?;
    Ok(Inventory {
        driver_version: driver.version,
        library: driver.library,
        cards,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(
        amount: Option<f64>,
        indexes: Option<&[u32]>,
        minors: &[Option<u32>],
    ) -> Result<Vec<u32>, String> {
        let card = |minor| Card {
            minor,
            ..Card::default()
        };
        let cards = minors
            .iter()
            .map(|minor| minor.map(card).ok_or_else(|| "lost".to_owned()))
            .collect();
        let inventory = select(
            Request { amount, indexes },
            Driver {
                version: "1.0".to_owned(),
                library: None,
                cards,
            },
        );
        inventory
            .map(|found| Vec::from_iter(found.cards.into_keys()))
            .map_err(|error| error.to_string())
    }

    const THREE: &[Option<u32>] = &[Some(2), Some(0), Some(5)];

    // upstream: NvidiaGpuTest.NVIDIA_GPU_Discovery
    #[test]
    fn indexes_are_translated_to_minor_numbers() {
        assert_eq!(selected(None, None, THREE), Ok(vec![0, 2, 5]));
        assert_eq!(selected(Some(2.0), Some(&[2, 0]), THREE), Ok(vec![2, 5]));
        assert_eq!(selected(Some(0.0), None, THREE), Ok(vec![]));
    }

    #[test]
    fn flags_that_disagree_are_refused() {
        let refused = |amount, indexes, text: &str| {
            let error = selected(amount, indexes, THREE).unwrap_err();
            assert!(error.contains(text), "{error}");
        };
        refused(Some(0.0), Some(&[0]), "specifies 0 GPUs");
        refused(None, Some(&[0]), "without also setting 'gpus'");
        refused(
            Some(1.0),
            None,
            "without also setting `--nvidia_gpu_devices`",
        );
        refused(Some(0.5), Some(&[0]), "integer");
        refused(Some(2.0), Some(&[1, 1]), "duplicates");
        refused(Some(2.0), Some(&[1]), "different numbers");
        refused(Some(1.0), Some(&[3]), "names GPU 3, but this machine has 3");
    }

    #[test]
    fn a_broken_gpu_matters_only_if_it_is_selected() {
        let minors = [None, Some(1), Some(64)];
        assert_eq!(selected(Some(1.0), Some(&[1]), &minors), Ok(vec![1]));
        assert!(
            selected(None, None, &minors)
                .unwrap_err()
                .starts_with("GPU 0 cannot be used: lost")
        );
        assert!(
            selected(Some(1.0), Some(&[2]), &minors)
                .unwrap_err()
                .contains("not below 64")
        );
    }
}
