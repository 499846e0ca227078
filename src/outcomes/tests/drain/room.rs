//! Whether replicas can move to `z`, the only active agent.

use outcomes::Observation;
use outcomes::drain::Step;
use outcomes::fit::{RESERVED_LABEL, UNRESERVED_LABEL};
use proto::mesos::TaskState;
use proto::mesos::v1::master::response::{GetState, get_agents, get_executors, get_frameworks};
use proto::mesos::v1::{self, Label, Resource, executor_info, resource, value};

use super::Site;

/// What the master's state has beyond an observation.
pub(super) struct Hardware {
    /// The template of all tasks.
    pub(super) task: v1::Task,
    /// The template of each task's executor.
    executor: Option<v1::ExecutorInfo>,
    /// Whether the tasks 0 and 1, 2 and 3, and so on have executors of their own.
    has_pairs: bool,
    /// The labels of all frameworks.
    framework_labels: Vec<Label>,
    spare: get_agents::Agent,
    others: Vec<get_agents::Agent>,
}

fn scalar(name: &str, value: f64) -> Resource {
    Resource {
        name: name.to_owned(),
        scalar: Some(value::Scalar { value }),
        ..Resource::default()
    }
}

impl Default for Hardware {
    fn default() -> Self {
        let spare = br#"{
            "active": true,
            "version": "1.11.0",
            "agent_info": {
                "id": {"value": "z"},
                "hostname": "z",
                "attributes": [
                    {"name": "rack", "type": "TEXT", "text": {"value": "r1"}},
                    {"name": "row", "type": "SCALAR", "scalar": {"value": 7}}
                ]
            },
            "total_resources": [
                {"name": "cpus", "type": "SCALAR", "scalar": {"value": 8}},
                {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 1, "end": 9}]}}
            ]
        }"#;
        Self {
            task: v1::Task {
                resources: vec![scalar("cpus", 1.0)],
                ..v1::Task::default()
            },
            executor: None,
            has_pairs: false,
            framework_labels: Vec::new(),
            spare: proto::json::from_str(spare).unwrap(),
            others: Vec::new(),
        }
    }
}

impl Hardware {
    pub(super) fn set_cpus(&mut self, cpus: f64) {
        self.spare.total_resources[0] = scalar("cpus", cpus);
    }

    /// Adds an agent like `z`, which is in the rack `r1`.
    pub(super) fn add_agent(&mut self, id: &str, rack: &str) {
        let mut agent = self.spare.clone();
        let info = &mut agent.agent_info;
        info.id.get_or_insert_default().value = id.to_owned();
        info.hostname = id.to_owned();
        info.attributes[0].text.get_or_insert_default().value = rack.to_owned();
        self.others.push(agent);
    }

    /// Gives all tasks the label `mesos.service.KEY`.
    pub(super) fn constrain(&mut self, key: &str, value: &str) {
        let labels = &mut self.task.labels.get_or_insert_default().labels;
        labels.push(Label {
            key: format!("mesos.service.{key}"),
            value: Some(value.to_owned()),
        });
    }

    /// Gives all tasks the port that their label names.
    pub(super) fn fix_port(&mut self) {
        self.constrain("port", "9");
        let range = vec![value::Range { begin: 9, end: 9 }];
        self.task.resources.push(Resource {
            name: "ports".to_owned(),
            ranges: Some(value::Ranges { range }),
            ..Resource::default()
        });
    }

    pub(super) fn add_volume(&mut self) {
        let mut volume = scalar("disk", 1.0);
        let disk = volume.disk.get_or_insert_default();
        disk.persistence.get_or_insert_default();
        self.task.resources.push(volume);
    }

    pub(super) fn group_in_pairs(&mut self) {
        let executor = self.executor.get_or_insert_default();
        executor.set_type(executor_info::Type::Default);
        executor.resources = vec![scalar("cpus", 0.5)];
        self.has_pairs = true;
    }

    pub(super) fn state(&self, now: &Observation<'_>) -> GetState {
        let mut state = GetState::default();
        let agents = &mut state.get_agents.get_or_insert_default().agents;
        agents.push(self.spare.clone());
        agents.extend(self.others.clone());
        for observed in &now.frameworks {
            let mut framework = get_frameworks::Framework::default();
            let info = &mut framework.framework_info;
            info.id.get_or_insert_default().value = observed.id.to_string();
            info.labels.get_or_insert_default().labels = self.framework_labels.clone();
            let listed = state.get_frameworks.get_or_insert_default();
            listed.frameworks.push(framework);
        }
        let tasks = state.get_tasks.get_or_insert_default();
        let executors = &mut state.get_executors.get_or_insert_default().executors;

        for (number, observed) in now.tasks.iter().enumerate() {
            let mut task = self.task.clone();
            task.task_id.value = observed.id.to_string();
            task.framework_id.value = observed.framework_id.to_string();
            task.agent_id.value = observed.agent_id.to_string();
            if !matches!(
                observed.state,
                TaskState::TaskStaging | TaskState::TaskRunning
            ) {
                tasks.completed_tasks.push(task);
                continue;
            }

            if let Some(mut executor_info) = self.executor.clone() {
                executor_info.framework_id = Some(task.framework_id.clone());
                if self.has_pairs {
                    executor_info.executor_id.value = (number / 2).to_string();
                }
                task.executor_id = Some(executor_info.executor_id.clone());

                let executor = get_executors::Executor {
                    executor_info,
                    agent_id: task.agent_id.clone(),
                };
                if !executors.contains(&executor) {
                    executors.push(executor);
                }
            }
            tasks.tasks.push(task);
        }
        state
    }
}

fn moves_with(tasks: &str, change: impl FnOnce(&mut Hardware)) -> bool {
    let mut site = Site::declared(tasks);
    change(&mut site.hardware);
    matches!(site.next_step("a"), Step::Move(_))
}

#[test]
fn only_an_active_agent_that_is_offered_to_the_framework_has_room() {
    assert!(moves_with("web@a", |all| all.set_cpus(1.0)));
    assert!(!moves_with("web@a", |all| all.set_cpus(0.999)));
    assert!(!moves_with("web@a", |all| all.spare.active = false));
    assert!(!moves_with("web@a", |all| all.spare.deactivated = Some(true)));
    assert!(!moves_with("web@a", |all| all
        .spare
        .total_resources
        .push(scalar("gpus", 1.0))));
}

#[test]
fn a_reservation_is_room_for_its_role_and_the_roles_below() {
    for (role, fits) in [
        ("eng", true),
        ("eng/web", true),
        ("engine", false),
        ("*", false),
    ] {
        let moves = moves_with("web@a", |all| {
            all.task.resources[0]
                .allocation_info
                .get_or_insert_default()
                .role = Some(role.into());
            all.spare.total_resources[0]
                .reservations
                .push(resource::ReservationInfo {
                    role: Some("eng".into()),
                    ..Default::default()
                });
        });
        assert_eq!(moves, fits, "{role}");
    }
}

#[test]
fn a_service_with_unreserved_or_reserved_has_room_only_there() {
    let (cpus, ports) = (0, 1);
    for (reserved, key, fits) in [
        (&[][..], Some(UNRESERVED_LABEL), true),
        (&[cpus], Some(UNRESERVED_LABEL), false),
        (&[ports], Some(UNRESERVED_LABEL), false),
        (&[cpus], None, true),
        (&[ports], None, true),
        (&[cpus], Some(RESERVED_LABEL), false),
        (&[ports], Some(RESERVED_LABEL), false),
        (&[cpus, ports], Some(RESERVED_LABEL), true),
    ] {
        let moves = moves_with("web@a", |all| {
            all.fix_port();
            let allocation = &mut all.task.resources[0].allocation_info;
            allocation.get_or_insert_default().role = Some("eng".into());
            all.framework_labels.extend(key.map(|key| Label {
                key: key.to_owned(),
                value: Some("a hash".to_owned()),
            }));
            for index in reserved {
                let reservations = &mut all.spare.total_resources[*index].reservations;
                reservations.push(resource::ReservationInfo {
                    role: Some("eng".into()),
                    ..Default::default()
                });
            }
        });
        assert_eq!(moves, fits, "{reserved:?} {key:?}");
    }
}

#[test]
fn declared_constraints_limit_the_room() {
    for (tasks, key, values, fits) in [
        ("web@a", "on", "a", false),
        ("web@a", "on", "a z", true),
        ("web@a", "on", "rack:r1 rack:r2 row:07", true),
        ("web@a", "on", "rack:r1 row:8", false),
        ("web@a", "port", "9", true),
        ("web@a", "port", "10", false),
        ("web@a", "port", "http", false),
        ("web@a web@a web@a", "port", "9", false),
    ] {
        let moves = moves_with(tasks, |all| {
            values
                .split(' ')
                .for_each(|value| all.constrain(key, value));
        });
        assert_eq!(moves, fits, "{values}");
    }
}

#[test]
fn a_custom_executor_moves_with_its_only_task_and_needs_room_too() {
    for (tasks, cpus, fits) in [
        ("web@a", 7.0, true),
        ("web@a", 8.0, false),
        ("web@a web@a", 1.0, false),
    ] {
        let moves = moves_with(tasks, |all| {
            all.executor.get_or_insert_default().resources = vec![scalar("cpus", cpus)];
        });
        assert_eq!(moves, fits);
    }
}
