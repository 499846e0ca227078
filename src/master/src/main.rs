//! The program `mesos-master`.

#[global_allocator]
static ALLOCATOR: master::mimalloc::Mimalloc = master::mimalloc::Mimalloc;

fn main() -> std::process::ExitCode {
    master::program::main()
}
