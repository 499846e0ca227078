//! `mesos-migrate`: see `migration::migrate`.

fn main() -> std::process::ExitCode {
    migration::migrate::main()
}
