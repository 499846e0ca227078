//! `mesos-migrate`: see `standalone::migrate`.

fn main() -> std::process::ExitCode {
    standalone::migrate::main()
}
