//! The destination that is a program. It starts with the first output, and again after it has exited.

use std::io::{self, Write};
use std::process::{Child, Stdio};

use super::{Program, Sink};
use crate::environment::DEFAULT_PATH;

pub(super) struct Pipe {
    program: Program,
    child: Option<Child>,
}

impl Pipe {
    pub(super) fn new(program: Program) -> Self {
        Self {
            program,
            child: None,
        }
    }

    fn start(&self) -> io::Result<Child> {
        let (path, arguments) = self
            .program
            .words
            .split_first()
            .ok_or(io::ErrorKind::InvalidInput)?;
        let mut command = crate::program::command(path);
        command.args(arguments).env_clear().env(
            "PATH",
            std::env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into()),
        );
        command
            .envs(&self.program.environment)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut child = match self.child.take() {
            Some(child) => child,
            None => self.start()?,
        };
        if child
            .stdin
            .as_mut()
            .is_some_and(|input| input.write_all(bytes).is_ok())
        {
            self.child = Some(child);
            return Ok(());
        }
        // It may only have closed its input.
        let _ = child.kill();
        Err(io::Error::other(format!(
            "it stopped reading ({})",
            child.wait()?
        )))
    }
}

impl Sink for Pipe {
    fn records(&mut self, piece: Vec<u8>) -> Vec<Vec<u8>> {
        if piece.is_empty() {
            Vec::new()
        } else {
            vec![piece]
        }
    }

    fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        let written = self.write(bytes);
        let path = self.program.words.first().map_or("", String::as_str);
        written.map_err(|error| io::Error::new(error.kind(), format!("{path}: {error}")))
    }

    fn close(&mut self) {
        // `wait` closes its input first.
        let _ = self.child.take().map(|mut child| child.wait());
    }
}
