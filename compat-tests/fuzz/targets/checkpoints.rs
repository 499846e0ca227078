//! Checkpoint files as a crash may leave them: records are read up to the first that is torn, and streams of status
//! updates are rebuilt from whatever they say.
#![no_main]

use std::path::PathBuf;
use std::sync::OnceLock;

use agent_core::ids::{ContainerId, ExecutorId, FrameworkId, SlaveId, TaskId};
use agent_core::status_updates::TaskStatusUpdateManager;
use agent_core::Time;
use agent_core::effect::RunPath;
use containerizer::checkpoint;
use libfuzzer_sys::fuzz_target;
use proto::mesos::internal::StatusUpdateRecord;

fn file() -> &'static PathBuf {
    static FILE: OnceLock<PathBuf> = OnceLock::new();
    FILE.get_or_init(|| {
        let memory = PathBuf::from("/dev/shm");
        let directory = if memory.is_dir() { memory } else { std::env::temp_dir() };
        directory.join(format!("mesos-fuzz-checkpoint-{}", std::process::id()))
    })
}

fuzz_target!(|data: &[u8]| {
    let path = file();
    std::fs::write(path, data).expect("the scratch file is writable");
    let _ = checkpoint::read_text(path);
    let _ = checkpoint::read_number(path);
    let _ = checkpoint::read_message::<proto::mesos::SlaveInfo>(path);
    let Ok(Some((records, whole, complete))) = checkpoint::read_messages::<StatusUpdateRecord>(path) else { return };
    assert!(whole <= data.len() as u64);
    assert_eq!(complete, whole == data.len() as u64);
    let task = TaskId::new("t");
    let framework = FrameworkId::new("f");
    let run = RunPath {
        slave: SlaveId::new("s"),
        framework: framework.clone(),
        executor: ExecutorId::new("e"),
        container: ContainerId::new("c"),
    };
    let mut updates = TaskStatusUpdateManager::default();
    updates.pause();
    updates.recover(run, &task, &records, &[]);
    let sent = updates.resume(Time(1));
    assert!(sent.len() <= 1, "one update of a stream is in flight");
    assert!(updates.pending(&framework, &task) <= records.len());
});
