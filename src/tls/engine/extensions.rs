//! The extensions of a certificate that limit its use (RFC 5280, section 4.2.1).

use super::der::{self, BIT_STRING, BOOLEAN, INTEGER, OCTET_STRING, OID, SEQUENCE};

const SUBJECT_KEY_ID: &[u8] = b"\x55\x1d\x0e";
pub(super) const KEY_USAGE: &[u8] = b"\x55\x1d\x0f";
pub(super) const BASIC_CONSTRAINTS: &[u8] = b"\x55\x1d\x13";
const AUTHORITY_KEY_ID: &[u8] = b"\x55\x1d\x23";
const EXTENDED_KEY_USAGE: &[u8] = b"\x55\x1d\x25";
const PROXY_INFO: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x01\x0e";
const NETSCAPE_TYPE: &[u8] = b"\x60\x86\x48\x01\x86\xf8\x42\x01\x01";
/// The numbers below 2.5.29 of the extensions that OpenSSL accepts as critical: those for usages,
/// names, constraints, revocation lists and policies.
const MAY_BE_CRITICAL: [u8; 10] = [15, 17, 19, 30, 31, 32, 33, 36, 37, 54];
/// Those of them that are about policies. rustls refuses them as critical, except in a root.
const POLICIES: [u8; 4] = [32, 33, 36, 54];

/// The tags in an authority key identifier.
const KEY_ID: u8 = 0x80;
const SERIAL_NUMBER: u8 = 0x82;

pub(super) const DIGITAL_SIGNATURE: u8 = 0x80;
pub(super) const KEY_ENCIPHERMENT: u8 = 0x20;
pub(super) const KEY_AGREEMENT: u8 = 0x08;
pub(super) const KEY_CERT_SIGN: u8 = 0x04;
const NETSCAPE_SERVER: u8 = 0x40;

#[derive(Clone, Debug, Default)]
pub(super) struct Extensions {
    /// `None` without basic constraints.
    pub(super) is_ca: Option<bool>,
    /// Most CAs between this one and a server or a client.
    pub(super) path_length: Option<u8>,
    denied_usages: u8,
    /// The extended key usages; `None` allows all.
    purposes: Option<Vec<u8>>,
    /// Whether `nsCertType` excludes servers.
    pub(super) is_no_server: bool,
    pub(super) has_unknown_critical: bool,
    pub(super) has_critical_policy: bool,
    /// See RFC 3820.
    pub(super) is_proxy: bool,
    pub(super) key_id: Option<Vec<u8>>,
    pub(super) issuer_key_id: Option<Vec<u8>>,
    pub(super) issuer_serial_number: Option<Vec<u8>>,
}

impl Extensions {
    /// `None` if the list is malformed. A malformed usage allows nothing.
    pub(super) fn parse(mut list: &[u8]) -> Option<Self> {
        let mut extensions = Self::default();
        while !list.is_empty() {
            let mut extension = der::take(&mut list, SEQUENCE)?;
            let id = der::take(&mut extension, OID)?;
            let is_critical = is_true(der::take(&mut extension, BOOLEAN));
            let is_known = matches!(id, [0x55, 0x1d, last] if MAY_BE_CRITICAL.contains(last));
            extensions.has_unknown_critical |= is_critical && !is_known && id != NETSCAPE_TYPE;
            extensions.has_critical_policy |=
                is_critical && matches!(id, [0x55, 0x1d, last] if POLICIES.contains(last));
            extensions.add(id, der::take(&mut extension, OCTET_STRING)?);
        }
        Some(extensions)
    }

    fn add(&mut self, id: &[u8], value: &[u8]) {
        let content = |tag| der::take(&mut { value }, tag).unwrap_or_default();
        let bits = content(BIT_STRING).get(1).copied().unwrap_or(0);
        let mut fields = content(SEQUENCE);
        match id {
            BASIC_CONSTRAINTS => {
                let is_ca = is_true(der::take(&mut fields, BOOLEAN));
                self.is_ca = Some(is_ca && self.is_ca != Some(false));
                match der::take(&mut fields, INTEGER) {
                    // It is negative.
                    Some([0x80..=0xff, ..]) => self.is_ca = Some(false),
                    Some(&[length]) => self.path_length = Some(length),
                    Some(_) | None => {}
                }
            }
            KEY_USAGE => self.denied_usages |= !bits,
            EXTENDED_KEY_USAGE => self.purposes = Some(fields.into()),
            NETSCAPE_TYPE => self.is_no_server |= bits & NETSCAPE_SERVER == 0,
            PROXY_INFO => self.is_proxy = true,
            SUBJECT_KEY_ID => self.key_id = Some(content(OCTET_STRING).into()),
            AUTHORITY_KEY_ID => {
                while let Some((tag, field)) = der::element(&mut fields) {
                    match tag {
                        KEY_ID => self.issuer_key_id = Some(field.into()),
                        SERIAL_NUMBER => self.issuer_serial_number = Some(field.into()),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }

    pub(super) fn allows_usage(&self, usage: u8) -> bool {
        self.denied_usages & usage == 0
    }

    /// Whether it has a key usage, and that includes `usage`.
    pub(super) fn names_usage(&self, usage: u8) -> bool {
        self.denied_usages != 0 && self.allows_usage(usage)
    }

    pub(super) fn allows_purpose(&self, purpose: &[u8]) -> bool {
        let Some(mut list) = self.purposes.as_deref() else { return true };
        std::iter::from_fn(|| der::take(&mut list, OID)).any(|id| id == purpose)
    }
}

fn is_true(boolean: Option<&[u8]>) -> bool {
    matches!(boolean, Some([1..=0xff]))
}
