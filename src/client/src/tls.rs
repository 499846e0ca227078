//! TLS connections to masters and agents.

use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Once};

use libprocess::Stream;
use libprocess::tls::{Refusal, Tls, TlsConfig};

use crate::Failure;

/// Opens TLS connections.
#[derive(Clone)]
pub struct Connector {
    tls: Tls,
    verifies: bool,
    warning: Arc<Once>,
}

/// A daemon can advertise any text. To OpenSSL, a leading dot means every machine of a domain.
fn is_host_name(name: &str) -> bool {
    (1..=255).contains(&name.len()) && !name.starts_with('.') && !name.contains('\0')
}

/// Whether a handshake failed because of what the peer sent, and not because of the network.
pub(crate) fn is_refusal(error: &io::Error) -> bool {
    let is_for_another_name = error.kind() == io::ErrorKind::PermissionDenied;
    is_for_another_name || error.get_ref().is_some_and(|cause| cause.is::<Refusal>())
}

/// OpenSSL's text for a TLS alert from the peer, if one caused this error.
pub(crate) fn alert_in(error: &(dyn Error + 'static)) -> Option<String> {
    std::iter::successors(Some(error), |&error| error.source())
        .map(ToString::to_string)
        .find(|text| text.contains(" alert "))
}

/// Whether the server completes an anonymous handshake, or refuses it with an alert.
pub(crate) async fn is_spoken_at(authority: &str) -> bool {
    let config = TlsConfig {
        enabled: true,
        enable_tls_v1_3: true,
        ..TlsConfig::default()
    };
    let Ok(connector) = Connector::new(&config) else {
        return false;
    };

    match connector.without_warning().connect(authority, None).await {
        Ok(_) => true,
        Err(error) => alert_in(&error).is_some(),
    }
}

impl Connector {
    pub fn new(config: &TlsConfig) -> Result<Self, Failure> {
        Ok(Self {
            tls: Tls::for_client(config).map_err(|error| Failure::new(error.to_string()))?,
            verifies: config.verify_server_cert,
            warning: Arc::new(Once::new()),
        })
    }

    /// For a caller that sends no secret, and has no `--ca` to which the warning could refer.
    pub fn without_warning(self) -> Self {
        self.warning.call_once(|| {});
        self
    }

    /// Connects to `host:port`. If the host is an IP address, a certificate for `hostname` is accepted too.
    pub async fn connect(
        &self,
        authority: &str,
        hostname: Option<&str>,
    ) -> io::Result<(Stream, SocketAddr)> {
        if !self.verifies {
            self.warning.call_once(|| {
                logging::errln!(
                    "Warning: the certificate of {} is not verified; see --ca",
                    authority.escape_debug()
                );
            });
        }
        let host = authority
            .rsplit_once(':')
            .map_or(authority, |(host, _)| host);
        let is_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        let advertised = hostname.filter(|name| self.verifies && is_host_name(name));

        let mut errors = Vec::new();
        for address in tokio::net::lookup_host(authority).await? {
            let connected = match advertised {
                _ if !is_address => self.tls.connect(address, Some(host)).await,
                Some(name) => self.tls.connect_advertised(address, name).await,
                None => self.tls.connect(address, None).await,
            };
            match connected {
                Ok(stream) => return Ok((stream, address)),
                Err(error) => errors.push(error),
            }
        }

        // A failed handshake says more than a refused connection to another address of the host.
        let error = errors
            .into_iter()
            .min_by_key(|error| error.raw_os_error().is_some());
        Err(error
            .unwrap_or_else(|| io::Error::other("the host name does not resolve to an address")))
    }
}
