//! What a switch or an upgrade means for the volumes that keep a task's data. The plan and
//! `mesos-preflight` both apply this rule.
//!
//! A running task keeps what it has. Its next launch gets each lasting volume or fails, so the
//! operator must know of each volume that the task lacks now, and of each that it cannot get.
//!
//! | Module | Job |
//! |---|---|
//! | `agent` | The settings of an agent that matter |
//! | `group` | An executor with its tasks |
//! | `persistent` | The persistent volumes that an agent of this release refuses |
//! | `requested` | The same for the volumes of a `ContainerInfo` |
//! | `read_only` | The volumes whose mode RO starts to hold |
//! | `skipped` | The persistent volumes that Apache Mesos does not mount |
//! | `users` | The volumes that a pod's task cannot write to |

mod agent;
mod group;
mod persistent;
mod read_only;
mod requested;
mod skipped;
#[cfg(test)]
mod tests;
mod users;

pub use containerizer::forecast::{DockerObstacle, VolumeObstacle};
use guards::Guard;
use resources::unmounted::is_mountable;

pub use self::agent::{Agent, Isolators, LAST_THAT_RUNS_WITHOUT, Local, Origin};
pub use self::group::{Group, Launch, ended, groups};
pub use self::skipped::{Cause, Skipped};
pub use self::users::SHARE_BY_GROUP;
use crate::workload::{Volume, is_within};

const RUNBOOK: &str = "see docs/runbooks/volume-data.md";

/// A volume as a message names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// Starts a sentence.
    name: String,
    /// Where the task expects it.
    pub path: String,
}

impl Wanted {
    pub fn new(kind: &str, name: &str, path: &str) -> Wanted {
        Wanted::unnamed(&format!("{kind} '{}'", name.escape_debug()), path)
    }

    pub fn unnamed(kind: &str, path: &str) -> Wanted {
        Wanted {
            name: kind.to_owned(),
            path: path.to_owned(),
        }
    }

    pub fn persistent(id: &str, path: &str) -> Wanted {
        Wanted::new("Persistent volume", id, path)
    }

    pub fn of(volume: &Volume) -> Wanted {
        Wanted::persistent(&volume.id, &volume.path)
    }

    /// A `text` about this volume, without what tells it from other volumes.
    pub fn generalize(&self, text: &str) -> String {
        let place = format!(" at '{}'", self.path.escape_debug());
        text.replacen(&self.name, "A volume", 1)
            .replacen(&place, "", 1)
    }

    pub fn is(&self, verb: &str) -> String {
        format!("{} {verb} at '{}'", self.name, self.path.escape_debug())
    }
}

/// A volume that a running task writes past.
#[derive(Debug)]
pub struct Lack {
    pub volume: Wanted,
    /// Where the writes go instead.
    pub place: String,
    /// Set if the task lacks the volume only under that condition.
    pub condition: Option<&'static str>,
}

/// One warning about a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Concern {
    /// Its stable name in the plan.
    pub cause: &'static str,
    pub volume: Wanted,
    pub text: String,
}

impl Concern {
    /// The next launch gets the volume. No change of the task is named, which would abandon data.
    pub fn skipped(lack: &Lack) -> Concern {
        let condition = lack.condition.map(|text| format!(" if {text}"));
        let text = format!(
            "{}{}. What its task writes there is then in {}. The next launch starts without that \
             data, so save it first: {RUNBOOK}",
            lack.volume.is("is not mounted"),
            condition.unwrap_or_default(),
            lack.place
        );
        Concern {
            cause: "volume_skipped",
            volume: lack.volume.clone(),
            text,
        }
    }

    /// `place` has the data of the running task, unless that is in the volume.
    pub fn refused(
        agent: &Agent,
        volume: &Wanted,
        why: &VolumeObstacle,
        place: Option<&str>,
    ) -> Concern {
        let guard = Guard::LastingVolumes.name();
        let (cause, effect, escape) = match agent.is_guarded {
            true => (
                "volume_refused",
                "the next launch fails",
                format!(". If nothing there needs to last, set MESOS_DISABLED_GUARDS={guard}"),
            ),
            false => ("volume_not_kept", "its data is not kept", String::new()),
        };
        let saving = place.map(|place| {
            format!(". What its task writes there is now in {place}, so save it first: {RUNBOOK}")
        });

        let text = format!(
            "{}, so {effect}: {why}{}. {}{escape}",
            volume.is("cannot be mounted"),
            saving.unwrap_or_default(),
            why.remedy()
        );
        let volume = volume.clone();
        Concern {
            cause,
            volume,
            text,
        }
    }
}

impl Launch<'_> {
    /// Each volume has at most one concern about its mount.
    pub fn concerns(&self) -> Vec<Concern> {
        let mut lacks = match self.is_running() {
            true => self.lacks(),
            false => Vec::new(),
        };

        // A reader has nothing to save.
        lacks.retain(|lack| !read_only::is_only_read(self, &lack.volume));

        let mut concerns = Vec::new();
        for (volume, obstacle) in self.refused(self.agent.next) {
            let lack = lacks.iter().find(|lack| lack.volume == volume);
            let place = lack.map(|lack| lack.place.as_str());
            concerns.push(Concern::refused(self.agent, &volume, &obstacle, place));
            lacks.retain(|lack| lack.volume != volume);
        }

        concerns.extend(lacks.iter().map(Concern::skipped));
        concerns.extend(users::unwritable(self));
        if !self.agent.running.parent_volumes {
            concerns.extend(self.unwritable_scratch());
        }
        concerns.extend(read_only::protected(self));
        concerns
    }

    fn refused(&self, isolators: Isolators) -> Vec<(Wanted, VolumeObstacle)> {
        let mut refused = persistent::refused(self, isolators);
        refused.extend(requested::refused(self, isolators));
        refused
    }

    /// Each volume once, with the most exact place that is known.
    fn lacks(&self) -> Vec<Lack> {
        let origin = self.agent.origin;
        let mut found = Vec::new();
        if origin.may_be_apache() {
            found.extend(self.skipped().iter().map(|one| one.lack(origin)));
        }

        // No release mounts what this one refuses, unless the volume's disk is the obstacle.
        let refused = self.refused(self.agent.running).into_iter();
        let unmounted = refused
            .filter(|(_, obstacle)| !matches!(obstacle, VolumeObstacle::InAgentsContainer(_)));
        found.extend(unmounted.map(|(volume, _)| self.lack(volume, None)));

        if origin != Origin::Current {
            let condition = (origin != Origin::Apache).then_some(agent::STARTED_EARLIER);
            let ignored = self.docker_host_paths().into_iter();
            found.extend(ignored.map(|volume| self.lack(volume, condition)));
        }
        if matches!(origin, Origin::Earlier | Origin::Unknown) {
            found.extend(users::left_out(self));
        }

        let mut lacks: Vec<Lack> = Vec::new();
        for lack in found {
            if lacks.iter().all(|known| known.volume != lack.volume) {
                lacks.push(lack);
            }
        }
        lacks
    }

    fn lack(&self, volume: Wanted, condition: Option<&'static str>) -> Lack {
        // A pod's task sees only its own persistent volumes at their paths.
        let is_seen = |one: &&Volume| self.nested.is_none() || self.task_volumes().contains(one);
        let mut seen = self.group.volumes().filter(is_seen);
        let outer = seen.find(|one| {
            Wanted::of(one).name != volume.name
                && is_mountable(&one.path)
                && is_within(&volume.path, &one.path)
        });

        Lack {
            place: outer.map_or_else(|| self.place_of(&volume.path), skipped::named),
            volume,
            condition,
        }
    }
}
