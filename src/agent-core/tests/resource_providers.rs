//! Resource providers: their ids outlive the agent, their operations and publications outlive nobody.

mod world;

use agent_core::Event;
use agent_core::effect::{Effect, Response, StreamEvent};
use agent_core::ids::RequestId;
use agent_core::message::OutgoingMessage;
use proto::mesos::internal as m;
use proto::mesos::resource_provider::{Call, call};
use proto::mesos::{self, OperationState};
use world::World;

/// A provider as it talks to the agent.
struct Provider {
    stream: RequestId,
    stream_id: String,
    id: mesos::ResourceProviderId,
}

/// Hands a call in; returns what came of it.
fn say(world: &mut World, call: Call, stream_id: Option<&str>) -> (RequestId, Vec<Effect>) {
    let request = world.request();
    let event = Event::ResourceProviderCall { request, call: Box::new(call), stream_id: stream_id.map(str::to_owned) };
    let mark = world.effects.len();
    world.event(event);
    (request, world.effects[mark..].to_vec())
}

fn subscribe(world: &mut World, id: Option<&mesos::ResourceProviderId>) -> Option<Provider> {
    let info = mesos::ResourceProviderInfo {
        id: id.cloned(),
        r#type: "t".to_owned(),
        name: "n".to_owned(),
        ..mesos::ResourceProviderInfo::default()
    };
    let call = Call {
        r#type: Some(call::Type::Subscribe as i32),
        subscribe: Some(call::Subscribe { resource_provider_info: info }),
        ..Call::default()
    };
    let (stream, effects) = say(world, call, None);
    let stream_id = effects.iter().find_map(|effect| match effect {
        Effect::OpenStream { request, stream_id } if *request == stream => Some(stream_id.unwrap().to_string()),
        _ => None,
    });
    let id = effects.iter().find_map(|effect| match effect {
        Effect::StreamEvent { event: StreamEvent::ResourceProvider(event), .. } => event.subscribed.clone(),
        _ => None,
    });
    Some(Provider { stream, stream_id: stream_id.unwrap(), id: id?.provider_id })
}

fn disk(provider: &Provider) -> mesos::Resource {
    let source = mesos::resource::disk_info::Source {
        r#type: mesos::resource::disk_info::source::Type::Raw as i32,
        ..Default::default()
    };
    let mut disk = resources::Resources::parse("disk:100", "*").unwrap().remove(0);
    disk.disk = Some(Box::new(mesos::resource::DiskInfo { source: Some(source), ..Default::default() }));
    disk.provider_id = Some(provider.id.clone());
    disk
}

fn report(world: &mut World, provider: &Provider, resources: Vec<mesos::Resource>) -> Vec<Effect> {
    let state = call::UpdateState {
        resources,
        operations: Vec::new(),
        resource_version_uuid: mesos::Uuid { value: vec![7; 16].into() },
    };
    let call = Call {
        r#type: Some(call::Type::UpdateState as i32),
        resource_provider_id: Some(provider.id.clone()),
        update_state: Some(state),
        ..Call::default()
    };
    say(world, call, Some(&provider.stream_id)).1
}

fn create_disk(provider: &Provider) -> m::ApplyOperationMessage {
    m::ApplyOperationMessage {
        framework_id: Some(mesos::FrameworkId { value: "F".to_owned() }),
        operation_info: mesos::offer::Operation {
            r#type: Some(mesos::offer::operation::Type::CreateDisk as i32),
            create_disk: Some(mesos::offer::operation::CreateDisk {
                source: disk(provider),
                target_type: mesos::resource::disk_info::source::Type::Mount as i32,
                target_profile: None,
            }),
            ..Default::default()
        },
        operation_uuid: mesos::Uuid { value: vec![1; 16].into() },
        ..Default::default()
    }
}

/// The resource providers that the master heard of last.
fn reported(world: &World) -> Vec<m::update_slave_message::ResourceProvider> {
    let last = world.sent.iter().rev().find_map(|(_, message)| match message {
        OutgoingMessage::UpdateSlave(update) => update.resource_providers.clone(),
        _ => None,
    });
    last.unwrap().providers
}

#[test]
fn a_provider_hears_of_its_id_only_when_that_is_durable() {
    let mut world = World::registered(world::config());
    world.hold_stores = true;
    let call = Call {
        r#type: Some(call::Type::Subscribe as i32),
        subscribe: Some(call::Subscribe { resource_provider_info: mesos::ResourceProviderInfo::default() }),
        ..Call::default()
    };
    let (_, effects) = say(&mut world, call, None);
    assert!(effects.iter().all(|effect| matches!(effect, Effect::Store { .. } | Effect::Log { .. })), "{effects:?}");
    world.release_stores();
    assert_eq!(world.agent.snapshot().resource_providers.len(), 1);
}

// upstream: SlaveTest.ResourceProviderSubscribe, ResourceProviderManagerHttpApiTest.ResubscribeResourceProvider
#[test]
fn a_provider_keeps_its_id_over_a_restart_of_the_agent() {
    let mut world = World::registered(world::config());
    let provider = subscribe(&mut world, None).unwrap();
    world.restart();
    world.recover(false);
    assert!(subscribe(&mut world, Some(&mesos::ResourceProviderId { value: "other".to_owned() })).is_none());
    assert_eq!(subscribe(&mut world, Some(&provider.id)).unwrap().id, provider.id);
}

#[test]
fn a_provider_that_subscribes_twice_has_one_stream() {
    let mut world = World::registered(world::config());
    let first = subscribe(&mut world, None).unwrap();
    report(&mut world, &first, vec![disk(&first)]);
    let second = subscribe(&mut world, Some(&first.id)).unwrap();
    world.event(Event::StreamClosed { stream: first.stream });
    let refused = report(&mut world, &first, Vec::new());
    assert!(matches!(&refused[0], Effect::Respond { response: Response::BadRequest(_), .. }), "{refused:?}");
    report(&mut world, &second, vec![disk(&second)]);
    assert_eq!(reported(&world).len(), 1);
}

#[test]
fn an_operation_for_a_provider_that_is_away_is_dropped() {
    let mut world = World::registered(world::config());
    let provider = subscribe(&mut world, None).unwrap();
    report(&mut world, &provider, vec![disk(&provider)]);
    world.event(Event::StreamClosed { stream: provider.stream });
    assert!(reported(&world).is_empty());
    world.master_says(create_disk(&provider));
    match &world.sent.last().unwrap().1 {
        OutgoingMessage::UpdateOperationStatus(update) => assert_eq!(update.status.state(), OperationState::OperationDropped),
        other => panic!("unexpected {other:?}"),
    }
    assert!(world.agent.snapshot().operations.is_empty());
}

// upstream: AgentAPITest.MarkResourceProviderGone
#[test]
fn operations_of_a_provider_that_is_marked_gone_end_with_it() {
    let mut world = World::registered(world::config());
    let provider = subscribe(&mut world, None).unwrap();
    report(&mut world, &provider, vec![disk(&provider)]);
    world.master_says(create_disk(&provider));
    world.event(Event::StreamClosed { stream: provider.stream });
    let request = world.request();
    world.event(Event::MarkResourceProviderGone { request, provider: (&provider.id).into() });
    let ended = world.sent.iter().find_map(|(_, message)| match message {
        OutgoingMessage::UpdateOperationStatus(update) => Some(update.status.state()),
        _ => None,
    });
    assert_eq!(ended, Some(OperationState::OperationGoneByOperator));
    assert!(subscribe(&mut world, Some(&provider.id)).is_none());
}

#[test]
fn there_is_an_end_to_the_ids_that_an_agent_gives() {
    let mut world = World::registered(world::config());
    world.disk.resource_providers.resource_providers = vec![Default::default(); 10_000];
    world.restart();
    world.recover(false);
    let call = Call {
        r#type: Some(call::Type::Subscribe as i32),
        subscribe: Some(call::Subscribe { resource_provider_info: mesos::ResourceProviderInfo::default() }),
        ..Call::default()
    };
    let (_, effects) = say(&mut world, call, None);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Respond { response: Response::ServiceUnavailable(_), .. })));
}

#[test]
fn a_provided_volume_in_use_is_not_destroyed_and_is_reported_again() {
    let mut world = World::registered(agent_core::Config { hooks: true, ..world::config() });
    let provider = subscribe(&mut world, None).unwrap();
    let mut volume = disk(&provider);
    volume.reservations = resources::Resources::from_proto(&resources::Resources::parse("disk(r):1", "*").unwrap()).to_proto().remove(0).reservations;
    let info = volume.disk.as_mut().unwrap();
    info.source.as_mut().unwrap().r#type = mesos::resource::disk_info::source::Type::Mount as i32;
    info.persistence = Some(mesos::resource::disk_info::Persistence { id: "v".to_owned(), principal: None });
    report(&mut world, &provider, vec![volume.clone()]);
    let mut destroy = create_disk(&provider);
    let mut launch = m::RunTaskMessage::default();
    (launch.framework.id, launch.task.task_id.value, launch.task.slave_id.value) = (destroy.framework_id.clone(), "t".to_owned(), "S0".to_owned());
    (launch.task.command, launch.task.resources) = (Some(Default::default()), vec![volume.clone()]);
    world.master_says(launch);

    destroy.operation_info = mesos::offer::Operation {
        r#type: Some(mesos::offer::operation::Type::Destroy as i32),
        destroy: Some(mesos::offer::operation::Destroy { volumes: vec![volume.clone()] }),
        ..Default::default()
    };
    world.sent.clear();
    world.master_says(destroy);
    assert!(matches!(&world.sent[0].1, OutgoingMessage::UpdateOperationStatus(update) if update.status.message() == "Persistent volume 'v' is in use"));
    assert_eq!(reported(&world)[0].total_resources, [volume.clone()]);

    volume.disk.as_mut().unwrap().persistence = None;
    let operation_info = mesos::offer::Operation {
        r#type: Some(mesos::offer::operation::Type::DestroyDisk as i32),
        destroy_disk: Some(mesos::offer::operation::DestroyDisk { source: volume }),
        ..Default::default()
    };
    world.sent.clear();
    world.master_says(m::ApplyOperationMessage { operation_info, ..create_disk(&provider) });
    assert!(matches!(&world.sent[0].1, OutgoingMessage::UpdateOperationStatus(update) if update.status.state() == OperationState::OperationDropped));
}
