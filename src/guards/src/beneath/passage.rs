//! Lets one user pass through or write in a directory of another, by an entry in its POSIX access control list.

use std::collections::BTreeMap;
use std::ffi::{CStr, CString};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::sync::{Mutex, PoisonError};

use nix::errno::Errno;

use super::Held;

const ATTRIBUTE: &CStr = c"system.posix_acl_access";
const VERSION: [u8; 4] = 2u32.to_le_bytes();
const LARGEST: usize = 64 * 1024;

// The kinds of entries, in the order that the kernel demands.
const OWNER: u16 = 0x01;
const USER: u16 = 0x02;
const GROUP: u16 = 0x04;
const MASK: u16 = 0x10;
const OTHERS: u16 = 0x20;
const NO_ID: u32 = u32::MAX;
const PASS: u16 = 1;
const READ: u16 = 5;
const WRITE: u16 = 3;
const ALL: u16 = 7;

/// The tasks of a group are launched at the same time, and each adds to the same list.
static CHANGING: Mutex<()> = Mutex::new(());

/// The rights of each kind of entry and ID.
type Entries = BTreeMap<(u16, u32), u16>;

/// `list` is empty where `mode` says everything.
fn parse(list: &[u8], mode: u32) -> Entries {
    let of_mode = [(OWNER, 6), (GROUP, 3), (MASK, 3), (OTHERS, 0)];
    let mut entries =
        BTreeMap::from(of_mode.map(|(kind, shift)| ((kind, NO_ID), ((mode >> shift) & 7) as u16)));
    for &[k0, k1, r0, r1, id @ ..] in list
        .get(VERSION.len()..)
        .unwrap_or_default()
        .as_chunks::<8>()
        .0
    {
        entries.insert(
            (u16::from_le_bytes([k0, k1]), u32::from_le_bytes(id)),
            u16::from_le_bytes([r0, r1]),
        );
    }
    entries
}

/// `list` with more rights in one entry.
fn with_entry(list: &[u8], mode: u32, entry: (u16, u32), rights: u16) -> Vec<u8> {
    let mut entries = parse(list, mode);
    for key in [entry, (MASK, NO_ID)] {
        *entries.entry(key).or_default() |= rights;
    }
    encode(entries)
}

fn encode(entries: Entries) -> Vec<u8> {
    let mut bytes = VERSION.to_vec();
    for ((kind, id), rights) in entries {
        bytes.extend(kind.to_le_bytes());
        bytes.extend(rights.to_le_bytes());
        bytes.extend(id.to_le_bytes());
    }
    bytes
}

/// What a user other than the owner may do. Supplementary groups are left out.
fn rights_of(entries: &Entries, uid: u32, is_in_group: bool) -> u16 {
    let of = |kind, id| entries.get(&(kind, id)).copied();
    let limited = of(USER, uid).or(of(GROUP, NO_ID).filter(|_| is_in_group));
    let limited = limited.zip(of(MASK, NO_ID));
    let rights = limited.map(|(rights, mask)| rights & mask);
    rights.or(of(OTHERS, NO_ID)).unwrap_or(0)
}

impl Held {
    /// Whether a user may create files in this directory.
    pub fn may_write(&self, uid: u32, gid: u32) -> io::Result<bool> {
        self.allows(uid, gid, WRITE)
    }

    /// Whether the access control list gives a user all rights, even if the mode now limits them.
    pub fn names_writer(&self, uid: u32) -> io::Result<bool> {
        Ok(parse(&self.list_of_rights()?, 0).get(&(USER, uid)) == Some(&ALL))
    }

    /// Lets a user list this directory. Without access control lists, everybody gets that right.
    pub fn let_read(&self, uid: u32, gid: u32) -> io::Result<()> {
        if self.allows(uid, gid, READ)? {
            return Ok(());
        }
        self.grant((USER, uid), READ, 0o005)
    }

    /// Lets a user write in this directory, if its file system has access control lists.
    pub fn let_write(&self, uid: u32, gid: u32) -> io::Result<()> {
        if self.allows(uid, gid, ALL)? {
            return Ok(());
        }
        self.grant((USER, uid), ALL, 0)
    }

    /// Removes the entries that give a user all rights.
    pub fn forget_writers(&self) -> io::Result<()> {
        let _alone = CHANGING.lock().unwrap_or_else(PoisonError::into_inner);
        let mut entries = parse(&self.list_of_rights()?, 0);
        let before = entries.len();
        entries.retain(|(kind, _), rights| *kind != USER || *rights != ALL);
        if entries.len() == before {
            return Ok(());
        }
        self.set_list_of_rights(&encode(entries))
    }

    /// With an access control list, the mode only limits the group's rights, and gives none.
    pub fn let_group_write(&self) -> io::Result<()> {
        if self.list_of_rights()?.is_empty() {
            return Ok(());
        }
        self.grant((GROUP, NO_ID), ALL, 0)
    }

    fn allows(&self, uid: u32, gid: u32, rights: u16) -> io::Result<bool> {
        let metadata = self.metadata()?;
        let entries = parse(&self.list_of_rights()?, metadata.mode());
        let is_granted = rights_of(&entries, uid, metadata.gid() == gid) & rights == rights;
        Ok(uid == 0 || uid == metadata.uid() || is_granted)
    }

    /// Lets a user reach what is in this directory by name, without listing it. On a file system without access control
    /// lists everybody gets that right.
    pub fn let_pass(&self, uid: u32, gid: u32) -> io::Result<()> {
        let metadata = self.metadata()?;
        let needed = if metadata.gid() == gid { 0o010 } else { 0o001 };
        if uid == 0 || uid == metadata.uid() || metadata.mode() & needed != 0 {
            return Ok(());
        }
        self.grant((USER, uid), PASS, needed)
    }

    /// Gives this directory to `uid`. The previous owner keeps full access; without access control lists, by the group's mode.
    pub fn share_with(&self, uid: u32) -> io::Result<()> {
        let previous = self.metadata()?;
        if previous.uid() != 0 && previous.uid() != uid {
            self.grant((USER, previous.uid()), ALL, 0o070)?;
        }
        self.chown(uid, previous.gid())
    }

    /// Empty if the mode says everything.
    fn list_of_rights(&self) -> io::Result<Vec<u8>> {
        let path = CString::new(self.path().into_os_string().into_vec())?;
        let mut list = vec![0u8; LARGEST];
        // SAFETY: both texts end with NUL, and the buffer has the size that is told.
        let length = unsafe {
            libc::getxattr(
                path.as_ptr(),
                ATTRIBUTE.as_ptr(),
                list.as_mut_ptr().cast(),
                list.len(),
            )
        };
        list.truncate(usize::try_from(length).unwrap_or(0));
        Ok(list)
    }

    /// `fallback_mode` is added to the mode on a file system without access control lists.
    fn grant(&self, entry: (u16, u32), rights: u16, fallback_mode: u32) -> io::Result<()> {
        let _alone = CHANGING.lock().unwrap_or_else(PoisonError::into_inner);
        let metadata = self.metadata()?;
        let list = with_entry(&self.list_of_rights()?, metadata.mode(), entry, rights);
        match self.set_list_of_rights(&list) {
            Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => {
                self.chmod(metadata.mode() | fallback_mode)
            }
            set => set,
        }
    }

    fn set_list_of_rights(&self, list: &[u8]) -> io::Result<()> {
        let path = CString::new(self.path().into_os_string().into_vec())?;
        // SAFETY: both texts end with NUL, and the list has the size that is told.
        let set = unsafe {
            libc::setxattr(
                path.as_ptr(),
                ATTRIBUTE.as_ptr(),
                list.as_ptr().cast(),
                list.len(),
                0,
            )
        };
        Ok(Errno::result(set).map(drop)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_user_joins_the_first_in_either_order() {
        let with_passage = |list: &[u8], mode, uid| with_entry(list, mode, (USER, uid), PASS);
        let both = |first, second| with_passage(&with_passage(&[], 0o750, first), 0o750, second);
        assert_eq!(both(7, 9), both(9, 7));
        assert_eq!(
            both(7, 9)[12..28],
            [2, 0, 1, 0, 7, 0, 0, 0, 2, 0, 1, 0, 9, 0, 0, 0]
        );
        assert_eq!(both(7, 7), with_passage(&[], 0o750, 7));
    }

    #[test]
    fn an_entry_gives_its_rights_to_nobody_else() {
        let entries = parse(&with_entry(&[], 0o750, (USER, 7), ALL), 0o770);
        let of = |uid, is_in_group| rights_of(&entries, uid, is_in_group);
        assert_eq!([of(7, false), of(8, true), of(8, false)], [ALL, READ, 0]);
    }
}
