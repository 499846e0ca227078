//! The volumes of tasks that are about to be sent to a running executor.

use std::sync::Arc;

use crate::steps::volume_admission::{self, TaskRequest};
use crate::{Containerizer, Error};

impl Containerizer {
    /// Has an error for each task that must not run, because the container of its `executor` lacks
    /// one of its volumes. Call it after the update that added the tasks' resources.
    pub fn admit_tasks(
        &self,
        executor: &str,
        tasks: Vec<TaskRequest>,
    ) -> impl Future<Output = Vec<Result<(), Error>>> + Send + use<> {
        let container = self.driver.container(executor);
        let agent = Arc::clone(&self.driver.steps.config);

        self.driver.job().run(Box::pin(async move {
            match container {
                Some(container) => volume_admission::admit_tasks(&agent, &container, &tasks).await,
                // The tasks end with their executor.
                None => tasks.iter().map(|_| Ok(())).collect(),
            }
        }))
    }
}
