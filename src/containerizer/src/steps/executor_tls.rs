//! TLS for the executor of a task whose variables the guard `executor_environment` withholds.
//!
//! Apache Mesos lets a task configure its executor's TLS. With Docker or an image, that executor is
//! root and must not read files that the task names, so it gets the agent's settings instead. They
//! are passed as a flag, which neither the task nor its checks and sessions inherit.

use std::collections::BTreeMap;
use std::path::Path;

use guards::Guard;
use launch::net::tls_settings::{self, FLAG};
use proto::mesos::Environment;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};

use crate::host::helper::Program;
use crate::io::logger::Logging;

type Variables = BTreeMap<String, String>;

/// The executor of a task with Docker or an image.
pub struct Executor<'a> {
    /// `None` if it comes from `--docker_mesos_image`.
    pub program: Option<&'a Path>,
    pub variables: &'a Variables,
    pub withheld: Option<&'a Environment>,
    /// Whether it is on a CNI network.
    pub has_own_address: bool,
}

impl Executor<'_> {
    /// The flag with the agent's settings, if this executor gets them. Blocks.
    pub fn tls_flag(&self, logging: &Logging) -> Option<String> {
        let is_wanted = Guard::ExecutorEnvironment.is_on()
            && tls_settings::is_on(&variables(self.withheld), "ENABLED")
            && !tls_settings::is_on(self.variables, "ENABLED");
        if !is_wanted {
            return None;
        }

        let agent = launch::environment::current();
        let accepts_plain_text = tls_settings::is_on(&agent, "SUPPORT_DOWNGRADE");
        // The agent may refuse its own certificate from another address.
        let is_safer_without = accepts_plain_text && self.has_own_address;
        if !tls_settings::is_on(&agent, "ENABLED") || is_safer_without {
            return None;
        }

        let Some(obstacle) = self.obstacle() else {
            return Some(format!("--{FLAG}={}", tls_settings::encode(agent)));
        };

        // The launch goes on, because an image or a wrapper may have settings of its own.
        if !accepts_plain_text {
            logging.note(format!(
                "the agent accepts only TLS, but the guard 'executor_environment' withheld the \
                 task's TLS variables from its executor, and {obstacle}. Put the LIBPROCESS_SSL_* \
                 variables into the agent's --executor_environment_variables"
            ));
        }
        None
    }

    /// Why it does not get the agent's settings.
    fn obstacle(&self) -> Option<&'static str> {
        let Some(program) = self.program else {
            return Some("an executor in --docker_mesos_image does not get the agent's");
        };

        if tls_settings::has_any(self.variables) {
            return Some("the executor's own do not enable TLS");
        }

        let is_able = Program::at(program).is_ok_and(|program| program.takes_agent_tls);
        (!is_able).then_some("the older or custom one in --launcher_dir does not get the agent's")
    }
}

/// Completes the launch of a command executor, after `confinement` has withheld variables. Blocks.
pub fn add_to_launch(info: &mut ContainerLaunchInfo, config: &ContainerConfig, logging: &Logging) {
    let (Some(withheld), Some(command)) = (&info.task_environment, &mut info.command) else {
        return;
    };

    let variables = variables(info.environment.as_ref());
    let uses_http = variables
        .get("MESOS_HTTP_COMMAND_EXECUTOR")
        .is_some_and(|value| value == "1");
    if uses_http && variables.contains_key("MESOS_DOMAIN_SOCKET") {
        return;
    }

    let mut networks = config
        .container_info
        .iter()
        .flat_map(|info| &info.network_infos);
    let executor = Executor {
        program: Some(Path::new(command.value())),
        variables: &variables,
        withheld: Some(withheld),
        has_own_address: networks.any(|network| network.name.is_some()),
    };
    let flag = executor.tls_flag(logging);
    command.arguments.extend(flag);
}

fn variables(environment: Option<&Environment>) -> Variables {
    let all = environment
        .into_iter()
        .flat_map(|environment| &environment.variables);
    all.map(|one| (one.name.clone(), one.value().to_owned()))
        .collect()
}
