//! Operations on what is offered and on what is free.

mod script;

use proto::mesos::offer::{Operation, operation};
use resources::{Resource, ResourceConversion, Resources};
use script::{Script, resources};

fn reserve(text: &str) -> Operation {
    let mut operation = Operation {
        reserve: Some(operation::Reserve { resources: resources(text).to_proto(), ..Default::default() }),
        ..Default::default()
    };
    operation.set_type(operation::Type::Reserve);
    operation
}

#[test]
fn an_operation_on_an_offer_changes_the_allocation_and_the_agents_total() {
    // upstream: HierarchicalAllocatorTest.UpdateAllocation
    let mut run = Script::new();
    run.command("framework f1 r1");
    run.command("agent a1 cpus:4;disk(r1):10");
    let (framework, agent) = ("f1".into(), "a1".into());
    let offered = resources("cpus:4;disk(r1):10").allocated("r1");
    let volume = resources("disk(r1)[id]:4").allocated("r1");
    let stripped = resources("disk(r1):4").allocated("r1");
    let conversions = [ResourceConversion::new(stripped, volume.clone())];
    assert_eq!(run.allocator.update_allocation(&framework, &agent, &offered, &conversions), Ok(()));
    assert_eq!(run.allocator.agent_total(&agent), Some(&resources("cpus:4;disk(r1):6;disk(r1)[id]:4")));
    let updated = resources("cpus:4;disk(r1):6").allocated("r1") + &volume;
    assert_eq!(run.allocator.agent_allocation(&agent).and_then(|all| all.get(&framework)), Some(&updated));
    assert_eq!(run.allocator.check_invariants(), Ok(()));

    let error = run.allocator.update_allocation(&framework, &agent, &offered, &conversions);
    assert!(error.is_err_and(|text| text.ends_with("is not allocated to the framework on the agent")));
    run.allocator.recover_resources(&framework, &agent, &updated, None, run.now);
    run.command("interval");
    let offered = run.allocator.agent_allocation(&agent).and_then(|all| all.get(&framework));
    assert_eq!(offered, Some(&updated));
}

#[test]
fn resources_that_an_operation_consumes_are_gone() {
    // upstream: HierarchicalAllocatorTest.UpdateAllocationRemoveResources
    let mut run = Script::new();
    run.command("framework f1 r1");
    run.command("agent a1 cpus:4;mem:10");
    let offered = resources("cpus:4;mem:10").allocated("r1");
    let conversion = ResourceConversion::new(resources("mem:10").allocated("r1"), Resources::new());
    assert_eq!(run.allocator.update_allocation(&"f1".into(), &"a1".into(), &offered, &[conversion]), Ok(()));
    assert_eq!(run.allocator.agent_total(&"a1".into()), Some(&resources("cpus:4")));
    assert_eq!(run.allocator.total().to_string(), "cpus:4");
    assert_eq!(run.allocator.check_invariants(), Ok(()));
}

#[test]
fn more_copies_of_a_shared_volume_do_not_make_the_agent_larger() {
    // upstream: HierarchicalAllocatorTest.UpdateAllocationSharedPersistentVolume
    let mut run = Script::new();
    run.command("framework f1 r1 caps=shared");
    run.command("agent a1 disk(r1)[id]<SHARED>:5");
    let volume = resources("disk(r1)[id]<SHARED>:5");
    let offered = volume.allocated("r1");
    let copy = ResourceConversion::new(Resources::new(), offered.clone());
    assert_eq!(run.allocator.update_allocation(&"f1".into(), &"a1".into(), &offered, &[copy]), Ok(()));
    let held = &run.allocator.agent_allocation(&"a1".into()).expect("known")[&"f1".into()];
    let copies = |resources: &Resources| resources.count(resources.iter().next().expect("one"));
    assert_eq!(copies(held), 2);
    assert_eq!(run.allocator.agent_total(&"a1".into()).map(copies), Some(1));
    assert_eq!(run.allocator.total().to_string(), "disk:5");
}

#[test]
fn an_operator_reserves_what_is_free() {
    // upstream: HierarchicalAllocatorTest.UpdateAvailableSuccess
    let mut run = Script::new();
    run.command("agent a1 cpus:4;mem:10");
    let operation = reserve("cpus(r1):1");
    assert_eq!(run.allocator.update_available(&"a1".into(), &[operation]), Ok(()));
    assert_eq!(run.allocator.agent_total(&"a1".into()), Some(&resources("cpus:3;cpus(r1):1;mem:10")));
    run.command("framework f1 r1");
    let held = &run.allocator.agent_allocation(&"a1".into()).expect("known")[&"f1".into()];
    assert_eq!(held.iter().filter(|resource| Resource::is_reserved(resource)).count(), 1);
}

#[test]
fn an_operator_cannot_reserve_what_is_offered() {
    // upstream: HierarchicalAllocatorTest.UpdateAvailableFail
    let mut run = Script::new();
    run.command("framework f1 r1");
    run.command("agent a1 cpus:4");
    assert_eq!(
        run.allocator.update_available(&"a1".into(), &[reserve("cpus(r1):1")]),
        Err("{} does not contain cpus:1".to_owned())
    );
    assert_eq!(run.allocator.agent_total(&"a1".into()), Some(&resources("cpus:4")));
}
