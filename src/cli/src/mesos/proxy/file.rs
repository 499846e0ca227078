//! Reads the operator's files. That happens only at a start or a reload, so a file that is being
//! edited cannot break a later restart of HAProxy.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};

use proxy_core::routes::{self, File};

use super::certificate::Certificate;
use crate::mesos::Failure;

#[derive(PartialEq)]
pub struct Setup {
    pub file: File,
    /// By the position of their route.
    pub certificates: HashMap<usize, Certificate>,
    pub warnings: Vec<String>,
    pub included: Option<Included>,
}

/// The operator's own sections for HAProxy.
#[derive(PartialEq)]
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
        let (mut certificates, mut warnings) = (HashMap::new(), Vec::new());
        for (index, route) in file.routes.iter().enumerate() {
            if let (Some(name), Some(host)) = (&route.certificate, &route.host) {
                let key = directory.join(route.private_key.as_ref().unwrap_or(name));
                let certificate = Certificate::load(directory.join(name), &key)?;
                let warning = certificate.warning(host);
                warnings.extend(warning.filter(|text| !warnings.contains(text)));
                certificates.insert(index, certificate);
            }
        }

        let included = (file.include.as_ref()).map(|name| Included::load(directory.join(name)));
        let included = included.transpose()?;
        let with_metrics = included.as_ref().filter(|_| file.status.is_some());
        warnings.extend(with_metrics.and_then(Included::log_warning));
        Ok(Self {
            file,
            certificates,
            warnings,
            included,
        })
    }

    /// The addresses of the operator's own listeners, as they are written. `None` if the included
    /// sections rely on the signal with which HAProxy is usually reloaded.
    pub fn own_listeners(&self) -> Option<BTreeSet<String>> {
        let mut addresses = BTreeSet::new();
        for words in self.included.iter().flat_map(Included::directives) {
            match words {
                ("bind", address) => drop(addresses.insert(address.to_owned())),
                ("peers" | "hard-stop-after", _) | ("stats", "socket") => return None,
                _ => {}
            }
        }
        Some(addresses)
    }
}

impl Included {
    fn load(path: PathBuf) -> Result<Self, Failure> {
        // HAProxy refuses a last line without its end.
        let text = read(&path)? + "\n";
        Ok(Self { path, text })
    }

    /// The first two words of each line.
    fn directives(&self) -> impl Iterator<Item = (&str, &str)> {
        self.text.lines().filter_map(|line| {
            let mut words = line.split_whitespace();
            Some((words.next()?, words.next().unwrap_or_default()))
        })
    }

    /// The metrics are counted from a standard line for each request.
    fn log_warning(&self) -> Option<String> {
        let is_overridden =
            |words| matches!(words, ("log-format", _) | ("option", "dontlog-normal"));
        self.directives().any(is_overridden).then(|| {
            let path = self.path.display();
            format!(
                "Warning: with 'status', the routes ignore log-format and dontlog-normal in {path}"
            )
        })
    }
}

pub fn read(path: &Path) -> Result<String, Failure> {
    let bytes = fs::read(path).map_err(|error| Failure::of_file(path, &error))?;
    stout::text::decode(&bytes).map_err(|error| at(path, error.line, error.cause))
}

fn at(path: &Path, line: usize, text: &str) -> Failure {
    Failure::new(format!("{}:{line}: {text}", path.display()))
}
