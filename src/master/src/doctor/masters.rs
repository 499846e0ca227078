//! Findings about the leader and the quorum.

use libprocess::Address;
use master_core::State;
use proto::mesos::MasterInfo;
use serde::Serialize;

use super::report::Report;
use super::report::Severity::{Critical, Warning};
use super::{Doctor, Survey, master_address};
use crate::membership::ensemble;

#[derive(Clone, Serialize)]
pub(super) struct Master {
    #[serde(skip)]
    pub(super) key: Address,
    address: String,
    hostname: String,
    pub(super) version: String,
    state: &'static str,
    replica: String,
    quorum: Option<usize>,
}

impl std::fmt::Display for Master {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "master {} ({})", self.hostname, self.address)
    }
}

fn describe(address: Address, leader: Option<Address>, survey: &Survey, state: &State) -> Master {
    let mut infos = survey.members.candidates.iter().chain([&*state.info]);
    let info = infos.find(|info| master_address(info) == Some(address));
    let (replica, vitals) = (survey.replicas.get(&address), survey.vitals.get(&address));
    let has_log = survey.members.quorum.is_some();
    Master {
        key: address,
        address: address.to_string(),
        hostname: info.map_or_else(|| address.ip.to_string(), |info| info.hostname().to_owned()),
        version: info
            .map(|info| info.version().to_owned())
            .unwrap_or_default(),
        state: match (replica, vitals) {
            (None, None) if has_log => "unreachable",
            _ if leader == Some(address) => "leader",
            _ => "follower",
        },
        replica: match replica {
            Some(status) => status.as_str_name().to_lowercase(),
            None if has_log => "silent".to_owned(),
            None => "none".to_owned(),
        },
        quorum: vitals.and_then(|vitals| vitals.quorum),
    }
}

pub(super) fn check(report: &mut Report, doctor: &Doctor, survey: &Survey, state: &State) {
    let leader = doctor.leader.borrow().as_deref().and_then(master_address);
    let masters: Vec<_> = doctor
        .masters(&survey.members)
        .into_iter()
        .map(|address| describe(address, leader, survey, state))
        .collect();
    let own = doctor.node.address();
    let cause = match leader {
        None if survey.members.held && !survey.members.replicas.is_empty() => Some(format!(
            "{own} has an empty replica and stays out of the election"
        )),
        None => Some(format!("{own} has learned of no leader from ZooKeeper")),
        Some(leader) if leader == own && !state.is_leading() => Some(format!(
            "{own} is elected, but has not recovered the registry"
        )),
        Some(leader) => masters
            .iter()
            .find(|master| master.key == leader && master.state != "leader")
            .map(|master| format!("{master} is elected, but does not answer")),
    };
    report.leader = leader
        .filter(|_| cause.is_none())
        .map(|address| address.to_string());
    report.add(
        "no_leader",
        Critical,
        "No master leads. Tasks keep running, but none can start.",
        cause,
        "Check that the masters reach ZooKeeper and that a quorum of them runs.",
    );
    report.quorum = survey.members.quorum;
    match survey.members.quorum {
        Some(_) if survey.members.replicas.is_empty() => report
            .not_checked
            .push("The quorum: ZooKeeper has listed no replicas.".to_owned()),
        Some(quorum) => check_quorum(report, &masters, &survey.members.departed, quorum),
        None => report.failure_tolerance = masters.len().saturating_sub(1),
    }
    report.masters = masters;
}

fn check_quorum(report: &mut Report, masters: &[Master], departed: &[MasterInfo], quorum: usize) {
    let (voting, idle): (Vec<_>, Vec<_>) = masters
        .iter()
        .partition(|master| master.replica == "voting");
    let (voting, listed, expected) = (voting.len(), masters.len(), ensemble(quorum));
    report.failure_tolerance = voting.saturating_sub(quorum);
    let count = format!(
        "{voting} of {expected} replicas vote; the quorum is {quorum}; ZooKeeper lists {listed}"
    );
    let evidence = [count].into_iter().chain(
        idle.iter()
            .map(|master| format!("the replica of {master} is {}", master.replica)),
    );
    let evidence = evidence.chain(departed.iter().filter_map(|info| {
        Some(format!(
            "master {} ({}) has left ZooKeeper",
            info.hostname(),
            master_address(info)?
        ))
    }));
    if voting < quorum {
        let remedy = "Start the missing masters with their work directories; a new cluster needs all its masters once. If the directories are lost, use 'mesos registry restore'.";
        report.add(
            "quorum_lost",
            Critical,
            "The quorum is lost. The registry cannot be changed or recovered.",
            evidence,
            remedy,
        );
    } else if voting < expected {
        report.add(
            "masters_missing",
            Warning,
            "Masters are missing or do not vote.",
            evidence,
            "Start or replace them before you stop another master.",
        );
    }
    let surplus = (listed > expected)
        .then(|| format!("ZooKeeper lists {listed} masters; --quorum={quorum} allows {expected}"));
    let differing = masters.iter().filter_map(|master| {
        let other = master.quorum.filter(|other| *other != quorum)?;
        Some(format!(
            "{master} has --quorum={other}, the reporting master {quorum}"
        ))
    });
    let remedy = "Give all masters the same --quorum, more than half their number, or stop the surplus masters.";
    report.add(
        "quorum_wrong",
        Critical,
        "--quorum does not fit the masters.",
        surplus.into_iter().chain(differing),
        remedy,
    );
}
