//! The targets of `compat-tests/fuzz` on their seeds, on messages recorded from Apache Mesos, and on random changes of both:
//! what `scripts/fuzz` finds out for as long as one likes, for seconds and without its toolchain.
//!
//! `SEED` and `CHANGES` (of each input) are what they are in a run; a failure prints the input.

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng};

extern crate self as libfuzzer_sys;

/// A target by the name of its file, and what it reads.
macro_rules! targets {
    ($($name:ident $file:literal)*) => {
        $(
            #[path = $file]
            #[allow(unused_attributes)]
            mod $name;
        )*

        $(
            #[test]
            fn $name() {
                play(stringify!($name), $name::run);
            }
        )*
    };
}

targets! {
    agent_messages "../../../compat-tests/fuzz/targets/agent_messages.rs"
    checkpoints "../../../compat-tests/fuzz/targets/checkpoints.rs"
    flag_values "../../../compat-tests/fuzz/targets/flag_values.rs"
    gpu_images "../../../compat-tests/fuzz/targets/gpu_images.rs"
    guards "../../../compat-tests/fuzz/targets/guards.rs"
    http_parts "../../../compat-tests/fuzz/targets/http_parts.rs"
    json "../../../compat-tests/fuzz/targets/json.rs"
    master_messages "../../../compat-tests/fuzz/targets/master_messages.rs"
    messages "../../../compat-tests/fuzz/targets/messages.rs"
    mount_table "../../../compat-tests/fuzz/targets/mount_table.rs"
    program_output "../../../compat-tests/fuzz/targets/program_output.rs"
    protobuf "../../../compat-tests/fuzz/targets/protobuf.rs"
    query "../../../compat-tests/fuzz/targets/query.rs"
    record_io "../../../compat-tests/fuzz/targets/record_io.rs"
    registries_and_plugins "../../../compat-tests/fuzz/targets/registries_and_plugins.rs"
    resource_text "../../../compat-tests/fuzz/targets/resource_text.rs"
    task_text "../../../compat-tests/fuzz/targets/task_text.rs"
    upid "../../../compat-tests/fuzz/targets/upid.rs"
}

/// In the place of libfuzzer's: the target as a function. It stands below the targets, which ask for it by its path.
macro_rules! fuzz_target {
    (|$data:ident: &[u8]| $body:block) => {
        pub fn run($data: &[u8]) $body
    };
    (|$text:ident: &str| $body:block) => {
        pub fn run(data: &[u8]) {
            let Ok($text) = std::str::from_utf8(data) else { return };
            $body
        }
    };
}
pub(crate) use fuzz_target;

fn play(target: &str, run: fn(&[u8])) {
    let number =
        |name: &str, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let mut chance = Chance(SplitMix64::seed_from_u64(number("SEED", 1)));
    let inputs = seeds(target);
    let changes = number("CHANGES", 2000u64.div_ceil(inputs.len() as u64 + 1));
    for input in inputs.iter().map(Vec::as_slice).chain([&b""[..]]) {
        try_out(run, input);
        for _ in 0..changes {
            try_out(run, &changed(input, &mut chance));
        }
    }
}

fn try_out(run: fn(&[u8]), input: &[u8]) {
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| run(input))) {
        eprintln!("the input: b\"{}\"", input.escape_ascii());
        std::panic::resume_unwind(panic);
    }
}

type Inputs = Vec<Vec<u8>>;

/// What is committed, and the messages of the captures that this target reads.
fn seeds(target: &str) -> Inputs {
    let committed = files(&tests().join("fuzz/seeds").join(target));
    committed
        .into_iter()
        .chain(CAPTURED.get(target).into_iter().flatten().cloned())
        .collect()
}

fn tests() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../compat-tests")
}

static CAPTURED: LazyLock<HashMap<String, Inputs>> = LazyLock::new(|| {
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path().join("seeds");
    let made = std::process::Command::new("python3")
        .args([
            tests().join("fuzz/captured_seeds.py"),
            tests().join("captures"),
            folder.clone(),
        ])
        .output()
        .unwrap();
    assert!(
        made.status.success(),
        "{}",
        String::from_utf8_lossy(&made.stderr)
    );
    let targets = folder.read_dir().unwrap().map(|entry| entry.unwrap());
    targets
        .map(|entry| {
            (
                entry.file_name().into_string().unwrap(),
                files(&entry.path()),
            )
        })
        .collect()
});

/// The files of a folder that may be there, in the order of their names.
fn files(folder: &Path) -> Inputs {
    let mut paths: Vec<_> = folder
        .read_dir()
        .into_iter()
        .flatten()
        .map(|entry| entry.unwrap().path())
        .collect();
    paths.sort();
    paths
        .iter()
        .map(|path| std::fs::read(path).unwrap())
        .collect()
}

/// Random numbers.
struct Chance(SplitMix64);

impl Chance {
    fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % bound as u64).unwrap()
    }
}

/// The input with one to four places overwritten, left out, said twice or cut off.
fn changed(input: &[u8], chance: &mut Chance) -> Vec<u8> {
    let mut bytes = input.to_vec();
    for _ in 0..=chance.below(4) {
        let at = chance.below(bytes.len() + 1);
        let end = (at + 1 + chance.below(8)).min(bytes.len());
        match chance.below(5) {
            0 => bytes.truncate(at),
            1 => drop(bytes.drain(at..end)),
            2 => bytes.insert(at, chance.next().to_le_bytes()[0]),
            3 => bytes.extend_from_within(at..end),
            _ => bytes[at..end].fill_with(|| chance.next().to_le_bytes()[0]),
        }
    }
    bytes
}
