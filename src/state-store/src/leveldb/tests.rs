use std::collections::BTreeMap;
use std::fs;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use proto::mesos::internal::log::{Action, Metadata, action, metadata::Status, record};

use super::*;

pub mod power;

struct Opened {
    storage: Storage,
    done: Receiver<Result<Ticket, StorageError>>,
    ticket: u64,
}

fn open(path: &Path) -> Result<(Opened, Restored), StorageError> {
    let (send, done) = channel();
    let (storage, restored) = Storage::open(path, move |result| drop(send.send(result)))?;
    Ok((Opened { storage, done, ticket: 0 }, restored))
}

impl Opened {
    fn store(&mut self, write: Write) {
        self.ticket += 1;
        self.storage.store(Ticket(self.ticket), write);
    }

    fn wait(&self) {
        while self.done.recv_timeout(Duration::from_secs(30)).expect("an answer").expect("stored") < Ticket(self.ticket) {}
    }

    /// Ends the thread, and with it the lock.
    fn close(self) {
        drop(self.storage);
        while self.done.recv_timeout(Duration::from_secs(30)).is_ok() {}
    }
}

fn appended(position: u64, size: usize) -> Write {
    let append = action::Append { bytes: vec![b'a' + (position % 26) as u8; size].into(), cksum: None };
    let action = Action {
        position,
        promised: 1,
        performed: Some(1),
        learned: Some(true),
        r#type: Some(action::Type::Append.into()),
        append: Some(append),
        ..Action::default()
    };
    Write { record: Record { r#type: record::Type::Action.into(), action: Some(action), ..Record::default() }, delete: Vec::new() }
}

fn voting() -> Write {
    let metadata = Metadata { status: Status::Voting.into(), promised: 3 };
    Write { record: Record { r#type: record::Type::Metadata.into(), metadata: Some(metadata), ..Record::default() }, delete: Vec::new() }
}

fn replica(restored: Restored) -> replicated_log::Replica {
    replicated_log::Replica::new(restored)
}

/// A log of some size in the directory; what it looks like when read.
fn filled(path: &Path, positions: u64, size: usize) -> String {
    let (mut log, _) = open(path).expect("opens");
    log.store(voting());
    for position in 0..positions {
        let mut write = appended(position, size);
        if position >= 10 && position % 10 == 0 {
            write.delete = (position - 10..position - 5).collect();
        }
        log.store(write);
    }
    log.wait();
    log.close();
    let (log, restored) = open(path).expect("opens again");
    let shown = format!("{:?}", replica(restored));
    log.close();
    shown
}

#[test]
fn what_was_stored_is_there_after_a_restart_and_what_was_deleted_is_not() {
    let directory = tempfile::tempdir().unwrap();
    filled(directory.path(), 100, 50_000);
    let (log, restored) = open(directory.path()).expect("opens");
    let replica = replica(restored);
    assert_eq!((replica.status(), replica.promised(), replica.ending()), (Status::Voting, 3, 99));
    assert!(replica.action(0).is_none() && replica.action(84).is_none() && replica.action(85).is_some());
    assert_eq!(replica.action(99).and_then(|action| action.append.as_ref()).map(|append| append.bytes.len()), Some(50_000));
    log.close();
}

#[test]
fn a_directory_is_opened_once() {
    let directory = tempfile::tempdir().unwrap();
    let (log, _) = open(directory.path()).expect("opens");
    let error = open(directory.path()).err().expect("is in use").to_string();
    assert!(error.contains(&directory.path().display().to_string()), "{error}");
    log.close();
    assert!(open(directory.path()).is_ok());
}

fn files(path: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(path).expect("a directory").map(|entry| entry.expect("an entry").path());
    let named = |path: PathBuf| (path.file_name().expect("a name").to_string_lossy().into_owned(), fs::read(&path).expect("a file"));
    entries.map(named).collect()
}

fn lay(path: &Path, files: &BTreeMap<String, Vec<u8>>) {
    let _ = fs::remove_dir_all(path);
    fs::create_dir_all(path).expect("a directory");
    files.iter().for_each(|(name, bytes)| fs::write(path.join(name), bytes).expect("a file"));
}

/// A log whose last writes are still in its write-ahead log.
fn live(path: &Path) -> (BTreeMap<String, Vec<u8>>, String) {
    filled(path, 40, 300);
    let (mut log, _) = open(path).expect("opens");
    (40..50).for_each(|position| log.store(appended(position, 300)));
    log.wait();
    let copied = files(path);
    log.close();
    let copy = path.join("copy");
    lay(&copy, &copied);
    let (log, restored) = open(&copy).expect("opens");
    let shown = format!("{:?}", replica(restored));
    log.close();
    (copied, shown)
}

#[test]
fn a_flipped_bit_in_any_file_is_an_error_that_names_the_file_or_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (pristine, expected) = live(directory.path());
    let copy = directory.path().join("damaged");
    let (mut errors, mut harmless, mut random) = (0, 0, 12345u64);
    for (name, bytes) in pristine.iter().filter(|(_, bytes)| !bytes.is_empty()) {
        for _ in 0..15 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let bit = (random >> 20) as usize % (bytes.len() * 8);
            let mut damaged = pristine.clone();
            damaged.get_mut(name).expect("the file")[bit / 8] ^= 1 << (bit % 8);
            lay(&copy, &damaged);
            match open(&copy) {
                Err(error) => {
                    errors += 1;
                    assert!(error.to_string().contains(name.as_str()), "{name} bit {bit}: {error}");
                    assert!(error.to_string().contains("move this directory away"), "{error}");
                }
                Ok((log, restored)) => {
                    harmless += 1;
                    assert_eq!(format!("{:?}", replica(restored)), expected, "{name} bit {bit}");
                    log.close();
                }
            }
        }
    }
    assert!(errors > harmless, "{errors} errors, {harmless} harmless");
}

#[test]
fn a_missing_file_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let (pristine, _) = live(directory.path());
    let copy = directory.path().join("damaged");
    for name in pristine.keys().filter(|name| *name != "LOCK") {
        let mut damaged = pristine.clone();
        damaged.remove(name);
        lay(&copy, &damaged);
        let error = open(&copy).err().unwrap_or_else(|| panic!("{name} is not missed")).to_string();
        assert!(error.contains(name.as_str()), "{name}: {error}");
    }
}

#[test]
fn a_write_ahead_log_that_ends_anywhere_loses_no_whole_record_and_can_be_continued() {
    let directory = tempfile::tempdir().unwrap();
    let (pristine, _) = live(directory.path());
    let copy = directory.path().join("torn");
    let log = pristine.iter().filter(|(name, bytes)| name.ends_with(".log") && !bytes.is_empty()).map(|(name, _)| name.clone());
    let log = log.last().expect("a write-ahead log");
    let whole = pristine[&log].len();
    let mut last = 39;
    for end in (0..=whole).step_by(149).chain([whole]) {
        let mut torn = pristine.clone();
        torn.get_mut(&log).expect("the log").truncate(end);
        lay(&copy, &torn);
        let (mut opened, restored) = open(&copy).expect("a torn end is no damage");
        let ending = replica(restored).ending();
        assert!(ending >= last, "{end} bytes: {ending} after {last}");
        last = ending;
        opened.store(appended(ending + 1, 100));
        opened.wait();
        opened.close();
        let (opened, restored) = open(&copy).expect("opens again");
        assert_eq!(replica(restored).ending(), ending + 1, "what was written behind a torn end is there");
        opened.close();
    }
    assert_eq!(last, 49);
}

#[test]
fn a_failed_write_is_reported_and_ends_the_storage() {
    let directory = tempfile::tempdir().unwrap();
    let (mut log, _) = open(directory.path()).expect("opens");
    log.store(voting());
    log.wait();
    // The directory goes away: the next new file cannot be made.
    fs::remove_dir_all(directory.path()).expect("removed");
    let next = |position| {
        log.store(appended(position, 100_000));
        log.done.recv_timeout(Duration::from_secs(30)).expect("an answer").err()
    };
    let failed = (0..400).find_map(next);
    let error = failed.expect("an error").to_string();
    assert!(error.contains(&directory.path().display().to_string()), "{error}");
}
