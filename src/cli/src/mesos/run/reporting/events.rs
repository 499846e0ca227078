//! Words the events of the runner.

use outcomes::job::{Job, shown};
use service_core::Definition;
use service_core::runner::{Deposition, GroupEvent, Reloaded, ServiceEvent};

use super::service_log::{self, Log};
use crate::mesos::Failure;
use crate::mesos::output::{counted, escaped, note};
use crate::mesos::run::failure::RunFailure;
use crate::mesos::run::host::Host;

pub fn of_service(log: &Log, event: ServiceEvent<'_, RunFailure>) {
    use ServiceEvent::*;
    match event {
        Undefined => {
            log.line("It is not in the files. Any replicas keep running, but are not replaced");
        }
        Held(hold) => log.line(&hold.to_string()),
        AttemptFailed(failure) => log.line(&failure.to_string()),
        AwaitsAgents(absent) => log.line(&format!(
            "Waiting for {} to reregister, such as {}, where replicas may run. \
             If it will never return: mesos agent gone {}",
            counted(absent.len(), "agent"),
            absent[0].hostname,
            absent[0].id
        )),
        AwaitsTornDown(agent, service) => note(&escaped(&format!(
            "Waiting for {}: the torn-down service {} is still stopping there",
            agent.hostname, service.name
        ))),
        CannotCheckTornDown(agent, failure) => note(&escaped(&format!(
            "Warning: cannot check that a torn-down service has stopped on {}. {failure}",
            agent.hostname
        ))),
        Starts {
            template,
            inherited,
            ..
        } => announce(log, &template.definition, inherited),
        HasUpdate(update, count) => service_log::explain_old_replicas(log, update, count),
        ForeignTask(id) => log.line(&escaped(&format!(
            "Warning: task {id} is not a replica of this service, and is left alone. \
             Check who can write to ZooKeeper"
        ))),
        Reconnecting(cause) => log.note(&format!("Reconnecting to the master ({cause})")),
        Reconnected => log.note("Connected to the leading master"),
        CannotListAgents(failure) => {
            log.note(&format!("Warning: cannot list the agents. {failure}"));
        }
        Report {
            report,
            template,
            healthy,
            wanted,
        } => service_log::show(log, report, template, healthy, wanted),
        CannotRecordFailedUpdate(failure) => log.note(&format!(
            "Warning: the master did not record the failure, \
             so the next start will continue the update: {failure}"
        )),
        CannotPublishWait(failure) => log.note(&format!(
            "Warning: the master did not record how many replicas are wanted or why one waits, \
             so other tools may show old facts: {failure}"
        )),
        JobChanged(before, after) => announce_changes(log, before, after),
        CannotPublishJob(failure) => log.note(&format!(
            "Warning: the master did not record the job's state, \
             so other tools show an old one: {failure}"
        )),
        Storing { .. } | Decided(..) | Claimed(..) | Displaced => {}
        ListedAgents | Scheduled(..) | AsksForLeftovers => {}
    }
}

fn announce(log: &Log, definition: &Definition, inherited: Option<usize>) {
    if let Some(calendar) = definition.calendar() {
        let verb = inherited.map_or("Starting", |_| "Taking over");
        let (name, schedule, zone) = (&definition.name, &calendar.schedule, calendar.zone_name());
        return log.line(&format!("{verb} job {name}: {} ({zone})", schedule.text));
    }
    let (verb, replicas) = match inherited {
        Some(count) => ("Taking over", counted(count, "replica")),
        None => ("Starting", definition.replicas().in_words()),
    };
    let name = &definition.name;
    log.line(&format!("{verb} service {name} with {replicas}"));

    let keeps_image = definition.has_latest_image() && !definition.pull && !definition.no_pull;
    if inherited.is_some_and(|count| count > 0) && keeps_image {
        log.line("New replicas use the agents' stored image. For a new build, use a new tag");
    }
}

fn announce_changes(log: &Log, before: &Job, after: &Job) {
    if let Some(last) = after.last.as_ref().filter(|_| after.last != before.last) {
        log.line(&format!("Result: {last}"));
    }
    if let Some(missed) = (after.missed.as_ref()).filter(|_| after.missed != before.missed) {
        log.line(&format!("Warning: {missed}"));
    }
    if let Some(run) = (after.current.as_ref()).filter(|_| after.current != before.current) {
        log.line(&format!("Following {run}"));
    }
    if (after.next, after.paused) != (before.next, before.paused) {
        let next = after.next.map(|slot| format!("Next run: {}", shown(slot)));
        log.line(next.as_deref().unwrap_or("The job is paused"));
    }
}

pub fn of_group(event: GroupEvent<'_, Host>) {
    Log::default().line(&match event {
        GroupEvent::AwaitsZooKeeper(cause) => format!("Waiting for ZooKeeper: {cause}"),
        GroupEvent::StandsBy => "Standing by, because another process leads".to_owned(),
        GroupEvent::Elected(_) => "Elected as the leader".to_owned(),
        GroupEvent::Deposed(deposition) => {
            let cause = cause_of(deposition);
            format!("No longer the leader: {cause}. All subscriptions are closed")
        }
    });
}

fn cause_of(deposition: Deposition<RunFailure>) -> String {
    match deposition {
        Deposition::Unconfirmed(limit) => format!("ZooKeeper has not confirmed it for {limit:?}"),
        Deposition::NodeIsGone => "its session or its node in ZooKeeper is gone".to_owned(),
        Deposition::MadeWay => "it reaches no master, and a standby does".to_owned(),
        Deposition::Failed(failure) => failure.to_string(),
    }
}

pub fn of_reload(result: Reloaded<RunFailure>) -> Result<String, Failure> {
    match result {
        Reloaded::Applied { count, refused } => {
            let applied = counted(count, "definition");
            if refused.is_empty() {
                return Ok(format!("Applied {applied}"));
            }
            let lines = refused
                .iter()
                .map(|(name, cause)| format!("\n{name}: {cause}"));
            let (count, lines) = (refused.len(), lines.collect::<String>());
            Err(Failure::new(format!(
                "Applied {applied}, and refused {count}:{lines}"
            )))
        }
        Reloaded::ReadByStandby => Ok(
            "This standby has read the files. Only a reload of the leader applies them".to_owned(),
        ),
        Reloaded::NothingApplied(failure) => Err(Failure::from(failure).and("Nothing was applied")),
        Reloaded::Incomplete(failure) => Err(failure.into()),
    }
}
