//! Findings about machines: the master's load, and the versions, clocks, certificates, credentials and plug-ins of all daemons.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use daemon::vitals::Vitals;
use libprocess::Address;
use master_core::State;
use master_core::ids::AgentId;
use master_core::state::Agent;

use super::evidence::{Evidence, Object};
use super::masters::Master;
use super::report::Severity::{Critical, Warning};
use super::report::{Report, span};
use super::scene::{Scene, counted};
use super::silence::Silence;
use super::{Doctor, Survey, agent_address, disks, faults};

const CERTIFICATE_WARNING_SECONDS: f64 = 30.0 * 86_400.0;
const CLOCK_SKEW_SECONDS: f64 = 5.0;
/// A burst of connections can use up the descriptors for a moment.
const NO_DESCRIPTORS_SECONDS: f64 = 10.0;
/// For how long it is reported that the master was behind.
const LAG_MEMORY: Duration = Duration::from_secs(60);

/// Names are formatted only for the few daemons that a report mentions.
enum Identity<'a> {
    Master(&'a Master),
    Agent(&'a Agent),
}

pub(super) struct Daemon<'a> {
    identity: Identity<'a>,
    version: &'a str,
    address: Option<Address>,
    pub(super) vitals: Option<&'a Vitals>,
    /// Why it has no vitals.
    silence: Silence,
}

impl Daemon<'_> {
    fn name(&self) -> String {
        match self.identity {
            Identity::Master(master) => master.to_string(),
            Identity::Agent(agent) => {
                format!("agent {} ({})", agent.info.hostname(), agent.pid.address)
            }
        }
    }

    pub(super) fn evidence(&self, text: &str) -> Evidence {
        let object = match self.identity {
            Identity::Master(master) => Object::new("master", master.key, &master.key.to_string()),
            Identity::Agent(agent) => Object::agent(agent),
        };
        object.with(format!("{}: {text}", self.name()))
    }
}

/// The masters, and the agents that are connected.
pub(super) fn daemons<'a>(
    masters: &'a [Master],
    survey: &'a Survey,
    state: &'a State,
) -> Vec<Daemon<'a>> {
    let daemon = |identity, version: &'a str, address: Option<Address>| Daemon {
        identity,
        version,
        address,
        vitals: address.and_then(|address| survey.vitals.get(&address)),
        silence: address
            .and_then(|address| survey.silences.get(&address).copied())
            .unwrap_or_default(),
    };
    let masters = masters
        .iter()
        .map(|master| daemon(Identity::Master(master), &master.version, Some(master.key)));
    let connected = state.agents.values().filter(|agent| agent.connected);
    let agents =
        connected.map(|agent| daemon(Identity::Agent(agent), &agent.version, agent_address(agent)));
    masters.chain(agents).collect()
}

pub(super) fn check(
    report: &mut Report,
    doctor: &Doctor,
    daemons: &[Daemon<'_>],
    scene: &Scene<'_>,
) {
    let sees_all = scene.reader.sees_all;
    clocks(report, daemons, doctor.node.address());
    certificates(report, daemons, scene.time());
    empty_secrets(report, daemons, sees_all && doctor.authenticates_readers);
    disks::check(report, daemons, sees_all);
    faults::check(report, daemons, sees_all);
    descriptors(report, daemons);
    plugins(report, daemons);
    stuck_containers(report, daemons);
    let mut silent = BTreeMap::<_, Vec<_>>::new();
    for daemon in daemons.iter().filter(|daemon| daemon.vitals.is_none()) {
        silent.entry(daemon.silence).or_default().push(daemon);
    }
    for (silence, daemons) in silent {
        let (names, why) = (some_names(&daemons), silence.explanation());
        report.not_checked.push(format!(
            "Disk, certificate, build, clock and plug-ins of {names}: {why}."
        ));
    }
    let earlier = daemons
        .iter()
        .filter(|daemon| daemon.vitals.is_some_and(|vitals| vitals.time.is_none()));
    let earlier: Vec<_> = earlier.collect();
    if !earlier.is_empty() {
        report.not_checked.push(format!(
            "Clock and plug-ins of {}: not supported by that build.",
            some_names(&earlier)
        ));
    }
}

/// Whether the agent has reported on all its disks since it last registered.
pub(super) fn is_checked(scene: &Scene<'_>, survey: &Survey, id: &str) -> bool {
    let Some(agent) = scene.state.agents.get(&AgentId::from(id)) else {
        return false;
    };

    // The leader can miss a reboot, and a survey is reused for a while.
    let registered = agent.reregistered_time.unwrap_or_default();
    agent.connected
        && survey.time >= registered.as_secs_f64()
        && scene.vitals(agent).is_some_and(|vitals| {
            vitals.state.as_ref().is_none_or(|state| state == "RUNNING")
                && !vitals.work_dir_timed_out
                && !vitals.disks_timed_out
        })
}

/// Such a daemon still replies over the connections that it has.
fn descriptors(report: &mut Report, daemons: &[Daemon<'_>]) {
    let evidence = daemons.iter().filter_map(|daemon| {
        let fault = daemon.vitals?.accepts.as_ref()?;
        let text = faults::describe("accepting a connection", fault, true);
        (fault.seconds >= NO_DESCRIPTORS_SECONDS).then(|| daemon.evidence(&text))
    });
    report.add(
        "descriptors_exhausted",
        Warning,
        "Daemons have no file descriptors left, so new clients cannot connect.",
        evidence,
        "On that machine, count the daemon's connections by client. Fix a client that holds most \
         of them, or raise the daemon's limit.",
    );
}

pub(super) fn master_behind(report: &mut Report, doctor: &Doctor) {
    let (handle, address) = (&doctor.handle, doctor.node.address());
    let evidence = handle.lag().and_then(|lag| {
        let age = handle.delays().clock().instant() - lag.at;
        (age < LAG_MEMORY).then(|| {
            Object::new("master", address, &address.to_string()).with(format!(
                "master {address} was {} behind {} ago; {} inputs are waiting now",
                span(lag.length.as_secs_f64()),
                span(age.as_secs_f64()),
                handle.waiting()
            ))
        })
    });
    report.add(
        "master_behind",
        Warning,
        "The master falls behind. Calls and updates are late, and this report may be too.",
        evidence,
        "Check the machine's CPU and swap, and look in the master's log for the scheduler that sends the most. \
         A restart adds load, because all agents then register again.",
    );
}

/// Only differences are known. If most daemons differ from this master in one direction, it is named first.
fn clocks(report: &mut Report, daemons: &[Daemon<'_>], own: Address) {
    let offsets = daemons
        .iter()
        .filter(|daemon| daemon.address != Some(own))
        .filter_map(|daemon| {
            let vitals = daemon.vitals.filter(|vitals| vitals.time.is_some())?;
            Some((vitals.clock_offset, daemon))
        });
    let (skewed, exact): (Vec<_>, Vec<_>) =
        offsets.partition(|(offset, _)| offset.abs() >= CLOCK_SKEW_SECONDS);
    let behind = skewed.iter().filter(|(offset, _)| *offset < 0.0).count();
    let (most, total) = (
        behind.max(skewed.len() - behind),
        skewed.len() + exact.len(),
    );
    let outvoted = daemons
        .iter()
        .filter(|daemon| daemon.address == Some(own) && most >= 2 && 2 * most > total);
    let outvoted = outvoted.map(|master| {
        master.evidence(&format!(
            "its clock differs from those of {most} of the {total} other daemons"
        ))
    });
    let evidence = skewed.iter().map(|(offset, daemon)| {
        let direction = if *offset < 0.0 { "behind" } else { "ahead of" };
        daemon.evidence(&format!(
            "its clock is at least {} {direction} that of master {own}",
            span(offset.abs())
        ))
    });
    report.add(
        "clock_skew",
        Warning,
        "Clocks differ, which affects certificates, maintenance windows and the times of tasks.",
        outvoted.chain(evidence),
        "Check the time synchronization (NTP) on both machines. Prefer a gradual correction: a jump can disturb the tasks that run there.",
    );
}

fn plugins(report: &mut Report, daemons: &[Daemon<'_>]) {
    let evidence = daemons.iter().flat_map(|daemon| {
        let outages = daemon.vitals.into_iter().flat_map(|vitals| &vitals.plugins);
        outages.map(|(module, outage)| daemon.evidence(&format!("plug-in {module} {outage}")))
    });
    report.add(
        "plugins_down",
        Warning,
        "Plug-ins are failing. Operations that use them fail, wait or skip them.",
        evidence,
        "Search that daemon's log for 'Plug-in program', and fix the program or the service that it calls. The daemon restarts it automatically.",
    );
}

fn stuck_containers(report: &mut Report, daemons: &[Daemon<'_>]) {
    let evidence = daemons.iter().flat_map(|daemon| {
        let groups = daemon.vitals.into_iter().flat_map(|vitals| &vitals.stuck);
        groups.map(|group| {
            let mut text = format!(
                "container {} has been {} for {}",
                group.oldest,
                group.activity,
                span(group.seconds)
            );
            if let Some(dependency) = &group.dependency {
                text += &format!(", waiting for {dependency}");
            }
            if group.count > 1 {
                text += &format!(" (and {} more)", group.count - 1);
            }
            daemon.evidence(&text)
        })
    });
    report.add(
        "containers_stuck",
        Warning,
        "Containers are blocked, and keep their GPUs, volumes and addresses.",
        evidence,
        "Repair the program or file system that they wait for; the agent's /containerizer/debug lists them all. They then continue without a restart.",
    );
}

/// A principal's name is all that it takes to sign in, so anonymous readers do not get it.
fn empty_secrets(report: &mut Report, daemons: &[Daemon<'_>], shows_names: bool) {
    let evidence = daemons.iter().filter_map(|daemon| {
        let principals = &daemon.vitals?.principals_without_secret;
        if principals.is_empty() {
            return None;
        }
        let names = if shows_names {
            outcomes::brief(&principals.join(", "))
        } else {
            "see its log".to_owned()
        };
        let count = counted(principals.len(), "principal");
        Some(daemon.evidence(&format!("it accepts {count} without a password: {names}")))
    });
    report.add(
        "credentials_without_secret",
        Warning,
        "Credentials have an empty or missing secret, so anyone can use them.",
        evidence,
        "Set a secret in the masters' --credentials or the agents' --http_credentials, and in the \
         principal's clients. Then reload each daemon that uses the file.",
    );
}

pub(super) fn some_names(daemons: &[&Daemon<'_>]) -> String {
    let names: Vec<_> = daemons.iter().take(3).map(|daemon| daemon.name()).collect();
    match daemons.len() - names.len() {
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    }
}

pub(super) fn versions(report: &mut Report, daemons: &[Daemon<'_>]) {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for daemon in daemons.iter().filter(|daemon| !daemon.version.is_empty()) {
        groups
            .entry((
                &daemon.version,
                daemon.vitals.and_then(|vitals| vitals.release.as_deref()),
                daemon.vitals.and_then(|vitals| vitals.build.as_deref()),
            ))
            .or_default()
            .push(daemon);
    }
    let versions: BTreeSet<_> = groups.keys().map(|(version, ..)| version).collect();
    let releases: BTreeSet<_> = groups.keys().filter_map(|(_, one, _)| *one).collect();
    let builds: BTreeSet<_> = groups.keys().filter_map(|(.., build)| *build).collect();
    let is_skewed = versions.len() > 1 || releases.len() > 1 || builds.len() > 1;
    let evidence =
        groups
            .iter()
            .filter(|_| is_skewed)
            .map(|((version, release, build), daemons)| {
                format!(
                    "{version}, release {:.20}, build {:.12}: {}",
                    release.unwrap_or("unknown"),
                    build.unwrap_or("unknown"),
                    some_names(daemons)
                )
            });
    report.add(
        "version_skew",
        Warning,
        "Daemons run different versions.",
        evidence,
        "Finish the upgrade, the migration or the rollback, one machine at a time.",
    );
}

fn certificates(report: &mut Report, daemons: &[Daemon<'_>], now: f64) {
    let left = daemons
        .iter()
        .filter_map(|daemon| Some((daemon.vitals?.certificate_expiry? as f64 - now, daemon)));
    let mut due: Vec<_> = left
        .filter(|(left, _)| *left < CERTIFICATE_WARNING_SECONDS)
        .collect();
    due.sort_by(|a, b| a.0.total_cmp(&b.0));
    let severity = if due.iter().any(|(left, _)| *left <= 0.0) {
        Critical
    } else {
        Warning
    };
    let evidence = due.iter().map(|(left, daemon)| {
        let when = if *left > 0.0 {
            format!("expires in {}", span(*left))
        } else {
            format!("expired {} ago", span(-left))
        };
        let mut line = daemon.evidence(&format!("its certificate or CA {when}"));
        line.stops_work = Some(*left <= 0.0);
        line
    });
    report.add(
        "certificate_expiring",
        severity,
        "TLS certificates need renewal.",
        evidence,
        "Renew the certificate, and reload each daemon that uses it. If the CA expires, every \
         peer must trust the new CA before any certificate uses it.",
    );
}
