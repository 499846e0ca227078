//! SIGHUP: what came from files is read again. Each file counts by itself: a wrong one leaves its old content in force.
//!
//! The log says what changed by names (principals, lists), never by values.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

use authorizer::Authorizer;
use libprocess::Node;
use libprocess::http::passwords::{Passwords, Secrets};
use proto::json::{self, Value};
use proto::mesos::AcLs;
use proto::mesos::internal::Firewall;
use stout::flags::{FlagSet, FlagValue, Loaded, TextMessage, from_saved};
use tokio::signal::unix::Signal;

use crate::Acls;
use crate::authorization::SharedAuthorizer;

/// Flags that are read once, though they may come from files.
const AT_START: [&str; 7] = [
    "attributes",
    "docker_config",
    "jwt_secret_key",
    "master",
    "modules",
    "resources",
    "zk",
];

/// Whether every file was taken at the last SIGHUP.
pub(crate) static SUCCEEDED: AtomicBool = AtomicBool::new(true);

/// The flags that have got new values, as `/flags` shows them.
static RELOADED: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// The flags of the start, with what was reloaded since.
pub fn in_force(at_start: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let reloaded = RELOADED
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .clone();
    at_start.clone().into_iter().chain(reloaded).collect()
}

/// What came of reading one thing again.
enum Reread {
    Same,
    Changed(String),
    NeedsRestart(&'static str),
}

type Step = Box<dyn FnMut() -> Result<Reread, String> + Send + Sync>;

/// What a daemon reads again.
pub struct Reload {
    node: Node,
    /// The files that flags named.
    files: BTreeMap<&'static str, String>,
    steps: Vec<(String, Step)>,
}

impl Reload {
    /// With the node's certificates.
    pub fn new<F: FlagSet>(node: &Node, flags: &Loaded<F>) -> Self {
        let names = F::flags().into_iter().map(|flag| flag.spec.name);
        let files = names
            .filter_map(|name| Some((name, flags.file_of(name)?.to_owned())))
            .collect();
        let mut reload = Self {
            node: node.clone(),
            files,
            steps: Vec::new(),
        };
        if node.config().tls.enabled {
            node.reload_tls_only_on_request();
            let node = node.clone();
            reload.step("the TLS certificate, key and CAs".to_owned(), move || {
                Ok(Reread::Changed(
                    match node.reload_tls().map_err(|error| error.to_string())? {
                        Some(end) => format!("the new certificate expires {end}"),
                        None => "the certificate is the same".to_owned(),
                    },
                ))
            });
        }
        for flag in AT_START {
            let Some(path) = reload.files.get(flag).cloned() else {
                continue;
            };
            let first = content(&path);
            reload.step(format!("--{flag} from '{path}'"), move || {
                Ok(if content(&path) == first {
                    Reread::Same
                } else {
                    Reread::NeedsRestart(restart_reason(flag))
                })
            });
        }
        reload
    }

    fn step(
        &mut self,
        what: String,
        step: impl FnMut() -> Result<Reread, String> + Send + Sync + 'static,
    ) {
        self.steps.push((what, Box::new(step)));
    }

    /// A file whose content is `known`. `apply` gets the old and the new content, and says what has changed.
    pub fn file<T: PartialEq + Send + Sync + 'static>(
        &mut self,
        (flag, path): (&str, &str),
        mut known: T,
        read: impl Fn(&str) -> Result<T, String> + Send + Sync + 'static,
        apply: impl Fn(&T, &T) -> Result<String, String> + Send + Sync + 'static,
    ) {
        let path = path.to_owned();
        self.step(format!("--{flag} from '{path}'"), move || {
            if is_special(&path) {
                return Ok(Reread::NeedsRestart("it is not a regular file"));
            }
            let new = read(&path)?;
            if new == known {
                return Ok(Reread::Same);
            }
            let changes = apply(&known, &new)?;
            known = new;
            Ok(Reread::Changed(changes))
        });
    }

    /// As [`Self::file`], for a flag that takes JSON or a file with JSON.
    pub fn flag<T>(
        &mut self,
        flag: &'static str,
        given: Option<&T>,
        apply: impl Fn(&T::Target, &T::Target) -> Result<String, String> + Send + Sync + 'static,
    ) where
        T: FlagValue + Deref + Clone + PartialEq + Send + Sync + 'static,
    {
        let Some(given) = given else { return };
        let Some(path) = self.files.get(flag).cloned() else {
            return self.step(format!("--{flag}"), || {
                Ok(Reread::NeedsRestart(
                    "it was given inline, not as file://PATH",
                ))
            });
        };
        let read = move |path: &str| {
            let (value, warnings) =
                from_saved::<T>(flag, &stout::text::of_file(std::fs::read(path))?)?;
            warnings
                .iter()
                .for_each(|warning| tracing::warn!("{warning}"));
            Ok(value)
        };
        self.file((flag, &path), given.clone(), read, move |old, new| {
            let changes = apply(old, new)?;
            RELOADED
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(flag.to_owned(), new.stringify());
            Ok(changes)
        });
    }

    /// `--acls`. `changed` gets the new authorizer once HTTP handlers use it, and must pass it to the core.
    pub fn acls(
        &mut self,
        given: Option<&Acls>,
        authorizer: &SharedAuthorizer,
        changed: impl Fn(Authorizer) -> Result<(), String> + Send + Sync + 'static,
    ) {
        // A plug-in overrides the flag.
        let given = given.filter(|_| authorizer.plugin().is_none());
        let authorizer = authorizer.clone();
        let lists = |acls: &AcLs| match json::parse_value(json::to_string(acls).as_bytes()) {
            Ok(Value::Object(lists)) => lists,
            _ => BTreeMap::new(),
        };
        self.flag("acls", given, move |old, new| {
            let reloaded = Authorizer::new(new).map_err(|error| error.to_string())?;
            authorizer.replace(reloaded.clone());
            changed(reloaded)?;
            Ok(changes(&lists(old), &lists(new)))
        });
    }

    /// `--firewall_rules`.
    pub fn firewall(&mut self, given: Option<&TextMessage<Firewall>>) {
        let node = self.node.clone();
        let paths = |rules: &Firewall| -> BTreeMap<String, ()> {
            rules
                .disabled_endpoints
                .iter()
                .flat_map(|disabled| &disabled.paths)
                .map(|path| (path.clone(), ()))
                .collect()
        };
        self.flag("firewall_rules", given, move |old, new| {
            node.disable_endpoints(paths(new).into_keys());
            Ok(changes(&paths(old), &paths(new)))
        });
    }

    /// A flag and the file with credentials that it names. `changed` gets the old and the new secrets once those are in effect.
    pub fn credentials(
        &mut self,
        named: (&str, &str),
        passwords: Passwords,
        changed: impl Fn(&Secrets, &Secrets) + Send + Sync + 'static,
    ) {
        let read = |path: &str| {
            security::read_credentials(path.as_ref()).map_err(|error| error.to_string())
        };
        self.file(named, passwords.current(), read, move |old, new| {
            if new.is_empty() {
                return Err("it has no credentials, which would lock everybody out".to_owned());
            }
            passwords.replace(new.clone());
            changed(old, new);
            Ok(changes(old, new))
        });
    }

    /// Reads everything again at each signal. The steps run on a thread that may block.
    pub async fn on(mut self, mut hangups: Signal) {
        while hangups.recv().await.is_some() {
            let Ok(back) = tokio::task::spawn_blocking(move || self.run()).await else {
                return;
            };
            self = back;
        }
    }

    fn run(mut self) -> Self {
        tracing::info!("Received SIGHUP; reloading files");
        let (mut reloaded, mut same, mut waiting, mut failed) = (0, 0, 0, 0);
        for (what, step) in &mut self.steps {
            match step() {
                Ok(Reread::Same) => same += 1,
                Ok(Reread::Changed(changes)) => {
                    reloaded += 1;
                    tracing::info!("Reloaded {what}: {changes}");
                }
                Ok(Reread::NeedsRestart(why)) => {
                    waiting += 1;
                    tracing::warn!("A change of {what} needs a restart: {why}");
                }
                Err(error) => {
                    failed += 1;
                    tracing::error!("Failed to reload {what}, keeping the old: {error}");
                }
            }
        }
        warn_of_expired_certificate(&self.node);
        SUCCEEDED.store(failed == 0, Ordering::Relaxed);
        tracing::info!(
            "Finished reloading: {reloaded} reloaded, {same} unchanged, {waiting} not reloadable, {failed} failed"
        );
        self
    }
}

/// What the log says about a changed file of [`AT_START`].
fn restart_reason(flag: &str) -> &'static str {
    match flag {
        "jwt_secret_key" => {
            "drain the agent first, or restore the previous key. With \
             --authenticate_http_executors, the restart ends the tasks of HTTP executors whose \
             tokens that key has signed"
        }
        _ => "it has changed, but is read only at the start",
    }
}

/// An expired certificate is still loaded: this machine's clock may be wrong, the peers may not
/// verify it, and the same reload may bring a CA that they need.
fn warn_of_expired_certificate(node: &Node) {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let has_passed = |expiry: i64| expiry <= now.as_secs() as i64;
    if node.certificate_expiry().is_some_and(has_passed) {
        tracing::warn!(
            "The TLS certificate in use, or a CA of its chain, has expired. Peers that verify it \
             refuse new connections. Renew LIBPROCESS_SSL_CERT_FILE or LIBPROCESS_SSL_CA_FILE, \
             and reload again"
        );
    }
}

/// A pipe can be read once; a second reader may wait for ever.
fn is_special(path: &str) -> bool {
    std::fs::metadata(path).is_ok_and(|found| !found.is_file())
}

fn content(path: &str) -> Option<Vec<u8>> {
    (!is_special(path))
        .then(|| std::fs::read(path).ok())
        .flatten()
}

/// `added 'a', removed 'b', changed 'c'`.
pub fn changes<V: PartialEq>(old: &BTreeMap<String, V>, new: &BTreeMap<String, V>) -> String {
    let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let told: Vec<String> = names
        .into_iter()
        .filter_map(|name| match (old.get(name), new.get(name)) {
            (None, _) => Some(format!("added '{name}'")),
            (_, None) => Some(format!("removed '{name}'")),
            (old, new) => (old != new).then(|| format!("changed '{name}'")),
        })
        .collect();
    if told.is_empty() {
        "no effective change".to_owned()
    } else {
        told.join(", ")
    }
}
