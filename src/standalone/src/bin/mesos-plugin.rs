//! `mesos-plugin`: see `standalone::plugin`.

fn main() -> std::process::ExitCode {
    standalone::plugin::main()
}
