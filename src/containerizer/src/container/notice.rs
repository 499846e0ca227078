//! What the containerizer reports to the agent.

use std::path::PathBuf;

use proto::mesos::slave::ContainerTermination;
use tokio::sync::mpsc::UnboundedSender;

/// What the agent is told, in order.
#[derive(Debug, Clone, PartialEq)]
pub enum Notice {
    /// A launch has entered or left the containerizer's queues.
    Queued {
        /// Which.
        container: String,
        /// Whether it is queued now.
        queued: bool,
    },
    /// A launch ended. After an error there is no container.
    Launched {
        /// Which.
        container: String,
        /// Why not.
        result: Result<(), String>,
    },
    /// The end of a container, by itself or because it was destroyed.
    Exited {
        /// Which.
        container: String,
        /// `None` if the container was not known.
        termination: Option<Box<ContainerTermination>>,
    },
    /// A nested container has ended. Only with `Config::collect_nested_sandboxes`.
    SandboxLeft {
        /// Its sandbox.
        directory: PathBuf,
    },
    /// That sandbox was removed, or a new container has it.
    SandboxTaken {
        /// Which.
        directory: PathBuf,
    },
}

/// Reports a launch as queued until it is dropped. The agent pauses the executor's registration timeout meanwhile.
#[derive(Debug)]
pub(crate) struct Pause {
    notices: UnboundedSender<Notice>,
    container: String,
}

impl Pause {
    pub(crate) fn begin(notices: &UnboundedSender<Notice>, container: &str) -> Pause {
        let pause = Pause {
            notices: notices.clone(),
            container: container.to_owned(),
        };
        pause.report(true);
        pause
    }

    fn report(&self, queued: bool) {
        let container = self.container.clone();
        // The agent may have exited its loop already.
        let _ = self.notices.send(Notice::Queued { container, queued });
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        self.report(false);
    }
}
