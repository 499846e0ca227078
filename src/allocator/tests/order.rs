//! The order of an allocation policy, as scripts with their full trace.

mod script;

use allocator::explain::{Explainer, Reason};
use resources::Resources;
use script::{Script, check};

#[test]
fn the_first_tier_gets_everything_until_the_order_is_withdrawn() {
    check(
        "
        > framework f1 low
        > framework f2 urgent
        > order roles=urgent>low
        > agent a1 cpus:2
        f2 urgent a1 cpus:2
        > agent a2 cpus:2
        f2 urgent a2 cpus:2
        > order
        > agent a3 cpus:2
        f1 low a3 cpus:2
        ",
    );
}

#[test]
fn shares_order_a_tier_and_what_is_not_listed() {
    check(
        "
        > framework f1 a
        > framework f2 b
        > framework f3 y
        > framework f4 z
        > order roles=y,z,unknown
        > agent a1 cpus:2
        f3 y a1 cpus:2
        > agent a2 cpus:1
        f4 z a2 cpus:1
        > agent a3 cpus:2
        f4 z a3 cpus:2
        > suppress f3 y
        > suppress f4 z
        > agent a4 cpus:2
        f1 a a4 cpus:2
        > agent a5 cpus:2
        f2 b a5 cpus:2
        ",
    );
}

#[test]
fn frameworks_are_ordered_within_their_role() {
    check(
        "
        > framework f1 a
        > framework f2 a
        > order frameworks=f2
        > agent a1 cpus:2
        f2 a a1 cpus:2
        > agent a2 cpus:2
        f2 a a2 cpus:2
        > recover f2 a2 a all refuse=60
        > interval
        f1 a a2 cpus:2
        ",
    );
}

#[test]
fn guarantees_and_limits_override_the_order() {
    check(
        "
        > framework f1 low
        > framework f2 urgent
        > order roles=urgent>low
        > quota low guarantees=cpus:2
        > quota urgent limits=cpus:3
        > agent a1 cpus:2
        f1 low a1 cpus:2
        > agent a2 cpus:2
        f2 urgent a2 cpus:2
        > agent a3 cpus:2
        f1 low a3 cpus:1
        f2 urgent a3 cpus:1
        ",
    );
}

#[test]
fn an_explanation_names_the_policy_only_if_it_decides() {
    for (roles, order, by_policy) in [
        ("ab", "roles=a>b", true),
        ("ab", "roles=a,b", false),
        ("aa", "frameworks=f1", true),
        ("aa", "roles=a", false),
    ] {
        let (first, second) = roles.split_at(1);
        let mut script = Script::new();
        script.command(&format!("framework f1 {first}"));
        script.command(&format!("framework f2 {second}"));
        script.command("agent a1 cpus:2");
        script.command("agent a2 cpus:2");
        script.command(&format!("recover f1 a1 {first} all"));
        script.command(&format!("order {order}"));
        let explainer = Explainer::new(script.allocator.extract(), Vec::new());
        let question = explainer
            .ask(&"f2".into(), second, &Resources::new())
            .expect("a question");
        let reason = question.reason(&"a1".into());
        assert!(
            matches!(&reason, Some(Reason::Behind(rival)) if rival.is_preferred_by_policy == by_policy),
            "{order}: {reason:?}"
        );
    }
}
