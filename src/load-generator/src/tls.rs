//! The agents' TLS, with certificates verified in both directions.
//!
//! The agents have a P-256 key. With RSA, their signatures would cost the generator as much as the
//! master's cost the master. The master pays more to verify P-256 than it would for RSA.

use std::net::{IpAddr, Ipv4Addr};
use std::pin::Pin;
use std::{fs, io};

use openssl::asn1::{Asn1Integer, Asn1Time};
use openssl::bn::BigNum;
use openssl::ec::{EcGroup, EcKey};
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::{PKey, Private};
use openssl::ssl::{Ssl, SslContext, SslMethod, SslMode, SslVerifyMode};
use openssl::x509::extension::SubjectAlternativeName;
use openssl::x509::{X509, X509Name};
use tokio::net::TcpStream;
use tokio_openssl::SslStream;

use crate::control::Security;

pub struct Issuer {
    certificate: X509,
    key: PKey<Private>,
    agent_key: PKey<Private>,
    context: SslContext,
}

/// What one address presents.
#[derive(Clone)]
pub struct Identity {
    context: SslContext,
    certificate: X509,
    key: PKey<Private>,
}

impl Issuer {
    pub fn new(security: &Security) -> io::Result<Self> {
        let mut context = SslContext::builder(SslMethod::tls())?;
        context.set_ca_file(&security.certificate)?;
        context.set_verify(SslVerifyMode::PEER | SslVerifyMode::FAIL_IF_NO_PEER_CERT);
        context.set_mode(SslMode::ACCEPT_MOVING_WRITE_BUFFER | SslMode::ENABLE_PARTIAL_WRITE);
        // Otherwise the host's OpenSSL configuration picks the curve.
        context.set_groups_list("P-256")?;
        let curve = EcGroup::from_curve_name(Nid::X9_62_PRIME256V1)?;
        Ok(Self {
            certificate: X509::from_pem(&fs::read(&security.certificate)?)?,
            key: PKey::private_key_from_pem(&fs::read(&security.key)?)?,
            agent_key: PKey::from_ec_key(EcKey::generate(&curve)?)?,
            context: context.build(),
        })
    }

    pub fn issue(&self, ip: Ipv4Addr) -> io::Result<Identity> {
        let mut name = X509Name::builder()?;
        name.append_entry_by_nid(Nid::COMMONNAME, &ip.to_string())?;
        let mut certificate = X509::builder()?;
        certificate.set_version(2)?;
        certificate
            .set_serial_number(&*Asn1Integer::from_bn(&*BigNum::from_u32(ip.to_bits())?)?)?;
        certificate.set_subject_name(&name.build())?;
        certificate.set_issuer_name(self.certificate.subject_name())?;
        certificate.set_not_before(self.certificate.not_before())?;
        certificate.set_not_after(&*Asn1Time::days_from_now(1)?)?;
        certificate.set_pubkey(&self.agent_key)?;
        let context = certificate.x509v3_context(Some(&self.certificate), None);
        let address = SubjectAlternativeName::new()
            .ip(&ip.to_string())
            .build(&context)?;
        certificate.append_extension(address)?;
        certificate.sign(&self.key, MessageDigest::sha256())?;
        Ok(Identity {
            context: self.context.clone(),
            certificate: certificate.build(),
            key: self.agent_key.clone(),
        })
    }
}

impl Identity {
    fn session(&self) -> io::Result<Ssl> {
        let mut session = Ssl::new(&self.context)?;
        session.set_certificate(&self.certificate)?;
        session.set_private_key(&self.key)?;
        Ok(session)
    }

    pub async fn connect(
        &self,
        socket: TcpStream,
        server: IpAddr,
    ) -> io::Result<SslStream<TcpStream>> {
        let mut session = self.session()?;
        session.param_mut().set_ip(server)?;
        let mut stream = SslStream::new(session, socket)?;
        Pin::new(&mut stream)
            .connect()
            .await
            .map_err(io::Error::other)?;
        Ok(stream)
    }

    pub async fn accept(&self, socket: TcpStream) -> io::Result<SslStream<TcpStream>> {
        let mut stream = SslStream::new(self.session()?, socket)?;
        Pin::new(&mut stream)
            .accept()
            .await
            .map_err(io::Error::other)?;
        Ok(stream)
    }
}
