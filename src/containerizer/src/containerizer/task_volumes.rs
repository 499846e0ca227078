//! The persistent volumes of a task that is about to be sent to a running executor.

use std::sync::Arc;

use proto::mesos::Resource;

use crate::steps::volumes;
use crate::{Containerizer, Error};

impl Containerizer {
    /// Fails if the task must not run, because the container of its `executor` lacks one of its
    /// volumes. Call it after the update that added the task's resources.
    pub fn admit_task(
        &self,
        executor: &str,
        volumes: Vec<Resource>,
        in_group: bool,
    ) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        let container = self.driver.container(executor);
        let agent = Arc::clone(&self.driver.steps.config);

        self.driver.job().run(Box::pin(async move {
            match container {
                Some(container) => {
                    volumes::admit_task(&agent, &container, &volumes, in_group).await
                }
                // The task ends with its executor.
                None => Ok(()),
            }
        }))
    }
}
