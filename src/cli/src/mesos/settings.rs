//! Which cluster is meant, and as whom: options, the settings file, defaults (upstream: src/python/cli_new/lib/cli/config.py).

use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use scheduler::detector::MasterDetector;
use serde::Deserialize;

use super::Failure;
use super::cluster::Server;
use super::options::Options;

/// How long finding the leader may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// `config.toml`. What is not named here, as the `plugins` of Apache Mesos's tool (which are written in Python), is ignored.
#[derive(Debug, Default, Deserialize)]
struct File {
    #[serde(default)]
    master: Daemon,
    #[serde(default)]
    agent: Daemon,
}

/// Where a daemon is, and who we are to it.
#[derive(Debug, Default, Deserialize)]
struct Daemon {
    address: Option<String>,
    zookeeper: Option<ZooKeeper>,
    principal: Option<String>,
    secret: Option<String>,
}

#[derive(Debug, Deserialize)]
struct ZooKeeper {
    addresses: Vec<String>,
    path: String,
}

impl Daemon {
    fn credential(self) -> Option<(String, String)> {
        Some((self.principal?, self.secret.unwrap_or_default()))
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
        None => (PathBuf::from(std::env::var_os("HOME").unwrap_or_default()).join(".mesos/config.toml"), false),
    }
}

/// The file as it is.
pub fn show() -> Result<String, Failure> {
    let (path, _) = path();
    stout::text::of_file(std::fs::read(&path)).map_err(|error| Failure::new(format!("{}: {error}", path.display())))
}

fn read() -> Result<File, Failure> {
    let (path, chosen) = path();
    if !chosen && !path.exists() {
        return Ok(File::default());
    }
    let warn = |remark| logging::errln!("Warning: {}: {remark}", path.display());
    super::settings_file::parse(&show()?, warn).map_err(|error| Failure::new(format!("{}: {error}", path.display())))
}

/// The leading master, and what to say to agents to be let in.
pub async fn cluster(options: &Options) -> Result<(Server, Option<(String, String)>), Failure> {
    let file = read()?;
    let place = match options.get("master") {
        Some(master) => master.to_owned(),
        None => file.master.place()?.unwrap_or_else(|| "127.0.0.1:5050".to_owned()),
    };
    let address = leader(&place, PATIENCE).await?;
    Ok((Server::new(&address, file.master.credential()), file.agent.credential()))
}

/// `host:port` of who leads at `HOST:PORT`, `zk://...` or `file://...`. Whether the first of these leads is not asked here.
async fn leader(place: &str, patience: Duration) -> Result<String, Failure> {
    let place = match place.split_once("://") {
        Some(("http", rest)) => rest.trim_end_matches('/'),
        Some(("https", rest)) if std::env::var("LIBPROCESS_SSL_ENABLED").is_ok_and(|on| ["1", "true"].contains(&on.as_str())) => {
            rest.trim_end_matches('/')
        }
        Some(("https", _)) => return Err(Failure::new("For https set LIBPROCESS_SSL_ENABLED=true and the other LIBPROCESS_SSL_... variables")),
        _ => place,
    };
    let shown = stout::secrets::shown("master", place);
    let failed = |error: &dyn std::fmt::Display| Failure::new(format!("Failed to detect master from '{shown}': {error}"));
    let find = async {
        let mut detector = MasterDetector::create(place, patience).await.map_err(|error| failed(&error))?;
        let leader = detector.detect(None).await.map_err(|error| failed(&error))?;
        leader.ok_or_else(|| failed(&"nobody leads"))
    };
    let late = |_| Failure::new(format!("Failed to detect master from '{shown}' within {patience:?}"));
    let leader = tokio::time::timeout(patience, find).await.map_err(late)??;
    let ip = leader.address.as_ref().and_then(|address| address.ip.clone());
    let ip = ip.unwrap_or_else(|| std::net::Ipv4Addr::from(leader.ip.to_ne_bytes()).to_string());
    Ok(format!("{ip}:{}", leader.port))
}

/// `mesos resolve`.
pub async fn resolve(options: Options) -> Result<(), Failure> {
    let [master] = options.arguments.as_slice() else {
        return Err(Failure::new("There must be only one argument: <master>"));
    };
    let patience = match options.get("timeout") {
        Some(text) => stout::Duration::parse(text).map_err(|error| Failure::new(error.to_string()))?.to_std(),
        None => PATIENCE,
    };
    let leader = leader(master, patience).await?;
    writeln!(std::io::stdout(), "{leader}")?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(text: &str) -> Result<Option<String>, String> {
        toml::from_str::<File>(text).unwrap().master.place().map_err(|failure| failure.to_string())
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
