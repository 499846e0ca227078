use std::time::Duration;

use http_api::ContentType;
use libprocess::Config;
use libprocess::http::Body;
use master_core::NewStream;
use master_core::ids::ConnectionId;
use proto::mesos::{FrameworkInfo, MasterInfo, scheduler};

use super::*;
use crate::views::viewer::Viewer;

/// A framework of that name subscribes.
fn subscription(number: u64, name: &str) -> Input {
    let framework_info = FrameworkInfo { name: name.to_owned(), user: "root".to_owned(), ..FrameworkInfo::default() };
    let call = scheduler::Call {
        r#type: Some(scheduler::call::Type::Subscribe as i32),
        subscribe: Some(scheduler::call::Subscribe { framework_info, ..Default::default() }),
        ..Default::default()
    };
    let content_type = master_core::ContentType::Json;
    let stream = Some(NewStream { connection: ConnectionId(number), stream_id: String::new(), content_type, claims: Default::default() });
    let client = ([10, 0, 0, 9], 40000).into();
    let event = move |request| Event::SchedulerCall { client, request, call: Box::new(call), stream_id: None, stream, principal: None };
    // The stream stays open: its end would remove the framework while later inputs still wait.
    let (respond, response) = oneshot::channel();
    std::mem::forget(response);
    of_client(PeerInput::Request(Box::new(event), respond))
}

fn of_client(input: PeerInput) -> Input {
    Input::Peer(Source::Client(([10, 0, 0, 9], 40000).into()), master_core::Instant(0), Box::new(input), None)
}

const LONG: stout::Duration = stout::Duration::from_mins(5);

async fn shell(config: master_core::Config) -> (Shell, Handle) {
    let parts = Parts {
        node: Node::bind(Config::loopback()).await.unwrap(),
        registrar: Registrar::new(crate::registrar::Storage::Memory, None),
        authenticator: Authenticator::new(Default::default(), LONG.to_std()),
        authorizer_plugin: None,
        subscribers: Subscribers::start(1, Arc::default()),
        allocation_timers: None,
        hooks: Hooks::default(),
        frameworks_changed: Arc::default(),
    };
    Shell::new(config, parts)
}

#[tokio::test]
async fn the_state_can_be_read_from_inside_a_batch() {
    let (shell, handle) = shell(master_core::Config::new(MasterInfo::default())).await;
    let (reader, (report, read)) = (handle.clone(), oneshot::channel());
    let reading = move |_| {
        let _ = report.send(reader.state());
        Event::Timeout
    };
    for input in [Input::Event(Event::Elected), of_client(PeerInput::Request(Box::new(reading), oneshot::channel().0))] {
        assert!(handle.inputs().try_send(input).is_ok());
    }
    tokio::spawn(shell.start(LONG).unwrap());
    assert!(tokio::time::timeout(Duration::from_secs(60), read).await.unwrap().is_ok());
}

#[tokio::test]
async fn a_panic_of_the_core_is_reported_with_its_message_and_place() {
    let (shell, handle) = shell(master_core::Config::new(MasterInfo::default())).await;
    let failing = PeerInput::Request(Box::new(|_| panic!("a bug")), oneshot::channel().0);
    for input in [Input::Event(Event::Elected), of_client(failing)] {
        assert!(handle.inputs().try_send(input).is_ok());
    }
    let text = shell.start(LONG).unwrap().await.to_string();
    assert!(text.starts_with("The master's core panicked at ") && text.contains("shell/tests.rs:") && text.ends_with("a bug"), "{text}");
}

#[tokio::test]
async fn a_call_that_never_returns_leaves_the_state_readable_and_ends_the_master() {
    let (shell, handle) = shell(master_core::Config::new(MasterInfo::default())).await;
    let (release, released) = std::sync::mpsc::channel::<Event>();
    let stuck = PeerInput::Request(Box::new(move |_| released.recv().unwrap()), oneshot::channel().0);
    for input in [Input::Event(Event::Elected), of_client(stuck)] {
        assert!(handle.inputs().try_send(input).is_ok());
    }
    assert!(handle.is_healthy());
    let ended = shell.start(stout::Duration::from_secs(1)).unwrap().await;
    assert_eq!(ended.to_string(), "The master's core has made no progress for 1secs (see --max_stall_time)");
    assert!(!handle.is_healthy() && !handle.state().is_leading());
    let _ = release.send(Event::Timeout);
}

#[tokio::test]
async fn an_operator_is_not_told_again_what_his_first_record_shows() {
    let config = master_core::Config::new(MasterInfo { id: "M".to_owned(), ..MasterInfo::default() });
    let viewer = Viewer::new(&config.authorizer, authorizer::Subject::new(None));
    let (shell, handle) = shell(config).await;
    let (transport, response) = crate::transport::Transport::stream(ContentType::Json);
    let outlet = crate::outlet::Outlet::waiting(String::new(), transport);
    let subscriber = NewSubscriber { outlet, content_type: ContentType::Json, viewer, brief: None, outdated: Box::pin(std::future::pending()) };
    let inputs = [
        Input::Event(Event::Elected),
        Input::Event(Event::RegistryRecovered(Box::default())),
        subscription(1, "earlier"),
        of_client(PeerInput::Subscribe(subscriber)),
        subscription(2, "later"),
    ];
    // They wait when the loop begins, which handles them together.
    for input in inputs {
        assert!(handle.inputs().try_send(input).is_ok());
    }
    tokio::spawn(shell.start(LONG).unwrap());
    let Body::Stream(mut records) = response.body else { panic!("no stream") };
    let mut told = String::new();
    while !told.contains("later") {
        let record = tokio::time::timeout(Duration::from_secs(60), records.next()).await.unwrap().unwrap();
        told += &String::from_utf8_lossy(&record);
    }
    assert_eq!((told.matches("earlier").count(), told.matches("FRAMEWORK_ADDED").count()), (1, 1), "{told}");
}

#[tokio::test]
async fn events_that_come_together_share_one_allocation() {
    const FRAMEWORKS: u64 = 50;
    let config = master_core::Config::new(MasterInfo { id: "M".to_owned(), ..MasterInfo::default() });
    let (shell, handle) = shell(config).await;
    let elected = [Input::Event(Event::Elected), Input::Event(Event::RegistryRecovered(Box::default()))];
    for input in elected.into_iter().chain((1..=FRAMEWORKS).map(|number| subscription(number, "framework"))) {
        assert!(handle.inputs().try_send(input).is_ok());
    }
    let mut state = handle.watch();
    tokio::spawn(shell.start(LONG).unwrap());
    let all = state.wait_for(|state| state.frameworks.len() as u64 == FRAMEWORKS && state.counters.allocation_runs > 0);
    let runs = tokio::time::timeout(Duration::from_secs(60), all).await.unwrap().unwrap().counters.allocation_runs;
    // One more for each second that this took.
    assert!((1..FRAMEWORKS / 2).contains(&runs), "{runs} allocations");
}
