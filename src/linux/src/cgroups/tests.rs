//! The files of both versions. Version 2 is a directory laid out as the kernel does it; version 1 also the real thing,
//! where there is one.

use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use super::*;

/// A directory with the files of a cgroup, as text.
struct Files(tempfile::TempDir);

impl Files {
    fn new(files: &[(&str, &str)]) -> Files {
        let root = tempfile::tempdir().unwrap();
        for (file, content) in files {
            std::fs::write(root.path().join(file), content).unwrap();
        }
        Files(root)
    }

    fn cgroup(&self, version: Version) -> Cgroup {
        Cgroup::new(self.0.path().to_owned(), version)
    }

    fn text(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.path().join(file)).unwrap()
    }
}

const CGROUPS: &str = "#subsys_name\thierarchy\tnum_cgroups\tenabled\ncpu\t1\t1\t1\ncpuacct\t1\t1\t1\n\
                       memory\t4\t54\t0\nfreezer\t6\t1\t1\n";

/// The hierarchies of mounts that are given as type, mount point and options.
fn hierarchies(mounts: &[(&str, &str, &str)], unified: Option<&Path>) -> Hierarchies {
    let lines = mounts.iter().map(|(kind, target, options)| format!("2 1 0:1 / {target} rw - {kind} none {options}\n"));
    Hierarchies::parse(&crate::mounts::parse(lines.collect::<String>()), CGROUPS, Path::new(DEFAULT_BASE), unified)
}

#[test]
fn controllers_are_found_where_they_are_mounted() {
    let found = hierarchies(&[
        ("tmpfs", "/sys/fs/cgroup", "rw"),
        ("cgroup", "/sys/fs/cgroup/cpu,cpuacct", "rw,cpu,cpuacct"),
        ("cgroup", "/my\\040cgroups", "rw,freezer"),
        ("cgroup", "/sys/fs/cgroup/systemd", "rw,name=systemd"),
        ("cgroup", "/view", "rw,cpu,cpuacct"),
    ], None);
    let path = |controller| found.find(controller).map(|hierarchy| hierarchy.path.display().to_string());
    assert_eq!(path("cpuacct").as_deref(), Some("/sys/fs/cgroup/cpu,cpuacct"));
    assert_eq!(path("freezer").as_deref(), Some("/my cgroups"));
    assert_eq!(path("name=systemd").as_deref(), Some("/sys/fs/cgroup/systemd"));
    assert_eq!(path("memory"), None);
    assert!(found.enabled("cpu") && !found.enabled("memory"));
}

#[test]
fn version_2_has_what_its_root_lists_and_what_every_cgroup_can() {
    let root = Files::new(&[("cgroup.controllers", "cpuset cpu io memory pids\n")]);
    let found = hierarchies(&[("cgroup2", "/view", "rw"), ("cgroup", "/old", "rw,freezer")], Some(root.0.path()));
    for controller in ["cpu", "memory", "blkio", "freezer", "cpuacct"] {
        assert_eq!(found.find(controller).map(|hierarchy| hierarchy.version), Some(Version::V2), "{controller}");
    }
    assert_eq!(found.find("net_cls"), None);
    assert_eq!(found.find("cpu").unwrap().path, root.0.path());
}

#[test]
fn systemd_tracks_processes_in_two_hierarchies_of_a_hybrid_machine() {
    let (named, unified) = (("cgroup", "/sys/fs/cgroup/systemd", "name=systemd"), ("cgroup2", "/sys/fs/cgroup/unified", "rw"));
    let versions = |found: Hierarchies| found.of_systemd().into_iter().map(|one| one.version).collect::<Vec<_>>();
    assert_eq!(versions(hierarchies(&[named, unified], None)), [Version::V1, Version::V2]);
    assert_eq!(versions(hierarchies(&[named, ("cgroup2", "/run/other", "rw")], None)), [Version::V1]);
    assert_eq!(versions(hierarchies(&[named], Some(Path::new(DEFAULT_BASE)))), [Version::V2]);
}

#[test]
fn a_failed_write_of_a_limit_keeps_its_errno() {
    let gone = Cgroup::new(PathBuf::from("/nowhere/gone"), Version::V2);
    let error = Memory(&gone).set_limit(Some(1)).unwrap_err().to_string();
    assert_eq!(error, "Failed to write '/nowhere/gone/memory.max': No such file or directory");
}

#[test]
fn pressure_of_version_2_comes_from_its_counters() {
    let stat = "workingset_refault_anon 24\nworkingset_refault_file 1000\n";
    let files = Files::new(&[("memory.events", "low 9\nhigh 2\nmax 5\noom 1\n"), ("memory.stat", stat)]);
    let count = |level| Pressure::listen(&files.cgroup(Version::V2), level).unwrap().count().unwrap();
    assert_eq!(PressureLevel::ALL.map(count), [7, 2, 1]);
}

#[test]
fn version_2_hands_controllers_down_to_the_containers() {
    let root = Files::new(&[("cgroup.controllers", "cpu memory\n"), ("cgroup.subtree_control", "memory\n")]);
    std::fs::create_dir_all(root.0.path().join("mesos")).unwrap();
    std::fs::write(root.0.path().join("mesos/cgroup.subtree_control"), "").unwrap();
    let found = hierarchies(&[], Some(root.0.path()));
    let prepared = found.prepare(root.0.path(), "cpu", "mesos");
    if nix::unistd::geteuid().is_root() {
        prepared.unwrap();
        assert_eq!((root.text("cgroup.subtree_control"), root.text("mesos/cgroup.subtree_control")), ("+cpu".into(), "+cpu".into()));
        let absent = found.prepare(root.0.path(), "net_cls", "mesos").unwrap_err().to_string();
        assert!(absent.starts_with("'net_cls' is not available"), "{absent}");
    } else {
        assert!(matches!(prepared, Err(PrepareError::NotRoot)));
    }
}

#[test]
fn processor_limits_of_version_2_mean_the_same() {
    let stat = "usage_usec 3500000\nuser_usec 2000000\nsystem_usec 1500000\nnr_periods 4\nnr_throttled 3\nthrottled_usec 2500000\n";
    let files = Files::new(&[("cpu.weight", "100"), ("cpu.max", "max 100000"), ("cpu.stat", stat)]);
    let cgroup = files.cgroup(Version::V2);
    let period = Duration::from_millis(100);
    for (shares, weight) in [(2, "1"), (102, "10"), (1024, "100"), (262_144, "10000"), (0, "1")] {
        Cpu(&cgroup).set_shares(shares).unwrap();
        assert_eq!(files.text("cpu.weight"), weight);
    }
    // Docker gave one CPU the weight 39 or 100.
    for (weight, expected) in [("39", "79"), ("100", "174")] {
        let docker = Files::new(&[("cpu.weight", weight)]);
        let cgroup = docker.cgroup(Version::V2);
        Cpu(&cgroup).set_docker_shares(1024).unwrap();
        assert_eq!(docker.text("cpu.weight"), weight);

        // The scale is remembered in such an attribute, which needs CAP_SYS_ADMIN.
        if crate::attributes::write(docker.0.path(), c"trusted.mesos.test", 1).is_err() {
            eprintln!("SKIPPED: trusted attributes are not allowed here");
            continue;
        }
        Cpu(&cgroup).set_docker_shares(2048).unwrap();
        assert_eq!(docker.text("cpu.weight"), expected);
    }
    Cpu(&cgroup).set_quota(Some(Duration::from_millis(150)), period).unwrap();
    assert_eq!(files.text("cpu.max"), "150000 100000");
    Cpu(&cgroup).set_quota(None, period).unwrap();
    assert_eq!(files.text("cpu.max"), "max 100000");
    let throttling = Cpu(&cgroup).throttling().unwrap();
    assert_eq!(throttling, Throttling { periods: Some(4), throttled: Some(3), time: Some(Duration::from_millis(2500)) });
    assert_eq!(Cpuacct(&cgroup).time().unwrap(), Some(CpuTime { user_secs: 2.0, system_secs: 1.5 }));
}

#[test]
fn memory_limits_of_version_2_mean_the_same() {
    let stat = "anon 10\nfile 20\nfile_mapped 5\nunevictable 0\n";
    let files = Files::new(&[
        ("memory.low", "0"), ("memory.max", "max"), ("memory.swap.max", "max"), ("memory.current", "30\n"),
        ("memory.swap.current", "7\n"), ("memory.peak", "31\n"), ("memory.stat", stat),
    ]);
    let cgroup = files.cgroup(Version::V2);
    let memory = Memory(&cgroup);
    assert_eq!(memory.limit().unwrap(), u64::MAX);
    memory.set_soft_limit(64).unwrap();
    memory.set_limit(Some(128)).unwrap();
    memory.set_swap_limit(Some(128)).unwrap();
    assert_eq!((memory.soft_limit().unwrap(), memory.limit().unwrap()), (64, 128));
    assert_eq!(files.text("memory.swap.max"), "0");
    memory.set_limit(None).unwrap();
    memory.set_swap_limit(None).unwrap();
    assert_eq!((files.text("memory.max").as_str(), files.text("memory.swap.max").as_str()), ("max", "max"));
    assert_eq!((memory.usage().unwrap(), memory.usage_with_swap().unwrap(), memory.max_usage().unwrap()), (30, 37, 31));
    let expected =
        MemStat { cache: Some(20), rss: Some(10), mapped_file: Some(5), swap: Some(7), unevictable: Some(0) };
    assert_eq!(memory.stat().unwrap(), expected);
}

#[test]
fn running_out_of_memory_is_seen_in_the_events_of_version_2() {
    let own_limit = |local, all| {
        let files = Files::new(&[("memory.events.local", local), ("memory.events", all)]);
        events::killed_at_own_limit(&files.cgroup(Version::V2), &[])
    };
    assert!(!own_limit("oom 1\n", "oom 1\noom_kill 0\n"), "nobody was killed");
    assert!(!own_limit("oom 0\noom_kill 1\n", "oom 0\noom_kill 1\n"), "the machine ran out");
    assert!(!own_limit("oom 0\n", "oom 1\noom_kill 1\n"), "a cgroup below ran out");
    assert!(own_limit("oom 1\n", "oom 1\noom_kill 1\n"));
    let owner = Files::new(&[("memory.events.local", "oom 0\n"), ("memory.events", "oom 1\noom_kill 1\n")]);
    let sharer = Files::new(&[("memory.events.local", "oom 1\n")]);
    assert!(events::killed_at_own_limit(&owner.cgroup(Version::V2), &[sharer.cgroup(Version::V2)]), "a copy of the limit was reached");
}

#[test]
fn disks_of_version_2_are_counted_as_those_of_version_1() {
    let files = Files::new(&[("io.stat", "7:0 8:16 rbytes=10 wbytes=20 rios=1 wios=2 dbytes=40 dios=4 cost.vrate=1.5\n")]);
    let read = |file| Blkio(&files.cgroup(Version::V2)).counters(file).unwrap();
    let values = |file| read(file).iter().map(|counter| counter.value).collect::<Vec<_>>();
    assert_eq!(values("blkio.throttle.io_service_bytes"), [10, 20, 40, 70, 70]);
    assert_eq!(values("blkio.throttle.io_serviced"), [1, 2, 4, 7, 7]);
    assert_eq!(read("blkio.throttle.io_serviced")[0].device, Some(Device { major: 8, minor: 16 }));
}

#[test]
fn a_file_that_lies_is_an_error_and_not_a_zero() {
    let files = Files::new(&[("memory.current", "many\n"), ("cgroup.procs", "12\nx\n")]);
    let cgroup = files.cgroup(Version::V2);
    assert!(Memory(&cgroup).usage().unwrap_err().to_string().ends_with("unexpected 'many'"));
    assert!(cgroup.processes().is_err());
    assert!(Memory(&cgroup).max_usage().unwrap_err().to_string().contains("Failed to read"));
}

#[test]
fn disks_are_read_by_device_and_operation() {
    let text = "8:0 Read 4096\n8:0 Discard 0\n8:16 7\nTotal 4096\n";
    let files = Files::new(&[("blkio.x", text), ("blkio.y", "8:0 Sleep 1\n")]);
    let cgroup = files.cgroup(Version::V1);
    let found = Blkio(&cgroup).counters("blkio.x").unwrap();
    let device = |minor| Some(Device { major: 8, minor });
    assert_eq!(found[0], Counter { device: device(0), operation: Some(Operation::Read), value: 4096 });
    assert_eq!(found[2], Counter { device: device(16), operation: None, value: 7 });
    assert_eq!(found[3], Counter { device: None, operation: Some(Operation::Total), value: 4096 });
    assert!(Blkio(&cgroup).counters("blkio.y").is_err());
}

// upstream: CgroupsAnyHierarchyDevicesTest.ROOT_CGROUPS_Devices
#[test]
fn device_rules_are_text() {
    for text in ["a *:* rwm", "b 1:3 r", "c 136:* rwm", "c *:* m"] {
        assert_eq!(text.parse::<Rule>().unwrap().to_string(), text);
    }
    assert_eq!(Rule::ALL.to_string(), "a *:* rwm");
    for wrong in ["", "x 1:3 r", "b 1:3", "b 1 r", "b 1:x r", "b 1:3 rx", "b 1:3 r w"] {
        assert!(wrong.parse::<Rule>().is_err(), "{wrong}");
    }
}

/// A cgroup of this test in the real hierarchy of a controller, or nothing (said loudly) where cgroups cannot be made.
fn real(controller: &str, name: &str) -> Option<Cgroup> {
    let name = format!("mesos-test-{name}-{}", std::process::id());
    let hierarchies = Hierarchies::read();
    let found = hierarchies.find(controller).filter(|hierarchy| hierarchy.version == Version::V1);
    let cgroup = found.map(|hierarchy| hierarchy.cgroup(name)).filter(|cgroup| cgroup.create().is_ok());
    if cgroup.is_none() {
        eprintln!("SKIPPED: no cgroup of {controller} (version 1) can be made here");
    }
    cgroup
}

/// A shell that waits for its order until it is in a cgroup.
fn shell_in(cgroup: &Cgroup, script: &str) -> Child {
    let mut child = Command::new("sh").args(["-c", &format!("read go; {script}")]).stdin(std::process::Stdio::piped()).spawn().unwrap();
    cgroup.add(child.id() as i32).unwrap();
    drop(child.stdin.take());
    child
}

#[test]
fn a_device_filter_can_be_replaced_and_narrowed() {
    let unified = crate::mounts::table().unwrap().into_iter().find(|mount| mount.filesystem == "cgroup2");
    let cgroup = unified.map(|mount| Cgroup::new(mount.target.join(format!("mesos-test-filter-{}", std::process::id())), Version::V2));
    let Some(cgroup) = cgroup.filter(|cgroup| cgroup.create().is_ok()) else {
        return eprintln!("SKIPPED: no cgroup of version 2 can be made here");
    };
    let [null, zero] = ["c 1:3 rwm", "c 1:5 rwm"].map(|text| text.parse::<Rule>().unwrap());
    let opened = || ["null", "zero"].map(|name| shell_in(&cgroup, &format!("exec 2>&- </dev/{name}")).wait().unwrap().success());
    let devices = Devices(&cgroup);
    if let Err(error) = devices.is_filtered() {
        eprintln!("SKIPPED: no device filter of cgroups v2: {error}");
    } else {
        assert!(!devices.is_filtered().unwrap());
        devices.allow_only(&[null]).unwrap();
        assert_eq!(opened(), [true, false]);
        devices.replace(&[null, zero]).unwrap();
        assert_eq!(opened(), [true, true]);
        devices.deny(&null).unwrap();
        assert_eq!(opened(), [false, true]);
        assert!(devices.is_filtered().unwrap());
    }
    destroy(&cgroup, Duration::from_secs(60)).unwrap();
}

// upstream: CgroupsAnyHierarchyWithFreezerTest.ROOT_CGROUPS_Destroy
#[test]
fn destroying_ends_processes_that_hide_and_removes_cgroups_below() {
    let Some(cgroup) = real("freezer", "destroy") else { return };
    let below = cgroup.child("mesos/below");
    below.create().unwrap();
    let mut children = [
        shell_in(&cgroup, "setsid sleep 941 & trap '' TERM; while true; do sleep 0.01; done"),
        shell_in(&below, "sleep 940"),
    ];
    let deadline = Instant::now() + Duration::from_secs(10);
    while cgroup.processes().unwrap().len() < 2 {
        assert!(Instant::now() < deadline, "the shell did not start its child");
        std::thread::sleep(Duration::from_millis(1));
    }
    // A container may freeze a part of itself.
    below.write("freezer.state", "FROZEN").unwrap();
    destroy(&cgroup, Duration::from_secs(10)).unwrap();
    assert!(!cgroup.exists());
    for child in &mut children {
        use std::os::unix::process::ExitStatusExt;
        assert_eq!(child.wait().unwrap().signal(), Some(libc::SIGKILL));
    }
    destroy(&cgroup, Duration::from_secs(10)).unwrap();
}

// upstream: CgroupsAnyHierarchyWithCpuMemoryTest.ROOT_CGROUPS_Listen
#[test]
fn a_kill_at_the_limit_of_a_tasks_own_cgroup_is_not_blamed_for_another_tasks() {
    let Some(all) = real("memory", "old-oom") else { return };
    let limit = |cgroup: &Cgroup, megabytes: u64| Memory(cgroup).set_limit(Some(megabytes << 20)).unwrap();
    let overrun = |cgroup: &Cgroup| shell_in(cgroup, "exec dd if=/dev/zero of=/dev/null bs=200M count=1").wait().unwrap();
    let [idle, full, burst] = ["idle", "full", "burst"].map(|name| all.child(name));
    let [_, _, _, old_job, full_job, burst_job] = [&idle, &full, &burst, &idle.child("job"), &full.child("job"), &burst.child("job")].map(|cgroup| {
        cgroup.create().unwrap();
        cgroup.clone()
    });
    let [of_idle, of_full, of_burst] = [&idle, &full, &burst].map(|cgroup| OomEvents::listen(cgroup).unwrap());

    for job in [&old_job, &full_job] {
        limit(job, 16);
        overrun(job);
    }
    assert!(!of_idle.happened(&[]) && !of_full.happened(&[]));

    // The task's own limit counts, although this job has been at its limit before.
    limit(&full_job, 64);
    limit(&full, 32);
    overrun(&full_job);
    assert!(of_full.happened(&[]));

    limit(&all, 64);
    overrun(&burst_job);
    assert!(of_burst.happened(&[]) && !of_idle.happened(&[]));

    drop((of_idle, of_full, of_burst));
    destroy(&all, Duration::from_secs(10)).unwrap();
}

#[test]
fn running_out_of_memory_is_told() {
    let Some(cgroup) = real("memory", "oom") else { return };
    let events = OomEvents::listen(&cgroup).unwrap();
    let pressure = Pressure::listen(&cgroup, PressureLevel::Low).unwrap();
    Memory(&cgroup).set_limit(Some(16 << 20)).unwrap();
    assert!(!events.happened(&[]));
    let mut child = shell_in(&cgroup, "head -c 100000000 /dev/zero | tail");
    child.wait().unwrap();
    assert!(events.happened(&[]) && events.happened(&[]), "asking does not change the answer");
    assert!(Memory(&cgroup).max_usage().unwrap() > 8 << 20);
    assert!(pressure.count().unwrap() > 0);
    drop((events, pressure));
    destroy(&cgroup, Duration::from_secs(10)).unwrap();
}
