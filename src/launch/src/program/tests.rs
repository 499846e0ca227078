use std::path::Path;
use std::time::Instant;

use linux::process::Stat;

use super::*;

fn shell(script: &str) -> Call {
    Call::new("sh").args(["-c", script])
}

fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !condition() {
        assert!(Instant::now() < deadline, "timed out: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Waits for the line that a script writes to `path`, and removes the file.
fn line_in(path: &Path) -> String {
    let read = || std::fs::read_to_string(path).unwrap_or_default();
    until("the script writes its file", || read().ends_with('\n'));
    let line = read();
    std::fs::remove_file(path).unwrap();
    line
}

fn until_killed(pids: &str) {
    let mut pids = pids.split_whitespace().map(|pid| pid.parse().unwrap());
    let program = pids.next().unwrap();
    until("the program is reaped", || {
        Stat::read(program).unwrap().is_none()
    });
    for pid in pids {
        until("its descendant exits", || {
            Stat::read(pid).unwrap().is_none_or(|stat| stat.zombie)
        });
    }
}

#[test]
fn a_script_needs_no_first_line_and_a_missing_program_is_still_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("script");
    // Written by another process: a descriptor that a concurrent fork inherits would make the file busy.
    shell(r#"echo 'echo "$1"' >"$0" && chmod +x "$0""#)
        .args([&path])
        .run()
        .unwrap();
    assert_eq!(
        Call::new(&path).args(["a b"]).run().unwrap().text(),
        "a b\n"
    );
    std::fs::remove_file(&path).unwrap();
    assert!(
        matches!(Call::new(&path).run(), Err(Error::Start(error)) if error.kind() == io::ErrorKind::NotFound)
    );
}

#[test]
fn input_and_output_may_exceed_a_pipe_with_or_without_a_pidfd() {
    let input = vec![b'x'; 3 << 20];
    let start = || Waiting::start(Call::new("cat").input(input.clone())).unwrap();
    assert!(start().block().unwrap().stdout == input);
    assert!(start().without_pidfd().block().unwrap().stdout == input);
    let ignored = shell("exec <&- >&- 2>&-; exit 3")
        .input(input)
        .timeout(Duration::MAX / 8);
    assert_eq!(
        Waiting::start(ignored)
            .unwrap()
            .without_pidfd()
            .block()
            .unwrap()
            .status
            .code(),
        Some(3)
    );
}

#[test]
fn a_failure_has_its_status_and_the_start_of_its_standard_error() {
    let output =
        shell("echo hunter2; echo why >/dev/stderr; head -c 3000000 /dev/zero >&2; exit 3")
            .run()
            .unwrap();
    assert_eq!(output.ending(), "exited with status 3");
    assert!(output.stderr.starts_with("why\n") && output.stderr.len() == MAX_QUOTE);
    assert!(!format!("{output:?}").contains("hunter2"));
}

#[test]
fn endless_output_is_an_error_that_does_not_quote_it() {
    let error = Call::new("yes")
        .args(["hunter2"])
        .max_stdout(1000)
        .run()
        .unwrap_err();
    assert_eq!(error.to_string(), "it printed more than 1000 bytes");
    assert_eq!(
        shell("printf abc").max_stdout(3).run().unwrap().text(),
        "abc"
    );
}

#[test]
fn a_timeout_kills_children_orphans_and_other_sessions() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("timeout");
    let script = r#"setsid sleep 600 & orphan=$(sleep 600 >/dev/null & echo $!); echo $$ $! $orphan >"$0"; wait"#;
    let waiting = Waiting::start(
        shell(script)
            .args([&path])
            .timeout(Duration::from_millis(1)),
    )
    .unwrap();
    let pids = line_in(&path);
    assert!(matches!(waiting.block(), Err(Error::TimedOut(_))));
    until_killed(&pids);
}

#[test]
fn sigterm_comes_first_if_there_is_a_grace_period() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("grace");
    let script = r#"trap 'echo terminated >"$0"; exit' TERM; (trap '' TERM; exec sh -c 'echo $PPID $$ >"$0"; exec sleep 600' "$0") & wait"#;
    let call = shell(script)
        .args([&path])
        .timeout(Duration::ZERO)
        .grace_period(Duration::from_secs(600));
    let waiting = Waiting::start(call).unwrap();
    let pids = line_in(&path);
    assert!(matches!(waiting.block(), Err(Error::TimedOut(_))));
    assert_eq!(line_in(&path), "terminated\n");
    until_killed(&pids);
}

#[test]
fn a_dropped_call_is_killed_and_reaped() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("dropped");
    let waiting =
        Waiting::start(shell(r#"sleep 600 & echo $$ $! >"$0"; wait"#).args([&path])).unwrap();
    let pids = line_in(&path);
    drop(waiting);
    until_killed(&pids);
}

#[test]
fn a_daemon_that_holds_the_pipes_survives_and_can_still_print() {
    let directory = tempfile::tempdir().unwrap();
    let (go, done) = (directory.path().join("go"), directory.path().join("done"));
    let daemon = r#"until [ -e "$0" ]; do sleep 0.05; done; head -c 300000 /dev/zero && echo more >&2 && echo alive >"$1""#;
    let call = shell(&format!("echo started; ({daemon}) &")).args([&go, &done]);
    let output = call.timeout(Duration::from_secs(600)).run();
    std::fs::write(&go, "").unwrap();
    assert_eq!(output.unwrap().text(), "started\n");
    assert_eq!(line_in(&done), "alive\n");
}
