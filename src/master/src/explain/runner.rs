//! The texts for a service of `mesos run`, whose operator cannot change how its scheduler treats
//! offers.

use master_core::Resources;
use outcomes::runner::Runner;

use super::Kind;

/// What the waiting replica asks for, unless its label cannot be parsed.
pub(super) fn wanted(runner: &Runner) -> Option<Resources> {
    let wanted = Resources::parse_combined(&runner.waiting.as_ref()?.resources, "*").ok()?;
    let is_plain = wanted.iter().all(|resource| !resource.is_reserved());
    is_plain.then_some(wanted)
}

pub(super) fn reworded(kind: Kind, runner: &Runner) -> Kind {
    let remedy = match kind.reason {
        "filtered" if runner.waiting.is_some() => {
            return Kind {
                summary: "The scheduler declined these resources, because the replica cannot use \
                    them.",
                remedy: "Change the service's definition, or provide what the scheduler reports as \
                    missing. An agent is offered again as soon as it has more resources.",
                ..kind
            };
        }
        "suppressed" => {
            "'mesos run' asks for offers only while a replica is missing, and pauses after a \
             failed launch. Run 'mesos service show SERVICE'."
        }
        "disconnected" if runner.from_files => {
            "Read 'journalctl -u mesos-services' on each machine that runs the service files. \
             'mesos doctor' names the runbook."
        }
        "disconnected" => "Run the same 'mesos run' command again.",
        "completed" if runner.from_files => "To start the service again, reload the service files.",
        "completed" => "To start the service again, run the same 'mesos run' command.",
        _ => kind.remedy,
    };
    Kind { remedy, ..kind }
}
