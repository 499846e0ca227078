//! An isolator's `Recover`, for servers that limit the size of a request. Most do, to 4 MiB.
//!
//! The call always lists every container, because the plug-in releases what belongs to the others. Only their configuration shrinks.

use std::time::Duration;

use prost::Message;
use proto::mesos::slave::ContainerConfig;

use crate::v1::IsolatorRecoverRequest;
use crate::v1::isolator::RECOVER;
use crate::v1::isolator_recover_request::Detail;
use crate::{Code, Error, Plugin};

/// No server's limit is lower, so the refusal of a smaller request has another cause.
const SMALLEST_LIMIT: usize = 64 << 10;

/// Sends the request, and again with less detail for as long as the plug-in refuses its size. Returns the detail that it accepted.
pub async fn recover(
    plugin: &Plugin,
    mut request: IsolatorRecoverRequest,
    deadline: Duration,
) -> Result<Detail, Error> {
    loop {
        let Err(error) = plugin.call_optional(RECOVER, &request, deadline).await else {
            return Ok(request.detail());
        };
        let size = request.encoded_len();
        if !may_refuse_size(error.code(), size) || !shrink(&mut request) {
            return Err(error);
        }
        tracing::warn!(
            "{error}. Repeating the request of {size} bytes with the detail {}. To get all fields, raise the server's limit for messages",
            request.detail().as_str_name()
        );
    }
}

/// tonic says `OUT_OF_RANGE`, and older Java servers cancel the call.
fn may_refuse_size(code: Option<Code>, size: usize) -> bool {
    size > SMALLEST_LIMIT
        && matches!(
            code,
            Some(Code::ResourceExhausted | Code::OutOfRange | Code::Cancelled)
        )
}

/// Returns false if nothing is left to omit.
fn shrink(request: &mut IsolatorRecoverRequest) -> bool {
    let (detail, change): (_, fn(ContainerConfig) -> _) = match request.detail() {
        Detail::Full => (Detail::Reduced, |config| Some(reduced(config))),
        Detail::Reduced => (Detail::Minimal, |config| Some(minimal(config))),
        Detail::Minimal => (Detail::IdsOnly, |_| None),
        Detail::IdsOnly => return false,
    };
    request.set_detail(detail);
    for container in &mut request.containers {
        container.config = container.config.take().and_then(change);
    }
    true
}

fn reduced(mut config: ContainerConfig) -> ContainerConfig {
    let mut commands = vec![&mut config.command_info];
    let mut executors = Vec::from_iter(&mut config.executor_info);
    if let Some(task) = &mut config.task_info {
        task.data = None;
        commands.extend(&mut task.command);
        executors.extend(&mut task.executor);
    }
    for executor in executors {
        executor.data = None;
        commands.extend(&mut executor.command);
    }
    for command in commands {
        command.environment = None;
    }
    (config.docker, config.appc) = (None, None);
    config
}

fn minimal(config: ContainerConfig) -> ContainerConfig {
    ContainerConfig {
        directory: config.directory,
        user: config.user,
        rootfs: config.rootfs,
        resources: config.resources,
        limits: config.limits,
        container_class: config.container_class,
        ..ContainerConfig::default()
    }
}

#[cfg(test)]
mod tests {
    use proto::mesos::{CommandInfo, Environment, TaskInfo};

    use super::*;
    use crate::v1::isolator_recover_request::Container;

    #[test]
    fn each_step_omits_more_and_keeps_every_container() {
        let command = CommandInfo {
            environment: Some(Environment::default()),
            ..CommandInfo::default()
        };
        let config = ContainerConfig {
            task_info: Some(TaskInfo {
                command: Some(command.clone()),
                ..TaskInfo::default()
            }),
            command_info: command,
            directory: "/sandbox".to_owned(),
            ..ContainerConfig::default()
        };
        let container = Container {
            config: Some(config),
            pid: Some(7),
            ..Container::default()
        };
        let mut request = IsolatorRecoverRequest {
            containers: vec![container],
            detail: None,
        };
        let mut next = || shrink(&mut request).then(|| request.containers[0].clone());

        let reduced = next().unwrap().config.unwrap();
        assert_eq!(reduced.command_info.environment, None);
        assert_eq!(
            reduced.task_info.unwrap().command,
            Some(CommandInfo::default())
        );
        let minimal = next().unwrap().config.unwrap();
        assert_eq!((minimal.task_info, &*minimal.directory), (None, "/sandbox"));
        let bare = next().unwrap();
        assert_eq!((bare.config, bare.pid), (None, Some(7)));
        assert_eq!(next(), None);
    }

    #[test]
    fn other_errors_and_small_requests_omit_nothing() {
        assert!(may_refuse_size(Some(Code::ResourceExhausted), 5 << 20));
        assert!(!may_refuse_size(Some(Code::ResourceExhausted), 1000));
        assert!(!may_refuse_size(Some(Code::FailedPrecondition), 5 << 20));
        assert!(!may_refuse_size(None, 5 << 20));
    }
}
