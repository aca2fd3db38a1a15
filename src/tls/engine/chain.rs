//! Judges the certificates of a peer, no more leniently than OpenSSL.
//!
//! rustls checks signatures and names. But it takes each trusted certificate for a CA without
//! limits, and ignores key usages. So it gets only the CAs that have no fault. A certificate that
//! is itself trusted needs no issuer: `openssl req -x509` marks a self-signed certificate as that
//! of a CA, which rustls would not accept from a server or a client.

use std::collections::{BTreeMap, BTreeSet};

use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, Error, RootCertStore};

use bellwether_base::time::Wall;

use super::algorithms::unsupported_signature;
use super::extensions::{DIGITAL_SIGNATURE, KEY_AGREEMENT, KEY_CERT_SIGN, KEY_ENCIPHERMENT};
use super::listed::{Listed, Purpose, explained, unix_time};
use super::x509::{Certificate, PATH_MAX};

/// Most certificates of a peer that are read. Each is compared with all the others.
const SENT_MAX: usize = 64;
const IS_DISTRUSTED: &str = "is distrusted for this use by its trust settings";

/// The certificate of a peer, and the CAs that may lie between it and a trusted one.
struct CertificateChain<'a> {
    listed: &'a Listed,
    own: &'a Certificate,
    sent_cas: Vec<&'a Certificate>,
    listed_cas: Vec<&'a Certificate>,
    /// For the name of each issuer, the most CAs that can be between it and the peer.
    depths: BTreeMap<&'a [u8], usize>,
    now: Wall,
}

/// Checks the certificate of a peer, with those of the CAs `between` it and a trusted one. `verify`
/// checks it against the trusted and the intermediate CAs that it gets.
pub(super) fn check(
    listed: &Listed,
    own: &[u8],
    between: &[CertificateDer<'_>],
    now: Wall,
    verify: impl Fn(RootCertStore, &[CertificateDer<'_>]) -> Result<(), Error>,
) -> Result<(), Error> {
    let own = parse_valid(own, now)?;
    let sent: Vec<_> =
        between.iter().take(SENT_MAX).filter_map(|der| Certificate::parse(der)).collect();
    let chain = CertificateChain::new(listed, &own, &sent, now);
    if let Some(why) = chain.own_error() {
        return Err(explained(why));
    }
    if listed.has(&own) {
        return match listed.purpose {
            Purpose::Clients => Ok(()),
            Purpose::Servers => chain.check_issuers(|ca| chain.issuing_error(ca)),
        };
    }
    let verify_with = |chain: &CertificateChain<'_>| {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(chain.usable(&chain.listed_cas));
        if roots.is_empty() || listed.purpose == Purpose::Servers && own.seems_self_signed() {
            return Err(CertificateError::UnknownIssuer.into());
        }
        verify(roots, &chain.usable(&chain.sent_cas))
    };
    let Err(error) = verify_with(&chain) else { return Ok(()) };
    if chain.without_detours().is_some_and(|short| verify_with(&short).is_ok()) {
        return Ok(());
    }
    Err(chain.explain(error))
}

/// Reads the certificate of a peer, and checks its version and its dates.
pub(super) fn parse_valid(der: &[u8], now: Wall) -> Result<Certificate, Error> {
    let parsed = Certificate::parse(der).filter(|parsed| *parsed.der == *der);
    let certificate = parsed.ok_or(CertificateError::BadEncoding)?;
    let time = unix_time(now);
    let not_before = unix_time(certificate.validity.from);
    let not_after = unix_time(certificate.validity.until);
    if let Some(why) = certificate.version_error() {
        Err(explained(why))
    } else if time > not_after {
        Err(CertificateError::ExpiredContext { time, not_after }.into())
    } else if time < not_before {
        Err(CertificateError::NotValidYetContext { time, not_before }.into())
    } else {
        Ok(certificate)
    }
}

impl<'a> CertificateChain<'a> {
    fn new(listed: &'a Listed, own: &'a Certificate, sent: &'a [Certificate], now: Wall) -> Self {
        let is_issuer =
            |ca: &&Certificate| sent.iter().chain([own]).any(|other| ca.may_have_issued(other));
        let listed_cas: Vec<_> =
            listed.trusted.iter().chain(&listed.distrusted).filter(is_issuer).collect();
        let mut sent_cas: Vec<_> = sent.iter().filter(is_issuer).collect();
        // A peer cannot lift the limits of a listed CA with another copy of it.
        sent_cas.retain(|ca| !listed_cas.iter().any(|other| other.has_same_holder(ca)));
        let depths = depths(own, &sent_cas);
        Self { listed, own, sent_cas, listed_cas, depths, now }
    }

    /// The chain with only the CAs on the shortest paths; `None` if it has no others. A `pathlen`
    /// is compared with the longest path, because rustls does not say which one it has verified.
    fn without_detours(&self) -> Option<Self> {
        let mut sent_cas: Vec<&Certificate> = Vec::new();
        let mut names = BTreeSet::from([&*self.own.issuer]);
        for _ in 0..PATH_MAX {
            let mut next = self.sent_cas.clone();
            next.retain(|ca| names.contains(&*ca.subject) && !names.contains(&*ca.issuer));
            names.extend(next.iter().map(|ca| &*ca.issuer));
            sent_cas.append(&mut next);
        }
        if sent_cas.len() == self.sent_cas.len() {
            return None;
        }
        let depths = depths(self.own, &sent_cas);
        Some(Self { sent_cas, depths, listed_cas: self.listed_cas.clone(), ..*self })
    }

    fn usable(&self, cas: &[&'a Certificate]) -> Vec<CertificateDer<'a>> {
        let usable = cas.iter().filter(|ca| self.issuing_error(ca).is_none());
        usable.map(|ca| CertificateDer::from(&*ca.der)).collect()
    }

    /// Why the peer cannot use its certificate, as the predicate of a sentence.
    fn own_error(&self) -> Option<String> {
        if self.listed.purpose == Purpose::Clients {
            return self.listed.distrusts(self.own).then(|| IS_DISTRUSTED.into());
        }
        let extensions = &self.own.extensions;
        // Like OpenSSL, take any of these for any kind of key. The self-signed certificates of IIS
        // allow only the second.
        let usages = [DIGITAL_SIGNATURE, KEY_ENCIPHERMENT, KEY_AGREEMENT];
        if !usages.into_iter().any(|usage| extensions.allows_usage(usage)) {
            Some("lacks digitalSignature in its keyUsage".into())
        } else if extensions.is_no_server {
            Some("lacks server in its nsCertType".into())
        } else {
            self.use_error(self.own)
        }
    }

    /// Why `ca` cannot vouch for the peer, as the predicate of a sentence.
    fn issuing_error(&self, ca: &Certificate) -> Option<String> {
        if !ca.is_ca && !self.is_root_by_usage(ca) {
            let why = "is not a CA: that needs CA:TRUE, and keyCertSign if it has a keyUsage";
            return Some(why.into());
        }
        if let Some(most) = ca.extensions.path_length
            && self.depths.get(&*ca.subject).is_some_and(|depth| *depth > most.into())
        {
            return Some(format!("has more CAs below it than its pathlen:{most} allows"));
        }
        self.use_error(ca).or_else(|| ca.validity.error(self.now))
    }

    /// Whether `ca` is a trusted root with `keyCertSign` and no basic constraints, which OpenSSL
    /// takes for a CA. A client that is listed with such a certificate must not vouch for others.
    fn is_root_by_usage(&self, ca: &Certificate) -> bool {
        self.listed.purpose == Purpose::Servers
            && self.listed.has(ca)
            && ca.is_self_issued()
            && ca.extensions.is_ca.is_none()
            && ca.extensions.names_usage(KEY_CERT_SIGN)
    }

    fn use_error(&self, certificate: &Certificate) -> Option<String> {
        let purpose = self.listed.purpose;
        if self.listed.distrusts(certificate) {
            Some(IS_DISTRUSTED.into())
        } else if certificate.extensions.has_unknown_critical {
            Some("has an unknown critical extension".into())
        } else if certificate.extensions.is_proxy {
            Some("is a proxy certificate".into())
        } else if !certificate.extensions.allows_purpose(purpose.id()) {
            Some(format!("lacks {} in its extendedKeyUsage", purpose.name()))
        } else {
            None
        }
    }

    /// Fails at the first CA with a `fault` on the way to a trusted one.
    fn check_issuers(&self, fault: impl Fn(&Certificate) -> Option<String>) -> Result<(), Error> {
        let cas = [&*self.sent_cas, &self.listed_cas].concat();
        for ca in self.own.path(&cas, self.now).into_iter().skip(1) {
            if let Some(why) = fault(ca) {
                return Err(explained(format!("depends on \"{}\", which {why}", ca.name())));
            }
            if self.listed.has(ca) {
                break;
            }
        }
        Ok(())
    }

    /// Replaces the `error` of rustls by the first fault, if one is known.
    fn explain(&self, error: Error) -> Error {
        // rustls says of such a certificate that it is "a CA that is used as an end entity".
        if self.own.is_self_issued() {
            return CertificateError::UnknownIssuer.into();
        }
        if let Some(why) = signature_error(self.own).or_else(|| policy_error(self.own)) {
            return explained(why);
        }
        let found = self.check_issuers(|ca| {
            let fault = self.issuing_error(ca).or_else(|| ca.key_error());
            if fault.is_some() || self.listed.has(ca) || ca.is_self_issued() {
                return fault;
            }
            ca.version_error().or_else(|| signature_error(ca)).or_else(|| policy_error(ca))
        });
        found.err().unwrap_or(error)
    }
}

/// See [`CertificateChain::depths`]. A CA that has issued itself a new key counts once, as in RFC
/// 5280.
fn depths<'a>(own: &'a Certificate, cas: &[&'a Certificate]) -> BTreeMap<&'a [u8], usize> {
    let mut depths = BTreeMap::new();
    let mut names = BTreeSet::from([&*own.issuer]);
    for depth in 0..PATH_MAX {
        depths.extend(names.iter().map(|name| (*name, depth)));
        let named = cas.iter().filter(|ca| names.contains(&*ca.subject) && !ca.is_self_issued());
        names = named.map(|ca| &*ca.issuer).collect();
    }
    depths
}

fn signature_error(certificate: &Certificate) -> Option<String> {
    let name = unsupported_signature(&certificate.signature_algorithm)?;
    Some(format!(
        "is signed with {name}; that is not supported, so sign it with SHA-256 or SHA-384"
    ))
}

fn policy_error(certificate: &Certificate) -> Option<String> {
    if !certificate.extensions.has_critical_policy {
        return None;
    }
    Some(
        "marks its certificatePolicies, or a constraint on them, as critical; that is not \
         supported, so issue it without \"critical\" there"
            .into(),
    )
}
