//! `mesos proxy`: runs HAProxy, and keeps its servers equal to the healthy replicas of services.
//!
//! ```text
//!   master ──► follower ──► proxy_core::Cluster ──► Proxy ──► haproxy ──► HAProxy's processes
//!                                                    ▲  └───► report ───► the log
//!                                    the file ──reload
//! ```
//!
//! The crate `proxy-core` has the decisions. The follower and the proxy never wait for each other,
//! and neither sends a request to an agent.
//!
//! Upstream: none.

mod file;
mod follower;
mod haproxy;
mod report;

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use proxy_core::Cluster;
use proxy_core::selection::{Selection, Servers, select};
use stout::names::counted;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, sleep};

use self::file::Setup;
use self::haproxy::Haproxy;
use self::report::Report;
use super::Failure;
use super::run::control::Reloads;
use super::run::{Log, Signals};
use super::settings::Settings;
use super::settings::options::Options;

pub const EPILOGUE: &str = "\
Example: mesos proxy routes.toml

Each route in the file leads from a port of this machine to a service:

  [[route]]
  listen = 8080
  host = \"shop.example.com\"  # Optional: HTTP for this name, instead of TCP
  role = \"shop\"
  service = \"web\"
  port = \"http\"              # Optional: the task's port, by name or position from 0
  framework = \"marathon\"     # Optional: a name or an ID

SIGHUP reloads the file. See docs/guides/proxy.md.";

/// How often HAProxy is asked for its servers while the cluster changes nothing.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Events that arrive within this time cause one update.
const UPDATE_PAUSE: Duration = Duration::from_millis(100);

#[derive(clap::Args)]
pub struct Arguments {
    /// The routes, in TOML
    file: PathBuf,
    /// Only check the file, and let HAProxy check its configuration
    #[arg(long, conflicts_with = "control")]
    check: bool,
    /// Listen on this Unix socket for 'mesos service reload --control'
    #[arg(long, value_name = "SOCKET")]
    control: Option<PathBuf>,
}

struct Proxy {
    setup: Setup,
    haproxy: Haproxy,
    cluster: watch::Receiver<Cluster>,
    /// What HAProxy has, for each route.
    selections: Vec<Selection>,
    report: Report,
}

pub async fn run(arguments: &Arguments, options: &Options) -> Result<(), Failure> {
    let mut signals = Signals::without_hangup()?;
    let reloads = Reloads::listen(arguments.control.as_deref())?;

    let setup = Setup::load(&arguments.file)?;
    let haproxy = Haproxy::new()?;
    haproxy.check_without_servers(&setup).await?;
    if arguments.check {
        let routes = counted(setup.routes.len(), "route");
        let file = arguments.file.display();
        return options.output.done(&format!("{file} is valid: {routes}."));
    }

    let mut settings = Settings::new(options)?;
    settings.share_detector().await?;
    let (sender, cluster) = watch::channel(Cluster::default());
    let mut proxy = Proxy {
        setup,
        haproxy,
        cluster,
        selections: Vec::new(),
        report: Report::default(),
    };

    let result = tokio::select! {
        Err(failure) = follower::follow(settings, &sender) => Err(failure),
        Err(failure) = proxy.serve(&arguments.file, reloads) => Err(failure),
        _ = signals.receive() => Ok(()),
    };
    proxy.haproxy.stop().await;
    result.inspect(|()| Log::default().line("Stopped"))
}

impl Proxy {
    /// Fails if HAProxy cannot be given the servers. Its old ones could lead to others' tasks.
    async fn serve(&mut self, file: &Path, mut reloads: Reloads) -> Result<Infallible, Failure> {
        loop {
            self.update_until(reloads.wait()).await?;

            let result = self.reload(file).await;
            let result = result.map_err(|failure| failure.and("The previous routes stay"));
            reloads.take().answer(result).await;
        }
    }

    /// `end` stays alive between updates. A wait for a reload would lose its client otherwise.
    async fn update_until(&mut self, end: impl Future<Output = ()>) -> Result<(), Failure> {
        let mut end = pin!(end);
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let is_check = tokio::select! {
                _ = self.cluster.changed() => false,
                _ = checks.tick() => true,
                () = &mut end => return Ok(()),
            };

            if let Some(selections) = self.select(&self.setup)
                && (is_check || selections != self.selections)
            {
                let servers = servers(&selections);
                let slots = self.haproxy.update(&self.setup, &servers).await?;
                self.report.update(&self.setup.routes, &selections, &slots);
                self.selections = selections;
            }
            sleep(UPDATE_PAUSE).await;
        }
    }

    /// `None` until a master has answered. The ports stay closed until then, so that clients try
    /// another proxy.
    fn select(&self, setup: &Setup) -> Option<Vec<Selection>> {
        let cluster = self.cluster.borrow();
        cluster.is_known().then(|| select(&cluster, &setup.routes))
    }

    async fn reload(&mut self, file: &Path) -> Result<String, Failure> {
        let setup = Setup::load(file)?;
        let routes = counted(setup.routes.len(), "route");

        let Some(selections) = self.select(&setup) else {
            self.haproxy.check_without_servers(&setup).await?;
            self.setup = setup;
            return Ok(format!(
                "The proxy will serve {routes} once a master answers"
            ));
        };

        // The included sections may name a certificate that has been renewed.
        if setup.routes != self.setup.routes
            || setup.included.is_some()
            || self.setup.included.is_some()
        {
            self.haproxy.replace(&setup, &servers(&selections)).await?;
        }
        self.setup = setup;

        let idle = selections.iter().filter(|one| one.servers.is_empty());
        Ok(match idle.count() {
            0 => format!("Serving {routes}"),
            idle => format!("Serving {routes}, {idle} without a server"),
        })
    }
}

fn servers(selections: &[Selection]) -> Vec<Servers> {
    selections.iter().map(|one| one.servers.clone()).collect()
}
