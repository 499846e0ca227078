//! The load generator's program. It is an example, so that it is neither installed nor packaged.

use std::process::ExitCode;

fn main() -> ExitCode {
    match load_generator::run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("load-generator: {error}");
            ExitCode::FAILURE
        }
    }
}
