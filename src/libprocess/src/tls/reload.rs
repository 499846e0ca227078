//! Certificates that are renewed while a node runs.

use super::{Tls, TlsError};
use crate::Node;
use crate::metrics::lock;

impl Node {
    /// Reads certificate, key and authorities again, for the connections that are made from now on. If the certificate is another
    /// one, gives the time at which it expires. An error leaves all as it was.
    pub fn reload_tls(&self) -> Result<Option<String>, TlsError> {
        let Some(tls) = &self.inner.tls else {
            return Ok(None);
        };
        let Some(new) = Tls::new(&tls.config)? else {
            return Ok(None);
        };
        let new = lock(&new.context).clone();
        if let Ok(Some(of_clients)) = Tls::of_process()
            && of_clients.config == tls.config
        {
            lock(&of_clients.context).clone_from(&new);
        }
        let old = std::mem::replace(&mut *lock(&tls.context), new.clone());
        let other = new
            .certificate()
            .filter(|certificate| old.certificate() != Some(*certificate));
        Ok(other.map(|certificate| certificate.not_after().to_string()))
    }
}
