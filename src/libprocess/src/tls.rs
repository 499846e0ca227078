//! TLS on the one port of a node, for messages and HTTP alike.
//!
//! `handshake` turns a socket into a [`Stream`], whose `session` encrypts on the thread that reads and writes it. The computations of
//! a node's handshakes take much longer, and run on its `workers`.
//!
//! OpenSSL and not a library in Rust: what Apache Mesos offers by default, key exchange with RSA and CBC, none of those
//! speaks, and peers would have to be configured anew before they could talk to this node.
//!
//! Upstream: `3rdparty/libprocess/src/openssl.cpp`, `src/ssl/openssl_socket.cpp`, `src/posix/libevent`.

mod chain;
mod ciphers;
mod common_name;
mod config;
pub mod engines;
mod expiry;
mod handshake;
mod host_cas;
pub mod relay;
mod reload;
mod refusal;
mod server_name;
mod session;
pub mod trial;
mod verify;
mod workers;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, OnceLock};

use openssl::error::ErrorStack;
use openssl::ssl::{SslContext, SslFiletype, SslMethod, SslMode, SslOptions, SslSessionCacheMode, SslVerifyMode};
use tokio::net::TcpStream;
use tokio::runtime::Handle;

use self::chain::Chain;
use self::handshake::Handshake;
use self::reload::{Loaded, file_versions};
use self::server_name::ServerName;
use self::workers::Workers;
use crate::{Address, Node, Pause, Stream};

pub use config::{HostnameValidation, TlsConfig};
pub use refusal::{Refusal, RefusalKind};
pub(crate) use refusal::is_certificate_alert;
pub(crate) use session::Session;

/// What the first byte of a TLS connection is.
const HANDSHAKE_RECORD: u8 = 0x16;

/// Why a node cannot speak TLS; the texts are upstream's.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("SSL requires key! NOTE: Set path with LIBPROCESS_SSL_KEY_FILE")]
    NoKey,
    #[error("SSL requires certificate! NOTE: Set path with LIBPROCESS_SSL_CERT_FILE")]
    NoCertificate,
    #[error("Could not load {0} '{1}': {2}")]
    File(&'static str, String, ErrorStack),
    #[error("Could not load cert file '{0}': {1}")]
    Weak(String, Refusal),
    #[error(
        "Could not set ciphers '{0}': {1}. Add one that this OpenSSL has, such as AES128-SHA, \
         to LIBPROCESS_SSL_CIPHERS on all machines"
    )]
    Ciphers(String, ErrorStack),
    #[error("Private key does not match the certificate public key: {0}")]
    Mismatch(ErrorStack),
    #[error("Could not set {0} '{1}': {2}")]
    Setting(&'static str, String, ErrorStack),
    #[error("Failed to create SSL context: {0}")]
    Context(#[from] ErrorStack),
}

impl TlsError {
    fn of_certificate(path: &str, error: ErrorStack) -> TlsError {
        let refusal = Refusal::from(&error);
        match refusal.kind {
            RefusalKind::Weak => TlsError::Weak(path.to_owned(), refusal),
            _ => TlsError::File("cert file", path.to_owned(), error),
        }
    }
}

/// What a node needs to speak TLS. Clones share it.
#[derive(Clone)]
pub struct Tls {
    loaded: Arc<Mutex<Loaded>>,
    config: Arc<TlsConfig>,
    /// Only a node has them.
    workers: Option<Arc<Workers>>,
}

impl Tls {
    /// Reads certificates and key; `None` if TLS is not enabled.
    pub fn new(config: &TlsConfig) -> Result<Option<Tls>, TlsError> {
        if !config.enabled {
            return Ok(None);
        }
        config.key_file.as_ref().ok_or(TlsError::NoKey)?;
        config.cert_file.as_ref().ok_or(TlsError::NoCertificate)?;
        Tls::for_client(config).map(Some)
    }

    /// Like [`Tls::new`], for a program that only connects and so needs no certificate of its own.
    pub fn for_client(config: &TlsConfig) -> Result<Tls, TlsError> {
        Tls::with_ca_files(config, &[])
    }

    /// Also loads these files of the CA directory, which OpenSSL would read only when needed.
    fn with_ca_files(config: &TlsConfig, files: &[std::path::PathBuf]) -> Result<Tls, TlsError> {
        if config.support_downgrade {
            tracing::warn!("Failed SSL connections will be downgraded to a non-SSL socket");
        }
        let watched = Some(file_versions(config));
        let mut context = SslContext::builder(SslMethod::tls())?;
        context.set_session_cache_mode(SslSessionCacheMode::OFF);

        // The list can lower the security level, which OpenSSL applies as it loads a certificate.
        let ciphers = context.set_cipher_list(&config.cipher_list(true));
        ciphers.map_err(|error| TlsError::Ciphers(config.ciphers.clone(), error))?;

        if config.verifies_servers() {
            match (&config.ca_file, &config.ca_dir) {
                (None, None) => host_cas::trust(&mut context)?,
                (file, directory) => {
                    let (file, directory) = (file.as_ref().map(std::path::Path::new), directory.as_ref().map(std::path::Path::new));
                    let shown = format!("{}", file.or(directory).unwrap_or(std::path::Path::new("")).display());
                    let loaded = context.load_verify_locations(file, directory);
                    loaded.map_err(|error| TlsError::File("CA file and/or directory", shown, error))?;
                }
            }
            for file in files {
                // OpenSSL skips an invalid file in the directory too.
                let _ = context.load_verify_locations(Some(file), None);
            }
            context.set_verify_depth(config.verification_depth);
            common_name::use_without_dns_names(&mut context);
        }
        if let (Some(certificate), Some(key)) = (&config.cert_file, &config.key_file) {
            let loaded = context.set_certificate_chain_file(certificate);
            loaded.map_err(|error| TlsError::of_certificate(certificate, error))?;
            let loaded = context.set_private_key_file(key, SslFiletype::PEM);
            loaded.map_err(|error| TlsError::File("key file", key.clone(), error))?;
            context.check_private_key().map_err(TlsError::Mismatch)?;
        }
        if config.ecdh_curves != "auto" {
            let curves = context.set_groups_list(&config.ecdh_curves);
            curves.map_err(|error| TlsError::Setting("ECDH curves", config.ecdh_curves.clone(), error))?;
        }
        let versions = [
            (config.enable_ssl_v3, SslOptions::NO_SSLV3),
            (config.enable_tls_v1_0, SslOptions::NO_TLSV1),
            (config.enable_tls_v1_1, SslOptions::NO_TLSV1_1),
            (config.enable_tls_v1_2, SslOptions::NO_TLSV1_2),
            (config.enable_tls_v1_3, SslOptions::NO_TLSV1_3),
        ];
        for (enabled, refuse) in versions {
            if enabled {
                context.clear_options(refuse);
            } else {
                context.set_options(refuse);
            }
        }
        context.set_options(SslOptions::CIPHER_SERVER_PREFERENCE | SslOptions::NO_SSLV2);
        // A second handshake would run on the network thread, and its certificate would not be matched with the peer's name.
        context.set_options(SslOptions::NO_RENEGOTIATION);
        context.set_mode(SslMode::RELEASE_BUFFERS);
        if config.require_client_cert {
            // Every connection proves its certificate anew. A ticket would contain it, and OpenSSL decodes it again to issue one.
            context.set_options(SslOptions::NO_TICKET);
            context.set_num_tickets(0)?;
        }
        let context = context.build();
        let loaded = Loaded { chain: Chain::build(&context), context, watched, expiry: None };
        Ok(Tls { loaded: Arc::new(Mutex::new(loaded)), config: Arc::new(config.clone()), workers: None })
    }

    /// Moves the computations of handshakes to this runtime.
    pub(crate) fn with_workers(self, runtime: Handle) -> Tls {
        Tls { workers: Some(Arc::new(Workers::new(runtime))), ..self }
    }

    /// As the environment of this program asks for it; read once.
    pub fn of_process() -> io::Result<Option<&'static Tls>> {
        static TLS: OnceLock<Result<Option<Tls>, String>> = OnceLock::new();
        let tls = TLS.get_or_init(|| {
            let config = crate::Config::from_env().map_err(|error| error.to_string())?;
            Tls::new(&config.tls).map_err(|error| error.to_string())
        });
        tls.as_ref().map(Option::as_ref).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error.clone()))
    }

    /// The stream of a peer that has connected.
    pub async fn accept(&self, mut stream: TcpStream, peer: SocketAddr) -> io::Result<Stream> {
        if self.config.support_downgrade {
            let mut first = [0];
            if stream.peek(&mut first).await? == 0 || first != [HANDSHAKE_RECORD] {
                return Ok(stream.into());
            }
        }
        let mut ssl = self.new_connection()?;
        ciphers::respect_key_usage(&mut ssl, &self.config)?;
        if self.config.require_client_cert {
            ssl.set_verify(SslVerifyMode::PEER | SslVerifyMode::FAIL_IF_NO_PEER_CERT);
        }
        ssl.set_accept_state();
        let mut handshake = Handshake::incoming(self.workers.as_ref(), peer.ip());
        let session = handshake.run(&mut stream, Session::new(ssl)?).await?;
        if self.config.require_client_cert {
            self.verify(&handshake, &session, peer.ip(), None).await?;
        }
        Ok(Stream::encrypted(stream, session))
    }

    /// Connects to a server; `host` is the name by which it was asked for, if it was not an address.
    pub async fn connect(&self, address: SocketAddr, host: Option<&str>) -> io::Result<Stream> {
        self.connect_over(TcpStream::connect(address).await?, address, host).await
    }

    /// Connects to a server whose certificate may have its address or its advertised `name`.
    pub async fn connect_advertised(&self, address: SocketAddr, name: &str) -> io::Result<Stream> {
        let socket = TcpStream::connect(address).await?;
        self.handshake_or_downgrade(socket, address, ServerName::Advertised(name)).await
    }

    /// Like [`Tls::connect`], on a socket that is already connected to `address`.
    pub(crate) async fn connect_over(&self, socket: TcpStream, address: SocketAddr, host: Option<&str>) -> io::Result<Stream> {
        let name = host.map_or(ServerName::None, ServerName::Requested);
        self.handshake_or_downgrade(socket, address, name).await
    }

    async fn handshake_or_downgrade(
        &self,
        socket: TcpStream,
        address: SocketAddr,
        name: ServerName<'_>,
    ) -> io::Result<Stream> {
        match self.handshake(socket, address, name).await {
            Err(error) if self.config.support_downgrade => {
                tracing::debug!("calling {address} without TLS: {error}");
                TcpStream::connect(address).await.map(Stream::from)
            }
            result => result,
        }
    }

    async fn handshake(
        &self,
        mut stream: TcpStream,
        address: SocketAddr,
        name: ServerName<'_>,
    ) -> io::Result<Stream> {
        let host = name.text();
        let _ = stream.set_nodelay(true);
        let mut ssl = self.new_connection()?;
        if let Some(host) = host {
            ssl.set_hostname(host)?;
        }
        let verifies = self.config.verifies_servers();
        if verifies {
            ssl.set_verify(SslVerifyMode::PEER);
            if self.config.hostname_validation_scheme == HostnameValidation::OpenSsl {
                name.require(&mut ssl, self.config.verify_ipadd.then_some(address.ip()))?;
            }
        }
        ssl.set_connect_state();
        let mut handshake = Handshake::outgoing(self.workers.as_ref(), address);
        let session = handshake.run(&mut stream, Session::new(ssl)?).await?;
        if verifies {
            self.verify(&handshake, &session, address.ip(), host).await?;
        }
        Ok(Stream::encrypted(stream, session))
    }

    /// Whether a certificate, which is good, is also the peer's.
    async fn verify(&self, handshake: &Handshake<'_>, session: &Session, ip: IpAddr, host: Option<&str>) -> io::Result<()> {
        let refused = |text: String| io::Error::new(io::ErrorKind::PermissionDenied, text);
        let certificate = session.ssl().peer_certificate().ok_or_else(|| refused("Peer did not provide certificate".to_owned()))?;
        if self.config.hostname_validation_scheme == HostnameValidation::OpenSsl {
            return Ok(());
        }

        let reverse = handshake.reverse_lookup(ip).await;
        verify::check(&certificate, ip, reverse.as_deref(), host, self.config.verify_ipadd)
            .map_err(|refusal| io::Error::new(io::ErrorKind::PermissionDenied, refusal))
    }
}

impl Node {
    /// The waits of TLS handshakes for this node: those that last, and those that have ended since the previous call.
    pub fn take_handshake_pauses(&self) -> Vec<Pause> {
        self.handshake_workers().map(|workers| workers.pauses.take()).unwrap_or_default()
    }

    /// Whether a connection to this peer is waiting for this node's part of a TLS handshake.
    pub fn is_handshake_paused(&self, peer: Address) -> bool {
        self.handshake_workers().is_some_and(|workers| workers.pauses.includes(peer))
    }

    fn handshake_workers(&self) -> Option<&Workers> {
        self.inner.tls.as_ref()?.workers.as_deref()
    }
}

impl std::fmt::Debug for Tls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tls").field("config", &self.config).finish_non_exhaustive()
    }
}
