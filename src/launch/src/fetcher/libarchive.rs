//! Unpacking by `libarchive`, which tells the kind of an archive from its content. Apache Mesos has the same library inside, so the
//! same archives are understood. It is loaded when the first one comes.

use std::ffi::{CStr, CString, OsStr, c_char, c_int, c_void};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};

use libloading::Library;

use super::locale;
use super::volumes::{self, Volumes};
use crate::warning;

const LIBRARY: &str = "libarchive.so.13";

/// `ARCHIVE_OK`, `ARCHIVE_EOF` and `ARCHIVE_WARN`.
const OK: c_int = 0;
const END: c_int = 1;
const WARNING: c_int = -20;

/// `ARCHIVE_EXTRACT_TIME` alone: files belong to who unpacks them, and the umask counts.
const OPTIONS: c_int = 0x4;

type Pointer = *mut c_void;
type GetName = unsafe extern "C" fn(Pointer) -> *const c_char;
type SetName = unsafe extern "C" fn(Pointer, *const c_char);

/// One `struct archive` for reading, with the functions of the library.
pub struct Reader {
    archive: Pointer,
    free: unsafe extern "C" fn(Pointer) -> c_int,
    open: unsafe extern "C" fn(Pointer, *const c_char, usize) -> c_int,
    protect: unsafe extern "C" fn(Pointer, i64, i64),
    next: unsafe extern "C" fn(Pointer, *mut Pointer) -> c_int,
    extract: unsafe extern "C" fn(Pointer, Pointer, c_int) -> c_int,
    error: GetName,
    file_type: unsafe extern "C" fn(Pointer) -> libc::mode_t,
    /// The path of an entry, and the target of a hard link.
    names: [(GetName, SetName); 2],
    /// Last: the functions are in it.
    _library: Library,
}

impl Reader {
    /// For all formats and compressions. The error: this machine lacks the library.
    pub fn new() -> Result<Self, libloading::Error> {
        type Support = unsafe extern "C" fn(Pointer) -> c_int;
        // SAFETY: the types are those of archive.h and archive_entry.h of this major version; the functions do not outlive the library.
        unsafe {
            let library = Library::new(LIBRARY)?;
            let new: unsafe extern "C" fn() -> Pointer = *library.get("archive_read_new")?;
            let formats: Support = *library.get("archive_read_support_format_all")?;
            let filters: Support = *library.get("archive_read_support_filter_all")?;
            let reader = Self {
                free: *library.get("archive_read_free")?,
                open: *library.get("archive_read_open_filename")?,
                protect: *library.get("archive_read_extract_set_skip_file")?,
                next: *library.get("archive_read_next_header")?,
                extract: *library.get("archive_read_extract")?,
                error: *library.get("archive_error_string")?,
                file_type: *library.get("archive_entry_filetype")?,
                names: [
                    (
                        *library.get("archive_entry_pathname")?,
                        *library.get("archive_entry_copy_pathname")?,
                    ),
                    (
                        *library.get("archive_entry_hardlink")?,
                        *library.get("archive_entry_copy_hardlink")?,
                    ),
                ],
                archive: new(),
                _library: library,
            };
            assert!(!reader.archive.is_null(), "out of memory");
            formats(reader.archive);
            filters(reader.archive);
            Ok(reader)
        }
    }

    /// Unpacks the file `source` into `directory`.
    pub fn unpack(self, source: &str, directory: &str, volumes: &Volumes) -> Result<(), String> {
        let sandbox = Sandbox::at(directory).map_err(|error| stout::strerror(&error))?;
        let source = CString::new(source).map_err(|error| error.to_string())?;
        locale::use_utf8();
        // SAFETY: the archive lives as long as `self`, and the name is a C string.
        if unsafe { (self.open)(self.archive, source.as_ptr(), 64 << 10) } != OK {
            return Err(self.error());
        }
        // An archive that was made inside its own directory contains a file of its own name. Protect no file from being replaced.
        // SAFETY: the archive is open.
        unsafe { (self.protect)(self.archive, 0, 0) };
        loop {
            let mut entry = std::ptr::null_mut();
            // SAFETY: the archive is open.
            match unsafe { (self.next)(self.archive, &raw mut entry) } {
                END => return Ok(()),
                OK => {}
                WARNING => warning!("While reading an archive header: {}", self.error()),
                _ => return Err(format!("Failed to read archive header: {}", self.error())),
            }
            // SAFETY: the entry and its name live until the next one is read.
            let is_volume = unsafe {
                let name = (self.names[0].0)(entry);
                !name.is_null() && sandbox.is_linked_directory(CStr::from_ptr(name))
            };
            // The link belongs to the agent, so the task's user could not set its time.
            if is_volume {
                continue;
            }

            for (get, set) in self.names {
                // SAFETY: the entry lives until the next one is read, its name until it is set; the new name is copied.
                unsafe {
                    let name = get(entry);
                    if !name.is_null() {
                        let place = sandbox
                            .place(CStr::from_ptr(name), volumes)
                            .map_err(|why| format!("Failed to write archive header: {why}"))?;
                        set(entry, place.as_ptr());
                    }
                }
            }

            // SAFETY: the entry and its names live until the next one is read.
            let [path, target] = self.names.map(|(get, _)| unsafe {
                let name = get(entry);
                (!name.is_null()).then(|| CStr::from_ptr(name))
            });
            let owned = |name: &CStr| PathBuf::from(OsStr::from_bytes(name.to_bytes()));
            let path = path.map(owned).ok_or("An entry has no name")?;
            // SAFETY: the entry is the archive's current one.
            unsafe { self.write(entry, &path, target.map(owned), volumes) }?;
        }
    }

    /// Unpacks an entry to `path`, or to its place on the stage. `target` is that of a hard link.
    ///
    /// # Safety
    ///
    /// `entry` must be the archive's current one.
    unsafe fn write(
        &self,
        entry: Pointer,
        path: &Path,
        target: Option<PathBuf>,
        volumes: &Volumes,
    ) -> Result<(), String> {
        // SAFETY: the entry lives until the next one is read.
        if unsafe { (self.file_type)(entry) } == libc::S_IFDIR && volumes.has_directory(path) {
            return Ok(());
        }

        let paths = std::iter::once(path).chain(target.as_deref());
        let places = paths.map(|path| CString::new(volumes.for_entry(path).as_os_str().as_bytes()));
        let places: Result<Vec<_>, _> = places.collect();
        let places = places.map_err(|error| error.to_string())?;

        // GNU tar stores a file that is named twice as a hard link to itself, which libarchive
        // refuses to make.
        if let [path, target] = places.as_slice()
            && is_same_file((path, target))
        {
            return Ok(());
        }

        // SAFETY: the entry is the current one, and the new names are copied.
        let status = unsafe {
            for ((_, set), place) in self.names.iter().zip(&places) {
                set(entry, place.as_ptr());
            }
            (self.extract)(self.archive, entry, OPTIONS)
        };
        (status == OK).then_some(()).ok_or_else(|| self.error())
    }

    fn error(&self) -> String {
        // SAFETY: the text, if there is one, lives until the next call with this archive.
        unsafe {
            let text = (self.error)(self.archive);
            if text.is_null() {
                "The archive is damaged".to_owned()
            } else {
                CStr::from_ptr(text).to_string_lossy().trim_end().to_owned()
            }
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        // SAFETY: it was made by `new`, and is not used again.
        unsafe { (self.free)(self.archive) };
    }
}

/// Whether both are one name of an existing file, however they are spelled. A second name is
/// linked again, because cpio can bring the content with it.
fn is_same_file((one, other): (&CStr, &CStr)) -> bool {
    let identify = |path: &CStr| {
        let path = Path::new(OsStr::from_bytes(path.to_bytes()));
        path.symlink_metadata().ok()?;
        let directory = path.parent()?.metadata().ok()?;
        Some((
            directory.dev(),
            directory.ino(),
            path.file_name()?.to_owned(),
        ))
    };
    identify(one).is_some_and(|one| Some(one) == identify(other))
}

/// Where entries may go.
struct Sandbox {
    root: PathBuf,
    /// Where the links lead that were there before: without mounts, volumes are such links.
    volumes: Vec<PathBuf>,
}

impl Sandbox {
    fn at(directory: &str) -> std::io::Result<Self> {
        let root = Path::new(directory).canonicalize()?;
        let links = volumes::links(&root)?.into_iter();
        Ok(Self {
            volumes: links.filter_map(|link| link.canonicalize().ok()).collect(),
            root,
        })
    }

    /// Whether an archive's directory with this name is one of the links that were there before.
    fn is_linked_directory(&self, name: &CStr) -> bool {
        let Some(name) = name.to_bytes().strip_suffix(b"/") else {
            return false;
        };
        let path = self.root.join(OsStr::from_bytes(name));
        let is_known = |real: PathBuf| real.is_dir() && self.volumes.contains(&real);
        path.is_symlink() && path.canonicalize().is_ok_and(is_known)
    }

    /// The path for a name in an archive. An absolute one begins at the sandbox.
    fn place(&self, name: &CStr, volumes: &Volumes) -> Result<CString, String> {
        let name = Path::new(OsStr::from_bytes(name.to_bytes()));
        let mut path = self.root.clone();
        for part in name.components() {
            match part {
                Component::ParentDir => {
                    return Err(format!("Path contains '..': '{}'", name.display()));
                }
                Component::Normal(part) => path.push(part),
                Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
            }
        }
        let above = path.parent().map(|directory| volumes.resolve(directory));
        let inside = |real: PathBuf| {
            self.volumes
                .iter()
                .chain([&self.root])
                .any(|allowed| real.starts_with(allowed))
        };
        if path != self.root && !above.is_some_and(inside) {
            return Err(format!(
                "'{}' leads out of the sandbox through a link",
                name.display()
            ));
        }
        CString::new(path.as_os_str().as_bytes()).map_err(|error| error.to_string())
    }
}
