//! A disk that fails, or loses power, at a chosen change: what was not synced may be gone, in part or as a whole.

use std::cell::RefCell;
use std::io;

use super::super::env::Change;
use super::*;

#[derive(Default)]
struct Content {
    bytes: Vec<u8>,
    synced: usize,
}

#[derive(Default)]
struct Disk {
    files: BTreeMap<PathBuf, Content>,
    /// Removed since names were last synced: they may come back.
    removed: BTreeMap<PathBuf, Content>,
    changes: u64,
    /// From this change on nothing works.
    broken_at: u64,
}

thread_local! {
    static DISK: RefCell<Option<Disk>> = const { RefCell::new(None) };
}

/// Takes note of a change, unless the disk is broken.
pub fn allowed(path: &Path, change: &Change<'_>) -> io::Result<()> {
    DISK.with_borrow_mut(|disk| match disk {
        Some(disk) if path.extension().is_some() || !path.is_dir() => disk.change(path, change),
        Some(_) | None => Ok(()),
    })
}

impl Disk {
    fn change(&mut self, path: &Path, change: &Change<'_>) -> io::Result<()> {
        self.changes += 1;
        if self.changes >= self.broken_at {
            if let (Change::Write(bytes), true) = (change, self.changes == self.broken_at) {
                self.files.entry(path.to_owned()).or_default().bytes.extend_from_slice(&bytes[..bytes.len() / 2]);
            }
            let code = if self.broken_at % 2 == 0 { nix::libc::ENOSPC } else { nix::libc::EIO };
            return Err(io::Error::from_raw_os_error(code));
        }
        match change {
            Change::Create => drop(self.files.insert(path.to_owned(), Content::default())),
            Change::Append => drop(self.files.entry(path.to_owned()).or_default()),
            Change::Write(bytes) => self.files.entry(path.to_owned()).or_default().bytes.extend_from_slice(bytes),
            Change::Sync => {
                let file = self.files.get_mut(path).expect("a file");
                file.synced = file.bytes.len();
            }
            Change::Rename(to) => {
                let mut file = self.files.remove(path).expect("a file");
                file.synced = file.bytes.len();
                self.files.insert((*to).to_owned(), file);
            }
            Change::Delete => drop(self.files.remove(path).map(|file| self.removed.insert(path.to_owned(), file))),
        }
        if matches!(change, Change::Create | Change::Append | Change::Rename(_)) {
            self.removed.clear();
        }
        Ok(())
    }

    /// What is there after the power comes back.
    fn remains(&self, random: &mut impl FnMut(usize) -> usize) -> BTreeMap<String, Vec<u8>> {
        let mut remains = BTreeMap::new();
        let removed = self.removed.iter().filter(|_| random(2) == 0).collect::<Vec<_>>();
        for (path, file) in self.files.iter().chain(removed) {
            let left = file.synced + random(file.bytes.len() - file.synced + 1);
            let mut bytes = file.bytes[..left].to_vec();
            if random(2) == 0 {
                // The size got there, and what follows a sector did not.
                let sector = left.next_multiple_of(512);
                bytes = file.bytes[..sector.min(file.bytes.len())].to_vec();
                bytes.resize(file.bytes.len(), 0);
            }
            remains.insert(path.file_name().expect("a name").to_string_lossy().into_owned(), bytes);
        }
        remains
    }
}

/// Writes, truncates and tidies up until something fails; the last position that was acknowledged, and the error.
fn work(path: &Path) -> (Option<u64>, Option<String>) {
    let mut acknowledged = None;
    let (mut log, _) = match super::super::Replica::open(path) {
        Ok(opened) => opened,
        Err(error) => return (None, Some(error.to_string())),
    };
    for position in 0..14 {
        let mut write = appended(position, 700);
        if position >= 8 && position % 4 == 0 {
            write.delete = (position - 8..position - 4).collect();
        }
        if let Err(error) = attempt(|| log.store(vec![Job { ticket: Ticket(position), write }])) {
            return (acknowledged, Some(error));
        }
        acknowledged = Some(position);
        if position % 7 == 6 {
            if let Err(error) = attempt(|| log.database.reopen()) {
                return (acknowledged, Some(error));
            }
        }
    }
    (acknowledged, None)
}

#[test]
fn what_was_acknowledged_survives_a_failing_disk_and_a_power_cut_at_any_change() {
    let directory = tempfile::tempdir().unwrap();
    let mut state = 99u64;
    let mut random = |limit: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % limit
    };
    let (mut broken_at, mut most) = (1, 0);
    loop {
        let path = directory.path().join(format!("log-{broken_at}"));
        DISK.set(Some(Disk { broken_at, ..Disk::default() }));
        let (acknowledged, error) = work(&path);
        let disk = DISK.take().expect("the disk");
        let Some(error) = error else { break };
        assert!(error.contains("No space left") || error.contains("Input/output error"), "{error}");
        assert!(error.contains(&path.display().to_string()), "{error}");
        // First the process alone ended, then the machine.
        let whole: BTreeMap<_, _> = disk.files.iter().map(|(path, file)| (path.clone(), file.bytes.clone())).collect();
        let named = |(path, bytes): (PathBuf, Vec<u8>)| (path.file_name().expect("a name").to_string_lossy().into_owned(), bytes);
        for remains in [whole.into_iter().map(named).collect(), disk.remains(&mut random), disk.remains(&mut random)] {
            let copy = directory.path().join("copy");
            lay(&copy, &remains);
            let (log, restored) = open(&copy).unwrap_or_else(|error| panic!("change {broken_at}: {error}"));
            let replica = replica(restored);
            for position in acknowledged.map_or(0..0, |last| last.saturating_sub(3)..last + 1) {
                let expected = appended(position, 700).record.action;
                assert_eq!(replica.action(position), expected.as_ref(), "change {broken_at}, position {position}");
            }
            log.close();
        }
        fs::remove_dir_all(&path).expect("removed");
        most = most.max(acknowledged.unwrap_or(0));
        broken_at += 1;
    }
    println!("{broken_at} changes of the disk");
    assert!(broken_at > 60 && most >= 12, "{broken_at} changes, position {most}");
}
