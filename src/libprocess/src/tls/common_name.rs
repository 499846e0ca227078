//! Treats the common name as the host name of a certificate that has no DNS names.
//!
//! OpenSSL did so by default before 4.1, both to match a server's name and to apply a CA's name
//! constraints. The flag that restores this would also let the common name override DNS names, so
//! it is set only once the peer's certificate is known.

use std::ffi::{c_int, c_void};
use std::ptr::null_mut;

use foreign_types::ForeignTypeRef as _;
use openssl::ssl::SslContextBuilder;
use openssl::x509::verify::{X509CheckFlags, X509VerifyParamRef};
use openssl::x509::{GeneralNameRef, X509Ref};

type Verifier = unsafe extern "C" fn(store: *mut c_void, data: *mut c_void) -> c_int;

// The crate `openssl` has no hook that runs before the verification.
unsafe extern "C" {
    fn SSL_CTX_set_cert_verify_callback(context: *mut c_void, verify: Verifier, data: *mut c_void);
    fn X509_STORE_CTX_get0_cert(store: *mut c_void) -> *mut c_void;
    fn X509_STORE_CTX_get0_param(store: *mut c_void) -> *mut c_void;
    fn X509_verify_cert(store: *mut c_void) -> c_int;
}

pub(super) fn use_without_dns_names(context: &mut SslContextBuilder) {
    // SAFETY: the context is valid, and the callback needs no data.
    unsafe { SSL_CTX_set_cert_verify_callback(context.as_ptr().cast(), verify, null_mut()) };
}

unsafe extern "C" fn verify(store: *mut c_void, _: *mut c_void) -> c_int {
    // SAFETY: OpenSSL passes an initialized store, which has parameters and belongs to this call.
    unsafe {
        let certificate = X509_STORE_CTX_get0_cert(store);
        if !certificate.is_null() && !has_dns_name(X509Ref::from_ptr(certificate.cast())) {
            X509VerifyParamRef::from_ptr_mut(X509_STORE_CTX_get0_param(store).cast())
                .set_hostflags(X509CheckFlags::ALWAYS_CHECK_SUBJECT);
        }

        // An internal error is negative, and must count as a failure.
        X509_verify_cert(store).max(0)
    }
}

fn has_dns_name(certificate: &X509Ref) -> bool {
    let names = certificate.subject_alt_names();
    names.iter().flatten().any(is_dns_name)
}

/// `GeneralNameRef::dnsname` would overlook a name that is not valid UTF-8.
fn is_dns_name(name: &GeneralNameRef) -> bool {
    const GEN_DNS: c_int = 2;

    // SAFETY: the reference guarantees a valid structure.
    unsafe { (*name.as_ptr()).type_ == GEN_DNS }
}
