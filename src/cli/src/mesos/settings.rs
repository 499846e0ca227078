//! Which cluster is meant, and as whom: options, the settings file, defaults (upstream: src/python/cli_new/lib/cli/config.py).
//!
//! Start here. `options` has the command line's part, `settings_file` the file's, and `tls` decides
//! how servers are verified.

mod masking;
pub mod options;
mod settings_file;
mod tls;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use scheduler::detector::MasterDetector;
use serde::Deserialize;

use super::client::{Access, CONNECT_TIMEOUT, Server};
use options::Options;
use super::output::table::Table;
use tls::TlsSettings;
use super::{Failure, Kind};
use super::output::{terminal, time};

const DEFAULT_MASTER: &str = "127.0.0.1:5050";

/// `config.toml`. What is not named here, as the `plugins` of Apache Mesos's tool (which are written in Python), is ignored.
#[derive(Debug, Default, Deserialize)]
struct File {
    #[serde(default)]
    master: Daemon,
    #[serde(default)]
    agent: Daemon,
    /// Each with a `master` and an `agent` of its own.
    #[serde(default)]
    clusters: BTreeMap<String, File>,
    default_cluster: Option<String>,
}

/// Where a daemon is, and who we are to it.
#[derive(Debug, Default, Deserialize)]
struct Daemon {
    address: Option<String>,
    zookeeper: Option<ZooKeeper>,
    principal: Option<String>,
    secret: Option<String>,
    /// In seconds.
    timeout: Option<f64>,
    ssl: Option<bool>,
    ssl_verify: Option<bool>,
    ca: Option<PathBuf>,
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
}

#[derive(Debug, Deserialize)]
struct ZooKeeper {
    addresses: Vec<String>,
    path: String,
}

impl Daemon {
    fn tls(&self) -> TlsSettings {
        let [ca, cert, key] = [&self.ca, &self.cert, &self.key].map(|file| file.as_deref().map(locate));
        TlsSettings { enabled: self.ssl, verify: self.ssl_verify, ca, cert, key }
    }

    /// `given` is the credential of the command line.
    fn access(&self, options: &Options, given: Option<(String, String)>, tls: TlsSettings) -> Result<Access, Failure> {
        let tls = TlsSettings::from_options(options).or(tls).connector(options.insecure)?;
        let timeout = self.timeout.map(|seconds| time::duration(&seconds.to_string())).transpose();
        let timeout = timeout.map_err(|error| Failure::new(format!("'timeout' of the settings file: {error}")))?;
        let credential = given.or_else(|| Some((self.principal.clone()?, self.secret.clone().unwrap_or_default())));
        Ok(Access { credential, timeout: options.timeout.or(timeout), tls })
    }

    /// As `--master` names it.
    fn place(&self) -> Result<Option<String>, Failure> {
        match (&self.address, &self.zookeeper) {
            (Some(_), Some(_)) => Err(Failure::new("The settings file has both 'master.address' and 'master.zookeeper'")),
            (Some(address), None) => Ok(Some(address.clone())),
            (None, Some(ZooKeeper { addresses, path })) if path.len() > 1 && path.starts_with('/') => {
                Ok(Some(format!("zk://{}{path}", addresses.join(","))))
            }
            (None, Some(_)) => Err(Failure::new("'master.zookeeper.path' of the settings file must be a path below '/'")),
            (None, None) => Ok(None),
        }
    }
}

/// The file's path, and whether somebody chose it.
fn path() -> (PathBuf, bool) {
    match std::env::var_os("MESOS_CLI_CONFIG").filter(|path| !path.is_empty()) {
        Some(path) => (path.into(), true),
        // systemd sets no HOME for root's units. `home_dir` then asks the user database.
        None => (std::env::home_dir().unwrap_or_default().join(".mesos/config.toml"), false),
    }
}

/// Resolves a path of the settings file: `~` is the home directory, and relative paths start at the file's directory.
fn locate(file: &Path) -> PathBuf {
    match (file.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => path().0.with_file_name(file),
    }
}

/// `mesos config show`.
pub fn show(with_secrets: bool) -> Result<String, Failure> {
    if with_secrets {
        return text();
    }
    let invalid = |error| Failure::new(format!("{}: {error}", path().0.display())).and("--show-secrets prints the file unchanged");
    masking::masked(&text()?).map_err(invalid)
}

/// The file as it is.
fn text() -> Result<String, Failure> {
    let (path, _) = path();
    stout::text::of_file(std::fs::read(&path)).map_err(|error| Failure::new(format!("{}: {error}", path.display())))
}

fn read() -> Result<File, Failure> {
    let (path, chosen) = path();
    if !chosen && !path.exists() {
        return Ok(File::default());
    }
    let warn = |remark| logging::errln!("Warning: {}: {remark}", path.display());
    settings_file::parse(&text()?, warn).map_err(|error| Failure::new(format!("{}: {error}", path.display())))
}

fn default_cluster(file: &File) -> Option<String> {
    std::env::var("MESOS_CLI_CLUSTER").ok().filter(|name| !name.is_empty()).or_else(|| file.default_cluster.clone())
}

/// The part of the file that is meant. `--master` does not get the credentials of a named cluster by default.
fn chosen(options: &Options) -> Result<File, Failure> {
    let mut file = read()?;
    let name = options.cluster.clone().or_else(|| default_cluster(&file).filter(|_| options.master.is_none()));
    let Some(name) = name else { return Ok(file) };
    let hint = stout::names::hint(&name, file.clusters.keys().map(String::as_str));
    let unknown = || Kind::NotFound.because(format!("{} has no cluster '{name}'{hint}", path().0.display()));
    let cluster = file.clusters.remove(&name).ok_or_else(unknown)?;
    cluster.master.place()?.ok_or_else(|| Failure::new(format!("Cluster '{name}' has neither 'master.address' nor 'master.zookeeper'")))?;
    Ok(cluster)
}

/// `mesos config clusters`.
pub fn clusters(options: &Options) -> Result<(), Failure> {
    let file = read()?;
    let mut table = Table::new(&["Name", "Master", "Principal", "Default"], &[]);
    for (name, File { master, .. }) in &file.clusters {
        let place = stout::secrets::address(&master.place()?.unwrap_or_default());
        let default = if default_cluster(&file).as_ref() == Some(name) { "yes" } else { "" };
        table.row(&[name, &place, &master.principal.as_deref().unwrap_or_default(), &default]);
    }
    table.print(options.output)
}

pub fn read_secret(path: &Path) -> Result<String, Failure> {
    let bytes = std::fs::read(path).map_err(|error| Failure::of_file(path, &error))?;
    let text = stout::text::decode(&bytes).map_err(|error| Failure::new(format!("{}: {error}", path.display())))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

/// The credential that is not, or not wholly, in the settings file. It is for master and agents
/// alike, so it never has the secret that is saved for the masters: whatever answers at an agent's
/// address could collect that.
fn given_credential(options: &Options, master: &Daemon) -> Result<Option<(String, String)>, Failure> {
    let Some(principal) = options.principal.as_ref().or(master.principal.as_ref()) else {
        return if options.secret_file.is_some() { Err(Failure::new("--secret-file needs --principal")) } else { Ok(None) };
    };
    let is_saved = master.secret.is_some() && master.principal.as_ref() == Some(principal);
    let secret = match (&options.secret_file, std::env::var("MESOS_CLI_SECRET").ok()) {
        (Some(path), _) => read_secret(path)?,
        (None, _) if is_saved => return Ok(None),
        (None, Some(secret)) => secret,
        (None, None) if terminal::present() => terminal::ask_secret(principal)?,
        (None, None) if options.principal.is_none() => return Ok(None),
        (None, None) => return Err(Kind::Denied.because(format!("No secret for '{principal}': use --secret-file or MESOS_CLI_SECRET"))),
    };
    Ok(Some((principal.clone(), secret)))
}

/// Where the masters are, and how to get in.
#[derive(Clone)]
pub struct Settings {
    /// None if nobody named a cluster.
    place: Option<String>,
    master: Access,
    pub agent: Access,
    /// Without it, each search for the leader has its own session with ZooKeeper.
    detector: Option<MasterDetector>,
}

impl Settings {
    pub fn new(options: &Options) -> Result<Self, Failure> {
        let file = chosen(options)?;
        let given = given_credential(options, &file.master)?;
        let for_agents = given.clone().filter(|_| options.principal.is_some() || file.agent.principal.is_none());
        let place = if options.master.is_some() { options.master.clone() } else { file.master.place()? };
        let https = place.iter().flat_map(|place| place.split(',')).any(|one| one.trim().starts_with("https://"));
        let tls = TlsSettings { enabled: https.then_some(true), ..TlsSettings::default() }.or(file.master.tls());
        let agent = file.agent.access(options, for_agents, file.agent.tls().or(tls.clone()))?;
        Ok(Self { place, master: file.master.access(options, given, tls)?, agent, detector: None })
    }

    /// Makes all later clones use one session with ZooKeeper, if the masters are found there.
    pub async fn share_detector(&mut self) -> Result<(), Failure> {
        if let (Some(place), Ok(_)) = (&self.place, self.zookeeper()) {
            let created = MasterDetector::create(place, zookeeper::SESSION_TIMEOUT).await;
            self.detector = Some(created.map_err(|error| Failure::new(error.to_string()))?);
        }
        Ok(())
    }

    pub fn shared_detector(&self) -> Option<MasterDetector> {
        self.detector.clone()
    }

    /// Returns if the shared detector has given up, after which it never finds a leader again.
    pub async fn detector_failure(&self) -> Failure {
        let Some(mut detector) = self.shared_detector() else {
            return std::future::pending().await;
        };
        let mut known = None;
        loop {
            match detector.detect(known.as_ref()).await {
                Ok(leader) => known = leader,
                Err(error) => return Failure::new(format!("Failed to detect master: {error}")),
            }
        }
    }

    /// Every master that the settings or ZooKeeper name, whether or not one leads.
    pub async fn masters(&self) -> Result<Vec<Server>, Failure> {
        let mut place = self.place.as_deref().unwrap_or(DEFAULT_MASTER).to_owned();
        if let Some(file) = place.strip_prefix("file://").map(Path::new) {
            let shown = stout::secrets::address(&file.to_string_lossy());
            let bytes = std::fs::read(file).map_err(|error| Failure::of_file(shown.as_ref(), &error))?;
            let text = stout::text::decode(&bytes).map_err(|error| Failure::new(format!("{shown}: {error}")))?;
            place = text.trim().to_owned();
        }
        if place.starts_with("zk://") {
            return client::candidates::at(&place, &self.master).await;
        }
        Ok(addresses(&place)?.iter().map(|address| Server::new(address, self.master.clone())).collect())
    }

    /// Where the masters elect their leader, for a command that needs ZooKeeper itself.
    pub fn zookeeper(&self) -> Result<zookeeper::Url, Failure> {
        const REMEDY: &str = "Give the masters' --zk as --master, such as file:///etc/mesos/zk";
        match self.place.as_deref() {
            Some(place) if place.starts_with("zk://") || place.starts_with("file://") => {
                zookeeper::Url::for_election(place).map_err(|error| Failure::new(error.to_string()).and(REMEDY))
            }
            _ => Err(Failure::new("This command needs ZooKeeper's URL").and(REMEDY)),
        }
    }

    /// The masters as the scheduler client accepts them. Its default port for a URL is not ours.
    pub async fn scheduler_address(&self) -> Result<String, Failure> {
        if let Some(place) = self.place.as_ref().filter(|place| place.starts_with("zk://") || place.starts_with("file://")) {
            return Ok(place.clone());
        }
        let addresses: Vec<_> = self.masters().await?.iter().map(Server::address).collect();
        Ok(addresses.join(","))
    }

    /// The leader, or a master that will redirect to it.
    pub async fn master(&self) -> Result<Server, Failure> {
        let server = |address: &str| Server::new(address, self.master.clone());
        let Some(place) = &self.place else {
            let local = server(DEFAULT_MASTER);
            local.connect().await.map_err(|failure| failure.and(&format!("Name a cluster with --master or in {}", path().0.display())))?;
            return Ok(local);
        };
        if place.starts_with("zk://") || place.starts_with("file://") {
            let (address, hostname) = leader(place, self.shared_detector(), self.master.timeout.unwrap_or(CONNECT_TIMEOUT)).await?;
            return Ok(server(&address).with_hostname(&hostname));
        }
        let masters = Vec::from_iter(addresses(place)?.iter().map(|address| server(address)));
        if let [only] = &masters[..] {
            return Ok(only.clone());
        }
        let asked = masters.into_iter().map(|master| async { super::cluster::follow_leader(&master).await.map(|()| master) });
        let (mut asked, mut failures) = (tokio::task::JoinSet::from_iter(asked), Vec::new());
        while let Some(Ok(response)) = asked.join_next().await {
            match response {
                Err(failure) if failure.kind != Kind::Denied => failures.push(failure.to_string()),
                answered => return answered,
            }
        }
        failures.sort();
        Err(Kind::Unreachable.because(format!("No master leads.\n{}", failures.join("\n"))))
    }
}

/// `host:port` of each master in a list with commas.
fn addresses(list: &str) -> Result<Vec<String>, Failure> {
    // A password may have commas, and its first part must not be quoted as a wrong address.
    let has_login = |one: &&str| one.trim().trim_start_matches("master@").contains('@');
    list.split(',').filter(has_login).try_for_each(|one| address(one).map(drop))?;
    list.split(',').map(address).collect()
}

/// `host:port` of a URL, a PID or a host.
fn address(text: &str) -> Result<String, Failure> {
    let (scheme, rest) = text.trim().split_once("://").unwrap_or(("http", text.trim()));
    let rest = rest.trim_start_matches("master@").trim_end_matches(['/', '#']);
    if rest.contains('@') {
        return Err(Failure::new("The master's address must not contain credentials: use --principal. A ZooKeeper URL must start with zk://"));
    }
    let (host, port) = rest.rsplit_once(':').unwrap_or((rest, "5050"));
    if !["http", "https"].contains(&scheme) || host.is_empty() || host.contains('/') || port.parse::<u16>().is_err() {
        let text = stout::secrets::address(text);
        return Err(Failure::new(format!("'{text}' is not a master: expected HOST:PORT, zk://HOST:PORT/PATH or file://PATH")));
    }
    Ok(format!("{host}:{port}"))
}

/// `host:port` and host name of who leads at `HOST:PORT`, `zk://...` or `file://...`. Whether the first of these leads is not asked here.
async fn leader(place: &str, shared: Option<MasterDetector>, patience: Duration) -> Result<(String, String), Failure> {
    let shown = stout::secrets::address(place);
    let failed = |error: &dyn std::fmt::Display| Kind::Unreachable.because(format!("Failed to detect master from '{shown}': {error}"));
    let find = async {
        let mut detector = match shared {
            Some(detector) => detector,
            None => MasterDetector::create(place, patience).await.map_err(|error| failed(&error))?,
        };
        let leader = detector.detect(None).await.map_err(|error| failed(&error))?;
        leader.ok_or_else(|| failed(&"no leader is elected"))
    };
    let late = |_| {
        Kind::Unreachable.because(format!("Failed to detect master from '{shown}' within {patience:?}: ZooKeeper does not answer, or no master is elected"))
    };
    let leader = tokio::time::timeout(patience, find).await.map_err(late)??;
    let ip = leader.address.as_ref().and_then(|address| address.ip.clone());
    let ip = ip.unwrap_or_else(|| std::net::Ipv4Addr::from(leader.ip.to_ne_bytes()).to_string());
    // Only a record from ZooKeeper has a version. In others the name is from a reverse lookup, which proves nothing.
    let hostname = if leader.version.is_some() { leader.hostname() } else { "" };
    Ok((format!("{ip}:{}", leader.port), hostname.to_owned()))
}

/// `mesos resolve`.
pub async fn resolve(options: &Options, place: &str) -> Result<String, Failure> {
    let place = if place.starts_with("http") { address(place)? } else { place.to_owned() };
    leader(&place, None, options.timeout.unwrap_or(CONNECT_TIMEOUT)).await.map(|(address, _)| address)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(text: &str) -> Result<Option<String>, String> {
        toml::from_str::<File>(text).unwrap().master.place().map_err(|failure| failure.to_string())
    }

    #[test]
    fn a_master_is_named_by_host_url_or_pid() {
        for text in ["m", " m:5050", "http://m:5050/#/", "master@m:5050"] {
            assert_eq!(address(text).unwrap(), "m:5050");
        }
        for text in ["", ":1", "m:x", "m:65536", "ftp://m", "m/x", "http://me:hunter2@m"] {
            assert!(!address(text).unwrap_err().to_string().contains("hunter2"));
        }
    }

    #[test]
    fn the_file_of_upstreams_tool_is_understood() {
        let zookeeper = "plugins = ['/a']\n[master]\n[master.zookeeper]\naddresses = ['a:1', 'b:2']\npath = '/mesos'";
        assert_eq!(place(zookeeper), Ok(Some("zk://a:1,b:2/mesos".to_owned())));
        assert_eq!(place("[master]\naddress = '10.0.0.1:5050'"), Ok(Some("10.0.0.1:5050".to_owned())));
        assert_eq!(place(""), Ok(None));
        assert!(place("[master]\naddress = 'a:1'\nzookeeper = { addresses = ['a:1'], path = '/m' }").is_err());
        assert!(place("[master.zookeeper]\naddresses = ['a:1']\npath = '/'").is_err());
    }
}
