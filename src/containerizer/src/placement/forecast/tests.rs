//! Compares the forecast with what a launch does in an empty sandbox and an empty image.

use std::collections::BTreeSet;
use std::fs;

use proto::mesos::{Parameter, Resource, Volume, executor_info};

use super::*;
use crate::isolators::filesystem_posix::persistence_id;
use crate::placement::site::{DockerObstacles, Site};
use crate::placement::tests::{WorkDir, volume};
use crate::placement::{Placement, executor, nested as nested_launch};

const LAUNCHES: u64 = 1500;
const IDS: [&str; 3] = ["a", "b", "c"];
const PATHS: [&str; 20] = [
    "db",
    "logs",
    "db/",
    "./db",
    "db/wal",
    "db/wal/x",
    ".",
    "../db",
    "stdout",
    "containers",
    "containers/x",
    "/",
    "/srv",
    "/srv/db",
    "/opt",
    "/a:b",
    "/dev/shm",
    "/mnt",
    "/mnt/mesos/sandbox",
    "/mnt/mesos/sandbox/db",
];

/// Makes the choices of one launch from its number.
struct Choices(u64);

impl Choices {
    fn new(number: u64) -> Self {
        // An odd factor spreads consecutive numbers over all digits.
        Self(number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 8)
    }

    fn pick<T: Copy>(&mut self, options: &[T]) -> T {
        let count = options.len() as u64;
        let index = self.0 % count;
        self.0 /= count;
        options[index as usize]
    }

    fn volumes(&mut self, tenants: &[Tenant]) -> Vec<AskedVolume<'static>> {
        let ids = &IDS[..self.pick(&[1, 2, 3])];
        let volumes = ids.iter().map(|id| AskedVolume {
            id,
            path: self.pick(&PATHS),
            disk_root: "",
            tenant: self.pick(tenants),
        });
        volumes.collect()
    }

    /// The volumes of a `ContainerInfo`.
    fn mounts(&mut self) -> Vec<Volume> {
        let path = self.pick(&[None, None, Some("db/wal"), Some("/srv")]);
        Vec::from_iter(path.map(|path| Volume {
            container_path: path.to_owned(),
            host_path: Some("/data".to_owned()),
            ..Volume::default()
        }))
    }
}

fn resources<'a>(volumes: impl IntoIterator<Item = &'a AskedVolume<'a>>) -> Vec<Resource> {
    let volumes = volumes.into_iter();
    volumes.map(|one| volume(one.id, one.path)).collect()
}

fn container(volumes: &[AskedVolume<'_>], executor: ExecutorKind, runtime: Runtime) -> WorkDir {
    let mut work = WorkDir::new(&resources(volumes));
    match executor {
        ExecutorKind::Command => work.config.task_info = Some(Default::default()),
        ExecutorKind::Custom => {}
        ExecutorKind::Group => {
            let info = work.config.executor_info.get_or_insert_default();
            info.set_type(executor_info::Type::Default);
        }
    }
    if runtime == Runtime::Image {
        let image = work.root.join("image");
        fs::create_dir(&image).unwrap();
        work.config.rootfs = Some(image.to_string_lossy().into_owned());
    }
    work
}

/// The ID and the obstacle of each refused volume.
type Described = BTreeSet<(String, String)>;

fn foreseen(refusals: &Refusals<'_>) -> Described {
    let all = refusals.iter();
    all.map(|(volume, obstacle)| (volume.id.to_owned(), format!("{obstacle:?}")))
        .collect()
}

fn actual(placements: &[Placement]) -> Described {
    let refused = placements.iter().filter_map(|one| {
        let obstacle = match one.place.clone().err()? {
            // A second link at one path.
            VolumeObstacle::Occupied => VolumeObstacle::OtherVolume,
            obstacle => obstacle,
        };
        let id = persistence_id(&one.resource).to_owned();
        Some((id, format!("{obstacle:?}")))
    });
    refused.collect()
}

#[test]
fn a_top_level_container_is_refused_exactly_the_volumes_of_its_forecast() {
    use {ExecutorKind::*, Runtime::*};

    let (mut obstacles, mut accepted) = (BTreeSet::new(), 0);
    for number in 0..LAUNCHES {
        let mut choices = Choices::new(number);
        let executor = choices.pick(&[Command, Custom, Group]);
        let runtime = match executor {
            Group => choices.pick(&[Host, Image]),
            Command | Custom => choices.pick(&[Host, Image, Docker]),
        };
        let volumes = choices.volumes(match executor {
            Command => &[Tenant::Container],
            Custom | Group => &[Tenant::Container, Tenant::Task],
        });
        let option = choices.pick(&[None, None, Some("tmpfs"), Some("volumes-from")]);
        let parameters = Vec::from_iter(option.map(|key| Parameter {
            key: key.to_owned(),
            value: "/srv/db".to_owned(),
        }));
        let docker = DockerRun {
            has_mesos_image: choices.pick(&[false, false, false, true]),
            parameters: &parameters,
        };

        let mut work = container(&volumes, executor, runtime);
        work.config.container_info.get_or_insert_default().volumes = choices.mounts();
        let in_docker: DockerObstacles = (PATHS.into_iter())
            .filter_map(|path| Some((path.to_owned(), docker.check("", path).err()?)))
            .collect();
        let site = Site {
            mounts: runtime != Host || choices.pick(&[false, true]),
            docker: (runtime == Docker).then_some(&in_docker),
            ..work.site()
        };
        let of_tasks = resources(volumes.iter().filter(|one| one.tenant == Tenant::Task));
        let placed = actual(&executor::at_launch(&site, &of_tasks).unwrap());

        let outline = site.outline();
        let forecast = foreseen(&top_level(&outline, docker, &volumes));
        assert_eq!(forecast, placed, "{outline:?} {docker:?} {volumes:?}");

        accepted += u64::from(placed.is_empty());
        obstacles.extend(placed.into_iter().map(|(_, obstacle)| obstacle));
    }
    assert_eq!(obstacles.len(), 8, "{obstacles:?}");
    assert!(accepted > LAUNCHES / 10, "{accepted}");
}

/// How the default executor asks for a volume of its task.
fn parent_volume(path: &str) -> Volume {
    let text = format!(
        r#"{{"container_path": "{path}", "mode": "RW", "source": {{"type": "SANDBOX_PATH",
            "sandbox_path": {{"type": "PARENT", "path": "{path}"}}}}}}"#
    );
    proto::json::from_str(text.as_bytes()).unwrap()
}

#[test]
fn a_task_in_a_group_fails_exactly_if_its_forecast_says_so() {
    let mut accepted = 0;
    for number in 0..LAUNCHES / 3 {
        let mut choices = Choices::new(number);
        let runtime = choices.pick(&[Runtime::Host, Runtime::Image]);
        let mounts = runtime == Runtime::Image || choices.pick(&[false, true]);
        let volumes = choices.volumes(&[Tenant::Task]);

        let parent = container(&volumes, ExecutorKind::Group, Runtime::Host);
        let of_parent = Site {
            mounts,
            ..parent.site()
        };
        let held = executor::at_launch(&of_parent, &parent.config.resources).unwrap();

        let mut work = container(&volumes, ExecutorKind::Custom, runtime);
        work.config.container_info.get_or_insert_default().volumes = choices.mounts();
        let forecast = foreseen(&nested(&work.site().outline(), mounts, &volumes));

        let info = work.config.container_info.get_or_insert_default();
        let requests = volumes.iter().map(|one| parent_volume(one.path));
        info.volumes.extend(requests);
        let site = Site {
            mounts,
            ..work.site()
        };
        let outcome = nested_launch::redirect(&site, &held, false).unwrap();
        let placed = actual(&outcome.placements);

        // Which of several volumes is named also depends on where the executor has them.
        let context = format!("{:?} {volumes:?}: {placed:?}", site.outline());
        assert_eq!(forecast.is_empty(), placed.is_empty(), "{context}");
        assert!(volumes.len() > 1 || forecast == placed, "{context}");
        accepted += u64::from(placed.is_empty());
    }
    assert!(accepted > LAUNCHES / 30, "{accepted}");
}
