use super::*;
use std::process::Command;

pub(crate) fn recover(work_dir: &str, strict: bool) -> Result<RecoveredState, String> {
    let mut config = Config::new(agent_core::ids::Pid::new(""), mesos::SlaveInfo::default(), work_dir, [0; 32]);
    config.strict = strict;
    super::recover(&config, &Path::new(work_dir).join("run"), &storage::Health::default())
}

fn unpack(archive: &str, root: &std::path::Path) -> PathBuf {
    let archive = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../compat-tests/captures/cluster/disk").join(archive);
    let status = Command::new("tar").arg("xzf").arg(archive).arg("-C").arg(root).status().unwrap();
    assert!(status.success());
    let work_dir = root.join("var/lib/mesos/agent1");
    let _ = std::os::unix::fs::symlink(
        work_dir.join("meta/slaves/2a9d1093-e032-4850-beac-9166cd9884e9-S0"),
        work_dir.join("meta/slaves/latest"),
    );
    // Recorded before another boot.
    std::fs::write(work_dir.join("meta/boot_id"), storage::boot_id().unwrap()).unwrap();
    work_dir
}

fn check(archive: &str) {
    let root = tempfile::tempdir().unwrap();
    let work_dir = unpack(archive, root.path());
    let state = recover(work_dir.to_str().unwrap(), true).unwrap();
    assert!(!state.rebooted);
    let slave = state.slave.unwrap();
    assert_eq!(slave.id.as_str(), "2a9d1093-e032-4850-beac-9166cd9884e9-S0");
    assert_eq!(slave.info.hostname, "127.0.0.1");
    assert!(!slave.frameworks.is_empty());
    let executors: Vec<_> = slave.frameworks.iter().flat_map(|framework| &framework.executors).collect();
    let live = executors.iter().find(|executor| executor.id.as_str() == "live").unwrap();
    assert!(live.generated_for_command_task);
    let run = live.runs.iter().find(|run| Some(&run.id) == live.latest.as_ref()).unwrap();
    assert!(run.forked_pid.is_some() && run.libprocess_pid.is_some() && !run.completed && !run.http);
    let task = &run.tasks[0];
    assert_eq!(task.info.as_ref().unwrap().name, "live");
    assert!(task.records.len() >= 2, "{}", task.records.len());
    let custom = executors.iter().find(|executor| executor.id.as_str() == "custom").unwrap();
    assert!(!custom.generated_for_command_task);
    assert!(executors.iter().flat_map(|executor| &executor.runs).any(|run| run.completed));
}

// upstream: SlaveRecoveryTest.RecoverSlaveState
#[test]
fn the_work_directory_of_a_genuine_agent_is_understood() {
    check("agent-work-dir-live.tgz");
}

// upstream: SlaveRecoveryTest.RecoverSlaveState
#[test]
fn the_work_directory_of_a_genuine_agent_that_recovered_is_understood() {
    check("agent-work-dir-recovered.tgz");
}

#[test]
fn a_fresh_work_directory_has_nothing_to_recover() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path().to_owned();
    let state = recover(root.to_str().unwrap(), true).unwrap();
    assert!(state.slave.is_none() && state.old_slaves.is_empty() && !state.rebooted);
}

#[test]
fn a_link_to_nothing_is_an_error_however_tolerant_the_reader() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path().join("root");
    std::fs::create_dir_all(root.join("meta/slaves")).unwrap();
    std::os::unix::fs::symlink("/nonexistent/S0", root.join("meta/slaves/latest")).unwrap();
    assert!(recover(root.to_str().unwrap(), false).is_err());
}
