//! What genuine masters have written is read.

use std::path::{Path, PathBuf};
use std::process::Command;

use libprocess::{Config, Node};
use proto::mesos::internal::Registry;
use state_store::{Log, LogConfig, LogStorage, State};

fn logs_below(path: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(path).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            if path.join("CURRENT").exists() {
                found.push(path);
            } else {
                logs_below(&path, found);
            }
        }
    }
}

/// Opens the log as soon as the one before has let go of it.
async fn start(path: &Path) -> (Node, Log) {
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(30);
    loop {
        let node = Node::bind(Config::loopback()).await.expect("a node");
        let config = LogConfig { path: path.to_owned(), quorum: 1, auto_initialize: true };
        match Log::start(node.clone(), config).await {
            Ok(log) => return (node, log),
            Err(error) if error.to_string().contains("locked") && std::time::Instant::now() < deadline => {
                tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

#[tokio::test]
async fn the_logs_of_genuine_masters_are_read_and_written() {
    let disk = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../compat-tests/captures/cluster/disk");
    for master in 1..=3 {
        let directory = tempfile::tempdir().unwrap();
        let archive = disk.join(format!("master{master}-work-dir.tgz"));
        let unpacked = Command::new("tar").arg("xzf").arg(&archive).arg("-C").arg(directory.path()).status();
        assert!(unpacked.expect("tar").success());
        let mut found = Vec::new();
        logs_below(directory.path(), &mut found);
        let [path] = &found[..] else { panic!("one log expected: {found:?}") };
        let mut versions = Vec::new();
        for _ in 0..2 {
            let (node, log) = start(path).await;
            let mut state = State::new(LogStorage::new(log.clone()));
            let variable = state.fetch("registry").await.expect("fetched");
            let mut registry: Registry = proto::decode(variable.value().clone()).expect("a registry");
            let agents = registry.slaves.as_ref().map_or(0, |slaves| slaves.slaves.len());
            println!("master {master}: {agents} agents, {} bytes", variable.value().len());
            let info = &mut registry.master.as_mut().expect("a master").info;
            versions.push(std::mem::replace(&mut info.id, "another".to_owned()));
            let bytes = prost::Message::encode_to_vec(&registry);
            let stored = state.store(variable.mutate(bytes.clone())).await.expect("stored").expect("not stored by others");
            assert_eq!(&stored.value()[..], &bytes[..]);
            assert_eq!(state.store(variable.mutate("late")).await.expect("answered"), None);
            state.truncate().await.expect("truncated");
            node.shutdown();
        }
        assert!(versions[0] != "another" && versions[1] == "another");
    }
}
