//! The program `mesos-execute`: subscribes, launches what the command line says on the first offer that is large
//! enough, prints every status, and ends with the last one.
//!
//! [`task`] makes the framework and the task of the flags, [`command_scheduler`] decides; this module is the
//! loop around them.
//!
//! Upstream: `src/cli/execute.cpp`.

mod command_scheduler;
mod explanation;
mod flags;
mod package;
mod progress;
pub(crate) mod task;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use http_api::ContentType;
use proto::mesos::v1::scheduler::Call;
use scheduler::v1::{Client, Notice, Options};
use stout::flags::{Source};
use tokio::time::{sleep_until, timeout};

use command_scheduler::{CommandScheduler, Output};
use explanation::Explanation;
pub use flags::ExecuteFlags;
use progress::Progress;
use task::Plan;

/// How long the acknowledgement of the last status may take.
const LAST_CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a wait goes unreported.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Runs the program; gives its exit status.
pub fn main() -> i32 {
    let arguments: Vec<String> = std::env::args_os().map(|text| text.to_string_lossy().into_owned()).collect();
    let read_file = |path: &str| stout::text::of_file(std::fs::read(path));
    let environment = BTreeMap::new();
    let source = Source { argv: &arguments, environment: &environment, prefix: None, read_file: &read_file };
    let (flags, loaded) = stout::flags::load(ExecuteFlags::defaults(), &source);
    if flags.help {
        logging::outln!("{}", flags.usage(None));
        return 0;
    }
    if let Err(error) = &loaded {
        logging::errln!("{}", flags.usage(Some(&error.to_string())));
        return 1;
    }
    loaded.iter().flatten().for_each(|warning| logging::errln!("Warning: {warning}"));
    let logging = logging::Logging::start("mesos-execute", &logging::flags_from_env());
    let result = match logging {
        Ok(_logging) => prepare(&flags).and_then(|(plan, options)| run(&flags, plan, options)),
        Err(error) => Err(error.to_string()),
    };
    match result {
        Ok(status) if flags.task_exit_status => status.into(),
        Ok(_) => 0,
        Err(text) => {
            logging::errln!("EXIT with status 1: {text}");
            1
        }
    }
}

/// What the flags ask for; the error is for the user, with the usage where that helps.
fn prepare(flags: &stout::flags::Loaded<ExecuteFlags>) -> Result<(Plan, Options), String> {
    task::check_combination(flags).map_err(|text| flags.usage(Some(&text)))?;
    let content_type = match flags.content_type.as_str() {
        "json" | "application/json" => ContentType::Json,
        "protobuf" | "application/x-protobuf" => ContentType::Protobuf,
        other => return Err(format!("Invalid content type '{other}'")),
    };
    let uid = nix::unistd::getuid();
    let user = nix::unistd::User::from_uid(uid).map_err(|errno| format!("Failed to get username: {}", errno.desc()))?;
    let user = user.ok_or_else(|| format!("No username for uid {uid}"))?;
    let mut plan = Plan::new(flags, &user.name)?;
    package::attach(flags, &user.name, &mut plan).map_err(|error| error.to_string())?;
    Ok((plan, Options { content_type, credential: task::credential(flags), ..Options::default() }))
}

fn run(flags: &ExecuteFlags, plan: Plan, options: Options) -> Result<u8, String> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    runtime.block_on(async {
        let detector = scheduler::detector::parse(&flags.master).await;
        let detector = detector.map_err(|error| format!("Failed to create a master detector: {error}"))?;
        let explanation = Explanation::new(&plan, options.credential.as_ref());
        let (client, notices) = Client::start(explanation.watch(detector), options);
        let progress = Progress::new(&flags.master, &flags.role, &plan);
        talk(client, notices, CommandScheduler::new(plan, flags.kill_after), progress, explanation).await
    })
}

async fn talk(
    client: Client,
    mut notices: tokio::sync::mpsc::Receiver<Notice>,
    mut scheduler: CommandScheduler,
    mut progress: Progress,
    mut explanation: Explanation,
) -> Result<u8, String> {
    let mut reports = tokio::time::interval_at((Instant::now() + REPORT_INTERVAL).into(), REPORT_INTERVAL);
    loop {
        let deadline = scheduler.next_timeout();
        let output = tokio::select! {
            notice = notices.recv() => match notice {
                Some(notice) => {
                    progress.hear(&notice);
                    explanation.hear(&notice, progress.awaits_offer());
                    scheduler.hear(Instant::now(), notice)
                }
                None => return Err("the scheduler client stopped unexpectedly".to_owned()),
            },
            _ = reports.tick() => {
                if let Some(line) = progress.tick() {
                    logging::errln!("{line}");
                }
                continue;
            }
            () = sleep_until(deadline.unwrap_or_else(Instant::now).into()), if deadline.is_some() => {
                scheduler.timed_out(Instant::now())
            }
        };
        let mut calls = Vec::new();
        for output in output {
            match output {
                Output::Print(text) => logging::outln!("{text}"),
                Output::Send(call) => calls.push(*call),
                Output::Fail(text) => return Err(text),
                Output::Finish => {
                    finish(&client, calls).await;
                    return Ok(progress.exit_status());
                }
            }
        }
        calls.into_iter().for_each(|call| client.send(call));
    }
}

/// The master hears the last calls before this program ends.
async fn finish(client: &Client, calls: Vec<Call>) {
    for call in calls {
        // The task is over: nobody can be told that the acknowledgement was lost.
        let _ = timeout(LAST_CALL_TIMEOUT, client.call(call)).await;
    }
}
