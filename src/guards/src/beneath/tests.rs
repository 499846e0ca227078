use std::io::Write;
use std::os::unix::fs::symlink;

use super::*;

/// `inside` is a task's; `outside` has one file, `a`.
struct Scratch {
    root: tempfile::TempDir,
    inside: PathBuf,
    outside: PathBuf,
    held: Held,
}

impl Scratch {
    fn new() -> Scratch {
        let root = tempfile::tempdir().unwrap();
        let (inside, outside) = (root.path().join("inside"), root.path().join("outside"));
        std::fs::create_dir_all(&inside).unwrap();
        std::fs::create_dir_all(&outside).unwrap();
        std::fs::write(outside.join("a"), "private").unwrap();
        Scratch {
            held: Held::trusted(&inside).unwrap(),
            root,
            inside,
            outside,
        }
    }

    fn read(&self, path: impl AsRef<Path>) -> io::Result<String> {
        io::read_to_string(self.held.follow(path)?.read()?)
    }

    fn outside_is_untouched(&self) -> bool {
        let count = |path| std::fs::read_dir(path).unwrap().count();
        (count(self.root.path()), count(&self.outside)) == (2, 1)
            && std::fs::read(self.outside.join("a")).unwrap() == b"private"
    }
}

#[test]
fn reading_follows_links_that_end_inside_and_writing_follows_none() {
    let scratch = Scratch::new();
    scratch
        .held
        .append("file", 0o644)
        .unwrap()
        .write_all(b"one")
        .unwrap();
    scratch
        .held
        .append("file", 0o644)
        .unwrap()
        .write_all(b"two")
        .unwrap();
    symlink(scratch.inside.join("file"), scratch.inside.join("absolute")).unwrap();
    symlink("../outside", scratch.inside.join("out")).unwrap();
    assert_eq!(scratch.read("absolute").unwrap(), "onetwo");
    assert!(is_refusal(&scratch.read("out/a").unwrap_err()));
    let refusal = scratch
        .held
        .append("absolute", 0o644)
        .unwrap_err()
        .to_string();
    assert!(
        refusal.contains("absolute' is a symbolic link")
            && refusal.contains("--disabled_guards=sandbox_links")
    );
}

#[test]
fn links_are_resolved_only_while_they_stay_inside() {
    let scratch = Scratch::new();
    scratch.held.make_directories("releases/1").unwrap();
    let links = [
        ("current", "./releases/1"),
        ("releases/1/log", "../../shared"),
        ("alias", "/srv/current"),
        ("up", "current/../../.."),
        ("escape", "/srv/../etc"),
        ("prefix", "/srv2"),
        ("loop", "loop"),
    ];
    for (name, target) in links {
        symlink(target, scratch.inside.join(name)).unwrap();
    }
    let resolve = |path: &str| scratch.held.resolve(Path::new(path), &["/srv".into()]);
    assert_eq!(resolve("current/log/new").unwrap(), Path::new("shared/new"));
    assert_eq!(resolve("alias").unwrap(), Path::new("releases/1"));
    for path in ["up", "escape", "prefix", "../outside"] {
        assert!(is_refusal(&resolve(path).unwrap_err()), "{path}");
    }
    assert_eq!(
        resolve("loop").unwrap_err().raw_os_error(),
        Some(libc::ELOOP)
    );
}

#[test]
fn hard_links_and_fifos_are_not_opened() {
    let scratch = Scratch::new();
    std::fs::hard_link(scratch.outside.join("a"), scratch.inside.join("hard")).unwrap();
    nix::unistd::mkfifo(&scratch.inside.join("fifo"), Mode::S_IRWXU).unwrap();
    for name in ["hard", "fifo"] {
        assert!(is_refusal(&scratch.held.append(name, 0o644).unwrap_err()));
    }
    assert!(scratch.read("fifo").is_err());
}

#[test]
fn what_is_held_stays_when_its_name_becomes_a_link() {
    let scratch = Scratch::new();
    let directory = scratch.held.make_directories("d").unwrap();
    std::fs::rename(scratch.inside.join("d"), scratch.inside.join("moved")).unwrap();
    symlink(&scratch.outside, scratch.inside.join("d")).unwrap();
    directory.create("new", 0o644).unwrap();
    directory.remove_all("a").unwrap();
    assert!(scratch.inside.join("moved/new").exists() && scratch.outside_is_untouched());
}

#[test]
fn no_sequence_of_operations_and_links_reaches_outside() {
    let scratch = Scratch::new();
    let targets = [
        scratch.outside.clone(),
        scratch.outside.join("a"),
        scratch.outside.join("b"),
        "../outside".into(),
        "b".into(),
    ];
    let mut seed = 12u64;
    let mut draw = |below: usize| {
        seed = seed
            .wrapping_mul(6364136223846793005)
            .wrapping_add(1442695040888963407);
        (seed >> 33) as usize % below
    };
    let (mut done, mut refused) = (0, 0);
    for step in 0..5000 {
        let mut path = PathBuf::from(["a", "b", "c", ".", "../outside"][draw(5)]);
        path.extend((0..draw(3)).map(|_| ["a", "b", "."][draw(3)]));
        let held = &scratch.held;
        if draw(2) == 0 {
            path = held.resolve(&path, &[]).unwrap_or(path);
        }
        let result = match draw(7) {
            0 | 1 => held.link(&path, &targets[draw(targets.len())]),
            2 => held.make_mount_point(&path, draw(2) == 0).map(drop),
            3 => held
                .append(&path, 0o644)
                .and_then(|mut file| file.write_all(b"x")),
            4 => held.remove(&path),
            5 => held.remove_all(&path),
            _ => scratch.read(&path).map(|text| assert_ne!(text, "private")),
        };
        done += usize::from(result.is_ok());
        refused += usize::from(result.is_err_and(|error| is_refusal(&error)));
        assert!(scratch.outside_is_untouched(), "step {step}: {path:?}");
    }
    assert!(done > 500 && refused > 500, "{done} {refused}");
}
