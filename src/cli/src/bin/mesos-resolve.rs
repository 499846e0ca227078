//! `mesos-resolve`, for `cargo install`, which cannot make links. `mesos` picks the command by the program's name.

fn main() -> std::process::ExitCode {
    cli::mesos::main()
}
