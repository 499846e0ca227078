//! `/master/kill-task`, the one write that the v1 API lacks.

use std::time::Duration;

use libprocess::http::{HeaderValue, percent_encode};

use crate::model::Task;
use crate::{Failure, Server};

/// Kills one task. Like a [`Write`](crate::Write), it is never repeated.
pub struct KillTask<'a> {
    pub task: &'a Task,
    pub grace_period: Option<Duration>,
    /// Destroys the task's executor, unless that would end more than this number of tasks.
    pub force: Option<usize>,
}

impl KillTask<'_> {
    pub const ROUTE: &'static str = "/master/kill-task";

    fn form(&self) -> String {
        let ids = [
            ("framework_id", &self.task.framework_id),
            ("task_id", &self.task.id),
            ("agent_id", &self.task.slave_id),
        ];
        let mut form = Vec::from(ids.map(|(name, id)| format!("{name}={}", percent_encode(id))));
        if let Some(period) = self.grace_period {
            form.push(format!("grace_period={}ms", period.as_millis()));
        }
        if let Some(max_tasks) = self.force {
            form.push(format!("force=true&max_tasks={max_tasks}"));
        }
        form.join("&")
    }
}

impl Server {
    /// Returns the master's message.
    pub async fn kill_task(&self, kill: KillTask<'_>) -> Result<String, Failure> {
        let mut headers = self.headers()?;
        headers.insert(
            "Content-Type",
            HeaderValue::from_static("application/x-www-form-urlencoded"),
        );
        let response = self
            .post_once(KillTask::ROUTE, headers, kill.form().into())
            .await;
        let response =
            response.map_err(|failure| failure.and("Check whether the task was killed"))?;
        let response = self.accepted(KillTask::ROUTE, response).await?;
        Ok(String::from_utf8_lossy(&self.body(response).await?).into_owned())
    }
}
