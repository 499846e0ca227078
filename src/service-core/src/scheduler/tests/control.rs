//! A count of 0, `--unique` and `--surge`.

use super::*;

fn total(world: &World) -> usize {
    world.placement().iter().sum()
}

/// The number of replicas in each rack.
fn racks(world: &World) -> Vec<usize> {
    let placement = world.placement();
    placement.chunks(2).map(|two| two.iter().sum()).collect()
}

fn running(replicas: usize, agents: usize, options: &str) -> World {
    let mut world = World::new(Goal::Replicas(replicas), agents, 1);
    world.capacity.fill(40);
    world.update_to(options);
    world.run(40);
    world
}

#[test]
fn a_count_of_zero_stops_all_replicas_whatever_else_changes_or_fails() {
    for seed in seeds(24) {
        let mut world = World::new(THREE, 3, seed);
        world.run(30);
        world.scale_to(0, ["-- v1", "-- v2"][seed as usize % 2]);
        world.inject_faults(6);
        assert_eq!((total(&world), world.launches), (0, 3), "seed {seed}");
        assert!(world.is_idle(), "seed {seed}");
    }
}

#[test]
fn a_replica_without_a_free_site_waits_until_one_is_free() {
    let mut world = running(3, 4, "--unique rack -- v1");
    assert_eq!(racks(&world), [1, 1]);
    for _ in 0..4 {
        world.end_any_task(TaskState::TaskKilled);
        world.restart_scheduler();
        world.run(15);
        assert_eq!(racks(&world), [1, 1]);
    }
}

#[test]
fn an_update_without_a_free_site_stops_one_replica_at_a_time() {
    for options in ["--unique rack", "--unique rack --surge 3"] {
        let mut world = running(3, 6, &format!("{options} -- v1"));
        world.update_to(&format!("{options} -- v2"));
        for _ in 0..90 {
            world.run(1);
            assert!(total(&world) >= 2 && racks(&world).iter().all(|count| *count <= 1));
        }
        assert_eq!(world.count("v2"), 3);
    }
}

#[test]
fn adding_unique_spreads_replicas_that_share_a_host() {
    let mut world = World::new(THREE, 3, 1);
    world.capacity = vec![4, 0, 0];
    world.run(40);
    world.capacity.fill(4);
    world.update_to("--unique hostname -- v2");
    world.run(120);
    assert_eq!((world.placement(), world.count("v2")), (vec![1, 1, 1], 3));
}

#[test]
fn after_any_faults_each_site_has_at_most_one_replica() {
    for seed in seeds(40) {
        let mut world = World::new(THREE, 6, seed);
        world.update_to("--unique rack -- v1");
        world.run(30);
        world.inject_faults(12);
        world.run(60);
        assert_eq!(racks(&world), [1, 1, 1], "seed {seed}");
        assert!(world.is_idle(), "seed {seed}");
    }
}

#[test]
fn an_update_runs_no_more_extra_replicas_than_its_surge() {
    for (surge, counts) in [(0, 5..=6), (1, 6..=7), (4, 6..=10), (50, 6..=12)] {
        let mut world = running(6, 3, "-- v1");
        world.update_to(&format!("--surge {surge} -- v2"));
        for _ in 0..160 {
            world.run(1);
            assert!(counts.contains(&total(&world)), "surge {surge}");
        }
        assert_eq!(
            (world.count("v2"), world.launches),
            (6, 12),
            "surge {surge}"
        );
    }
}

#[test]
fn a_surge_of_25_updates_100_replicas_within_two_minutes() {
    let mut world = running(100, 4, "-- v1");
    world.run(60);
    world.update_to("--surge 25 -- v2");
    world.run(120);
    assert_eq!((world.count("v2"), total(&world)), (100, 100));
}

#[test]
fn a_broken_version_gets_one_launch_and_costs_no_replica_however_large_the_surge_is() {
    let mut world = running(6, 3, "-- v1");
    world.crashing = Some(("v2", 8));
    world.update_to("--surge 6 -- v2");
    world.run(120);
    assert_eq!((world.count("v1"), world.launches), (6, 7));
}
