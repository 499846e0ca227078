//! Keeps recent figures of the GPUs that containers hold.
//!
//! One thread asks [a process of its own](launch::gpu_usage), which runs only while a GPU is held,
//! so that an idle machine's driver can be unloaded. Readers never wait for either. If the driver
//! hangs, the figures grow old, and then count as missing.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use launch::gpu_usage::{SUBCOMMAND, Usage};

use super::Gpus;
use super::selection::Card;

const INTERVAL: Duration = Duration::from_secs(2);
/// An older sample counts as missing.
const MAX_AGE: Duration = Duration::from_secs(10);
/// After a failure of the process.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// The latest sample of each GPU, by minor number.
#[derive(Debug, Default)]
pub struct Samples(Mutex<BTreeMap<u32, (Instant, Usage)>>);

impl Samples {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u32, (Instant, Usage)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn get(&self, minor: u32) -> Usage {
        let sample = self.lock().get(&minor).copied();
        let recent = sample.filter(|(time, _)| time.elapsed() < MAX_AGE);
        recent.map(|(_, usage)| usage).unwrap_or_default()
    }
}

/// The running process. Dropping it waits until the process has closed NVML.
struct Reader(Child);

impl Reader {
    fn start(program: &Path) -> io::Result<Reader> {
        let mut command = crate::host::program::command(program);
        command.arg(SUBCOMMAND);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command.spawn().map(Reader)
    }

    fn ask(&mut self, card: &Card) -> io::Result<Usage> {
        let ended = || io::Error::other("it has exited");
        let pipes = self.0.stdin.as_mut().zip(self.0.stdout.as_mut());
        let (input, output) = pipes.ok_or_else(ended)?;

        writeln!(input, "{}", card.index)?;
        // Nothing follows the line, so the buffer loses nothing.
        let line = BufReader::new(output).lines().next().ok_or_else(ended)??;
        Ok(Usage::parse(&line))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        // This closes its input first.
        let _ = self.0.wait();
    }
}

/// Takes one sample of each held GPU. Returns the process if that is still needed.
fn sample(gpus: &Gpus, program: &Path, reader: Option<Reader>) -> io::Result<Option<Reader>> {
    let held = gpus.allocator().all_held();
    gpus.samples.lock().retain(|minor, _| held.contains(minor));
    if held.is_empty() {
        return Ok(None);
    }

    let mut reader = reader.map_or_else(|| Reader::start(program), Ok)?;
    for card in gpus.cards(&held) {
        let usage = reader.ask(&card)?;
        let sample = (Instant::now(), usage);
        gpus.samples.lock().insert(card.minor, sample);
    }
    Ok(Some(reader))
}

fn run(gpus: &Weak<Gpus>, program: &Path) {
    let mut reader = None;
    while let Some(gpus) = gpus.upgrade() {
        let pause = match sample(&gpus, program, reader.take()) {
            Ok(running) => {
                reader = running;
                INTERVAL
            }
            Err(error) => {
                let (program, cause) = (program.display(), stout::strerror(&error));
                tracing::warn!("Failed to read the use of GPUs with '{program}': {cause}");
                RETRY_PAUSE
            }
        };
        std::thread::sleep(pause);
    }
}

/// Samples for as long as `gpus` exists. `program` is `mesos-containerizer`.
pub fn start(gpus: Weak<Gpus>, program: PathBuf) -> io::Result<()> {
    let thread = std::thread::Builder::new().name("gpu-usage".to_owned());
    thread.spawn(move || run(&gpus, &program)).map(drop)
}
