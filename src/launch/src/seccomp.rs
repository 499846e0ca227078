//! Filters for system calls, as a container's seccomp profile wants them.
//!
//! The library `libseccomp` makes them, as for upstream: what it refuses, and what rules mean together, is then the same.
//! It is loaded when the first profile comes, so that machines without profiles need none.
//!
//! Upstream: `src/linux/seccomp/seccomp.cpp`.

mod program;
mod verdict;

use std::ffi::{CString, c_char, c_int, c_uint, c_void};
use std::io::{Read, Seek};
use std::os::fd::AsRawFd;

use caps::CapsHashSet;
use libloading::Library;
use nix::errno::Errno;
use proto::mesos::seccomp::ContainerSeccompProfile;
use proto::mesos::seccomp::container_seccomp_profile::syscall::{Action, Filter as Condition};
use proto::mesos::seccomp::container_seccomp_profile::{Architecture, Syscall};

pub use program::Program;
pub use verdict::Verdict;

const LIBRARY: &str = "libseccomp.so.2";

/// Why there is no filter.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SeccompError {
    /// The package `libseccomp2` is missing, or too old.
    #[error("Seccomp is not available: {0}")]
    Library(String),
    /// The profile asks for something unknown.
    #[error("{0}")]
    Profile(String),
    /// The kernel takes no filter from this process.
    #[error("Failed to load Seccomp filter: {0}")]
    Load(&'static str),
}

/// `struct scmp_arg_cmp`: a condition on an argument.
#[repr(C)]
struct Comparison {
    index: c_uint,
    operator: c_int,
    value: u64,
    value_two: u64,
}

/// The functions of the library that are used.
struct Functions {
    init: unsafe extern "C" fn(u32) -> *mut c_void,
    release: unsafe extern "C" fn(*mut c_void),
    native: unsafe extern "C" fn() -> u32,
    architecture: unsafe extern "C" fn(*const c_char) -> u32,
    add_architecture: unsafe extern "C" fn(*mut c_void, u32) -> c_int,
    call: unsafe extern "C" fn(u32, *const c_char) -> c_int,
    add_rule: unsafe extern "C" fn(*mut c_void, u32, c_int, c_uint, *const Comparison) -> c_int,
    export: unsafe extern "C" fn(*mut c_void, c_int) -> c_int,
    /// Last: the functions are in it.
    _library: Library,
}

impl Functions {
    fn open() -> Result<Functions, SeccompError> {
        let missing = |error: libloading::Error| SeccompError::Library(error.to_string());
        // SAFETY: the types are those of seccomp.h, which have been the same since version 2.2; the functions are not
        // used after the library is closed.
        unsafe {
            let library = Library::new(LIBRARY).map_err(missing)?;
            Ok(Functions {
                init: *library.get(c"seccomp_init").map_err(missing)?,
                release: *library.get(c"seccomp_release").map_err(missing)?,
                native: *library.get(c"seccomp_arch_native").map_err(missing)?,
                architecture: *library.get(c"seccomp_arch_resolve_name").map_err(missing)?,
                add_architecture: *library.get(c"seccomp_arch_add").map_err(missing)?,
                call: *library.get(c"seccomp_syscall_resolve_name_arch").map_err(missing)?,
                add_rule: *library.get(c"seccomp_rule_add_array").map_err(missing)?,
                export: *library.get(c"seccomp_export_bpf").map_err(missing)?,
                _library: library,
            })
        }
    }

    fn native(&self) -> u32 {
        // SAFETY: takes nothing.
        unsafe { (self.native)() }
    }

    /// Negative for a call that only other architectures have; `None` if the library does not know the name.
    fn number(&self, architecture: u32, name: &str) -> Option<c_int> {
        let name = CString::new(name).ok()?;
        // SAFETY: the text is a live local.
        Some(unsafe { (self.call)(architecture, name.as_ptr()) }).filter(|number| *number != -1)
    }

    fn architecture(&self, architecture: Architecture) -> Result<u32, String> {
        let name = architecture.as_str_name();
        let unknown = || format!("Unknown architecture: {name}");
        let short = CString::new(name.trim_start_matches("ARCH_").to_ascii_lowercase()).map_err(|_| unknown())?;
        // SAFETY: the text is a live local.
        match unsafe { (self.architecture)(short.as_ptr()) } {
            0 => Err(unknown()),
            token => Ok(token),
        }
    }
}

/// A filter that is not in force yet.
struct Filter {
    functions: Functions,
    context: *mut c_void,
    default: Verdict,
    architectures: Vec<u32>,
}

impl Drop for Filter {
    fn drop(&mut self) {
        // SAFETY: made by `init`, released once.
        unsafe { (self.functions.release)(self.context) };
    }
}

fn verdict(action: Action, next: Option<&Syscall>) -> Result<Verdict, SeccompError> {
    Verdict::refined(action, next).ok_or_else(|| SeccompError::Profile(format!("Unknown action: {}", action.as_str_name())))
}

/// Whether a rule counts for a container that can have the capabilities in `bounding`.
fn counts(rule: &Syscall, bounding: &CapsHashSet) -> bool {
    let has = |number: i32| bounding.iter().any(|one| i32::from(one.index()) + FIRST_CAPABILITY == number);
    let all = |filter: &Condition| filter.capabilities.iter().all(|number| has(*number));
    let any = |filter: &Condition| filter.capabilities.iter().any(|number| has(*number));
    rule.includes.as_ref().is_none_or(all) && !rule.excludes.as_ref().is_some_and(any)
}

/// The number of the kernel's first capability in `CapabilityInfo`.
const FIRST_CAPABILITY: i32 = proto::mesos::capability_info::Capability::Chown as i32;

/// Whether a container can start with the profile, both with all capabilities and with none.
pub fn validate(profile: &ContainerSeccompProfile) -> Result<(), SeccompError> {
    let within = |size: usize, limit: usize, unit: &str| match size <= limit {
        true => Ok(()),
        false => Err(SeccompError::Profile(format!("Too many rules: they take {size} {unit}, and the limit is {limit}"))),
    };
    // The launch helper gets the profile in a variable. Linux limits that to 32 pages, of which the rest of the launch needs one.
    within(proto::json::to_string(profile).len(), 31 * linux::process::page_size() as usize, "bytes")?;
    for bounding in [caps::all(), CapsHashSet::new()] {
        within(compile(profile, &bounding)?.instruction_count(), libc::BPF_MAXINSNS as usize, "BPF instructions")?;
    }
    Ok(())
}

/// `bounding` are the capabilities that the container can have.
pub fn compile(profile: &ContainerSeccompProfile, bounding: &CapsHashSet) -> Result<Program, SeccompError> {
    let filter = Filter::new(profile, bounding)?;
    if !filter.default.denies() {
        return filter.export();
    }
    let names = || profile.syscalls.iter().flat_map(|rule| &rule.names);
    // Many lists gained later calls but not this one, with which glibc starts threads.
    if !names().any(|name| name == "clone3") {
        filter.add(&Syscall { names: vec!["clone3".to_owned()], ..Syscall::default() }, Verdict::ENOSYS)?;
    }
    let newest = filter.architectures.iter().filter_map(|&architecture| {
        let numbers = names().filter_map(|name| u32::try_from(filter.functions.number(architecture, name)?).ok());
        Some((architecture, numbers.filter(|number| *number < program::ORDERED_CALLS).max()?))
    });
    let mut program = filter.export()?;
    program.hide_newer_calls(filter.default, newest);
    Ok(program)
}

impl Filter {
    fn new(profile: &ContainerSeccompProfile, bounding: &CapsHashSet) -> Result<Filter, SeccompError> {
        let functions = Functions::open()?;
        let refuse = SeccompError::Profile;
        let default = verdict(profile.default_action(), profile.syscalls.first())?;
        // SAFETY: takes an integer.
        let context = unsafe { (functions.init)(default.0) };
        if context.is_null() {
            return Err(refuse("Failed to initialize Seccomp filter".to_owned()));
        }
        let mut filter = Filter { architectures: vec![functions.native()], functions, context, default };
        for architecture in profile.architectures() {
            let token = filter.functions.architecture(architecture).map_err(refuse)?;
            // SAFETY: the context is valid as long as `filter`.
            let added = unsafe { (filter.functions.add_architecture)(context, token) };
            if added != -(Errno::EEXIST as i32) {
                check(added, || format!("Failed to add Seccomp architecture '{}'", architecture.as_str_name()))?;
                filter.architectures.push(token);
            }
        }
        for (index, rule) in profile.syscalls.iter().enumerate().filter(|(_, rule)| counts(rule, bounding)) {
            filter.add(rule, verdict(rule.action(), profile.syscalls.get(index + 1))?)?;
        }
        Ok(filter)
    }

    fn export(&self) -> Result<Program, SeccompError> {
        const FAILED: &str = "Failed to compile the profile";
        let failed = |error| SeccompError::Profile(format!("{FAILED}: {}", stout::strerror(&error)));
        let mut file = linux::memory_file::create(c"seccomp").map_err(failed)?;
        // SAFETY: the context is valid as long as `self`, and the file is open.
        check(unsafe { (self.functions.export)(self.context, file.as_raw_fd()) }, || FAILED.to_owned())?;
        let mut bytes = Vec::new();
        file.rewind().and_then(|()| file.read_to_end(&mut bytes)).map_err(failed)?;
        Ok(Program::from_bytes(&bytes))
    }

    fn add(&self, rule: &Syscall, verdict: Verdict) -> Result<(), SeccompError> {
        // The library refuses a rule that repeats the default.
        if verdict == self.default {
            return Ok(());
        }
        // The numbers of operators are those of the library.
        let comparisons: Vec<Comparison> = rule
            .args
            .iter()
            .map(|one| Comparison { index: one.index, operator: one.op, value: one.value, value_two: one.value_two })
            .collect();
        for name in &rule.names {
            let call = match self.functions.number(self.functions.native(), name) {
                Some(call) => call,
                // Skipping it allows nothing that the profile denies.
                None if self.default.denies() || verdict.action() == Action::ActAllow => continue,
                None => return Err(SeccompError::Profile(format!("Unrecognized syscall '{name}'"))),
            };
            let length = comparisons.len() as c_uint;
            // SAFETY: the context is valid as long as `self`, the array is a live local of that length.
            let added = unsafe { (self.functions.add_rule)(self.context, verdict.0, call, length, comparisons.as_ptr()) };
            check(added, || {
                format!("Failed to add rule for syscall '{name}' with action '{}'", verdict.action().as_str_name())
            })?;
        }
        Ok(())
    }
}

/// The library gives errors as negative numbers.
fn check(result: c_int, what: impl Fn() -> String) -> Result<(), SeccompError> {
    if result >= 0 {
        return Ok(());
    }
    Err(SeccompError::Profile(format!("{}: {}", what(), Errno::from_raw(result.saturating_neg()).desc())))
}

/// Whether this machine is one of that kind.
pub fn is_native(architecture: Architecture) -> Result<bool, SeccompError> {
    let functions = Functions::open()?;
    Ok(functions.architecture(architecture) == Ok(functions.native()))
}
