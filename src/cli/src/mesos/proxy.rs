//! `mesos proxy`: runs HAProxy, and keeps its servers equal to the healthy replicas of services.
//!
//! ```text
//!   master ──► follower ──► proxy_core::Cluster ──► Proxy ──► haproxy ──► HAProxy's processes
//!                               ▲                    ▲  ├───► report ───► the log
//!                             probes      the file ──┘  └───► board ────► listener
//! ```
//!
//! The crate `proxy-core` has the decisions. The follower and the proxy never wait for each other,
//! and neither sends a request to an agent.
//!
//! Upstream: none.

mod board;
mod certificate;
mod file;
mod follower;
mod haproxy;
mod listener;
mod probes;
mod report;

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use proxy_core::Cluster;
use proxy_core::haproxy::Checks;
use proxy_core::selection::Plan;
use stout::names::counted;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, sleep};

use self::board::Board;
use self::file::Setup;
use self::haproxy::Haproxy;
use self::listener::Listener;
use self::report::Report;
use super::Failure;
use super::output::escaped;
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
  path = \"/api\"              # Optional: only requests below this path
  certificate = \"shop.pem\"   # Optional: HTTPS, instead of HTTP
  role = \"shop\"
  service = \"web\"
  port = \"http\"              # Optional: the task's port, by name or position from 0
  framework = \"marathon\"     # Optional: a name or an ID

With 'status = 9180' before the first route, http://127.0.0.1:9180/status explains each
route's servers. SIGHUP reloads the file. See docs/guides/proxy.md.";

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

struct Proxy<'a> {
    setup: Setup,
    haproxy: Haproxy,
    cluster: &'a watch::Sender<Cluster>,
    board: &'a Arc<Board>,
    listener: Listener,
    /// What HAProxy has.
    plan: Plan,
    checks: Checks,
    report: Report,
}

pub async fn run(arguments: &Arguments, options: &Options) -> Result<(), Failure> {
    let mut signals = Signals::without_hangup()?;
    let reloads = Reloads::listen(arguments.control.as_deref())?;

    let setup = Setup::load(&arguments.file)?;
    let board = Arc::new(Board::default());
    let haproxy = Haproxy::new(board.clone())?;
    haproxy.check_without_servers(&setup).await?;
    for warning in &setup.warnings {
        Log::default().note(&escaped(warning));
    }
    if arguments.check {
        let routes = counted(setup.file.routes.len(), "route");
        let file = arguments.file.display();
        return options.output.done(&format!("{file} is valid: {routes}."));
    }

    let mut listener = Listener::new(board.clone());
    listener.move_to(setup.file.status).await?;
    let mut settings = Settings::new(options)?;
    settings.share_detector().await?;
    let cluster = watch::Sender::new(Cluster::default());
    cluster.send_modify(|cluster| cluster.set_routes(&setup.file.routes));
    let mut proxy = Proxy {
        setup,
        haproxy,
        cluster: &cluster,
        board: &board,
        listener,
        plan: Plan::default(),
        checks: Checks::default(),
        report: Report::default(),
    };

    let result = tokio::select! {
        Err(failure) = follower::follow(settings, &cluster, &board) => Err(failure),
        Err(failure) = proxy.serve(&arguments.file, reloads) => Err(failure),
        never = probes::run(&cluster, &board) => match never {},
        _ = signals.receive() => Ok(()),
    };
    proxy.haproxy.stop().await;
    result.inspect(|()| Log::default().line("Stopped"))
}

impl Proxy<'_> {
    /// Fails if HAProxy cannot be given the servers. Its old ones could lead to others' tasks.
    async fn serve(&mut self, file: &Path, mut reloads: Reloads) -> Result<Infallible, Failure> {
        loop {
            self.update_until(reloads.wait()).await?;

            let result = self.reload(file).await;
            // This also opens the ports again that a failed reload has closed.
            self.update(true).await?;
            let result = result.map_err(|failure| failure.and("The previous routes stay"));
            reloads.take().answer(result).await;
        }
    }

    /// `end` stays alive between updates. A wait for a reload would lose its client otherwise.
    async fn update_until(&mut self, end: impl Future<Output = ()>) -> Result<(), Failure> {
        let mut end = pin!(end);
        let mut changes = self.cluster.subscribe();
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let is_check = tokio::select! {
                _ = changes.changed() => false,
                _ = checks.tick() => true,
                () = &mut end => return Ok(()),
            };

            // A server that is down can call for the last resort.
            let before = self.checks.clone();
            self.update(is_check).await?;
            if self.checks != before {
                changes.mark_changed();
            }
            sleep(UPDATE_PAUSE).await;
        }
    }

    /// Unless it `is_check`, HAProxy is left alone while it has the right servers.
    async fn update(&mut self, is_check: bool) -> Result<(), Failure> {
        let planned = self.cluster.borrow().now();
        let plan = self.plan(&self.setup);
        let Some(plan) = plan.filter(|plan| is_check || *plan != self.plan) else {
            return Ok(());
        };

        let slots = self.haproxy.update(&self.setup, &plan).await?;
        self.checks = self.checks.after(&slots);
        let with_clients = self.haproxy.lingering();
        self.cluster.send_if_modified(|cluster| {
            cluster.forget_unreachable(planned, &with_clients);
            false
        });

        let routes = &self.setup.file.routes;
        let routes = Vec::from_iter(routes.iter().cloned().zip(plan.of(routes)));
        self.report.update(&routes, &self.checks);
        self.board.show(routes, self.checks.clone());
        self.plan = plan;
        Ok(())
    }

    /// `None` until a master has answered. The ports stay closed until then, so that clients try
    /// another proxy.
    fn plan(&self, setup: &Setup) -> Option<Plan> {
        let cluster = self.cluster.borrow();
        let routes = setup.file.routes.iter().chain(self.haproxy.routes());
        (cluster.is_known()).then(|| Plan::new(&cluster, routes, &self.checks))
    }

    async fn reload(&mut self, file: &Path) -> Result<String, Failure> {
        let setup = Setup::load(file)?;
        let result = self.change_to(&setup).await;
        if result.is_err()
            && let Err(failure) = self.listener.move_to(self.setup.file.status).await
        {
            Log::default().lines(&failure.to_string());
        }

        let mut lines = vec![result?];
        lines.extend(setup.warnings.iter().cloned());
        (self.cluster).send_modify(|cluster| cluster.set_routes(&setup.file.routes));
        self.setup = setup;
        Ok(lines.join("\n"))
    }

    async fn change_to(&mut self, setup: &Setup) -> Result<String, Failure> {
        self.listener.move_to(setup.file.status).await?;
        let routes = counted(setup.file.routes.len(), "route");
        let Some(plan) = self.plan(setup) else {
            self.haproxy.check_without_servers(setup).await?;
            return Ok(format!(
                "The proxy will serve {routes} once a master answers"
            ));
        };

        // The included sections may name a certificate that has been renewed.
        if *setup != self.setup || setup.included.is_some() {
            self.haproxy.replace(setup, &plan).await?;
        }

        let selections = plan.of(&setup.file.routes);
        let idle = selections.iter().filter(|one| one.servers.is_empty());
        Ok(match idle.count() {
            0 => format!("Serving {routes}"),
            idle => format!("Serving {routes}, {idle} without a server"),
        })
    }
}
