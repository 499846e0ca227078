//! The private directory with HAProxy's configuration, certificates and sockets.

use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

use proxy_core::haproxy::{Features, certificate_file, configuration, preamble};
use proxy_core::selection::Servers;
use tempfile::TempDir;

use crate::mesos::Failure;
use crate::mesos::proxy::file::Setup;

const INCLUDED_COPY: &str = "included.cfg";

/// Only its owner can enter it, because it has private keys, and its sockets control HAProxy.
pub struct Files(TempDir);

impl Files {
    pub fn new() -> Result<Self, Failure> {
        let mut builder = tempfile::Builder::new();
        let private = fs::Permissions::from_mode(0o700);
        let directory = builder
            .prefix("mesos-proxy-")
            .permissions(private)
            .tempdir();
        let directory = directory.map_err(|error| Failure::of_file(&env::temp_dir(), &error))?;
        Ok(Self(directory))
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn write(&self, name: &str, text: &str) -> Result<PathBuf, Failure> {
        let path = self.path(name);
        write(&path, text.as_bytes())?;
        Ok(path)
    }

    /// Returns the files of the configuration, in their order.
    pub fn write_setup(
        &self,
        setup: &Setup,
        servers: &[Servers],
        features: Features,
    ) -> Result<Vec<PathBuf>, Failure> {
        let directory = self.write_certificates(setup)?;
        let (routes, lists) = configuration(&setup.file, servers, features, &directory);
        for (path, text) in lists {
            write(Path::new(&path), text.as_bytes())?;
        }

        let included = setup.included.as_ref().map_or("", |one| &one.text);
        Ok(vec![
            self.write("preamble.cfg", &preamble(features))?,
            self.write(INCLUDED_COPY, included)?,
            self.write("routes.cfg", &routes)?,
        ])
    }

    /// HAProxy's alerts, in which each file has the operator's name for it.
    pub fn refusal(&self, title: &str, messages: &str, setup: &Setup) -> Failure {
        let is_alert = |line: &&str| !line.starts_with("[NOTICE]") && !line.ends_with(" started.");
        let lines = messages.lines().filter(is_alert);
        let mut text = lines.fold(format!("{title}:"), |text, line| text + "\n" + line);

        if let Some(included) = &setup.included {
            let copy = self.path(INCLUDED_COPY);
            text = text.replace(&*copy.to_string_lossy(), &included.path.to_string_lossy());
        }
        for (route, certificate) in &setup.certificates {
            let copy = certificate_file(&self.certificates(), *route);
            text = text.replace(&copy, &certificate.path.to_string_lossy());
        }
        Failure::new(text)
    }

    fn certificates(&self) -> String {
        self.path("tls").to_string_lossy().into_owned()
    }

    /// Returns their directory. HAProxy reads them only at its start.
    fn write_certificates(&self, setup: &Setup) -> Result<String, Failure> {
        let directory = self.certificates();
        let is_plain = |letter: char| letter.is_alphanumeric() || "/._-+@=".contains(letter);
        if !setup.certificates.is_empty() && !directory.chars().all(is_plain) {
            return Err(Failure::new(format!(
                "HAProxy cannot read certificates from {directory}. \
                 Set TMPDIR to a path without spaces or special characters"
            )));
        }

        let path = self.path("tls");
        let emptied = match fs::remove_dir_all(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => fs::create_dir(&path),
        };
        emptied.map_err(|error| Failure::of_file(&path, &error))?;

        for (route, certificate) in &setup.certificates {
            let path = certificate_file(&directory, *route);
            write(Path::new(&path), &certificate.pem)?;
        }
        Ok(directory)
    }
}

fn write(path: &Path, contents: &[u8]) -> Result<(), Failure> {
    fs::write(path, contents).map_err(|error| Failure::of_file(path, &error))
}
