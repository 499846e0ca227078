//! The chain that is sent with a certificate whose file has none.
//!
//! OpenSSL would build it from the trusted CAs in every handshake, verify its signatures, and send
//! the root too, which the peer decodes but cannot use. So the chain is built once for each load.
//! Wherever that could give a peer less than it needs, the work is left to OpenSSL.

use std::ffi::{c_int, c_long, c_void};
use std::ptr::null_mut;

use foreign_types::ForeignTypeRef as _;
use openssl::asn1::Asn1Time;
use openssl::error::ErrorStack;
use openssl::ssl::{Ssl, SslContextRef, SslMode, SslRef};
use openssl::stack::Stack;
use openssl::x509::{X509, X509Ref, X509StoreContext, X509StoreContextRef, X509VerifyResult};

const SSL_CTRL_MODE: c_int = 33;
const SSL_CTRL_GET_CHAIN_CERTS: c_int = 115;

// The crate `openssl` has neither the chain of a certificate file nor the mode of one connection.
unsafe extern "C" {
    fn SSL_ctrl(ssl: *mut c_void, command: c_int, number: c_long, data: *mut c_void) -> c_long;
}

/// A verified chain.
#[derive(Clone)]
pub(super) struct Chain {
    /// What is sent after the certificate itself.
    issuers: Vec<X509>,
    /// Of all members, including the certificate and the root.
    first_to_expire: X509,
}

impl Chain {
    /// `None` if the certificate file has a chain, or the trusted CAs do not give a valid one.
    pub(super) fn build(context: &SslContextRef) -> Option<Chain> {
        let mut trial = Ssl::new(context).ok()?;
        if has_supplied_chain(&trial) {
            return None;
        }

        let members = verified_members(context)?;
        let first_to_expire = members.iter().cloned().reduce(earlier_to_expire)?;
        let mut issuers = members.get(1..)?.to_vec();

        // OpenSSL refuses a CA that is too weak. That must not fail the connections of a client
        // that is never asked for its certificate.
        add_all(&mut trial, &issuers).ok()?;

        // A peer that trusts the root has it. Any other CA may be its only way to one it trusts.
        issuers.pop_if(|last| is_self_signed(last));
        Some(Chain {
            issuers,
            first_to_expire,
        })
    }

    /// Makes a connection send this chain, unless a member has expired. OpenSSL may then find a
    /// renewed CA among the trusted ones.
    pub(super) fn apply(&self, ssl: &mut SslRef) -> Result<(), ErrorStack> {
        if self.first_to_expire.not_after() <= Asn1Time::days_from_now(0)? {
            return Ok(());
        }

        // Without this, an empty list would count as no chain.
        let mode = SslMode::NO_AUTO_CHAIN.bits();
        // SAFETY: the connection is valid, and this command reads no data.
        unsafe { SSL_ctrl(ssl.as_ptr().cast(), SSL_CTRL_MODE, mode, null_mut()) };
        add_all(ssl, &self.issuers)
    }
}

fn has_supplied_chain(ssl: &SslRef) -> bool {
    let mut chain: *mut c_void = null_mut();
    let output = (&raw mut chain).cast();

    // SAFETY: the connection is valid, and this command writes one pointer, which it still owns.
    unsafe { SSL_ctrl(ssl.as_ptr().cast(), SSL_CTRL_GET_CHAIN_CERTS, 0, output) };
    !chain.is_null()
}

/// The same search as OpenSSL's in a handshake. The first member is the certificate itself.
fn verified_members(context: &SslContextRef) -> Option<Vec<X509>> {
    let (certificate, untrusted) = (context.certificate()?, Stack::new().ok()?);
    let mut search = X509StoreContext::new().ok()?;
    let members = search.init(context.cert_store(), certificate, &untrusted, verify);

    // A failed search leaves errors behind, which this thread's next handshake would report.
    drop(ErrorStack::get());
    members.ok()?
}

fn verify(search: &mut X509StoreContextRef) -> Result<Option<Vec<X509>>, ErrorStack> {
    let is_valid = search.verify_cert()?;
    let members = search.chain().filter(|_| is_valid);
    Ok(members.map(|members| members.iter().map(X509Ref::to_owned).collect()))
}

fn add_all(ssl: &mut SslRef, issuers: &[X509]) -> Result<(), ErrorStack> {
    issuers
        .iter()
        .try_for_each(|issuer| ssl.add_chain_cert(issuer.clone()))
}

fn earlier_to_expire(one: X509, other: X509) -> X509 {
    if one.not_after() <= other.not_after() {
        one
    } else {
        other
    }
}

/// Equal names are not enough: a CA's new key can be signed by its old one.
fn is_self_signed(certificate: &X509Ref) -> bool {
    let signed = certificate
        .public_key()
        .and_then(|key| certificate.verify(&key));

    certificate.issued(certificate) == X509VerifyResult::OK && signed.unwrap_or(false)
}
