//! The built-in replacement for the DC/OS hook that deletes `.dockercfg` from a sandbox once the image is pulled.

use std::io::ErrorKind;
use std::path::PathBuf;

use containerizer::hooks::{Answer, Hook};
use containerizer::{ContainerId, hold_sandbox};
use daemon::modules::DOCKERCFG_REMOVER;

#[derive(Debug)]
pub(super) struct Remover;

impl Hook for Remover {
    fn name(&self) -> &str {
        DOCKERCFG_REMOVER
    }

    fn post_fetch<'a>(&'a self, _container: &'a ContainerId, sandbox: &'a str) -> Answer<'a, ()> {
        let sandbox = PathBuf::from(sandbox);
        Box::pin(async move {
            match tokio::task::spawn_blocking(move || hold_sandbox(&sandbox)?.remove(".dockercfg"))
                .await?
            {
                Err(error) if error.kind() != ErrorKind::NotFound => Err(format!(
                    "Failed to remove '.dockercfg': {}",
                    stout::strerror(&error)
                )
                .into()),
                _ => Ok(None),
            }
        })
    }
}
