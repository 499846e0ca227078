//! The resolver for files: a reference is the path `name`, or `name/key`, below one directory.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use proto::mesos::secret::Reference;

use super::{Error, MAX_SIZE, Requester, components, stated_per_role};
use crate::concurrency::blocking::{self, Dependency};
use crate::config::module_parameters::{load, required};

/// For a network file system that hangs.
const DEADLINE: Duration = Duration::from_secs(10);

stout::flags! {
    /// The parameters of the module.
    pub struct FileFlags {
        /// Absolute path of the directory with the secrets.
        directory: Option<String>, Implemented;
        /// Resolve the references of a role in the subdirectory with its name.
        per_role: Option<bool>, Implemented;
    }
}

/// The module `mesos_FileSecretResolver`.
#[derive(Debug)]
pub struct FileResolver {
    directory: PathBuf,
    per_role: bool,
}

impl FileResolver {
    /// Checks the parameters. The directory may appear later: an agent must be able to recover its tasks without it.
    pub fn new(parameters: impl Iterator<Item = (String, String)>) -> Result<Self, String> {
        let flags = load(
            FileFlags::defaults(),
            parameters,
            launch::environment::read_file,
        )?;
        let directory = PathBuf::from(required("directory", flags.directory)?);
        if !directory.is_absolute() {
            return Err("The parameter 'directory' must be an absolute path".to_owned());
        }
        Ok(Self {
            directory,
            per_role: stated_per_role(flags.per_role)?,
        })
    }

    pub(super) async fn read(
        &self,
        reference: &Reference,
        requester: &Requester<'_>,
    ) -> Result<Bytes, Error> {
        let (role, mut name) = requester.path(&reference.name, self.per_role)?;
        name.extend(
            reference
                .key
                .as_deref()
                .map(components)
                .transpose()?
                .unwrap_or_default(),
        );
        let (directory, role, name) = (
            self.directory.clone(),
            PathBuf::from_iter(role),
            PathBuf::from_iter(name),
        );
        let reading = blocking::run(Dependency::file_system(&directory), move || {
            read_below(&directory, &role, &name)
        });
        match tokio::time::timeout(DEADLINE, reading).await {
            Ok(Ok(read)) => read,
            Ok(Err(error)) => Err(Error::Store(error.into())),
            Err(_) => Err(Error::Store(format!(
                "the file could not be read within {} seconds",
                DEADLINE.as_secs()
            ))),
        }
    }
}

/// Follows symbolic links as long as they end below `directory/role`.
fn read_below(directory: &Path, role: &Path, name: &Path) -> Result<Bytes, Error> {
    let failed = |error: io::Error| match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => Error::NotFound,
        _ => Error::Store(stout::strerror(&error)),
    };
    let unusable = |error| {
        Error::Store(format!(
            "cannot open '{}': {}",
            directory.display(),
            stout::strerror(&error)
        ))
    };
    let root = directory
        .canonicalize()
        .map_err(unusable)?
        .join(role)
        .canonicalize()
        .map_err(failed)?;
    let path = root.join(name).canonicalize().map_err(failed)?;
    if !path.starts_with(&root) {
        return Err(Error::Store(
            "it is a symbolic link that leaves the directory of secrets".to_owned(),
        ));
    }
    // Opening a FIFO must not block.
    let file = File::options()
        .read(true)
        .custom_flags(libc::O_NONBLOCK | libc::O_NOFOLLOW)
        .open(path)
        .map_err(failed)?;
    if !file.metadata().map_err(failed)?.is_file() {
        return Err(Error::Store("it is not a regular file".to_owned()));
    }
    let mut data = Vec::new();
    file.take(MAX_SIZE as u64 + 1)
        .read_to_end(&mut data)
        .map_err(failed)?;
    Ok(data.into())
}
