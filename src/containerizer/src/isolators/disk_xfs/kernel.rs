//! The kernel's interface to XFS projects: the project ID of a file, and the quota of a project.
//!
//! Every call here exists in Linux 3.10. `Q_XGETQSTATV` does not, so the mount options tell whether quotas are on.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/xfs/utils.cpp`.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use guards::Held;
use linux::mounts;
use nix::errno::Errno;
use stout::Bytes;

use crate::files::file_tree;

const FS_IOC_FSGETXATTR: u32 = 0x801c_581f;
const FS_IOC_FSSETXATTR: u32 = 0x401c_5820;
const FS_XFLAG_PROJINHERIT: u32 = 0x200;
const Q_XGETQUOTA: i32 = 0x5803;
const Q_XSETQLIM: i32 = 0x5804;
const PRJQUOTA: i32 = 2;
const FS_DQUOT_VERSION: i8 = 1;
const FS_PROJ_QUOTA: i8 = 2;
/// `FS_DQ_BSOFT | FS_DQ_BHARD`
const BLOCK_LIMITS: u16 = 0b1100;
/// The unit of quota records, in bytes.
const BLOCK: u64 = 512;

/// `struct fsxattr`
#[repr(C)]
#[derive(Default)]
struct Attributes {
    flags: u32,
    extents: [u32; 2],
    project: u32,
    rest: [u32; 3],
}

/// `struct fs_disk_quota`
#[repr(C)]
#[derive(Default)]
struct Record {
    version: i8,
    flags: i8,
    fields: u16,
    id: u32,
    hard_blocks: u64,
    soft_blocks: u64,
    inode_limits: [u64; 2],
    blocks: u64,
    inodes: u64,
    rest: [u64; 7],
}

const _: () = assert!(size_of::<Attributes>() == 28 && size_of::<Record>() == 112);

/// Why a path cannot have project quotas.
#[derive(Debug, thiserror::Error)]
pub enum Unsupported {
    #[error("'{}' is not an XFS filesystem", .0.display())]
    NotXfs(PathBuf),
    #[error("XFS project quotas are not enabled on '{}': mount it with the option prjquota", .0.display())]
    NoQuotas(PathBuf),
    #[error("The block device of '{}' is not in /dev", .0.display())]
    NoDevice(PathBuf),
    #[error("Failed to get quota status for '{}': {}", .0.display(), stout::strerror(.1))]
    Io(PathBuf, #[source] io::Error),
}

/// What a project uses and may use.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    pub used: Bytes,
    pub inodes: u64,
    /// The soft limit.
    pub limit: Option<Bytes>,
}

/// A mounted XFS file system that accounts for projects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Filesystem {
    device: CString,
    /// False with the mount option `pqnoenforce`.
    pub enforces: bool,
}

impl Filesystem {
    /// The one that contains `path`.
    pub fn of(path: &Path) -> Result<Filesystem, Unsupported> {
        let failed = |error| Unsupported::Io(path.to_owned(), error);
        let table = mounts::table().map_err(failed)?;
        let mount = mounts::around(&table, &path.canonicalize().map_err(failed)?)
            .filter(|mount| mount.filesystem == "xfs");
        let mount = mount.ok_or_else(|| Unsupported::NotXfs(path.to_owned()))?;
        let has = |name: &str| mount.options.iter().any(|option| option == name);
        if !has("prjquota") && !has("pqnoenforce") {
            return Err(Unsupported::NoQuotas(path.to_owned()));
        }
        let device = device_file(path.metadata().map_err(failed)?.dev());
        Ok(Filesystem {
            device: device.ok_or_else(|| Unsupported::NoDevice(path.to_owned()))?,
            enforces: has("prjquota"),
        })
    }

    /// Reads the quota record of a project.
    pub fn usage(&self, project: u32) -> io::Result<Usage> {
        let mut record = Record::default();
        match self.quotactl(Q_XGETQUOTA, project, &mut record) {
            // A project without files and limits has no record.
            Ok(()) | Err(Errno::ENOENT) => {}
            Err(errno) => return Err(errno.into()),
        }
        let bytes = |blocks: u64| Bytes(blocks.saturating_mul(BLOCK));
        Ok(Usage {
            used: bytes(record.blocks),
            inodes: record.inodes,
            limit: (record.soft_blocks > 0).then(|| bytes(record.soft_blocks)),
        })
    }

    /// Sets the limits of a project. Zero means no limit.
    pub fn set_limits(&self, project: u32, soft: Bytes, hard: Bytes) -> io::Result<()> {
        let mut record = Record {
            version: FS_DQUOT_VERSION,
            flags: FS_PROJ_QUOTA,
            fields: BLOCK_LIMITS,
            id: project,
            hard_blocks: hard.bytes().div_ceil(BLOCK),
            soft_blocks: soft.bytes().div_ceil(BLOCK),
            ..Record::default()
        };
        Ok(self.quotactl(Q_XSETQLIM, project, &mut record)?)
    }

    /// Removes the limits of a project.
    pub fn clear_limits(&self, project: u32) -> io::Result<()> {
        self.set_limits(project, Bytes::default(), Bytes::default())
    }

    fn quotactl(&self, command: i32, project: u32, record: &mut Record) -> nix::Result<()> {
        let (command, record) = (
            libc::QCMD(command, PRJQUOTA),
            std::ptr::from_mut(record).cast(),
        );
        // SAFETY: the device name ends with NUL, and both commands access one `fs_disk_quota`, whose layout `Record` has.
        Errno::result(unsafe {
            libc::quotactl(command, self.device.as_ptr(), project.cast_signed(), record)
        })
        .map(drop)
    }
}

/// The mount table's name for a device, such as `/dev/root`, need not exist.
fn device_file(number: u64) -> Option<CString> {
    let entries = ["/dev", "/dev/mapper"]
        .into_iter()
        .filter_map(|directory| std::fs::read_dir(directory).ok());
    let mut paths = entries.flatten().flatten().map(|entry| entry.path());
    let path = paths.find(|path| {
        path.metadata()
            .is_ok_and(|file| file.file_type().is_block_device() && file.rdev() == number)
    })?;
    CString::new(path.into_os_string().into_vec()).ok()
}

fn ioctl(file: &File, request: u32, attributes: &mut Attributes) -> io::Result<()> {
    // SAFETY: both requests access one `fsxattr`, whose layout `Attributes` has.
    let result = unsafe {
        libc::ioctl(
            file.as_raw_fd(),
            request.into(),
            std::ptr::from_mut(attributes),
        )
    };
    Ok(Errno::result(result).map(drop)?)
}

/// The project of a directory, if it has one.
pub fn project_of(directory: &Path) -> io::Result<Option<u32>> {
    let mut attributes = Attributes::default();
    // The trailing slash makes opening anything else fail.
    ioctl(
        &File::open(directory.join(""))?,
        FS_IOC_FSGETXATTR,
        &mut attributes,
    )?;
    Ok(Some(attributes.project).filter(|project| *project != 0))
}

/// Moves a directory and everything in it into a project. New files inherit the project.
pub fn set_project(directory: &Path, project: u32) -> io::Result<()> {
    file_tree::change_all(&Held::trusted(directory)?, &|held, metadata| {
        let (file, mut attributes) = (File::open(held.path())?, Attributes::default());
        ioctl(&file, FS_IOC_FSGETXATTR, &mut attributes)?;
        attributes.project = project;
        if metadata.is_dir() {
            attributes.flags |= FS_XFLAG_PROJINHERIT;
        }
        ioctl(&file, FS_IOC_FSSETXATTR, &mut attributes)
    })
}
