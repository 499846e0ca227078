//! What an agent learns about its executors' connections, beyond the end of a link.
//!
//! An executor's connections are not resumed, and its driver waits until the agent asks it to
//! reconnect.

use super::{Node, NodeInner};
use crate::mailbox::Event;
use crate::upid::Upid;

/// See [`Node::watch_executors`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outage {
    /// The newest connection from the executor has ended. All its messages came before this.
    Closed,
    /// The link to the executor has ended for this reason before anything was written to it, or
    /// because the executor refused our certificate. This replaces [`Event::Exited`].
    Unreached(String),
}

/// Whether this is the process ID of a v0 executor.
pub(crate) fn is_executor(id: &str) -> bool {
    id.starts_with("executor(")
}

impl Node {
    /// Asks for [`Event::Executor`] in the mailbox of this process. A node has one such process.
    pub fn watch_executors(&self, id: &str) {
        self.inner.executor_watcher.get_or_init(|| id.to_owned());
    }
}

impl NodeInner {
    pub(crate) fn report_closed(&self, executor: Upid) {
        if let Some(watcher) = self.executor_watcher.get() {
            self.push(watcher, Event::Executor(executor, Outage::Closed));
        }
    }

    /// Tells `linker` that its link has ended before it could deliver anything.
    pub(crate) fn report_unreached(&self, linker: String, process: Upid, reason: &str) {
        if self.executor_watcher.get() == Some(&linker) && is_executor(&process.id) {
            let outage = Outage::Unreached(reason.to_owned());
            self.push(&linker, Event::Executor(process, outage));
        } else {
            self.report_exit(linker, process);
        }
    }
}
