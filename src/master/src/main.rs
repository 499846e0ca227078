//! The program `mesos-master`.

#[global_allocator]
static ALLOCATOR: master::memory::Mimalloc = master::memory::Mimalloc;

fn main() -> std::process::ExitCode {
    master::program::main()
}
