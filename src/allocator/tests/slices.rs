//! Long rounds run in slices, and roles that cannot match cost no slices.

mod script;

use std::collections::BTreeMap;

use allocator::{Allocation, Work};
use script::Script;

const AGENT: &str = "cpus:4;mem:4096;disk:100;ports:[1-9]";

/// Frameworks are named after their role, and have not been offered anything yet.
fn cluster(agents: usize, roles: &[&str], commands: &[&str]) -> Script {
    let mut run = Script::new();
    run.allocator = allocator::Allocator::new(Default::default());
    for role in roles {
        run.command(&format!("framework {role} {role} suppressed={role}"));
    }
    commands.iter().for_each(|command| run.command(command));
    let options = allocator::AgentOptions {
        multi_role: true,
        hierarchical_role: true,
        ..Default::default()
    };
    for number in 0..agents {
        run.allocator.add_agent(
            format!("{number:04}").into(),
            options.clone(),
            script::resources(AGENT),
            [],
        );
    }
    for role in roles {
        run.allocator.revive(&(*role).into(), &Default::default());
    }
    run
}

/// Runs one round, and calls `between` with the allocations of each slice but the last.
fn round(
    run: &mut Script,
    limit: Work,
    mut between: impl FnMut(&mut Script, &[Allocation]),
) -> Vec<Allocation> {
    let mut made = Vec::new();
    run.allocator.interval_elapsed();
    loop {
        let slice = run.allocator.allocate_slice(run.now, limit);
        made.extend_from_slice(&slice.allocations);
        if slice.completed.is_some() {
            run.allocator.check_invariants().unwrap();
            return made;
        }
        between(run, &slice.allocations);
    }
}

fn one_slice(run: &mut Script) -> Vec<Allocation> {
    round(run, Work::SLICE, |_, _| panic!("a second slice"))
}

fn cpus(made: &[Allocation]) -> Vec<(&str, f64)> {
    let mut sums = BTreeMap::new();
    for allocation in made {
        *sums.entry(&*allocation.role).or_default() +=
            allocation.resources.scalar_quantities().get("cpus").value();
    }
    sums.into_iter().collect()
}

fn decline(run: &mut Script, offer: &Allocation, refuse: Option<u64>) {
    let refuse = refuse.map(std::time::Duration::from_secs);
    run.allocator.recover_resources(
        &offer.framework,
        &offer.agent,
        &offer.resources,
        refuse,
        run.now,
    );
}

#[test]
fn a_thousand_agents_are_offered_in_one_slice_in_the_order_of_their_arrival() {
    let made = one_slice(&mut cluster(1000, &["a"], &["quota a limits=cpus:9999"]));
    assert!(made.len() == 1000 && made.is_sorted_by_key(|allocation| allocation.agent.clone()));
}

#[test]
fn each_slice_of_a_long_round_has_offers() {
    let mut slices = 1;
    let made = round(&mut cluster(3000, &["a"], &[]), Work::SLICE, |_, made| {
        slices += usize::from(!made.is_empty())
    });
    assert_eq!((made.len(), slices), (3000, 3));
}

#[test]
fn roles_that_limits_or_headroom_exclude_are_not_matched_with_every_agent() {
    let names: Vec<String> = (0..100).map(|number| format!("r{number}")).collect();
    let roles: Vec<&str> = names.iter().map(String::as_str).collect();
    let limits: Vec<String> = roles
        .iter()
        .map(|role| format!("quota {role} limits=cpus:0;mem:0"))
        .collect();
    for quota in [
        limits.iter().map(String::as_str).collect(),
        vec!["quota absent guarantees=cpus:9999;mem:99999999"],
    ] {
        assert_eq!(one_slice(&mut cluster(2000, &roles, &quota)), []);
    }
}

#[test]
fn a_role_at_its_limit_is_offered_what_quota_does_not_count() {
    for (uncounted, role) in [
        ("cpus(a):1", "a"),
        ("cpus(a):1", "a/b"),
        ("cpus{REV}:1", "a"),
    ] {
        let (agent, quota) = (
            format!("agent special {uncounted}"),
            format!("quota {role} limits=cpus:0;mem:0"),
        );
        let capable = format!("update-framework {role} {role} suppressed={role} caps=revocable");
        let made = one_slice(&mut cluster(50, &[role], &[&agent, &quota, &capable]));
        assert_eq!(cpus(&made), [(role, 1.0)]);
    }
}

#[test]
fn a_framework_that_declines_between_slices_gets_no_more_than_its_share() {
    let made = round(
        &mut cluster(40, &["quick", "slow"], &[]),
        Work::VISIT,
        |run, made| {
            made.iter()
                .filter(|offer| &*offer.role == "quick")
                .for_each(|offer| decline(run, offer, None));
        },
    );
    assert_eq!(cpus(&made), [("quick", 80.0), ("slow", 80.0)]);
}

#[test]
fn guarantees_limits_and_headroom_hold_across_slices() {
    let quota = [
        "quota a guarantees=cpus:30 limits=cpus:30",
        "quota absent guarantees=cpus:6",
    ];
    let made = round(
        &mut cluster(10, &["a", "b"], &quota),
        Work::VISIT,
        |_, _| (),
    );
    assert_eq!(cpus(&made), [("a", 30.0), ("b", 4.0)]);
}

#[test]
fn a_filter_set_during_a_round_outlasts_the_next_round() {
    let mut run = cluster(2, &["a"], &[]);
    round(&mut run, Work::VISIT, |run, made| {
        decline(run, &made[0], Some(1));
        run.now += std::time::Duration::from_secs(9);
    });
    assert_eq!(
        [one_slice(&mut run).len(), one_slice(&mut run).len()],
        [0, 1]
    );
}
