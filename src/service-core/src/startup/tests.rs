use serde_json::{Value, json};

use super::*;
use crate::group::plan::Reload;
use crate::group::rules::State;
use crate::lists::UncheckedLists;

fn database(hosts: &str) -> Definition {
    let replicas = hosts.split(' ').count();
    let on = hosts.replace(' ', " --on ");
    Definition::of(&format!(
        "--name db --role db --replicas {replicas} --on {on} -v data:data -- serve"
    ))
}

fn service(definition: &Definition, origin: Origin) -> Service {
    Service {
        template: Arc::new(Template::new(definition)),
        origin,
        principal: String::new(),
        process: "own".to_owned(),
    }
}

fn alone(definition: &Definition) -> Service {
    let permissions = Permissions {
        update: true,
        force: true,
    };
    service(definition, Origin::CommandLine(permissions))
}

fn in_group(definition: &Definition) -> Service {
    service(definition, Origin::Group("group".to_owned()))
}

/// Framework 1, as the group has subscribed it.
fn framework(definition: &Definition) -> Value {
    let labels = in_group(definition).labels().into_iter();
    let labels: Vec<_> = labels
        .map(|one| json!({"key": one.key, "value": one.value}))
        .collect();
    json!({"id": "1", "name": definition.name, "roles": [definition.role], "labels": labels})
}

/// The agents are node1 and node2.
fn lists(frameworks: &[Value], recovering: &str) -> Lists {
    let agents = ["node1", "node2"].map(|host| Agent {
        id: host.to_owned(),
        hostname: host.to_owned(),
        is_recovering: host == recovering,
        ..Agent::default()
    });
    let reading = UncheckedLists {
        has_registry: true,
        agents: agents.into(),
        frameworks: serde_json::from_value(json!({"frameworks": frameworks})).unwrap(),
    };
    reading.trusted().unwrap()
}

fn record(definition: &Definition, id: Option<&str>) -> Record {
    Record {
        job: None,
        framework_id: id.map(str::to_owned),
        definition: definition.hash(),
        state: State::Running,
    }
}

fn outcome(service: &Service, lists: &Lists, record: Option<&Record>) -> &'static str {
    match service.decide(lists, record) {
        Ok(Decision::Subscribe(_)) => "subscribe",
        Ok(Decision::Await(_)) => "await",
        Ok(Decision::Leave(_)) => "leave",
        Err(Refusal::Move(_)) => "moved",
        Err(_) => "refused",
    }
}

#[test]
fn a_change_must_keep_one_volume() {
    let lists = lists(&[framework(&database("node1 node2"))], "");
    let mut renamed = database("node1 node2");
    renamed.volume = Definition::of("-v other:data").volume;
    let mut stateless = database("node1 node2");
    stateless.volume.clear();

    for (definition, expected) in [
        (database("node1"), "subscribe"),
        (database("node2 node3"), "subscribe"),
        (database("node3"), "moved"),
        (renamed, "moved"),
        (stateless, "moved"),
    ] {
        assert_eq!(outcome(&alone(&definition), &lists, None), expected);
        // Without an election, a start makes up a record that has no ID.
        let fresh = record(&definition, None);
        assert_eq!(
            outcome(&in_group(&definition), &lists, Some(&fresh)),
            expected
        );
    }
}

#[test]
fn old_labels_refuse_neither_the_recorded_definition_nor_one_that_runs() {
    let (mut listed, moved) = (framework(&database("node1")), database("node2"));
    let applied = record(&moved, Some("1"));
    let old = lists(std::slice::from_ref(&listed), "");
    assert_eq!(
        outcome(&in_group(&moved), &old, Some(&applied)),
        "subscribe"
    );

    let id = format!("db.{}-0", version::of_definition(&moved));
    listed["tasks"] = json!([{"id": id, "slave_id": "node2", "state": "TASK_RUNNING"}]);
    assert_eq!(
        outcome(&alone(&moved), &lists(&[listed], ""), None),
        "subscribe"
    );
}

#[test]
fn a_reload_does_not_move_a_service_that_a_new_master_does_not_list() {
    let (before, lists) = (database("node1"), lists(&[], "node1"));
    let applied = record(&before, Some("1"));
    let reload = |current, definition: &Definition| {
        let reload = Reload {
            now: 0,
            group: "group",
            principal: "",
            record: Some(&applied),
            current,
        };
        reload.apply(definition, &lists)
    };

    let moved = database("node2");
    assert!(matches!(
        reload(Some(&before), &moved),
        Err(Refusal::UnknownVolumes)
    ));
    assert!(matches!(
        reload(Some(&moved), &moved),
        Err(Refusal::UnknownVolumes)
    ));
    assert!(matches!(reload(Some(&moved), &before), Ok(Some(_))));
    assert!(matches!(
        reload(Some(&before), &database("node1 node2")),
        Ok(Some(_))
    ));
}

#[test]
fn a_reload_does_not_record_a_framework_that_has_yet_to_claim_its_name() {
    let (definition, scaled) = (database("node1"), database("node1 node2"));
    let recorded_id = |earlier_id, tasks| {
        let earlier = record(&definition, earlier_id);
        let reload = Reload {
            now: 0,
            group: "group",
            principal: "",
            record: Some(&earlier),
            current: Some(&definition),
        };
        let mut listed = framework(&definition);
        listed["tasks"] = tasks;
        let applied = reload.apply(&scaled, &lists(&[listed], "node2"));
        applied.unwrap().unwrap().framework_id
    };

    assert_eq!(recorded_id(None, json!([])), None);
    assert_eq!(recorded_id(None, json!([{}])).unwrap(), "1");
    assert_eq!(recorded_id(Some("1"), json!([])).unwrap(), "1");
}

#[test]
fn a_known_database_waits_only_for_its_own_hosts() {
    let definition = database("node1");
    let (mut listed, applied) = ([framework(&definition)], record(&definition, Some("1")));
    listed[0]["recovered"] = json!(true);
    for (recovering, expected) in [("node1", "await"), ("node2", "subscribe")] {
        assert_eq!(
            outcome(&alone(&definition), &lists(&listed, recovering), None),
            expected
        );
        let unlisted = lists(&[], recovering);
        assert_eq!(
            outcome(&in_group(&definition), &unlisted, Some(&applied)),
            expected
        );
        assert_eq!(outcome(&alone(&definition), &unlisted, None), "await");
    }
}

#[test]
fn the_scheduler_of_a_new_framework_may_replace_replicas_of_other_versions() {
    let (definition, lists) = (database("node1"), lists(&[], ""));
    let fresh = record(&definition, None);
    let update = |service: Service| match service.decide(&lists, Some(&fresh)) {
        Ok(Decision::Subscribe(subscription)) => subscription.start.update,
        _ => panic!("it does not subscribe"),
    };

    assert_eq!(update(in_group(&definition)), Update::Idle);
    let plain = Origin::CommandLine(Permissions::default());
    assert_eq!(update(service(&definition, plain)), Update::Off);
}

#[test]
fn a_new_framework_gives_way_while_an_agent_has_not_reregistered() {
    let definition = database("node1");
    let (own, listed) = (alone(&definition), [framework(&definition)]);
    assert_eq!(own.claim(&lists(&listed, ""), "1"), Claim::Granted);
    assert_eq!(own.claim(&lists(&listed, "node2"), "1"), Claim::Lost);
    assert_eq!(own.claim(&lists(&[], ""), "1"), Claim::Hidden);
}

#[test]
fn a_new_framework_gives_way_to_an_earlier_empty_one() {
    let definition = database("node1");
    let mut listed = [framework(&definition), framework(&definition)];
    listed[1]["id"] = json!("2");
    assert_eq!(
        alone(&definition).claim(&lists(&listed, ""), "2"),
        Claim::Lost
    );
}

#[test]
fn only_another_connected_process_is_a_successor() {
    let cases = [
        ("1", true, "other", true),
        ("1", true, "own", false),
        // A new leader has the labels that an agent remembers, which can be old.
        ("1", false, "other", false),
        ("2", true, "other", false),
    ];
    for (id, connected, process, expected) in cases {
        let labels = json!([{"key": PROCESS_LABEL, "value": process}]);
        let listed = json!({"id": id, "name": "db", "connected": connected, "labels": labels});
        let (own, lists) = (alone(&database("node1")), lists(&[listed], ""));
        assert_eq!(own.successor(&lists, "1").is_some(), expected);
    }
}

#[test]
fn an_empty_leftover_does_not_shorten_the_wait_for_agents() {
    let definition = database("node1");
    let mut listed = framework(&definition);
    let leftover = lists(std::slice::from_ref(&listed), "node2");
    assert_eq!(outcome(&alone(&definition), &leftover, None), "await");

    let applied = record(&definition, Some("1"));
    let in_group = in_group(&definition);
    assert_eq!(outcome(&in_group, &leftover, Some(&applied)), "subscribe");

    listed["recovered"] = json!(true);
    let known = lists(&[listed], "node2");
    assert_eq!(outcome(&alone(&definition), &known, None), "subscribe");
}

#[test]
fn a_service_that_was_stopped_keeps_its_stored_image() {
    let [stopped, resumed] =
        [0, 1].map(|count| Definition::of(&format!("--name web --replicas {count} --image shop")));
    let subscribe = |definition, lists: &Lists| match alone(definition).decide(lists, None) {
        Ok(Decision::Subscribe(subscription)) => *subscription,
        _ => panic!("it does not subscribe"),
    };
    assert!(!subscribe(&resumed, &lists(&[], "")).start.was_stopped);

    let mut listed = Vec::new();
    for definition in [&stopped, &resumed, &resumed] {
        let subscription = subscribe(definition, &lists(&listed, ""));
        assert_eq!(subscription.start.was_stopped, !listed.is_empty());

        let labels = subscription.labels.into_iter();
        let labels = labels.map(|one| json!({"key": one.key, "value": one.value}));
        listed = vec![framework(definition)];
        listed[0]["labels"] = labels.collect();
    }
}
