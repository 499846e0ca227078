//! The adaptive offer policy ends starvation, and harms no framework that works under the standard one.

mod fragments;
mod model;
#[path = "../script/mod.rs"]
mod script;

use model::{BATCH, DECLINER, ENDLESS, HOARDER, Model, POLITE, Team};

/// The results of a scene under the standard and the adaptive policy.
fn both<T>(agents: usize, commands: &[&str], scene: impl Fn(&mut Model) -> T) -> [T; 2] {
    ["standard", "adaptive"].map(|policy| scene(&mut Model::new(policy, agents, commands)))
}

fn adaptive(agents: usize) -> Model {
    Model::new("adaptive", agents, &[])
}

/// How many of ten further tasks of a team start within so many seconds each.
fn punctual_beside(count: usize, neighbor: Team, seconds: f64) -> [usize; 2] {
    both(12, &[], |model| {
        model
            .add(
                "web",
                Team {
                    wants: 16,
                    ..POLITE
                },
            )
            .pass(1.0)
            .add_many(count, neighbor)
            .pass(10.3);
        (0..10)
            .filter(|_| model.want("web", 1).pass(seconds).team("web").wants == 0)
            .count()
    })
}

#[test]
fn a_team_launches_beside_quick_and_slow_decliners() {
    assert_eq!(punctual_beside(20, DECLINER, 1.0), [0, 10]);
    assert_eq!(
        punctual_beside(
            20,
            Team {
                refuses: 0,
                ..DECLINER
            },
            1.0
        ),
        [0, 10]
    );
    assert_eq!(
        punctual_beside(
            20,
            Team {
                thinks: 1.5,
                ..DECLINER
            },
            8.0
        ),
        [0, 10]
    );
}

#[test]
fn a_team_launches_beside_hoarders() {
    assert_eq!(punctual_beside(1, HOARDER, 9.0), [0, 10]);
    assert!(punctual_beside(3, HOARDER, 9.0)[1] >= 8);
}

#[test]
fn a_team_can_grow_beyond_the_shares_of_several_hoarders() {
    let mut model = adaptive(12);
    model
        .add_many(3, HOARDER)
        .pass(2.0)
        .add(
            "web",
            Team {
                wants: 48,
                ..POLITE
            },
        )
        .pass(100.0);
    assert_eq!(model.running("web"), 48);
}

#[test]
fn freed_resources_are_used_at_once_and_shared_by_weight() {
    let mut model = Model::new("adaptive", 12, &["weight team1 2", "weight team2 3"]);
    model.add_many(3, BATCH).pass(10.0);
    for (role, expected) in [("team0", 80), ("team1", 160), ("team2", 240)] {
        let sum: usize = (0..10).map(|_| model.pass(0.3).running(role)).sum();
        assert!(sum.abs_diff(expected) <= 9, "{role}: {sum}");
    }
}

#[test]
fn a_decliner_that_gets_work_and_does_not_revive_gets_its_share() {
    let mut model = adaptive(10);
    model
        .add("batch", BATCH)
        .add_many(5, DECLINER)
        .pass(8.0)
        .team("team3")
        .wants = 15;
    assert_eq!(model.pass(20.0).running("team3"), 15);
}

#[test]
fn a_decliner_with_a_large_share_gets_its_turn_among_decliners() {
    let launched = both(10, &[], |model| {
        model
            .add(
                "old",
                Team {
                    wants: 20,
                    ..DECLINER
                },
            )
            .pass(1.0)
            .add_many(20, DECLINER)
            .pass(30.0)
            .team("old")
            .wants = 1;
        model.pass(10.0).running("old")
    });
    assert_eq!(launched, [20, 21]);
}

#[test]
fn decliners_without_filters_cause_few_additional_offers() {
    let offers = both(50, &[], |model| {
        model
            .add_many(
                10,
                Team {
                    refuses: 0,
                    ..DECLINER
                },
            )
            .pass(30.0);
        (0..10)
            .map(|number| model.team(&format!("team{number}")).offers)
            .sum::<usize>()
    });
    assert!(offers[1] < 2 * offers[0], "{offers:?}");
}

#[test]
fn a_holder_loses_nothing_to_idle_decliners() {
    let mut model = adaptive(10);
    assert_eq!(
        model
            .add_many(10, DECLINER)
            .pass(2.0)
            .add("holder", HOARDER)
            .pass(100.0)
            .team("holder")
            .rescinded,
        0
    );
}

#[test]
fn slow_frameworks_still_launch_beside_endless_work() {
    for thinks in [5.0, 20.0, 45.0] {
        let mut model = adaptive(10);
        let slow = *model
            .add("batch", BATCH)
            .pass(1.0)
            .add(
                "slow",
                Team {
                    wants: 5,
                    thinks,
                    ..POLITE
                },
            )
            .pass(4.0 * thinks)
            .team("slow");
        assert!(
            slow.launched == 5 && (slow.rescinded == 0 || thinks > 6.0),
            "{thinks} s: {}",
            slow.launched
        );
    }
}

#[test]
fn a_framework_gathers_five_agents_beside_endless_work() {
    for seconds in [4, 60] {
        let launched = both(20, &[], |model| {
            model
                .add("batch", Team { seconds, ..BATCH })
                .pass(seconds as f64);
            model
                .add(
                    "mpi",
                    Team {
                        wants: 5,
                        gathers: 5,
                        ..POLITE
                    },
                )
                .pass(40.0)
                .running("mpi")
        });
        assert!(launched[1] == 5, "{seconds} s: {launched:?}");
    }
}

#[test]
fn nothing_is_rescinded_for_a_role_at_its_limit_or_from_a_guarantee() {
    for quota in ["quota web limits=cpus:0", "quota holder guarantees=cpus:16"] {
        let mut model = Model::new("adaptive", 4, &[quota]);
        assert_eq!(
            model
                .add("holder", HOARDER)
                .pass(1.0)
                .add("web", BATCH)
                .pass(60.0)
                .team("holder")
                .rescinded,
            0
        );
    }
}

#[test]
fn the_fullest_agent_is_listed_first() {
    let mut model = Model::new(
        "adaptive",
        3,
        &["agent fullest cpus:4;mem:4096 used=other@x@cpus:1"],
    );
    assert_eq!(
        model.add("web", HOARDER).pass(0.1).offers[0]
            .1
            .agent
            .as_str(),
        "fullest"
    );
}

#[test]
fn offers_that_quota_cuts_have_ports() {
    for guarantee in ["", "guarantees=cpus:1"] {
        let quotas: Vec<_> = (0..8)
            .map(|number| format!("quota team{number} {guarantee} limits=cpus:1;mem:512"))
            .collect();
        let with_ports = both(
            8,
            &quotas.iter().map(String::as_str).collect::<Vec<_>>(),
            |model| {
                model
                    .add_many(8, HOARDER)
                    .pass(0.1)
                    .offers
                    .iter()
                    .filter(|(_, offer)| offer.resources.ports().is_some())
                    .count()
            },
        );
        assert_eq!(with_ports, [2, 8]);
    }
}

#[test]
fn headroom_gathers_on_whole_agents_and_costs_no_further_capacity() {
    let running = both(10, &[], |model| {
        model
            .add("batch", BATCH)
            .pass(5.0)
            .run
            .command("quota large guarantees=cpus:14");
        model
            .pass(15.0)
            .add(
                "large",
                Team {
                    wants: 3,
                    cpus: 4,
                    ..POLITE
                },
            )
            .pass(2.0);
        model.team("batch").seconds = POLITE.seconds;
        (model.running("large"), model.pass(8.0).running("batch"))
    });
    assert!(running[0].0 < 3 && running[1] == (3, 26), "{running:?}");
}

#[test]
fn empty_agents_take_turns_at_holding_headroom() {
    let mut model = Model::new("adaptive", 4, &["quota absent guarantees=cpus:8"]);
    model.add("web", DECLINER);
    let offered = (0..20).flat_map(|_| model.pass(1.0).offers.clone());
    assert_eq!(
        offered
            .map(|(_, offer)| offer.agent)
            .collect::<std::collections::BTreeSet<_>>()
            .len(),
        4
    );
}

#[test]
fn quota_applies_to_subroles() {
    let greedy = Team {
        wants: ENDLESS,
        ..POLITE
    };
    let limited = both(5, &["quota web limits=cpus:6"], |model| {
        model
            .add("web/a", greedy)
            .add("web/b/c", greedy)
            .pass(3.0)
            .tasks
            .len()
    });
    let guaranteed = both(5, &["quota web guarantees=cpus:6"], |model| {
        model
            .add("batch", greedy)
            .pass(2.0)
            .add("web/a", greedy)
            .pass(3.0)
            .running("web/a")
    });
    assert_eq!((limited, guaranteed), ([20, 6], [0, 6]));
}

#[test]
fn larger_tasks_are_not_crowded_out_by_small_ones() {
    let launched = both(12, &[], |model| {
        model
            .add(
                "small",
                Team {
                    seconds: 2,
                    ..BATCH
                },
            )
            .pass(5.0)
            .add("large", Team { cpus: 3, ..BATCH });
        model.pass(40.0).team("large").launched
    });
    assert!(10 * launched[1] >= 9 * launched[0], "{launched:?}");
}

#[test]
fn a_framework_that_keeps_reviving_is_shown_every_held_agent() {
    let mut model = adaptive(8);
    model
        .add("holder", HOARDER)
        .pass(7.0)
        .add("picky", DECLINER)
        .pass(10.0);
    assert_eq!(model.team("holder").rescinded, 1);
    let offered = (0..20).flat_map(|_| model.want("picky", 0).pass(1.0).offers.clone());
    let agents = offered
        .filter(|(_, offer)| &*offer.role == "picky")
        .map(|(_, offer)| offer.agent);
    assert!(agents.collect::<std::collections::BTreeSet<_>>().len() >= 7);
}

#[test]
fn the_only_empty_agent_is_offered_despite_an_unused_guarantee() {
    let mut model = Model::new(
        "adaptive",
        1,
        &[
            "agent busy cpus:16;mem:4096 used=other@x@cpus:1",
            "quota absent guarantees=cpus:4",
        ],
    );
    model.add("pinned", DECLINER);
    assert!((0..20).any(|_| {
        model
            .pass(1.0)
            .offers
            .iter()
            .any(|(_, offer)| offer.agent.as_str() == "0")
    }));
}

#[test]
fn a_slow_framework_gets_one_message_per_interval() {
    let mut model = adaptive(20);
    model
        .add("batch", BATCH)
        .pass(5.0)
        .add(
            "slow",
            Team {
                thinks: 5.0,
                ..BATCH
            },
        )
        .pass(8.0);
    let times: Vec<_> = model
        .offers
        .iter()
        .filter(|(_, offer)| &*offer.role == "slow")
        .map(|(made, _)| *made)
        .collect();
    assert!(
        !times.is_empty() && times.iter().all(|made| made.subsec_nanos() == 0),
        "{times:?}"
    );
}

#[test]
fn new_offers_of_remnants_do_not_put_a_holder_beyond_its_share() {
    let mut model = Model::new("adaptive", 6, &[]);
    model
        .add(
            "batch",
            Team {
                wants: 20,
                ..POLITE
            },
        )
        .pass(1.0)
        .add("holder", HOARDER)
        .pass(7.0);
    model.run.allocator.add_agent(
        "remnant".into(),
        Default::default(),
        script::resources("mem:99999"),
        [],
    );
    assert_eq!(
        model
            .pass(0.1)
            .want("batch", 1)
            .pass(4.0)
            .team("holder")
            .rescinded,
        0
    );
}
