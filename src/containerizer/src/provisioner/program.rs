//! Other programs that do a part of the work: they end when nobody waits for them any more.

use std::process::{Output, Stdio};

use libprocess::descriptors;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// How much memory one of them may use, in KiB: what it reads comes from strangers.
const MEMORY: u32 = 4 << 20;

/// Runs a program to its end, with `input` on its standard input. What it prints must be short.
pub async fn run(program: &str, arguments: &[String], input: &str) -> Result<Output, String> {
    run_reading(program, arguments, Stdio::piped(), input).await
}

async fn run_reading(program: &str, arguments: &[String], stdin: Stdio, input: &str) -> Result<Output, String> {
    let failed = |error: std::io::Error| format!("Failed to execute '{program}': {}", stout::strerror(&error));
    let mut command = Command::new("sh");
    command.args(["-c", &format!("ulimit -v {MEMORY}; exec \"$@\""), "sh", program]).args(arguments);
    command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    launch::fetcher::without_options(command.as_std_mut());
    descriptors::as_given(command.as_std_mut());
    let mut child = command.spawn().map_err(failed)?;
    if let Some(mut stdin) = child.stdin.take() {
        // One that does not read it says why.
        let _ = stdin.write_all(input.as_bytes()).await;
    }
    child.wait_with_output().await.map_err(failed)
}

/// As [`run`]; anything but success is an error with what the program says.
pub async fn succeed(program: &str, arguments: &[String]) -> Result<(), String> {
    succeed_reading(program, arguments, Stdio::null()).await
}

/// As [`succeed`], with the given standard input.
pub async fn succeed_reading(program: &str, arguments: &[String], stdin: Stdio) -> Result<(), String> {
    let output = run_reading(program, arguments, stdin, "").await?;
    if output.status.success() {
        return Ok(());
    }
    let said: String = String::from_utf8_lossy(&output.stderr).trim().chars().take(1000).collect();
    Err(format!("'{program}' ended with {}: {said}", output.status))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_program_gets_its_input_and_its_words_are_in_the_error() {
        let output = run("cat", &[], "x").await.unwrap();
        assert_eq!(output.stdout, b"x");
        let error = succeed("sh", &["-c".to_owned(), "echo why >&2; exit 3".to_owned()]).await.unwrap_err();
        assert_eq!(error, "'sh' ended with exit status: 3: why");
        assert!(succeed("no-such-program", &[]).await.unwrap_err().contains("not found"));
    }
}
