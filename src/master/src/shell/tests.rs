use std::time::Duration;

use http_api::ContentType;
use libprocess::Config;
use libprocess::http::Body;
use master_core::NewStream;
use proto::mesos::{FrameworkInfo, MasterInfo, scheduler};

use super::*;
use crate::subscribers::NewSubscriber;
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
    let stream = Some(NewStream { connection: ConnectionId(number), stream_id: String::new(), content_type });
    let request = RequestId(number);
    let event = Event::SchedulerCall { client: ([10, 0, 0, 9], 40000).into(), request, call: Box::new(call), stream_id: None, stream, principal: None };
    Input::Request { request, event, answer: oneshot::channel().0 }
}

#[tokio::test]
async fn an_operator_is_not_told_again_what_his_first_record_shows() {
    let node = Node::bind(Config::loopback()).await.unwrap();
    let config = master_core::Config::new(MasterInfo { id: "M".to_owned(), ..MasterInfo::default() });
    let viewer = Viewer::new(&config.authorizer, authorizer::Subject::new(None));
    let (shell, handle) = Shell::new(config, node, Subscribers::start(1));
    let (sender, response) = Response::stream("application/json", 10);
    let subscriber = NewSubscriber { sender, content_type: ContentType::Json, viewer, outdated: Box::pin(std::future::pending()) };
    let inputs = [
        Input::Event(Event::Elected),
        Input::Event(Event::RegistryRecovered(Box::default())),
        subscription(1, "earlier"),
        Input::Subscribe(subscriber),
        subscription(2, "later"),
    ];
    // They wait when the loop begins, which handles them together.
    for input in inputs {
        assert!(handle.inputs().try_send(input).is_ok());
    }
    tokio::spawn(shell.run());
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
    let node = Node::bind(Config::loopback()).await.unwrap();
    let config = master_core::Config::new(MasterInfo { id: "M".to_owned(), ..MasterInfo::default() });
    let (shell, handle) = Shell::new(config, node, Subscribers::start(1));
    let elected = [Input::Event(Event::Elected), Input::Event(Event::RegistryRecovered(Box::default()))];
    for input in elected.into_iter().chain((1..=FRAMEWORKS).map(|number| subscription(number, "framework"))) {
        assert!(handle.inputs().try_send(input).is_ok());
    }
    let mut state = handle.watch();
    tokio::spawn(shell.run());
    let all = state.wait_for(|state| state.frameworks.len() as u64 == FRAMEWORKS);
    let runs = tokio::time::timeout(Duration::from_secs(60), all).await.unwrap().unwrap().counters.allocation_runs;
    // One more for each second that this took.
    assert!((1..FRAMEWORKS / 2).contains(&runs), "{runs} allocations");
}
