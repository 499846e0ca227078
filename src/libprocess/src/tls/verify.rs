//! Whether a certificate belongs to a peer, by the "legacy" rules: a name or address among its alternative names, or its
//! common name (upstream: `verify` in `3rdparty/libprocess/src/openssl.cpp`).

use std::net::IpAddr;

use openssl::nid::Nid;
use openssl::x509::X509Ref;

use super::{Refusal, RefusalKind};

/// `reverse` is the name of `ip` in reverse DNS. Without one, the address itself is the peer's
/// name, and so is the name that was `requested`.
pub(super) fn check(
    certificate: &X509Ref,
    ip: IpAddr,
    reverse: Option<&str>,
    requested: Option<&str>,
    verify_ipadd: bool,
) -> Result<(), Refusal> {
    let address = verify_ipadd.then_some(ip);
    if let Some(name) = reverse {
        return belongs_to(certificate, name, address)
            .map_err(|reason| Refusal { kind: RefusalKind::OtherName, reason });
    }

    if requested.is_some_and(|name| belongs_to(certificate, name, address).is_ok()) {
        return Ok(());
    }

    belongs_to(certificate, &ip.to_string(), address).map_err(|text| Refusal {
        kind: RefusalKind::NoReverseDns,
        reason: format!("{text}, which has no reverse DNS entry"),
    })
}

/// `ip` is given only where it may prove something. The error is upstream's text.
fn belongs_to(certificate: &X509Ref, name: &str, ip: Option<IpAddr>) -> Result<(), String> {
    for alternative in certificate.subject_alt_names().iter().flatten() {
        let same_name = alternative.dnsname() == Some(name);
        let same_address = alternative.ipaddress().is_some_and(|bytes| match ip {
            Some(IpAddr::V4(ip)) => ip.octets() == bytes,
            Some(IpAddr::V6(ip)) => ip.octets() == bytes,
            None => false,
        });
        if same_name || same_address {
            return Ok(());
        }
    }
    let common = certificate.subject_name().entries_by_nid(Nid::COMMONNAME).next();
    let common = common.and_then(|entry| entry.data().to_string().ok());
    match common {
        Some(common) if name == common => Ok(()),
        Some(common) => {
            Err(format!("Presented Certificate Name: {common} does not match peer hostname name: {name}"))
        }
        None => {
            let address = ip.map(|ip| format!(", IP {ip}")).unwrap_or_default();
            Err(format!("Could not verify presented certificate with hostname {name}{address}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use openssl::x509::extension::SubjectAlternativeName;
    use openssl::x509::{X509, X509Name};

    use super::*;

    fn certificate(common: &str, alternatives: &SubjectAlternativeName) -> X509 {
        let mut name = X509Name::builder().unwrap();
        name.append_entry_by_nid(Nid::COMMONNAME, common).unwrap();
        let mut certificate = X509::builder().unwrap();
        certificate.set_subject_name(&name.build()).unwrap();
        let extension = alternatives.build(&certificate.x509v3_context(None, None)).unwrap();
        certificate.append_extension(extension).unwrap();
        certificate.build()
    }

    // upstream: SSLTest.HostnameMismatch, SSLVerifyIPAddTest.BasicSameProcess
    #[test]
    fn a_certificate_belongs_to_the_names_and_addresses_in_it() {
        let certificate = certificate("common", SubjectAlternativeName::new().dns("other").ip("10.0.0.1"));
        let ip = |text: &str| Some(text.parse().unwrap());
        let judged = |name, ip| belongs_to(&certificate, name, ip);
        assert_eq!(judged("other", None), Ok(()));
        assert_eq!(judged("common", None), Ok(()));
        assert_eq!(judged("unlisted", ip("10.0.0.1")), Ok(()));
        assert_eq!(
            judged("evil", ip("10.0.0.2")).unwrap_err(),
            "Presented Certificate Name: common does not match peer hostname name: evil"
        );
    }

    #[test]
    fn without_reverse_dns_only_the_address_and_the_requested_name_count() {
        let mut names = SubjectAlternativeName::new();
        let certificate = certificate("10.0.0.1", names.dns("node").ip("10.0.0.2"));

        for (ip, reverse, requested, verify_ipadd, is_accepted) in [
            ("10.0.0.1", None, None, false, true),
            ("10.0.0.1", None, Some("other"), false, true),
            ("10.0.0.1", Some("other"), None, false, false),
            ("10.0.0.2", None, None, false, false),
            ("10.0.0.2", None, None, true, true),
            ("10.0.0.3", None, Some("node"), false, true),
            ("10.0.0.3", None, Some("other"), true, false),
        ] {
            let result = check(&certificate, ip.parse().unwrap(), reverse, requested, verify_ipadd);
            assert_eq!(result.is_ok(), is_accepted, "{ip} {reverse:?} {requested:?}");
        }
    }
}
