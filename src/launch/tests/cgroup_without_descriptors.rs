//! A test program of its own, because it lowers the limit of the whole process.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

#[test]
fn a_shortage_of_descriptors_is_an_error_and_a_missing_process_is_not() {
    assert!(
        launch::cgroup::of_process(i32::MAX, "memory")
            .unwrap()
            .is_none()
    );
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, 0, hard).unwrap();
    let found = launch::cgroup::of_process(std::process::id().cast_signed(), "memory");
    setrlimit(Resource::RLIMIT_NOFILE, soft, hard).unwrap();
    assert_eq!(found.unwrap_err().raw_os_error(), Some(libc::EMFILE));
}
