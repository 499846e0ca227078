//! TLS towards masters. OpenSSL, because rustls has none of the ciphers that Apache Mesos offers by default.

use std::path::Path;
use std::pin::Pin;

use openssl::error::ErrorStack;
use openssl::ssl::{SslConnector, SslFiletype, SslMethod};
use openssl::x509::X509VerifyResult;
use openssl::x509::store::X509StoreBuilder;
use tokio::net::TcpStream;
use tokio_openssl::SslStream;

use super::{Error, Tls, disconnected};

fn unusable(path: &Path) -> impl Fn(ErrorStack) -> Error {
    move |error| {
        let cause =
            std::fs::File::open(path).map_or_else(|error| error.to_string(), |_| error.to_string());
        Error::Invalid(format!("cannot use '{}' for TLS: {cause}", path.display()))
    }
}

pub(super) fn connector(files: &Tls) -> Result<SslConnector, Error> {
    let mut builder = SslConnector::builder(SslMethod::tls())
        .map_err(|error| Error::Invalid(format!("cannot set up TLS: {error}")))?;
    if let Some(path) = &files.ca_file {
        builder.set_cert_store(X509StoreBuilder::new().map_err(unusable(path))?.build());
        builder.set_ca_file(path).map_err(unusable(path))?;
    }
    if let Some((chain, key)) = &files.identity {
        builder
            .set_certificate_chain_file(chain)
            .map_err(unusable(chain))?;
        builder
            .set_private_key_file(key, SslFiletype::PEM)
            .map_err(unusable(key))?;
    }
    Ok(builder.build())
}

pub(super) async fn encrypt(
    connector: &SslConnector,
    host: &str,
    stream: TcpStream,
) -> Result<SslStream<TcpStream>, Error> {
    let ssl = connector
        .configure()
        .and_then(|ssl| ssl.into_ssl(host.trim_matches(['[', ']'])));
    let mut stream = ssl
        .and_then(|ssl| SslStream::new(ssl, stream))
        .map_err(disconnected)?;
    let shaken = Pin::new(&mut stream).connect().await;
    match (shaken, stream.ssl().verify_result()) {
        (Ok(()), _) => Ok(stream),
        (Err(error), X509VerifyResult::OK) => {
            Err(disconnected(format!("TLS handshake failed: {error}")))
        }
        (Err(_), cause) => Err(disconnected(format!(
            "its certificate is not trusted: {cause}"
        ))),
    }
}
