//! `mesos-preflight`: see `migration::preflight`.

fn main() -> std::process::ExitCode {
    migration::preflight::main()
}
