//! Turns what the daemons' code made of the responses into one verdict for each method.

use std::collections::BTreeSet;
use std::time::Duration;

use plugins::{Call, Code, ErrorKind};
use serde::Serialize;

/// From best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Verdict {
    /// An optional method that the program lacks.
    Unimplemented,
    Ok,
    /// The daemon accepts it, but the author may not want its effect.
    Warning,
    Failed,
}

/// What a daemon made of one response.
#[derive(Debug, Clone)]
pub(super) struct Outcome {
    pub method: &'static str,
    pub verdict: Verdict,
    pub text: String,
}

impl Outcome {
    pub(super) fn ok(method: &'static str, text: impl Into<String>) -> Self {
        Self {
            method,
            verdict: Verdict::Ok,
            text: text.into(),
        }
    }

    pub(super) fn warning(method: &'static str, text: impl Into<String>) -> Self {
        Self {
            verdict: Verdict::Warning,
            ..Self::ok(method, text)
        }
    }

    pub(super) fn failed(method: &'static str, error: impl ToString) -> Self {
        Self {
            verdict: Verdict::Failed,
            ..Self::ok(method, error.to_string())
        }
    }

    /// `describe` gets the method and the accepted result.
    pub(super) fn of<T, E: ToString>(
        method: &'static str,
        result: Result<T, E>,
        describe: impl FnOnce(&'static str, T) -> Self,
    ) -> Self {
        match result {
            Ok(value) => describe(method, value),
            Err(error) => Self::failed(method, error),
        }
    }
}

/// One line of the report.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Check {
    pub name: &'static str,
    pub result: Verdict,
    pub calls: usize,
    /// Of the slowest call.
    pub seconds: f64,
    pub message: String,
}

impl Check {
    /// A check that is not about the calls of a method.
    pub(super) fn of(outcome: Outcome, took: Duration) -> Self {
        Self {
            name: outcome.method,
            result: outcome.verdict,
            calls: 0,
            seconds: took.as_secs_f64(),
            message: outcome.text,
        }
    }
}

/// What follows from a failed call, as the page of its kind says.
fn consequence(method: &str, mandatory: bool) -> &'static str {
    match method {
        "DecorateLaunchResources"
        | "DecorateLaunchLabels"
        | "DecorateRunTaskLabels"
        | "DecorateExecutorEnvironment"
        | "PostFetch"
            if mandatory =>
        {
            "The launch fails"
        }
        "DecorateDockerLaunch" | "Prepare" | "Isolate" | "ResolveSecret" => "The launch fails",
        "DecorateAgentResources" | "DecorateAgentAttributes" => {
            "An agent without a checkpoint exits"
        }
        "Recover" => "All launches fail until Recover succeeds",
        "Status" => "After Isolate, the launch fails",
        "Watch" => "No container is destroyed",
        "Update" => "The container keeps running",
        "Usage" => "The plug-in's statistics are left out",
        "Cleanup" => "Cleanup must succeed, also for a container that the plug-in does not know",
        "PrepareLogs" => "The container logs only to its sandbox",
        "Estimate" => "No further revocable resources are offered",
        "Correct" => "Nothing is evicted",
        "Authenticate" => "The client gets 503. To reject credentials, return 'unauthorized'",
        "GetPermissions" => "The client gets 503. To deny, return no rules",
        "Order" => "The master allocates by fair share",
        _ => "The daemon continues without this hook",
    }
}

/// Whether the error is the contract's way to refuse one launch. UNKNOWN is not: libraries report exceptions with it.
fn is_refusal(call: &Call) -> bool {
    let may_refuse = [
        "DecorateDockerLaunch",
        "Prepare",
        "Isolate",
        "ResolveSecret",
    ];
    may_refuse.contains(&call.method)
        && call.error.as_ref().is_some_and(|error| {
            error.kind() == ErrorKind::Rejected && error.code() != Some(Code::Unknown)
        })
}

fn is_unimplemented(call: &&Call) -> bool {
    call.error.as_ref().map(plugins::Error::kind) == Some(ErrorKind::Unimplemented)
}

/// For these, UNIMPLEMENTED counts as an empty response to one call.
fn is_of_isolator(method: &str) -> bool {
    [
        "Recover", "Prepare", "Isolate", "Status", "Watch", "Update", "Usage", "Cleanup",
    ]
    .contains(&method)
}

/// The verdict on a method that was implemented earlier in the test, and is not now. `None` if the daemon accepts that.
pub(super) fn withdrawn(check: Check) -> Option<Check> {
    let effect = match check.name {
        name if is_of_isolator(name) => return None,
        name if name.starts_with("Decorate")
            || ["PostFetch", "RemoveExecutor", "AgentLost"].contains(&name) =>
        {
            "The daemon skips it for all tasks until the program restarts, unless 'plugin_required_methods' names it"
        }
        name => consequence(name, false),
    };
    Some(Check {
        result: Verdict::Failed,
        message: format!("The method returns UNIMPLEMENTED, but answered earlier calls. {effect}"),
        ..check
    })
}

/// Fails the checks of required methods that are not implemented.
pub(super) fn require(checks: &mut [Check], methods: &[&str]) {
    for check in checks {
        if check.result == Verdict::Unimplemented && methods.contains(&check.name) {
            check.result = Verdict::Failed;
            check.message =
                "The method is required, but not implemented. The launch fails".to_owned();
        }
    }
}

/// The verdict on calls that failed, if any did.
fn of_errors(calls: &[&Call], mandatory: bool) -> Option<(Verdict, String)> {
    let errors: Vec<&&Call> = calls
        .iter()
        .filter(|call| call.error.is_some())
        .filter(|call| !(is_of_isolator(call.method) && is_unimplemented(call)))
        .collect();
    let worst = errors.iter().min_by_key(|call| is_refusal(call))?;
    let error = worst.error.as_ref()?;
    let sentence = error.to_string();
    let sentence = sentence.trim_end_matches('.');
    let is_exception = error.code() == Some(Code::Unknown);
    if worst.method == "Recover" && !is_exception && calls.last()?.error.is_none() {
        let remedy = "A repeated call succeeded. After a refusal of its size, the agent omits parts of each container's configuration; to get them, raise the server's message limit";
        return Some((Verdict::Warning, format!("{sentence}. {remedy}")));
    }
    let share = match calls.len() {
        1 => String::new(),
        all => format!("{} of {all} calls: ", errors.len()),
    };
    let verdict = if is_refusal(worst) {
        Verdict::Warning
    } else {
        Verdict::Failed
    };
    Some((
        verdict,
        format!(
            "{share}{sentence}. {}",
            consequence(worst.method, mandatory)
        ),
    ))
}

fn check(
    method: &'static str,
    outcomes: &[Outcome],
    calls: &[Call],
    mandatory: bool,
) -> Option<Check> {
    let own: Vec<&Call> = calls.iter().filter(|call| call.method == method).collect();
    // One step of the daemon can make several calls, such as Isolate and Status. An error counts for its own method.
    let foreign_errors: BTreeSet<String> = calls
        .iter()
        .filter(|call| call.method != method && !is_unimplemented(call))
        .filter_map(|call| call.error.as_ref().map(ToString::to_string))
        .collect();
    let outcome = outcomes
        .iter()
        .rev()
        .filter(|one| one.method == method)
        .filter(|one| !foreign_errors.contains(&one.text))
        .max_by_key(|one| one.verdict);
    let failed = outcome.filter(|outcome| outcome.verdict == Verdict::Failed);
    let another_failed = || {
        calls
            .iter()
            .any(|call| call.error.is_some() && !is_unimplemented(&call))
    };
    // The daemon skipped the call: it knows that the method is missing, or an earlier failure prevented it.
    if own.is_empty() && (failed.is_none() || another_failed()) {
        return None;
    }
    let (result, message) = if !own.is_empty() && own.iter().all(is_unimplemented) {
        (Verdict::Unimplemented, String::new())
    } else if let Some(found) = of_errors(&own, mandatory) {
        found
    } else if let Some(failed) = failed {
        (
            Verdict::Failed,
            format!(
                "{}. {}",
                failed.text.trim_end_matches('.'),
                consequence(method, mandatory)
            ),
        )
    } else {
        outcome.map_or((Verdict::Ok, String::new()), |one| {
            (one.verdict, one.text.clone())
        })
    };
    let slowest = own.iter().map(|call| call.took).max().unwrap_or_default();
    Some(Check {
        name: method,
        result,
        calls: own.len(),
        seconds: slowest.as_secs_f64(),
        message,
    })
}

/// One check for each method, in the order of their first calls. `mandatory` is the parameter `plugin_mandatory`.
pub(super) fn judge(outcomes: &[Outcome], calls: &[Call], mandatory: bool) -> Vec<Check> {
    let mut methods = Vec::new();
    for method in calls
        .iter()
        .map(|call| call.method)
        .chain(outcomes.iter().map(|one| one.method))
    {
        if !methods.contains(&method) {
            methods.push(method);
        }
    }
    methods
        .into_iter()
        .filter_map(|method| check(method, outcomes, calls, mandatory))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(method: &'static str, milliseconds: u64) -> Call {
        Call {
            method,
            took: Duration::from_millis(milliseconds),
            error: None,
        }
    }

    #[test]
    fn a_method_gets_its_worst_outcome_and_its_slowest_time() {
        let outcomes = [
            Outcome::ok("Order", "a"),
            Outcome::failed("Order", "Wrong."),
            Outcome::warning("Order", "b"),
        ];
        let checks = judge(
            &outcomes,
            &[call("Order", 5), call("Order", 250), call("Order", 1)],
            false,
        );
        let [check] = &checks[..] else {
            panic!("{checks:?}")
        };
        assert_eq!(
            (check.result, check.calls, check.seconds),
            (Verdict::Failed, 3, 0.25)
        );
        assert_eq!(check.message, "Wrong. The master allocates by fair share");
    }

    #[test]
    fn a_method_that_was_not_called_is_reported_only_if_it_failed() {
        let outcomes = [
            Outcome::ok("PostFetch", ""),
            Outcome::failed("Prepare", "It is down"),
        ];
        let names: Vec<_> = judge(&outcomes, &[], false)
            .iter()
            .map(|check| check.name)
            .collect();
        assert_eq!(names, ["Prepare"]);
    }
}
