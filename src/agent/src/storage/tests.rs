mod replacement_tests;

use super::*;
use crate::recovery::tests::recover;
use agent_core::ids::{ContainerId, ExecutorId, FrameworkId, Pid, SlaveId, TaskId, Uuid};
use proto::mesos::internal::StatusUpdateRecord;
use std::os::unix::fs::PermissionsExt;

fn writer(work_dir: &tempfile::TempDir) -> Writer {
    restarted(work_dir.path().to_str().unwrap())
}

/// The writer of an agent that starts in this directory.
fn restarted(work_dir: &str) -> Writer {
    let owner = Arc::new(Owner::read(work_dir));
    Writer::new(work_dir, owner, Observer::default(), &recover(work_dir, true).unwrap().resources)
}

fn a_run() -> RunPath {
    RunPath {
        slave: SlaveId::new("S0"),
        framework: FrameworkId::new("F"),
        executor: ExecutorId::new("E"),
        container: ContainerId::new("C"),
    }
}

fn an_update() -> StatusUpdateRecord {
    let status = mesos::TaskStatus { task_id: TaskId::new("T").to_proto(), ..Default::default() };
    let (framework_id, uuid) = (a_run().framework.to_proto(), Some(Uuid([7; 16]).to_bytes()));
    let update = mesos::internal::StatusUpdate { framework_id, status, uuid, ..Default::default() };
    StatusUpdateRecord { uuid: None, r#type: 0, update: Some(update) }
}

// upstream: SlaveRecoveryTest.RecoverSlaveState (what is written is what is read)
#[test]
fn what_is_written_is_recovered() {
    let temporary = tempfile::tempdir().unwrap();
    let writer = writer(&temporary);
    let (slave, framework, run) = (SlaveId::new("S0"), FrameworkId::new("F"), a_run());
    let id = Some(slave.to_proto());
    let info = mesos::SlaveInfo { hostname: "h".to_owned(), id, ..Default::default() };
    let task = mesos::Task {
        name: "t".to_owned(),
        task_id: TaskId::new("T").to_proto(),
        framework_id: framework.to_proto(),
        slave_id: slave.to_proto(),
        state: mesos::TaskState::TaskStaging as i32,
        ..Default::default()
    };
    let executor = mesos::ExecutorInfo { executor_id: ExecutorId::new("E").to_proto(), ..Default::default() };
    let record = an_update();
    let append = || Write::AppendUpdate { run: run.clone(), task: TaskId::new("T"), record: Box::new(record.clone()) };
    let framework_info = mesos::FrameworkInfo { user: "u".to_owned(), name: "n".to_owned(), ..Default::default() };
    let writes = [
        Write::BootId,
        Write::SlaveInfo { slave: slave.clone(), info: Box::new(info) },
        Write::Framework { slave, framework, info: Box::new(framework_info), pid: Pid::new("") },
        Write::Sandbox { run: run.clone(), user: None },
        Write::Executor { run: run.clone(), info: Box::new(executor), generated_for_command_task: true },
        Write::LibprocessPid { run: run.clone(), pid: Pid::new("executor(1)@127.0.0.1:1") },
        Write::HttpMarker { run: run.clone() },
        Write::Task { run: run.clone(), task: Box::new(task) },
        append(),
        append(),
        Write::Sentinel { run: run.clone() },
        Write::Touch { path: paths::run(&writer.work_dir, &run) },
    ];
    for write in &writes {
        writer.write(write).unwrap();
    }
    let sandbox = std::fs::metadata(paths::latest_run(&writer.work_dir, &run)).unwrap();
    assert_eq!(sandbox.permissions().mode() & 0o777, 0o750);
    assert_eq!(recover(&writer.work_dir, true).unwrap().slave.unwrap().frameworks[0].ended.len(), 1);
    let state = crate::recovery::inspect(&writer.work_dir, &writer.work_dir).unwrap();
    let slave = state.slave.unwrap();
    assert_eq!((slave.info.hostname.as_str(), state.rebooted), ("h", false));
    let framework = &slave.frameworks[0];
    assert_eq!(framework.pid, Some(Pid::new("")));
    let executor = &framework.executors[0];
    assert!(executor.generated_for_command_task);
    let run = &executor.runs[0];
    assert!(run.http && run.completed && run.libprocess_pid.is_none());
    assert_eq!(run.tasks[0].records.len(), 2);
}

#[test]
fn half_a_record_at_the_end_is_cut_off_and_what_follows_is_read() {
    let temporary = tempfile::tempdir().unwrap();
    let writer = writer(&temporary);
    let run = a_run();
    let record = an_update();
    let append = Write::AppendUpdate { run: run.clone(), task: TaskId::new("T"), record: Box::new(record) };
    let info = mesos::SlaveInfo { hostname: "h".to_owned(), ..Default::default() };
    writer.write(&Write::SlaveInfo { slave: SlaveId::new("S0"), info: Box::new(info) }).unwrap();
    writer.write(&append).unwrap();
    let path = format!("{}/task.updates", paths::task(&writer.meta, &run, &TaskId::new("T")));
    super::append(Path::new(&path), &[200, 0, 0, 0, 1, 2]).unwrap();
    let records = |state: agent_core::recovered::RecoveredState| {
        state.slave.unwrap().frameworks[0].executors[0].runs[0].tasks[0].records.len()
    };
    assert_eq!(records(recover(&writer.work_dir, true).unwrap()), 1);
    writer.write(&append).unwrap();
    assert_eq!(records(recover(&writer.work_dir, true).unwrap()), 2);
}

#[test]
fn a_task_with_the_id_of_an_earlier_one_starts_without_updates() {
    let temporary = tempfile::tempdir().unwrap();
    let (writer, run, id) = (writer(&temporary), a_run(), TaskId::new("T"));
    let updates = format!("{}/task.updates", paths::task(&writer.meta, &run, &id));
    let task = Box::new(mesos::Task { task_id: id.to_proto(), ..Default::default() });
    writer.write(&Write::AppendUpdate { run: run.clone(), task: id, record: Box::new(an_update()) }).unwrap();
    assert!(Path::new(&updates).exists());
    writer.write(&Write::Task { run, task }).unwrap();
    assert!(!Path::new(&updates).exists());
}

fn volume(id: &str) -> mesos::Resource {
    let persistence = mesos::resource::disk_info::Persistence { id: id.to_owned(), principal: None };
    mesos::Resource {
        name: "disk".to_owned(),
        r#type: mesos::value::Type::Scalar as i32,
        scalar: Some(mesos::value::Scalar { value: 1.0 }),
        reservations: vec![mesos::resource::ReservationInfo {
            r#type: Some(mesos::resource::reservation_info::Type::Dynamic as i32),
            role: Some("r".to_owned()),
            ..Default::default()
        }],
        disk: Some(Box::new(mesos::resource::DiskInfo { persistence: Some(persistence), ..Default::default() })),
        ..Default::default()
    }
}

// upstream: PersistentVolumeTest.CreateAndDestroyPersistentVolumes
#[test]
fn volumes_follow_the_checkpointed_resources_even_over_a_crash() {
    let temporary = tempfile::tempdir().unwrap();
    let writer = writer(&temporary);
    let root = Path::new(&writer.work_dir);
    let meta = Path::new(&writer.meta);
    let store = |ids: &[&str]| {
        let resources = ids.iter().map(|id| volume(id)).collect();
        writer.write(&Write::Resources { resources, operations: Vec::new() }).unwrap();
    };
    let exists = |id: &str| root.join("volumes/roles/r").join(id).is_dir();
    store(&["a", "b"]);
    assert!(exists("a") && exists("b"));
    store(&["b"]);
    assert!(!exists("a") && exists("b"));
    assert_eq!(recover(&writer.work_dir, true).unwrap().resources.len(), 1);
    // A crash right after the target was written.
    let target = proto::mesos::internal::slave::ResourceState { resources: vec![volume("c")], ..Default::default() };
    checkpoint::write_message(&meta.join("resources/resources_and_operations.target"), &target).unwrap();
    recover(&writer.work_dir, true).unwrap();
    assert!(!exists("b") && exists("c"));
    assert_eq!(recover(&writer.work_dir, true).unwrap().resources, [volume("c")]);
}

#[test]
fn another_operation_does_not_replace_a_missing_volume_with_an_empty_one() {
    let temporary = tempfile::tempdir().unwrap();
    let writer = writer(&temporary);
    let store = |ids: &[&str]| {
        let resources = ids.iter().map(|id| volume(id)).collect();
        writer.write(&Write::Resources { resources, operations: Vec::new() }).unwrap();
    };
    let path = |id: &str| Path::new(&writer.work_dir).join("volumes/roles/r").join(id);
    store(&["moved"]);
    std::fs::remove_dir(path("moved")).unwrap();

    store(&["moved", "new"]);
    assert!(!path("moved").exists() && path("new").is_dir());

    store(&["new"]);
    store(&["moved", "new"]);
    assert!(path("moved").is_dir());
}

#[test]
fn a_volume_that_cannot_be_deleted_holds_back_only_its_own_reuse() {
    let temporary = tempfile::tempdir().unwrap();
    let writer = writer(&temporary);
    let store = |ids: &[&str]| {
        let resources = ids.iter().map(|id| volume(id)).collect();
        writer.write(&Write::Resources { resources, operations: Vec::new() })
    };
    let path = |id: &str| Path::new(&writer.work_dir).join("volumes/roles/r").join(id);
    store(&["stuck", "a"]).unwrap();
    // Not even root can remove a file as a directory.
    std::fs::remove_dir(path("stuck")).unwrap();
    std::fs::write(path("stuck"), "").unwrap();
    store(&["a"]).unwrap();
    store(&["a", "b", "c"]).unwrap();
    std::fs::write(path("c/data"), "").unwrap();
    store(&["c"]).unwrap();
    assert!(!path("a").exists() && !path("b").exists());
    assert_eq!(recover(&writer.work_dir, true).unwrap().resources, [volume("c")]);
    assert!(store(&["c", "stuck"]).is_err());
    std::fs::remove_file(path("stuck")).unwrap();
    std::fs::create_dir_all(path("stuck/old")).unwrap();
    store(&["c", "stuck"]).unwrap();
    assert!(path("stuck").is_dir() && !path("stuck/old").exists());
    assert!(path("c/data").exists());
    assert!(!ResourceFiles::new(writer.meta.as_ref()).target.exists());
}

#[tokio::test]
async fn whoever_waits_finds_all_that_was_ordered() {
    let temporary = tempfile::tempdir().unwrap();
    let writer = writer(&temporary);
    let (answered, _answers) = tokio::sync::mpsc::unbounded_channel();
    let storage = Storage::start(
        &writer.work_dir,
        &writer.owner,
        &Health::default(),
        &[],
        answered,
    )
    .unwrap();
    let (go_on, held) = mpsc::channel();
    storage.then(move || { let _ = held.recv(); });
    storage.store(Ticket(1), vec![Write::HttpMarker { run: a_run() }]);
    let marker = writer.run(&a_run(), "http.marker");
    assert!(!Path::new(&marker).exists());
    go_on.send(()).unwrap();
    storage.finished().await;
    assert!(Path::new(&marker).exists());
}
