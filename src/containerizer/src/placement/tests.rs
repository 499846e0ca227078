use std::fs;
use std::path::{Path, PathBuf};

use proto::mesos::slave::ContainerConfig;
use proto::mesos::{ExecutorInfo, executor_info};

use super::rules::Target;
use super::site::Site;
use super::*;

const MAPPED: &str = "/mnt/mesos/sandbox";

pub(super) fn volume(id: &str, path: &str) -> Resource {
    let text = r#"{"name":"disk","type":"SCALAR","disk":{"persistence":{"id":""},
        "volume":{"container_path":"","mode":"RW"}}}"#;
    let mut resource: Resource = proto::json::from_str(text.as_bytes()).unwrap();
    let disk = resource.disk.as_mut().unwrap();
    disk.persistence.as_mut().unwrap().id = id.to_owned();
    disk.volume.as_mut().unwrap().container_path = path.to_owned();
    resource
}

/// A work directory with one sandbox.
pub(super) struct WorkDir {
    _directory: tempfile::TempDir,
    pub root: PathBuf,
    pub config: ContainerConfig,
}

impl WorkDir {
    pub fn new(resources: &[Resource]) -> WorkDir {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().to_owned();
        fs::create_dir_all(root.join("sandbox")).unwrap();
        for volume in resources {
            fs::create_dir_all(crate::volume_path(&root, volume).unwrap()).unwrap();
        }
        let config = ContainerConfig {
            directory: root.join("sandbox").to_string_lossy().into_owned(),
            resources: resources.to_vec(),
            ..ContainerConfig::default()
        };
        WorkDir {
            _directory: directory,
            root,
            config,
        }
    }

    pub fn site(&self) -> Site<'_> {
        Site {
            config: &self.config,
            work_dir: &self.root,
            mapped: Path::new(MAPPED),
            mounts: false,
            docker: None,
            has_docker: false,
            former_paths: &[],
            mount_table: Default::default(),
        }
    }

    fn add_file(&self, path: &str) {
        let path = self.root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "").unwrap();
    }
}

fn place_of<'a>(placements: &'a [Placement], id: &str) -> Result<&'a str, &'a VolumeObstacle> {
    let mut all = placements.iter();
    let found = all.find(|one| persistence_id(&one.resource) == id);
    found.unwrap().place.as_deref()
}

#[test]
fn a_path_has_one_spelling_and_never_leaves_the_sandbox() {
    let mapped = Some(Path::new(MAPPED));
    for path in ["db/data", "./db//data/", "/mnt/mesos/sandbox/db/./data"] {
        let expected = Target::Sandbox("db/data".to_owned());
        assert_eq!(Target::parse(path, mapped), Ok(expected));
    }
    assert_eq!(Target::parse("/db", None), Err(VolumeObstacle::NoImage));
    assert_eq!(
        Target::parse("./stdout", None),
        Err(VolumeObstacle::Reserved)
    );

    // Every path of up to six of these pieces.
    let pieces = ["", "/", ".", "..", "a"];
    for number in 0..pieces.len().pow(6) {
        let digits = (0..6).map(|digit| number / pieces.len().pow(digit) % pieces.len());
        let path: String = digits.map(|digit| pieces[digit]).collect();
        if let Ok(Target::Sandbox(found)) = Target::parse(&path, mapped) {
            let mut names = found.split('/');
            assert!(names.all(|name| !matches!(name, "" | "." | "..")), "{path}");
        }
    }
}

#[test]
fn a_volume_hides_no_file_and_no_other_volume() {
    let long = format!("a/{}", "x".repeat(300));
    let paths = [
        ("below", "db/data"),
        ("plain", "db"),
        ("filled", "filled/"),
        ("long", &long),
        ("null", "a/\0"),
        ("free", "other/data"),
    ];
    let work = WorkDir::new(&paths.map(|(id, path)| volume(id, path)));
    work.add_file("sandbox/filled/file");
    work.add_file("sandbox/a/file");
    let placed = executor::at_launch(&work.site(), &[]).unwrap();

    assert_eq!(place_of(&placed, "plain"), Ok("db"));
    assert_eq!(
        place_of(&placed, "below"),
        Err(&VolumeObstacle::OtherVolume)
    );
    assert_eq!(place_of(&placed, "filled"), Err(&VolumeObstacle::Files));
    assert!(place_of(&placed, "long").is_err() && place_of(&placed, "null").is_err());
    assert_eq!(place_of(&placed, "free"), Ok("other/data"));

    let annotated = annotate(&work.config.resources, &placed);
    let paths = Vec::from_iter(annotated.iter().filter_map(sandbox_path));
    assert_eq!(paths, ["db", "other/data"]);
    assert_eq!(annotated[1], work.config.resources[1]);
}

#[test]
fn an_absolute_path_covers_the_images_files_and_must_last_as_long_as_the_container() {
    let paths = [
        ("free", "/var/lib/db"),
        ("above", "/var/lib"),
        ("filled", "/etc"),
        ("system", "/link/x"),
        ("sandbox", "/mnt"),
        ("file", "/bin"),
        ("task", "/srv"),
    ];
    let volumes = paths.map(|(id, path)| volume(id, path));
    let mut work = WorkDir::new(&volumes);
    work.add_file("image/etc/passwd");
    work.add_file("image/bin");
    std::os::unix::fs::symlink("/proc", work.root.join("image/link")).unwrap();
    work.config.rootfs = Some(work.root.join("image").to_string_lossy().into_owned());
    let placed = executor::at_launch(&work.site(), &volumes[6..]).unwrap();

    assert_eq!(place_of(&placed, "free"), Ok(".persistent-volume-free"));
    assert_eq!(
        place_of(&placed, "above"),
        Err(&VolumeObstacle::OtherVolume)
    );
    assert_eq!(place_of(&placed, "filled"), Ok(".persistent-volume-filled"));
    assert!(place_of(&placed, "file").is_err());
    assert_eq!(place_of(&placed, "system"), Err(&VolumeObstacle::Reserved));
    assert_eq!(place_of(&placed, "sandbox"), Err(&VolumeObstacle::Reserved));
    assert_eq!(
        place_of(&placed, "task"),
        Err(&VolumeObstacle::AbsoluteForTask)
    );
}

#[test]
fn two_tasks_of_a_group_can_have_the_same_path() {
    let volumes = [volume("a", "data"), volume("b", "data")];
    let mut work = WorkDir::new(&volumes);
    work.config.executor_info = Some(ExecutorInfo {
        r#type: Some(executor_info::Type::Default as i32),
        ..ExecutorInfo::default()
    });
    let placed = executor::at_launch(&work.site(), &volumes).unwrap();

    assert_eq!(place_of(&placed, "a"), Ok("data"));
    assert_eq!(place_of(&placed, "b"), Ok(".persistent-volume-b"));
}

#[test]
fn after_a_restart_a_task_has_only_the_volumes_that_it_was_started_with() {
    let paths = [("late", "db/data"), ("twin", "data"), ("linked", "data")];
    let volumes = paths.map(|(id, path)| volume(id, path));
    let work = WorkDir::new(&[]);
    let source = crate::volume_path(&work.root, &volumes[2]).unwrap();
    std::os::unix::fs::symlink(source, work.root.join("sandbox/data")).unwrap();
    let placed = executor::after_restart(&work.site(), &volumes).unwrap();

    assert_eq!(place_of(&placed, "linked"), Ok("data"));
    assert_eq!(
        place_of(&placed, "twin"),
        Err(&VolumeObstacle::StartedWithout)
    );
    assert_eq!(
        place_of(&placed, "late"),
        Err(&VolumeObstacle::StartedWithout)
    );

    let later = executor::at_update(&work.site(), placed, &volumes).unwrap();
    assert_eq!(
        place_of(&later, "late"),
        Err(&VolumeObstacle::StartedWithout)
    );
}

#[test]
fn what_would_fail_an_update_only_keeps_the_tasks_volume_out() {
    let paths = [
        ("first", "data"),
        ("twin", "data"),
        ("filled", "filled"),
        ("lost", "lost"),
    ];
    let volumes = paths.map(|(id, path)| volume(id, path));
    let work = WorkDir::new(&volumes[..3]);
    work.add_file("sandbox/filled/file");
    let placed = executor::at_update(&work.site(), Vec::new(), &volumes).unwrap();

    assert_eq!(place_of(&placed, "first"), Ok("data"));
    assert_eq!(place_of(&placed, "twin"), Err(&VolumeObstacle::Occupied));
    assert_eq!(place_of(&placed, "filled"), Err(&VolumeObstacle::Occupied));
    let lost = place_of(&placed, "lost");
    assert!(matches!(lost, Err(VolumeObstacle::NoDirectory(path)) if !path.exists()));
}

#[test]
fn a_volume_can_take_the_path_of_one_that_the_same_update_removes() {
    let next = [volume("next", "data")];
    let work = WorkDir::new(&next);
    std::os::unix::fs::symlink("/earlier", work.root.join("sandbox/data")).unwrap();

    let placed = executor::at_update(&work.site(), Vec::new(), &next).unwrap();
    assert_eq!(place_of(&placed, "next"), Err(&VolumeObstacle::Occupied));

    let site = Site {
        former_paths: &["data".to_owned()],
        ..work.site()
    };
    let placed = executor::at_update(&site, Vec::new(), &next).unwrap();
    assert_eq!(place_of(&placed, "next"), Ok("data"));
}

#[test]
fn an_admission_survives_an_update_in_progress_and_a_refusal_leaves_nothing() {
    let (refused, other_path) = ([volume("shared", "/a")], [volume("shared", "b")]);
    let work = WorkDir::new(&refused);
    let placed = executor::at_update(&work.site(), Vec::new(), &refused).unwrap();
    assert!(executor::kept(placed.clone(), &other_path, false).is_empty());

    let placements = Placements::default();
    placements.set(placed.clone());
    let unplaced = placements.of_task(&other_path[0], false).unwrap();
    assert_eq!(unplaced.place, Err(VolumeObstacle::SharedPath));

    placements.set_admitted(&refused[0]);
    placements.set(placed);
    assert!(!placements.of_task(&refused[0], false).unwrap().is_pending);
}

#[test]
fn only_files_outside_lost_and_found_are_data() {
    let work = WorkDir::new(&[]);
    let volume = work.root.join("volume");
    let has_files = || contents::has_files(&volume).ok();
    assert_eq!(has_files(), None);

    work.add_file("volume/lost+found/#12");
    fs::create_dir_all(volume.join("db/empty")).unwrap();
    assert_eq!(has_files(), Some(false));

    work.add_file("volume/db/lost+found/.keep");
    assert_eq!(has_files(), Some(true));
}
