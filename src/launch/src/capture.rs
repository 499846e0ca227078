//! What a program prints, kept in memory: unlike a pipe it takes everything, so that nobody has to read while the
//! program runs.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::process::Stdio;

/// More than docker says about any container.
const MOST: usize = 16 * 1024 * 1024;

/// A file without a name.
#[derive(Debug)]
pub struct Capture(File);

impl Capture {
    /// An empty one.
    pub fn new() -> io::Result<Capture> {
        linux::memory_file::create(c"output").map(Capture)
    }

    /// A standard input that is at its end, and has `text` for a program that opens `/dev/stdin`.
    pub fn holding(text: &str) -> io::Result<Stdio> {
        let Capture(mut file) = Capture::new()?;
        io::Write::write_all(&mut file, text.as_bytes())?;
        Ok(file.into())
    }

    /// For the program's standard output or error.
    pub fn stdio(&self) -> io::Result<Stdio> {
        self.0.try_clone().map(Stdio::from)
    }

    /// What was printed so far.
    pub fn text(&self) -> String {
        let length = self.0.metadata().map_or(0, |file| usize::try_from(file.len()).unwrap_or(MOST).min(MOST));
        let mut bytes = vec![0; length];
        match self.0.read_exact_at(&mut bytes, 0) {
            Ok(()) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(_) => String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_program_need_not_be_read_from_while_it_runs() {
        let output = Capture::new().unwrap();
        let script = "head -c 300000 /dev/zero | tr '\\0' x; echo end";
        let status = Command::new("sh").args(["-c", script]).stdout(output.stdio().unwrap()).status().unwrap();
        assert!(status.success());
        let text = output.text();
        assert_eq!((text.len(), text.ends_with("xend\n")), (300_004, true));
    }
}
