//! The program `mesos-log`: works on the directory of a replicated log, while no master does.
//!
//! Upstream: `src/log/main.cpp`, `src/log/tool/`. Its `benchmark` is not here.

mod initialize;
mod read;
mod replica;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};

use replicated_log::{Restored, Ticket, Write};
use state_store::StorageError;
use state_store::leveldb::Storage;
use stout::flags::{FlagSet, Loaded, Source};

const USAGE: &str = "Usage: mesos-log <command> [OPTIONS]\n\nAvailable commands:\n    help\n    initialize\n    read\n    replica\n";

/// Runs the program; gives its exit status.
pub fn main() -> i32 {
    let mut arguments: Vec<String> = std::env::args_os().map(|text| text.to_string_lossy().into_owned()).skip(1).collect();
    if arguments.first().is_some_and(|command| command == "help") {
        if arguments.len() == 1 {
            logging::errln!("{}", USAGE.trim_end());
            return 0;
        }
        arguments.remove(0);
        arguments.truncate(1);
        arguments.push("--help".to_owned());
    }
    let Some(command) = arguments.first().cloned() else {
        logging::errln!("{}", USAGE.trim_end());
        return 1;
    };
    arguments[0] = format!("mesos-log {command}");
    let result = match command.as_str() {
        "initialize" => load(&arguments).and_then(|flags| initialize::run(&flags)),
        "read" => load(&arguments).and_then(|flags| read::run(&flags)),
        "replica" => load(&arguments).and_then(|flags| replica::run(&flags)),
        _ => Err(format!("Cannot find command '{}'\n\n{USAGE}", stout::secrets::uri(&command))),
    };
    match result {
        Ok(()) => 0,
        Err(text) => {
            logging::errln!("{text}");
            1
        }
    }
}

/// A command's flags; the error is for the user. Starts logging.
trait Command: FlagSet + Default {
    fn wants_help(&self) -> bool;
}

fn load<F: Command>(arguments: &[String]) -> Result<Loaded<F>, String> {
    let read_file = |path: &str| stout::text::of_file(std::fs::read(path));
    let environment = BTreeMap::new();
    let source = Source { argv: arguments, environment: &environment, prefix: None, read_file: &read_file };
    let (flags, loaded) = stout::flags::load(F::default(), &source);
    if flags.wants_help() {
        return Err(flags.usage(None));
    }
    loaded.map_err(|error| flags.usage(Some(&error.to_string())))?;
    let logging = logging::Logging::start("mesos-log", &logging::flags_from_env()).map_err(|error| error.to_string())?;
    // Until the program ends.
    std::mem::forget(logging);
    Ok(flags)
}

fn path<F: FlagSet>(flags: &Loaded<F>, path: Option<&String>) -> Result<PathBuf, String> {
    path.map(PathBuf::from).ok_or_else(|| flags.usage(Some("Missing required option --path")))
}

/// Does the work, but waits no longer than the limit. What is not done then ends with the program.
fn within<T: Send + 'static>(
    limit: Option<stout::Duration>,
    what: &str,
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let Some(limit) = limit else { return work() };
    let (done, result) = channel();
    std::thread::spawn(move || done.send(work()));
    match result.recv_timeout(limit.to_std()) {
        Ok(result) => result,
        Err(RecvTimeoutError::Timeout) => Err(format!("Timed out while {what}")),
        Err(RecvTimeoutError::Disconnected) => Err("the operation was aborted".to_owned()),
    }
}

/// A log's directory, opened by nobody else.
pub(crate) struct Directory {
    /// None only while it is let go of.
    storage: Option<Storage>,
    stored: Receiver<Result<Ticket, StorageError>>,
}

impl Directory {
    pub(crate) fn open(path: &std::path::Path) -> Result<(Self, Restored), String> {
        let (send, stored) = channel();
        let (storage, restored) = Storage::open(path, move |result| drop(send.send(result))).map_err(|error| error.to_string())?;
        Ok((Self { storage: Some(storage), stored }, restored))
    }

    pub(crate) fn store(&self, write: Write) -> Result<(), String> {
        self.storage.as_ref().ok_or("the log's storage thread has stopped")?.store(Ticket(1), write);
        match self.stored.recv() {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("the log's storage thread has stopped".to_owned()),
        }
    }
}

impl Drop for Directory {
    /// Waits until another process, or this one, can open the directory again.
    fn drop(&mut self) {
        self.storage = None;
        while self.stored.recv().is_ok() {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_is_waited_for_no_longer_than_allowed() {
        let limit = |seconds| Some(stout::Duration::from_secs(seconds));
        let (end, ended) = channel::<()>();
        let late = within(limit(0), "waiting", move || ended.recv().map_err(|error| error.to_string()));
        assert_eq!(late, Err("Timed out while waiting".to_owned()));
        drop(end);
        assert_eq!(within(limit(600), "counting", || Ok(2)), Ok(2));
        assert_eq!(within(None, "counting", || Ok(3)), Ok(3));
    }
}
