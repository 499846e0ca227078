//! The program `mesos-fetcher`: brings the URIs of one container into its sandbox, past the agent's cache or
//! through it. What to fetch comes as a `FetcherInfo` in the variable MESOS_FETCHER_INFO.
//!
//! Files are copied with `cp`, the network is left to `curl`, HDFS to the `hadoop` client, archives to
//! `libarchive` and `gunzip`: what the program cannot do without is named when it is missing.
//!
//! Upstream: `src/launcher/fetcher.cpp`.

mod access;
mod archive;
mod cache;
mod download;
mod inline;
mod libarchive;
mod locale;
mod passwords;
mod piped;
mod publish;
mod staging;
mod uri;
mod volumes;

use std::collections::BTreeMap;
use std::path::Path;

use nix::unistd::{Gid, Uid, User, initgroups, setgid, setuid};
use proto::mesos::command_info::Uri;
use proto::mesos::fetcher::FetcherInfo;
use proto::mesos::fetcher::fetcher_info::{Item, item::Action};
use stout::flags::{LoggingFlags, LoggingLevel, Outcome, Source, StandardFlags};

use crate::identity::Identity;
use crate::log::{self, Severity};
use crate::{environment, error, info, warning};
use volumes::Volumes;

pub use archive::without_options;
pub use stout::downloads::{basename, is_archive, is_net};
pub use uri::local_path;

/// Names the volumes that are further down in the sandbox, one a line. Archives may follow their links.
pub const VOLUMES_VARIABLE: &str = "MESOS_VOLUME_PATHS";

stout::flag_groups! {
    /// All flags of `mesos-fetcher`.
    pub struct FetcherFlags {
        /// `--help` and `--version`.
        standard: StandardFlags = StandardFlags::defaults();
        /// About log lines.
        logging: LoggingFlags = LoggingFlags::defaults();
    }
}

impl AsRef<StandardFlags> for FetcherFlags {
    fn as_ref(&self) -> &StandardFlags {
        &self.standard
    }
}

/// Runs the program; gives its exit status.
pub fn main(arguments: &[String]) -> i32 {
    guards::inherit();
    let environment = environment::current();
    let read_file = &environment::read_file;
    let source = Source { argv: arguments, environment: &environment, prefix: Some("MESOS_"), read_file };
    let flags = match stout::flags::run(FetcherFlags::defaults(), &source) {
        Ok(Outcome::Print(text)) => {
            print!("{text}");
            return 0;
        }
        Ok(Outcome::Run { flags, .. }) => flags,
        Err(error) => {
            let (flags, _) = stout::flags::load(FetcherFlags::defaults(), &source);
            errln!("{}", flags.usage(Some(&error.to_string())));
            return 1;
        }
    };
    let lowest = match flags.logging.level() {
        Ok(LoggingLevel::Info) => Severity::Info,
        Ok(LoggingLevel::Warning) => Severity::Warning,
        Ok(LoggingLevel::Error) => Severity::Error,
        Err(error) => {
            errln!("{error}");
            return 1;
        }
    };
    log::set_lowest((!flags.logging.quiet).then_some(lowest));
    match run(&environment) {
        Ok(()) => 0,
        Err(why) => {
            error!("EXIT with status 1: {why}");
            1
        }
    }
}

fn run(environment: &BTreeMap<String, String>) -> Result<(), String> {
    let text = environment.get("MESOS_FETCHER_INFO").ok_or("Missing MESOS_FETCHER_INFO environment variable")?;
    let mut info: FetcherInfo =
        proto::json::from_str(text.as_bytes()).map_err(|error| format!("Failed to parse FetcherInfo: {error}"))?;
    log::set_redaction(passwords::redaction(&info));
    info!("Fetcher Info: {}", passwords::shown(&info));
    if info.sandbox_directory.is_empty() {
        return Err("Missing sandbox directory".to_owned());
    }
    create_cache_directory(&mut info).map_err(|why| format!("Could not create the fetcher cache directory: {why}"))?;
    let volumes = Volumes::find(info.sandbox_directory.as_ref())
        .map_err(|error| format!("Failed to look for volumes in the sandbox: {}", stout::strerror(&error)))?;
    if let Some(user) = &info.user {
        switch_user(user).map_err(|_| format!("Fetcher could not execute `os::su()` for user '{user}'"))?;
    }
    bypass_closed_cache(&mut info);
    let fetcher = Fetcher { info: &info, volumes };
    for item in &info.items {
        let uri = &item.uri.value;
        let fetched = fetcher.fetch(item).map_err(|why| fetcher.failure(uri, &why))?;
        info!("Fetched '{uri}' to '{fetched}'");
    }
    fetcher.volumes.commit().map_err(|error| error.to_string())?;
    info!("Successfully fetched all URIs into '{}'", info.sandbox_directory);
    Ok(())
}

fn user(name: &str) -> Result<User, String> {
    let found = User::from_name(name).map_err(|errno| errno.desc().to_owned())?;
    found.ok_or_else(|| format!("No such user '{name}'"))
}

fn create_cache_directory(info: &mut FetcherInfo) -> Result<(), String> {
    let Some(directory) = &info.cache_directory else { return Ok(()) };
    if info.items.iter().all(|item| item.action() == Action::BypassCache) {
        return Ok(());
    }
    if let Err(error) = cache::make(directory.as_ref(), info.user.as_deref().map(user).transpose()?.as_ref()) {
        warning!("Fetching past the cache: {error}");
        info.items.iter_mut().for_each(|item| item.set_action(Action::BypassCache));
    }
    Ok(())
}

/// The operator may have closed `--fetcher_cache_dir` to other users. Call it as the task's user.
fn bypass_closed_cache(info: &mut FetcherInfo) {
    let Some(directory) = &info.cache_directory else { return };
    let is_used = info.items.iter().any(|item| item.action() != Action::BypassCache);
    let is_denied = |error: std::io::Error| error.kind() == std::io::ErrorKind::PermissionDenied;
    if is_used && std::fs::metadata(directory).is_err_and(is_denied) {
        warning!("Fetching past the cache: a directory above '{directory}' is closed to this user");
        info.items.iter_mut().for_each(|item| item.set_action(Action::BypassCache));
    }
}

/// Files belong to the container's user when that user fetches them.
fn switch_user(name: &str) -> Result<(), String> {
    if let Some(known) = Identity::passed(name).filter(|known| !known.is_current()) {
        return known.assume().map_err(|error| error.to_string());
    }

    let user = user(name)?;
    let become_user = |uid: Uid, gid: Gid| -> nix::Result<()> {
        setgid(gid)?;
        let name = std::ffi::CString::new(name).map_err(|_| nix::errno::Errno::EINVAL)?;
        match initgroups(&name, gid) {
            Ok(()) | Err(nix::errno::Errno::EPERM) => {}
            Err(errno) => return Err(errno),
        }
        setuid(uid)
    };
    become_user(user.uid, user.gid).map_err(|errno| errno.desc().to_owned())
}

struct Fetcher<'a> {
    info: &'a FetcherInfo,
    volumes: Volumes,
}

impl Fetcher<'_> {
    /// Fetches one item; gives what it became.
    fn fetch(&self, item: &Item) -> Result<String, String> {
        info!("Fetching URI '{}'", item.uri.value);
        match item.action() {
            Action::BypassCache => self.past_cache(&item.uri),
            action => self.through_cache(item, action),
        }
    }

    fn failure(&self, uri: &str, why: &str) -> String {
        let user = self.info.user.as_deref();
        match user.and_then(|user| access::denial(&self.info.sandbox_directory, user)) {
            // The agent reports only the first line.
            Some(denial) => format!("Failed to fetch '{uri}': {}; {denial}", why.trim_end().replace('\n', " ")),
            None => format!("Failed to fetch '{uri}': {why}"),
        }
    }

    fn download(&self, uri: &str, to: &str) -> Result<(), download::Error> {
        let stall_timeout = self.info.stall_timeout.as_ref();
        let stall_timeout = stall_timeout.map(|timeout| stout::Duration::from_nanos(timeout.nanoseconds));
        download::download(uri, to, self.info.frameworks_home.as_deref(), stall_timeout)
    }

    /// Where in the sandbox the item goes; its directory is made.
    fn destination(&self, uri: &Uri) -> Result<String, String> {
        let sandbox = &self.info.sandbox_directory;
        let Some(output) = &uri.output_file else { return Ok(format!("{sandbox}/{}", basename(&uri.value)?)) };
        if let Some(directory) = Path::new(output).parent().filter(|directory| !directory.as_os_str().is_empty()) {
            let failed = |error| {
                let (directory, error) = (directory.display(), stout::strerror(&error));
                format!("Unable to create subdirectory {directory} in sandbox: {error}")
            };
            std::fs::create_dir_all(Path::new(sandbox).join(directory)).map_err(failed)?;
        }
        Ok(format!("{sandbox}/{output}"))
    }

    /// Where to write the file for `path`. With `output_file`, a framework names the file that it
    /// wants replaced, for example to update a configuration in its volume.
    fn place(&self, uri: &Uri, path: String) -> Result<String, String> {
        if uri.output_file.is_some() {
            self.volumes.unstage(path.as_ref());
            return Ok(path);
        }
        let place = self.volumes.for_file(path.as_ref()).map_err(|error| stout::strerror(&error))?;
        Ok(place.to_string_lossy().into_owned())
    }

    fn past_cache(&self, uri: &Uri) -> Result<String, String> {
        info!("Fetching '{}' directly into the sandbox directory", uri.value);
        let destination = self.destination(uri)?;
        let path = self.place(uri, destination.clone())?;
        if path != destination && uri.extract() && !uri.executable() && is_archive(&destination) {
            return Err("A volume has a file with the archive's name. Set output_file".to_owned());
        }
        self.download(&uri.value, &path).map_err(|error| error.to_string())?;
        if uri.executable() {
            make_executable(&path)?;
        } else if uri.extract() && !archive::extract(&path, &path, &self.info.sandbox_directory, &self.volumes)? {
            not_an_archive(uri);
        }
        Ok(path)
    }

    fn through_cache(&self, item: &Item, action: Action) -> Result<String, String> {
        let directory = self.info.cache_directory.as_ref().filter(|directory| !directory.is_empty());
        let directory = directory.ok_or("Cache directory not specified")?;
        let name = item.cache_filename.as_ref().filter(|name| !name.is_empty());
        let name = name.ok_or_else(|| format!("No cache file name for: {}", item.uri.value))?;
        if !Path::new(directory).is_dir() {
            return Err("Fetcher cache directory was expected to exist but was not found".to_owned());
        }
        let cached = format!("{directory}/{name}");
        if action == Action::DownloadAndCache
            && !Path::new(&cached).exists()
            && let Err(why) = self.download(&item.uri.value, &cached)
        {
            // The agent would take what is left for the whole file.
            let _ = std::fs::remove_file(&cached);
            if matches!(why, download::Error::Source(_)) || Path::new(&cached).exists() {
                return Err(why.to_string());
            }
            warning!("Fetching past the cache: {why}");
        }
        if !Path::new(&cached).exists() {
            return self.past_cache(&item.uri);
        }
        self.out_of_cache(&item.uri, &cached)
    }

    fn out_of_cache(&self, uri: &Uri, cached: &str) -> Result<String, String> {
        info!("Fetching URI '{}' from cache", uri.value);
        let path = self.destination(uri)?;
        let sandbox = &self.info.sandbox_directory;
        if !uri.executable() && uri.extract() {
            let name = if path.ends_with(".gz") { path.clone() } else { basename(&uri.value).unwrap_or_default() };
            if archive::extract(cached, &name, sandbox, &self.volumes)? {
                return Ok(sandbox.clone());
            }
            not_an_archive(uri);
        }
        let path = self.place(uri, path)?;
        download::copy(cached, &path)?;
        if uri.executable() {
            make_executable(&path)?;
        }
        Ok(path)
    }
}

fn not_an_archive(uri: &Uri) {
    warning!(
        "Copying instead of extracting resource from URI with 'extract' flag, because it does not seem to be an \
         archive: {}",
        uri.value
    );
}

fn make_executable(path: &str) -> Result<(), String> {
    use std::os::unix::fs::PermissionsExt;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755))
        .map_err(|error| format!("Failed to chmod executable '{path}': {}", stout::strerror(&error)))
}

#[cfg(test)]
mod tests;
