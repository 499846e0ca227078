//! A count of 0, `--unique` and `--surge`.

use super::*;

fn total(web: &Team) -> usize {
    web.placement().iter().sum()
}

/// The number of replicas in each rack.
fn racks(web: &Team) -> Vec<usize> {
    let placement = web.placement();
    placement.chunks(2).map(|two| two.iter().sum()).collect()
}

fn running(replicas: usize, agents: usize, options: &str) -> Team {
    let mut web = scenario(Goal::Replicas(replicas), agents, 1);
    web.world().capacity.fill(40);
    web.update_to(options);
    web.run(40);
    web
}

#[test]
fn a_count_of_zero_stops_all_replicas_whatever_else_changes_or_fails() {
    for seed in seeds(24) {
        let mut web = scenario(THREE, 3, seed);
        web.run(30);
        web.scale_to(0, ["-- v1", "-- v2"][seed as usize % 2]);
        web.inject_faults(6);
        assert_eq!((total(&web), web.launches()), (0, 3), "seed {seed}");
        assert!(web.is_idle(), "seed {seed}");
    }
}

#[test]
fn a_replica_without_a_free_site_waits_until_one_is_free() {
    let mut web = running(3, 4, "--unique rack -- v1");
    assert_eq!(racks(&web), [1, 1]);
    for _ in 0..4 {
        web.end_any_task(TaskState::TaskKilled);
        web.restart_scheduler();
        web.run(15);
        assert_eq!(racks(&web), [1, 1]);
    }
}

#[test]
fn an_update_without_a_free_site_stops_one_replica_at_a_time() {
    for options in ["--unique rack", "--unique rack --surge 3"] {
        let mut web = running(3, 6, &format!("{options} -- v1"));
        web.update_to(&format!("{options} -- v2"));
        for _ in 0..90 {
            web.run(1);
            assert!(total(&web) >= 2 && racks(&web).iter().all(|count| *count <= 1));
        }
        assert_eq!(web.count("v2"), 3);
    }
}

#[test]
fn adding_unique_spreads_replicas_that_share_a_host() {
    let mut web = scenario(THREE, 3, 1);
    web.world().capacity = vec![4, 0, 0];
    web.run(40);
    web.world().capacity.fill(4);
    web.update_to("--unique hostname -- v2");
    web.run(120);
    assert_eq!((web.placement(), web.count("v2")), (vec![1, 1, 1], 3));
}

#[test]
fn after_any_faults_each_site_has_at_most_one_replica() {
    for seed in seeds(40) {
        let mut web = scenario(THREE, 6, seed);
        web.update_to("--unique rack -- v1");
        web.run(30);
        web.inject_faults(12);
        web.run(60);
        assert_eq!(racks(&web), [1, 1, 1], "seed {seed}");
        assert!(web.is_idle(), "seed {seed}");
    }
}

#[test]
fn an_update_runs_no_more_extra_replicas_than_its_surge() {
    for (surge, counts) in [(0, 5..=6), (1, 6..=7), (4, 6..=10), (50, 6..=12)] {
        let mut web = running(6, 3, "-- v1");
        web.update_to(&format!("--surge {surge} -- v2"));
        for _ in 0..160 {
            web.run(1);
            assert!(counts.contains(&total(&web)), "surge {surge}");
        }
        assert_eq!((web.count("v2"), web.launches()), (6, 12), "surge {surge}");
    }
}

#[test]
fn a_surge_of_25_updates_100_replicas_within_two_minutes() {
    let mut web = running(100, 4, "-- v1");
    web.run(60);
    web.update_to("--surge 25 -- v2");
    web.run(120);
    assert_eq!((web.count("v2"), total(&web)), (100, 100));
}

#[test]
fn a_broken_version_gets_one_launch_and_costs_no_replica_however_large_the_surge_is() {
    let mut web = running(6, 3, "-- v1");
    web.world().crashing = Some(("v2", 8));
    web.update_to("--surge 6 -- v2");
    web.run(120);
    assert_eq!((web.count("v1"), web.launches()), (6, 7));
}
