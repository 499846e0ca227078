//! Signals and exit of `mesos-agent`, around its [`start`] (upstream: src/slave/main.cpp).

mod error;
mod services;
mod start;

use std::process::ExitCode;

use agent_core::Event;
use agent_core::event::Signal;
use daemon::plan::together;
use daemon::{Ended, LogControl, Signals};
use stout::flags::Loaded;
use tokio::signal::unix::{SignalKind, signal};

pub use self::error::StartError;
pub use self::start::{Running, start};
use crate::flags::AgentFlags;
use crate::plan::{self, Machine, Plan};
use crate::process_one;
use crate::shell::Input;

/// The whole program. Containers outlive it.
pub fn main() -> ExitCode {
    if let Some(code) = process_one::split_off() {
        return code;
    }
    containerizer::umask::adjust();
    daemon::main("mesos-agent", plan::flags_of_process(), |flags| &flags.logging, |flags, log| async move {
        match Plan::new(&flags, &Machine::local()) {
            Ok(plan) => run(&flags, plan, log).await.unwrap_or_else(|error| Ended { code: 1, text: error.to_string() }),
            Err(errors) => Ended { code: 1, text: together(&errors) },
        }
    })
}

async fn run(flags: &Loaded<AgentFlags>, plan: Plan, log: LogControl) -> Result<Ended, StartError> {
    if let Some(subsystems) = &flags.cgroups.agent_controllers() {
        containerizer::cgroups::enter(&plan.containers.cgroups, subsystems).map_err(StartError::Cgroups)?;
    }
    // Before the node listens: who finds the agent may signal it.
    let mut signals = Signals::new()?;
    let mut unregister = daemon::signals::Receiver::new(nix::sys::signal::Signal::SIGUSR1)?;
    let hangups = signal(SignalKind::hangup())?;
    let running = start(flags, plan, log).await?;
    tokio::spawn(running.reload.on(hangups));
    let mut ended = running.ended;
    loop {
        tokio::select! {
            ended = &mut ended => return Ok(ended.unwrap_or(Ended { code: 1, text: "the agent's loop failed".to_owned() })),
            ended = signals.die() => return Ok(ended),
            text = unregister.receive() => {
                tracing::warn!("{text}");
                let _ = running.handle.inputs().send(Input::Event(Event::Signal(Signal::Usr1))).await;
            }
        }
    }
}
