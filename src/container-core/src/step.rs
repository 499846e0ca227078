//! The steps that a driver carries out, and their order in a launch.

/// Who runs a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Runtime {
    /// The agent's launcher and isolators.
    Mesos,
    /// Docker. Such a container has no runtime directory and no nested containers.
    Docker,
}

/// A sequence of actions that decides nothing about the life cycle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// Creates the sandbox of a nested container, and removes the records of an earlier use of its ID.
    Sandbox,
    /// Calls hooks and resolves secrets. For Mesos, also creates the root file system.
    Provision,
    /// Docker pulls the image.
    Pull,
    /// Acquires cgroups, and the volumes and GPUs that no update has taken away. For Mesos, first writes the runtime directory.
    Prepare,
    /// Starts the first process and checkpoints its ID. For Mesos, it waits for [`Step::Release`], and exits if the agent does.
    Fork,
    /// Moves the first process into its cgroups and networks.
    Isolate,
    /// Fetches the URIs.
    Fetch,
    /// Lets the first process run the command.
    Release,
    /// Applies the resources of the latest [`Event::Update`](crate::Event::Update).
    Update,
    /// Marks the runtime directory, so that a restarted agent destroys the container.
    RecordKill,
    /// Kills all processes, those of descendants too, because [`Step::Kill`] has waited too long. That step still follows.
    KillEarly,
    /// Kills all processes, if there are any, and reads the exit status. Completes with [`Event::Killed`](crate::Event::Killed).
    Kill,
    /// Releases all that was acquired. Stores the termination of a nested container, or else removes the runtime directory.
    CleanUp,
}

impl Runtime {
    /// The launch step after `step`. The command can run once the last step has started.
    pub(crate) fn after(self, step: Step) -> Option<Step> {
        use Step::{Fetch, Fork, Isolate, Prepare, Provision, Pull, Release, Sandbox};
        let steps: &[Step] = match self {
            Runtime::Mesos => &[Sandbox, Provision, Prepare, Fork, Isolate, Fetch, Release],
            Runtime::Docker => &[Provision, Fetch, Pull, Prepare, Fork],
        };
        steps.iter().copied().skip_while(|one| *one != step).nth(1)
    }
}

impl Step {
    /// What a container in this step is doing, for people.
    pub fn activity(self) -> &'static str {
        match self {
            Step::Sandbox | Step::Provision => "provisioning",
            Step::Pull => "pulling",
            Step::Prepare | Step::Fork => "preparing",
            Step::Isolate => "isolating",
            Step::Fetch => "fetching",
            Step::Release => "starting",
            Step::Update => "updating resources",
            Step::RecordKill | Step::KillEarly | Step::Kill => "killing processes",
            Step::CleanUp => "cleaning up",
        }
    }
}
