//! Certificates that are renewed while a program runs.
//!
//! A driver lives in a framework's process and gets no signal, so it rereads changed files before a handshake. A daemon rereads
//! them only on request, so that operators can replace several files first.

use std::os::unix::fs::MetadataExt as _;

use openssl::error::ErrorStack;
use openssl::ssl::{Ssl, SslContext};

use super::{Chain, Tls, TlsConfig, TlsError, expiry};
use crate::Node;
use crate::metrics::lock;

/// The inode, size and change time of each file.
pub(super) type FileVersions = [Option<(u64, u64, i64, i64)>; 4];

/// What was last read from the files.
#[derive(Clone)]
pub(super) struct Loaded {
    pub context: SslContext,
    pub chain: Option<Chain>,
    /// The files' versions before they were read; `None` in a daemon.
    pub watched: Option<FileVersions>,
    /// Only a daemon computes it.
    pub expiry: Option<i64>,
}

pub(super) fn file_versions(config: &TlsConfig) -> FileVersions {
    [
        &config.cert_file,
        &config.key_file,
        &config.ca_file,
        &config.ca_dir,
    ]
    .map(|path| {
        // A pipe can be read only once.
        let file = std::fs::metadata(path.as_ref()?)
            .ok()
            .filter(|file| file.is_file() || file.is_dir())?;
        Some((file.ino(), file.size(), file.ctime(), file.ctime_nsec()))
    })
}

impl Tls {
    /// OpenSSL's state for a new connection.
    pub(super) fn new_connection(&self) -> Result<Ssl, ErrorStack> {
        let loaded = self.current();
        let mut ssl = Ssl::new(&loaded.context)?;

        if let Some(chain) = &loaded.chain {
            chain.apply(&mut ssl)?;
        }
        Ok(ssl)
    }

    fn context(&self) -> SslContext {
        self.current().context
    }

    fn current(&self) -> Loaded {
        let mut loaded = lock(&self.loaded);
        if loaded
            .watched
            .is_some_and(|versions| versions != file_versions(&self.config))
        {
            match Tls::for_client(&self.config) {
                Ok(new) => {
                    tracing::info!(
                        "Reloaded the TLS certificate, key and CAs, because their files have changed"
                    );
                    loaded.clone_from(&lock(&new.loaded));
                }
                Err(error) => {
                    tracing::warn!("Keeping the previous TLS certificate, key and CAs: {error}")
                }
            }
        }
        loaded.clone()
    }

    /// Uses `context` until the next call, also in the process's HTTP client.
    fn pin(&self, context: SslContext) {
        let expiry = context
            .certificate()
            .and_then(|own| expiry::of_chain(own, &self.config));
        let loaded = Loaded {
            chain: Chain::build(&context),
            context,
            watched: None,
            expiry,
        };
        if let Ok(Some(of_clients)) = Tls::of_process()
            && of_clients.config == self.config
        {
            lock(&of_clients.loaded).clone_from(&loaded);
        }
        *lock(&self.loaded) = loaded;
    }
}

impl Node {
    /// From now on, only [`Node::reload_tls`] rereads the files.
    pub fn reload_tls_only_on_request(&self) {
        if let Some(tls) = &self.inner.tls {
            tls.pin(tls.context());
        }
    }

    /// Rereads the certificate, key and CAs for new connections. If the certificate has changed, returns when it expires. An
    /// error changes nothing.
    pub fn reload_tls(&self) -> Result<Option<String>, TlsError> {
        let Some(tls) = &self.inner.tls else {
            return Ok(None);
        };
        let (old, new) = (tls.context(), Tls::for_client(&tls.config)?.context());
        tls.pin(new.clone());
        let other = new
            .certificate()
            .filter(|certificate| old.certificate() != Some(*certificate));
        Ok(other.map(|certificate| certificate.not_after().to_string()))
    }
}
