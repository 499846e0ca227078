//! An isolator's upgrade with `plugin_overlap`. The new process is told of the containers while no call changes them, so it
//! misses none that the old one has prepared.

use std::pin::Pin;
use std::sync::Arc;

use plugins::{Commit, Handover, Successor, recovery};

use super::{DEADLINE, Session};

impl Handover for Session {
    fn prepare(
        self: Arc<Self>,
        successor: Successor,
    ) -> Pin<Box<dyn Future<Output = Result<Commit, plugins::Error>> + Send>> {
        Box::pin(async move {
            let exclusive = self.in_use.clone().write_owned().await;
            let started = self.state().started;
            if started {
                let plugin = self.plugin.reaching(&successor);
                recovery::recover(&plugin, self.recover_request(), DEADLINE).await?;
            }
            let commit: Commit = Box::new(move || {
                if started {
                    self.recovered(successor.generation());
                }
                drop(exclusive);
            });
            Ok(commit)
        })
    }
}
