//! Services with persistent volumes. The model checks each launch's host and volume.

use service_core::scheduler::{Update, Wait};

use super::script::Fault::*;
use super::*;

const AGENTS: usize = 4;

fn options(hosts: &[usize], volume: &str, program: &str) -> String {
    let on: Vec<_> = hosts
        .iter()
        .map(|host| format!("--on node{host}"))
        .collect();
    format!(
        "--role shop/db --volume {volume}:/db {} -- {program}",
        on.join(" ")
    )
}

/// Every agent has the volume `data`, also those that the service does not name.
fn pinned(hosts: &[usize], seed: u64) -> Team {
    let mut web = scenario(Goal::Replicas(hosts.len()), AGENTS, seed);
    web.world().volumes = (0..AGENTS).map(|agent| (agent, "data")).collect();
    web.update_to(&options(hosts, "data", "v1"));
    web.run(40);
    web
}

fn one_on_each(hosts: &[usize]) -> Vec<usize> {
    let counts = (0..AGENTS).map(|agent| usize::from(hosts.contains(&agent)));
    counts.collect()
}

fn awaited_hosts(web: &Team) -> Vec<String> {
    match web.scheduler().wait() {
        Some(Wait::Hosts(hosts)) => hosts,
        _ => Vec::new(),
    }
}

#[test]
fn an_interrupted_update_ends_with_one_new_replica_on_each_host() {
    let faults = [
        Disconnection,
        Failover,
        Restart,
        Kill,
        Sickness,
        Silence,
        Partition,
    ];
    for seed in seeds(60) {
        let hosts = Vec::from_iter(0..=seed as usize % 3);
        let mut web = pinned(&hosts, seed);

        // With another volume, the master would allow a second replica on a host.
        let volume = if seed % 2 == 0 { "data" } else { "other" };
        web.world()
            .volumes
            .extend(hosts.iter().map(|host| (*host, "other")));
        web.update_to(&options(&hosts, volume, "v2"));
        web.inject(&[&faults[..], &[Return; 3]].concat(), 12, 40);
        web.run(25 * hosts.len());

        assert_eq!(web.placement(), one_on_each(&hosts), "seed {seed}");
        assert_eq!(web.count("v2"), hosts.len(), "seed {seed}");
    }
}

#[test]
fn an_update_stops_one_replica_at_a_time_before_it_starts_its_successor() {
    for volume in ["data", "other"] {
        let mut web = pinned(&[0, 1, 2], 1);
        web.world()
            .volumes
            .extend((0..AGENTS).map(|host| (host, "other")));
        web.update_to(&options(&[0, 1, 2], volume, "v2"));
        for _ in 0..120 {
            web.run(1);
            let placement = web.placement();
            assert!(placement.iter().all(|count| *count <= 1));
            assert!(placement.iter().sum::<usize>() >= 2);
        }
        assert_eq!((web.count("v2"), web.launches()), (3, 6));
    }
}

#[test]
fn an_update_to_a_missing_volume_or_too_much_memory_kills_nothing() {
    let too_large = format!("--mem 1GB {}", options(&[0], "data", "v2"));
    for new in [options(&[0], "typo", "v2"), too_large] {
        let mut web = pinned(&[0], 1);
        web.update_to(&new);
        web.run(200);
        assert_eq!((web.launches(), web.kills()), (1, 0));
    }
}

#[test]
fn a_broken_version_costs_one_replica_and_can_be_rolled_back() {
    for hosts in [&[1][..], &[0, 1, 2]] {
        let mut web = pinned(hosts, 1);
        web.world().crashing = Some(("v2", 3));
        web.update_to(&options(hosts, "data", "v2"));
        web.run(120);
        assert_eq!(web.count("v1"), hosts.len() - 1);
        assert_eq!(web.scheduler().update_state(), Update::Failed);

        web.update_to(&options(hosts, "data", "v1"));
        web.run(60);
        assert_eq!(web.count("v1"), hosts.len());
    }
}

#[test]
fn a_replica_waits_for_its_own_host_and_holds_up_an_update() {
    let mut web = pinned(&[0, 1], 1);
    web.set_link(0, Standing::Unreachable);
    web.run(5);
    web.update_to(&options(&[0, 1], "data", "v2"));
    web.run(300);
    assert_eq!((web.launches(), web.kills()), (2, 0));
    assert_eq!(awaited_hosts(&web), ["node0"]);

    web.heal();
    assert_eq!(web.count("v2"), 2);
}

#[test]
fn a_missing_volume_delays_only_its_own_replica() {
    let mut web = pinned(&[0], 1);
    web.world().volumes.remove(&(1, "data"));
    web.scale_to(3, &options(&[0, 1, 2], "data", "v1"));
    web.run(10);
    assert_eq!(web.placement(), [1, 0, 1, 0]);
    assert_eq!(awaited_hosts(&web), ["node1"]);

    web.world().volumes.insert((1, "data"));
    web.run(10);
    assert_eq!((web.launches(), web.kills()), (3, 0));
}

#[test]
fn a_host_that_is_no_longer_named_loses_its_replica_once_all_others_run() {
    let mut web = pinned(&[0, 1], 1);
    web.world().volumes.remove(&(2, "data"));
    web.scale_to(1, &options(&[2], "data", "v1"));
    web.run(60);
    assert_eq!(web.kills(), 0);

    web.scale_to(1, &options(&[1], "data", "v1"));
    web.run(60);
    assert_eq!((web.placement(), web.launches()), (one_on_each(&[1]), 2));
}

#[test]
fn a_service_can_gain_a_volume() {
    let mut web = started(THREE, 2);
    web.world().volumes = [(0, "data"), (1, "data")].into();
    web.scale_to(2, &options(&[0, 1], "data", "v2"));
    web.run(120);
    assert_eq!((web.placement(), web.count("v2")), (vec![1, 1], 2));
}
