//! The work directory changes under a running agent.

use std::fs;
use std::process::Command;

use super::*;

/// A work directory, and a disk that can take its place.
struct Machine {
    root: tempfile::TempDir,
    work: String,
}

impl Machine {
    fn new() -> Machine {
        let root = tempfile::tempdir().unwrap();
        let work = root.path().join("work").to_str().unwrap().to_owned();
        fs::create_dir(&work).unwrap();
        Machine { root, work }
    }

    fn start(&self) -> Writer {
        restarted(&self.work)
    }

    /// Starts an agent whose volumes each have a file.
    fn start_as(&self, id: &str, volumes: &[&str]) -> Writer {
        let agent = self.start();
        register(&agent, id).unwrap();
        store(&agent, volumes).unwrap();
        for id in volumes {
            fs::write(self.volume(id).join("file"), "row").unwrap();
        }
        agent
    }

    fn volume(&self, id: &str) -> PathBuf {
        Path::new(&self.work).join("volumes/roles/r").join(id)
    }

    fn has_data(&self, id: &str) -> bool {
        self.volume(id).join("file").exists()
    }

    fn copy_to_disk(&self) {
        let mut copy = Command::new("cp");
        copy.arg("-a")
            .arg(&self.work)
            .arg(self.root.path().join("disk"));
        assert!(copy.status().unwrap().success());
    }

    fn unmount(&self) {
        fs::rename(&self.work, self.root.path().join("disk")).unwrap();
        fs::create_dir(&self.work).unwrap();
    }

    fn mount(&self) {
        fs::remove_dir_all(&self.work).unwrap();
        fs::rename(self.root.path().join("disk"), &self.work).unwrap();
    }

    fn files(&self) -> ResourceFiles {
        ResourceFiles::new(paths::meta(&self.work).as_ref())
    }

    fn assert_refuses_writes(&self, agent: &Writer) {
        for error in [
            store(agent, &["new"]),
            register(agent, "late"),
            agent.write(&Write::BootId),
            agent.write(&Write::ForgetLatestSlave),
        ] {
            let message = error.unwrap_err().message;
            assert!(message.contains("checkpoints of agent first"), "{message}");
        }

        let recovered = recover(&self.work, true).unwrap();
        assert_eq!(recovered.resources, [volume("rows")]);
        assert!(self.has_data("rows"));
    }
}

fn register(agent: &Writer, id: &str) -> Result<(), WriteError> {
    let slave = SlaveId::new(id);
    let info = Box::new(mesos::SlaveInfo {
        hostname: "h".to_owned(),
        id: Some(slave.to_proto()),
        ..Default::default()
    });
    agent.write(&Write::SlaveInfo { slave, info })
}

fn store(agent: &Writer, volumes: &[&str]) -> Result<(), WriteError> {
    agent.write(&Write::Resources {
        resources: volumes.iter().map(|id| volume(id)).collect(),
        operations: Vec::new(),
    })
}

#[test]
fn a_disk_that_is_mounted_after_the_registration_is_left_alone_until_it_goes() {
    let machine = Machine::new();
    machine.start_as("first", &["rows"]);
    machine.unmount();
    let agent = machine.start_as("late", &[]);

    machine.mount();
    machine.assert_refuses_writes(&agent);

    machine.unmount();
    store(&agent, &["new"]).unwrap();
}

#[test]
fn a_disk_that_is_mounted_before_the_registration_is_left_alone() {
    let machine = Machine::new();
    machine.start_as("first", &["rows"]);
    machine.unmount();
    let agent = machine.start();

    machine.mount();
    machine.assert_refuses_writes(&agent);
}

#[test]
fn a_disk_with_the_id_that_the_agent_has_given_up_is_left_alone() {
    let machine = Machine::new();
    machine.start_as("first", &["rows"]);
    machine.copy_to_disk();
    let agent = machine.start();
    agent.write(&Write::ForgetLatestSlave).unwrap();

    machine.mount();
    machine.assert_refuses_writes(&agent);
}

#[test]
fn a_disk_without_the_link_to_its_id_is_left_alone() {
    let machine = Machine::new();
    let first = machine.start_as("first", &["rows"]);
    fs::remove_file(paths::latest_slave(&first.meta)).unwrap();
    machine.unmount();
    let agent = machine.start_as("late", &[]);

    machine.mount();
    machine.assert_refuses_writes(&agent);
}

#[test]
fn an_operator_can_remove_the_link_before_or_after_the_agent_stops() {
    let machine = Machine::new();
    let first = machine.start_as("first", &["rows"]);
    fs::remove_file(paths::latest_slave(&first.meta)).unwrap();
    store(&first, &["rows", "more"]).unwrap();

    let second = machine.start();
    register(&second, "second").unwrap();
    store(&second, &["rows"]).unwrap();
    assert!(machine.has_data("rows") && !machine.volume("more").exists());
}

#[test]
fn an_agent_goes_on_in_a_copy_or_an_empty_directory() {
    let machine = Machine::new();
    let agent = machine.start_as("first", &["rows", "old"]);
    machine.copy_to_disk();
    machine.mount();
    store(&agent, &["rows"]).unwrap();
    assert!(machine.has_data("rows") && !machine.volume("old").exists());

    machine.unmount();
    store(&agent, &["rows", "new"]).unwrap();
    assert!(machine.volume("rows").is_dir() && machine.volume("new").is_dir());
}

/// Returns an agent with the volume `kept`, whose checkpoint also lists `unknown`.
fn with_a_newer_checkpoint(machine: &Machine) -> Writer {
    machine.start_as("first", &["kept"]);
    let outdated = machine.start();
    machine.start_as("first", &["kept", "unknown"]);
    outdated
}

#[test]
fn a_volume_that_only_the_checkpoint_lists_keeps_its_files() {
    let machine = Machine::new();
    let agent = with_a_newer_checkpoint(&machine);

    store(&agent, &["kept", "new"]).unwrap();
    store(&agent, &[]).unwrap();
    assert!(machine.has_data("unknown") && !machine.has_data("kept"));

    store(&agent, &["unknown"]).unwrap();
    assert!(machine.has_data("unknown"));
}

#[test]
fn the_recovery_from_a_crash_deletes_only_what_was_destroyed() {
    let machine = Machine::new();
    let agent = with_a_newer_checkpoint(&machine);

    // The write stops after its first phase, since it cannot create the new volume.
    fs::write(machine.volume("new"), "").unwrap();
    assert!(store(&agent, &["new"]).is_err());
    assert!(machine.files().target.exists() && machine.has_data("kept"));
    fs::remove_file(machine.volume("new")).unwrap();

    machine.start();
    assert!(machine.has_data("unknown") && !machine.has_data("kept"));
}

#[test]
fn a_destroyed_volume_is_deleted_although_the_checkpoint_lacks_it() {
    let machine = Machine::new();
    let agent = machine.start_as("first", &["rows"]);
    fs::remove_file(machine.files().state).unwrap();

    store(&agent, &[]).unwrap();
    assert!(!machine.volume("rows").exists());
}

#[test]
fn a_later_agent_retries_a_failed_deletion() {
    let machine = Machine::new();
    let first = machine.start_as("first", &["stuck"]);
    // Not even root can remove a file as a directory.
    fs::remove_dir_all(machine.volume("stuck")).unwrap();
    fs::write(machine.volume("stuck"), "").unwrap();
    store(&first, &[]).unwrap();

    let second = machine.start();
    fs::remove_file(machine.volume("stuck")).unwrap();
    fs::create_dir(machine.volume("stuck")).unwrap();
    store(&second, &["other"]).unwrap();
    assert!(!machine.volume("stuck").exists());
}
