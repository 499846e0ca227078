//! Reads the operator's files. That happens only at a start or a reload, so a file that is being
//! edited cannot break a later restart of HAProxy.

use std::fs;
use std::path::{Path, PathBuf};

use proxy_core::routes::{self, Route};

use crate::mesos::Failure;

pub struct Setup {
    pub routes: Vec<Route>,
    pub included: Option<Included>,
}

/// The operator's own sections for HAProxy.
pub struct Included {
    pub path: PathBuf,
    pub text: String,
}

impl Setup {
    pub fn load(path: &Path) -> Result<Self, Failure> {
        let text = read(path)?;
        let file = routes::parse(&text).map_err(|mistake| {
            let remark = stout::text::remark(&text).map_or_default(|remark| format!(" ({remark})"));
            at(path, mistake.line, &format!("{}{remark}", mistake.text))
        })?;

        let directory = path.parent().unwrap_or(path);
        let included = file
            .include
            .map(|name| Included::load(directory.join(name)));
        Ok(Self {
            routes: file.routes,
            included: included.transpose()?,
        })
    }
}

impl Included {
    fn load(path: PathBuf) -> Result<Self, Failure> {
        // HAProxy refuses a last line without its end.
        let text = read(&path)? + "\n";
        Ok(Self { path, text })
    }
}

fn read(path: &Path) -> Result<String, Failure> {
    let bytes = fs::read(path).map_err(|error| Failure::of_file(path, &error))?;
    stout::text::decode(&bytes).map_err(|error| at(path, error.line, error.cause))
}

fn at(path: &Path, line: usize, text: &str) -> Failure {
    Failure::new(format!("{}:{line}: {text}", path.display()))
}
