//! Containers with real processes; the helper programs are stand-ins written in shell.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use containerizer::cgroups::Settings;
use containerizer::{
    Config, Containerizer, Kind, LaunchRequest, LauncherKind, NetworkSettings, Notice, PortSettings, Recoverable,
    checkpoint,
};
use proto::mesos::slave::ContainerTermination;
use proto::mesos::CommandInfo;
use proto::mesos::command_info::Uri;
use proto::mesos::slave::ContainerConfig;
use tokio::sync::mpsc::UnboundedReceiver;

const HELPER: &str = r#"#!/bin/bash
eval "exec $MESOS_CONTAINERIZER_PIPE_WRITE>&-"
[ "$(head -c1 <&$MESOS_CONTAINERIZER_PIPE_READ | wc -c)" = 1 ] || exit 1
command=$(echo "$MESOS_CONTAINERIZER_LAUNCH_INFO" | sed 's/^{"command":{[^}]*"value":"\([^"]*\)".*/\1/')
bash -c "$command"
echo -n $(($? * 256)) > $MESOS_CONTAINERIZER_RUNTIME_DIRECTORY/status
"#;

const FETCHER: &str = r#"#!/bin/bash
echo "$MESOS_FETCHER_INFO" | grep -q '"value":"/slow"' && sleep 954
echo "$MESOS_FETCHER_INFO" | grep -q '"value":"/missing"' && echo "E1 EXIT with status 1: Failed to fetch '/missing': no such file" >&2 && exit 1
echo fetched
"#;

struct Place {
    root: PathBuf,
    _directory: tempfile::TempDir,
}

impl Place {
    fn new() -> Place {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().to_owned();
        std::fs::create_dir_all(root.join("bin")).unwrap();
        for (name, script) in [("mesos-containerizer", HELPER), ("mesos-fetcher", FETCHER)] {
            let path = root.join("bin").join(name);
            std::fs::write(&path, script).unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        }
        Place { root, _directory: directory }
    }

    fn containerizer(&self) -> (Containerizer, UnboundedReceiver<Notice>) {
        let config = Config {
            containerizers: "mesos".to_owned(),
            agent_address: "127.0.0.1:5051".to_owned(),
            docker: None,
            launcher: LauncherKind::Posix,
            systemd: false,
            cgroups: Settings::default(),
            networks: NetworkSettings::default(),
            ports: PortSettings { watch_interval: Duration::from_secs(30), enforce: false, isolated: None },
            disk_watch_interval: stout::Duration::from_secs(15),
            always_pid_namespace: false,
            always_ipc_namespace: false,
            shared_memory: None,
            creatable_volumes: Vec::new(),
            docker_volumes: self.root.join("docker-volumes"),
            chown_docker_volumes: false,
            csi_config_dir: None,
            plugin_volumes: None,
            privileges: Default::default(),
            gpus: None,
            enforce_disk_quota: containerizer::DiskEnforcement::Off,
            xfs: None,
            volume_groups: None,
            isolation: containerizer::Isolation::resolve("posix/cpu,posix/mem").isolation,
            modules: Default::default(),
            collect_nested_sandboxes: false,
            heartbeat_interval: stout::Duration::from_secs(30),
            logger: containerizer::Logger::Sandbox,
            logger_helper: containerizer::LoggerHelper::default(),
            secret_resolver: None,
            launcher_dir: self.root.join("bin"),
            runtime_dir: self.root.join("run"),
            work_dir: self.root.clone(),
            sandbox_directory: "/mnt/mesos/sandbox".into(),
            images: Default::default(),
            ignore_docker_runtime: false,
            frameworks_home: String::new(),
            fetcher_cache_dir: self.root.join("cache"),
            fetcher_cache_size: stout::Bytes::gigabytes(1),
            fetcher_stall_timeout: stout::Duration::from_mins(1),
            queue_limits: Default::default(),
            hadoop_home: None,
        };
        Containerizer::new(config).unwrap()
    }

    fn request(&self, id: &str, command: &str, uris: &[&str]) -> LaunchRequest {
        let directory = self.root.join("sandboxes").join(id);
        std::fs::create_dir_all(&directory).unwrap();
        let command_info = CommandInfo {
            value: Some(command.to_owned()),
            uris: uris.iter().map(|uri| Uri { value: (*uri).to_owned(), ..Uri::default() }).collect(),
            ..CommandInfo::default()
        };
        LaunchRequest {
            container: id.to_owned(),
            config: std::sync::Arc::new(ContainerConfig {
                command_info,
                directory: directory.to_string_lossy().into_owned(),
                resources: resources::Resources::parse("cpus:1;mem:32", "*").unwrap(),
                ..ContainerConfig::default()
            }),
            user: None,
            environment: BTreeMap::new(),
            forked_pid_path: Some(self.root.join("forked.pid")),
            task_volumes: Vec::new(),
        }
    }

    fn runtime(&self, id: &str) -> PathBuf {
        self.root.join("run/containers").join(id)
    }

    fn sandbox(&self, id: &str, name: &str) -> String {
        std::fs::read_to_string(self.root.join("sandboxes").join(id).join(name)).unwrap_or_default()
    }
}

struct Exited {
    container: String,
    termination: Option<Box<ContainerTermination>>,
}

async fn notice(notices: &mut UnboundedReceiver<Notice>) -> Notice {
    loop {
        match tokio::time::timeout(Duration::from_secs(20), notices.recv()).await.expect("nothing happened").unwrap() {
            Notice::Lingers { .. } | Notice::CleanedUp { .. } | Notice::Downloads { .. } => {}
            notice => return notice,
        }
    }
}

async fn next(notices: &mut UnboundedReceiver<Notice>) -> Exited {
    match notice(notices).await {
        Notice::Exited { container, termination } => Exited { container, termination },
        other => panic!("{other:?}"),
    }
}

async fn launched(notices: &mut UnboundedReceiver<Notice>) -> Result<(), String> {
    match notice(notices).await {
        Notice::Launched { result, .. } => result,
        other => panic!("{other:?}"),
    }
}

async fn wait_for(mut what: impl FnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
    while !what() {
        assert!(tokio::time::Instant::now() < deadline, "waited too long");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn alive(pid: i32) -> bool {
    Path::new(&format!("/proc/{pid}")).exists()
}

// upstream: MesosContainerizerTest.Launch
#[tokio::test]
async fn a_command_runs_in_its_sandbox_and_its_status_is_told() {
    let place = Place::new();
    let (containerizer, mut exited) = place.containerizer();
    containerizer.launch(place.request("c1", "echo hello; exit 3", &["/file"]));
    launched(&mut exited).await.unwrap();
    let end = next(&mut exited).await;
    assert_eq!(end.container, "c1");
    assert_eq!(end.termination.unwrap().status, Some(3 << 8));
    assert_eq!(place.sandbox("c1", "stdout"), "fetched\nhello\n");
    assert!(!place.runtime("c1").exists());
    assert!(containerizer.ids().is_empty());
    assert_eq!(containerizer.fetches(), (1, 0));
}

// upstream: MesosContainerizerTest.Destroy
#[tokio::test]
async fn destroying_kills_every_process_of_the_container() {
    let place = Place::new();
    let (containerizer, mut exited) = place.containerizer();
    containerizer.launch(place.request("c1", "sleep 953 & setsid sleep 952 & sleep 951", &[]));
    launched(&mut exited).await.unwrap();
    let pid = checkpoint::read_number(&place.runtime("c1").join("pid")).unwrap().unwrap();
    assert_eq!(checkpoint::read_number(&place.root.join("forked.pid")).unwrap(), Some(pid));
    assert_eq!(containerizer.status("c1").unwrap().executor_pid, Some(pid as u32));
    let usage = containerizer.usage(["c1"]).remove(0).unwrap();
    assert!(usage.mem_rss_bytes.is_some());
    assert_eq!((usage.cpus_soft_limit, usage.mem_limit_bytes), (Some(1.0), Some(33554432)));
    containerizer.destroy("c1");
    assert_eq!(next(&mut exited).await.termination.unwrap().status, Some(libc::SIGKILL));
    assert!(!alive(pid));
    assert_eq!(containerizer.usage(["c1"]), [None]);
}

// upstream: MesosContainerizerDestroyTest.DestroyUnknownContainer
#[tokio::test]
async fn destroying_an_unknown_container_is_answered() {
    let place = Place::new();
    let (containerizer, mut exited) = place.containerizer();
    containerizer.destroy("never");
    assert_eq!(notice(&mut exited).await, Notice::Exited { container: "never".to_owned(), termination: None });
}

#[tokio::test]
async fn a_failed_fetch_fails_the_launch_with_its_status() {
    let place = Place::new();
    let (containerizer, mut exited) = place.containerizer();
    containerizer.launch(place.request("c1", "true", &["/missing"]));
    let error = launched(&mut exited).await.unwrap_err();
    assert!(error.starts_with("Failed to fetch all URIs for container 'c1': exited with status 1: Failed to fetch '/missing': "), "{error}");
    assert!(exited.try_recv().is_err());
    assert!(!place.runtime("c1").exists());
    wait_for(|| containerizer.ids().is_empty()).await;
}

// upstream: MesosContainerizerDestroyTest.DestroyWhileFetching
#[tokio::test]
async fn a_container_can_be_destroyed_while_it_fetches() {
    let place = Place::new();
    let (containerizer, mut exited) = place.containerizer();
    containerizer.launch(place.request("c1", "true", &["/slow"]));
    wait_for(|| containerizer.pending().iter().any(|p| p.operation == "fetcher::fetch")).await;
    containerizer.destroy("c1");
    let error = launched(&mut exited).await.unwrap_err();
    assert!(next(&mut exited).await.termination.is_some());
    assert_eq!(error, "Container is being destroyed during fetching of '/slow'");
}

#[tokio::test]
async fn a_helper_that_is_not_there_fails_the_launch() {
    let place = Place::new();
    std::fs::remove_file(place.root.join("bin/mesos-containerizer")).unwrap();
    let (containerizer, mut exited) = place.containerizer();
    containerizer.launch(place.request("c1", "true", &[]));
    let error = launched(&mut exited).await.unwrap_err();
    assert!(error.starts_with("Failed to fork: ") && error.ends_with("No such file or directory"), "{error}");
}

// upstream: SlaveRecoveryTest.RecoverUnregisteredExecutor
#[tokio::test(flavor = "multi_thread")]
async fn after_a_restart_known_containers_are_watched_and_orphans_end() {
    let place = Place::new();
    let (first, mut first_exited) = place.containerizer();
    for id in ["kept", "orphan"] {
        first.launch(place.request(id, "sleep 950", &[]));
        launched(&mut first_exited).await.unwrap();
    }
    let pid = |id: &str| checkpoint::read_number(&place.runtime(id).join("pid")).unwrap();
    let (kept, orphan) = (pid("kept").unwrap(), pid("orphan").unwrap());
    let recoverable = |id: &str, forked_pid| Recoverable {
        container: id.to_owned(),
        forked_pid,
        directory: place.root.join("sandboxes").join(id),
        kind: Kind::Mesos,
        info: Default::default(),
    };

    let (second, mut exited) = place.containerizer();
    // Process 1 is certainly not a container's.
    let containers = vec![recoverable("kept", Some(kept)), recoverable("dead", Some(1)), recoverable("never", None)];
    second.recover(containers).await.unwrap();
    let mut ends = [next(&mut exited).await, next(&mut exited).await];
    ends.sort_by(|a, b| a.container.cmp(&b.container));
    assert_eq!((ends[0].container.as_str(), ends[1].container.as_str()), ("dead", "never"));
    assert_eq!(ends[1].termination, None);
    assert_eq!(next(&mut first_exited).await.container, "orphan");
    wait_for(|| !alive(orphan) && !place.runtime("orphan").exists()).await;
    assert!(alive(kept));

    second.destroy("kept");
    assert_eq!(next(&mut exited).await.container, "kept");
    wait_for(|| !alive(kept)).await;
}
