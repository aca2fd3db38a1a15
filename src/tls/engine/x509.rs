//! Reads the fields of a certificate that rustls does not tell (RFC 5280, section 4.1).

use rustls::pki_types::CertificateDer;

use bellwether_base::text::{escape_control, shortened};
use bellwether_base::time::Wall;
use bellwether_cron::civil::parse_rfc3339;

use super::algorithms::{KeyKind, VERIFIED_KEYS};
use super::der::{self, BIT_STRING, CONTEXT, INTEGER, OID, SEQUENCE, SET};
use super::extensions::{Extensions, KEY_CERT_SIGN};
use crate::Validity;

/// Most bytes of a subject that are shown.
const NAME_MAX_BYTES: usize = 256;
/// Most certificates from that of a client or a server to a trusted one. rustls has this limit.
pub(super) const PATH_MAX: usize = 8;

const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const BMP_STRING: u8 = 0x1e;

const ATTRIBUTES: [(&[u8], &str); 10] = [
    (b"\x55\x04\x03", "CN"),
    (b"\x55\x04\x05", "serialNumber"),
    (b"\x55\x04\x06", "C"),
    (b"\x55\x04\x07", "L"),
    (b"\x55\x04\x08", "ST"),
    (b"\x55\x04\x0a", "O"),
    (b"\x55\x04\x0b", "OU"),
    (b"\x09\x92\x26\x89\x93\xf2\x2c\x64\x01\x01", "UID"),
    (b"\x09\x92\x26\x89\x93\xf2\x2c\x64\x01\x19", "DC"),
    (b"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x01", "emailAddress"),
];

/// A certificate. Its signature is not checked. Names and algorithms lack their outer tag.
#[derive(Clone, Debug)]
pub(super) struct Certificate {
    pub(super) der: CertificateDer<'static>,
    pub(super) version: u8,
    serial_number: Vec<u8>,
    pub(super) signature_algorithm: Vec<u8>,
    pub(super) issuer: Vec<u8>,
    pub(super) validity: Validity,
    pub(super) subject: Vec<u8>,
    pub(super) key_algorithm: Vec<u8>,
    pub(super) key: Vec<u8>,
    /// Whether its key may sign certificates.
    pub(super) is_ca: bool,
    pub(super) extensions: Extensions,
}

impl Certificate {
    /// Reads the certificate at the beginning of `bytes`; `None` if it is malformed.
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes;
        let mut fields = der::take(&mut der::take(&mut rest, SEQUENCE)?, SEQUENCE)?;
        let version = match der::take(&mut fields, CONTEXT) {
            None => 1,
            Some(&[INTEGER, 1, number @ 0..=2]) => number + 1,
            Some(_) => return None,
        };
        let serial_number = der::take(&mut fields, INTEGER)?;
        let signature_algorithm = der::take(&mut fields, SEQUENCE)?;
        let issuer = der::take(&mut fields, SEQUENCE)?;
        let mut times = der::take(&mut fields, SEQUENCE)?;
        let subject = der::take(&mut fields, SEQUENCE)?;
        let mut key_info = der::take(&mut fields, SEQUENCE)?;
        let mut extensions = Extensions::default();
        while !fields.is_empty() {
            let (tag, mut content) = der::element(&mut fields)?;
            if tag == CONTEXT + 3 {
                extensions = Extensions::parse(der::take(&mut content, SEQUENCE)?)?;
            }
        }
        // Version 1 cannot say what it is. As for OpenSSL, it is a CA if it is a root.
        let is_marked = extensions.is_ca.unwrap_or(version == 1 && issuer == subject);
        Some(Self {
            der: bytes[..bytes.len() - rest.len()].to_vec().into(),
            version,
            serial_number: serial_number.into(),
            signature_algorithm: signature_algorithm.into(),
            issuer: issuer.into(),
            validity: Validity { from: time(&mut times)?, until: time(&mut times)? },
            subject: subject.into(),
            key_algorithm: der::take(&mut key_info, SEQUENCE)?.into(),
            key: der::take(&mut key_info, BIT_STRING)?.get(1..)?.into(),
            is_ca: is_marked && extensions.allows_usage(KEY_CERT_SIGN),
            extensions,
        })
    }

    /// Whether it names itself as its issuer.
    pub(super) fn is_self_issued(&self) -> bool {
        self.issuer == self.subject
    }

    /// Whether OpenSSL looks for no issuer of it: only another key identifier would tell one apart.
    pub(super) fn seems_self_signed(&self) -> bool {
        let key_ids = self.extensions.issuer_key_id.as_ref().zip(self.extensions.key_id.as_ref());
        self.is_self_issued() && key_ids.is_none_or(|(named, own)| named == own)
    }

    /// Whether it is what `other` says of its issuer.
    pub(super) fn may_have_issued(&self, other: &Self) -> bool {
        let Extensions { issuer_key_id, issuer_serial_number, .. } = &other.extensions;
        let key_ids = issuer_key_id.as_ref().zip(self.extensions.key_id.as_ref());
        self.subject == other.issuer
            && self.der != other.der
            && key_ids.is_none_or(|(named, own)| named == own)
            && issuer_serial_number.as_ref().is_none_or(|named| *named == self.serial_number)
    }

    /// Whether both have the same subject and key, as after a renewal.
    pub(super) fn has_same_holder(&self, other: &Self) -> bool {
        self.subject == other.subject && self.key == other.key
    }

    pub(super) fn key_kind(&self) -> KeyKind {
        KeyKind::of_public(&self.key_algorithm, &self.key)
    }

    /// Why no signature of its key can be verified, as the predicate of a sentence.
    pub(super) fn key_error(&self) -> Option<String> {
        let kind = self.key_kind();
        if kind.is_verified() {
            return None;
        }
        Some(format!("has a key that is not supported: {kind}; use {VERIFIED_KEYS}"))
    }

    /// Why only a root can have its version, as the predicate of a sentence.
    pub(super) fn version_error(&self) -> Option<String> {
        if self.version == 3 {
            return None;
        }
        Some(format!(
            "has version {}; it must have version 3, which openssl writes if it has an extension \
             such as subjectAltName or basicConstraints",
            self.version
        ))
    }

    /// Its subject for people, such as `O=Shop, CN=ann`.
    pub(super) fn name(&self) -> String {
        let mut parts = Vec::new();
        let mut sets = self.subject.as_slice();
        while let Some(mut set) = der::take(&mut sets, SET) {
            while let Some(pair) = der::take(&mut set, SEQUENCE) {
                parts.extend(attribute(pair));
            }
        }
        escape_control(shortened(&parts.join(", "), NAME_MAX_BYTES))
    }

    /// This certificate and its issuers among `others`. If several may have issued one, as after a
    /// renewal, the path takes the one that is valid at `now` and for the longest time.
    pub(super) fn path<'a>(&'a self, others: &[&'a Self], now: Wall) -> Vec<&'a Self> {
        let mut path = vec![self];
        let mut last = self;
        while !last.is_self_issued() && path.len() < PATH_MAX {
            let issuers = others.iter().filter(|other| other.may_have_issued(last));
            let best = issuers.max_by_key(|it| (it.validity.includes(now), it.validity.until));
            let Some(&issuer) = best else { break };
            path.push(issuer);
            last = issuer;
        }
        path
    }
}

/// The subject in the first bytes of a certificate; `None` if they do not tell it.
pub(super) fn subject_of(start: &[u8]) -> Option<&[u8]> {
    // The certificate and its fields, each with a length of two bytes.
    let [SEQUENCE, 0x82, _, _, SEQUENCE, 0x82, _, _, fields @ ..] = start else { return None };
    let mut fields = fields;
    let _version = der::take(&mut fields, CONTEXT);
    let _serial_number = der::take(&mut fields, INTEGER)?;
    let _signature_algorithm = der::take(&mut fields, SEQUENCE)?;
    let _issuer = der::take(&mut fields, SEQUENCE)?;
    let _times = der::take(&mut fields, SEQUENCE)?;
    der::take(&mut fields, SEQUENCE)
}

fn attribute(mut pair: &[u8]) -> Option<String> {
    let id = der::take(&mut pair, OID)?;
    let name = ATTRIBUTES.iter().find(|(known, _)| *known == id).map_or("?", |(_, name)| name);
    let (tag, value) = der::element(&mut pair)?;
    if tag == BMP_STRING {
        let units: Vec<u16> =
            value.as_chunks().0.iter().map(|it| u16::from_be_bytes(*it)).collect();
        return Some(format!("{name}={}", String::from_utf16_lossy(&units)));
    }
    Some(format!("{name}={}", String::from_utf8_lossy(value)))
}

fn time(input: &mut &[u8]) -> Option<Wall> {
    let (tag, content) = der::element(input)?;
    let digits = content.strip_suffix(b"Z").filter(|it| it.iter().all(u8::is_ascii_digit))?;
    let century = match (tag, digits.len()) {
        (UTC_TIME, 12) if digits[0] < b'5' => "20",
        (UTC_TIME, 12) => "19",
        (GENERALIZED_TIME, 14) => "",
        _ => return None,
    };
    let mut text = format!("{century}{}Z", String::from_utf8_lossy(digits));
    for (at, separator) in [(12, ':'), (10, ':'), (8, 'T'), (6, '-'), (4, '-')] {
        text.insert(at, separator);
    }
    // Certificates without an end have the last second of 9999, which the calendar lacks. Those
    // without a beginning have the year 1.
    parse_rfc3339(text.as_str().clamp("1970-01-01T00:00:00Z", "9999-01-01T00:00:00Z"))
}

#[cfg(test)]
mod tests {
    use bellwether_cron::civil::format_utc;

    use super::super::extensions::{BASIC_CONSTRAINTS, KEY_USAGE};
    use super::der::{BOOLEAN, OCTET_STRING, wrapped};
    use super::*;

    const VERSION_3: &[u8] = &[CONTEXT, 3, INTEGER, 1, 2];

    fn name(tag: u8, text: &[u8]) -> Vec<u8> {
        let pair = [wrapped(OID, ATTRIBUTES[0].0), wrapped(tag, text)].concat();
        wrapped(SEQUENCE, &wrapped(SET, &wrapped(SEQUENCE, &pair)))
    }

    /// A certificate that `CN=a` has issued.
    fn certificate(version: &[u8], until: &[u8], subject: &[u8], last: &[u8]) -> Vec<u8> {
        let times = wrapped(SEQUENCE, &[&wrapped(UTC_TIME, b"700101000001Z"), until].concat());
        let key = [SEQUENCE, 5, SEQUENCE, 0, BIT_STRING, 1, 0];
        let head = [INTEGER, 1, 7, SEQUENCE, 0];
        let fields = [version, &head, &name(0x0c, b"a"), &times, subject, &key, last].concat();
        wrapped(SEQUENCE, &wrapped(SEQUENCE, &fields))
    }

    fn parsed(version: &[u8], subject: &[u8], last: &[u8]) -> Certificate {
        let until = wrapped(UTC_TIME, b"490101000000Z");
        Certificate::parse(&certificate(version, &until, subject, last)).unwrap()
    }

    #[test]
    fn both_formats_of_dates_are_read_and_a_malformed_certificate_has_none() {
        for (tag, until, wanted) in [
            (UTC_TIME, "491231235958Z", Some("2049-12-31T23:59:58Z")),
            (UTC_TIME, "990203040506Z", Some("1999-02-03T04:05:06Z")),
            (GENERALIZED_TIME, "20500101000000Z", Some("2050-01-01T00:00:00Z")),
            (GENERALIZED_TIME, "99991231235959Z", Some("9999-01-01T00:00:00Z")),
            (GENERALIZED_TIME, "00010101000000Z", Some("1970-01-01T00:00:00Z")),
            (GENERALIZED_TIME, "491231235958Z", None),
            (UTC_TIME, "491331235958Z", None),
            (UTC_TIME, "4\u{e4}231235958Z", None),
            (UTC_TIME, "", None),
        ] {
            for version in [&[], VERSION_3] {
                let subject = name(0x0c, &[b'b'; 300]);
                let der = certificate(version, &wrapped(tag, until.as_bytes()), &subject, &[]);
                let found = Certificate::parse(&der).map(|it| it.validity);
                assert!(found.is_none_or(|it| it.from == Wall(1_000)));
                assert_eq!(found.map(|it| format_utc(it.until)).as_deref(), wanted, "{until}");
                assert!((0..der.len()).all(|end| Certificate::parse(&der[..end]).is_none()));
            }
        }
    }

    #[test]
    fn a_ca_says_so_or_is_a_root_of_version_1() {
        let extension = |id, value: &[u8]| {
            wrapped(SEQUENCE, &[wrapped(OID, id), wrapped(OCTET_STRING, value)].concat())
        };
        let ca = &extension(BASIC_CONSTRAINTS, &[SEQUENCE, 3, BOOLEAN, 1, 0xff])[..];
        let no_ca = &extension(BASIC_CONSTRAINTS, &[SEQUENCE, 0])[..];
        let spelled_out = &extension(BASIC_CONSTRAINTS, &[SEQUENCE, 3, BOOLEAN, 1, 0])[..];
        let signs_certificates = &extension(KEY_USAGE, &[BIT_STRING, 2, 1, 0x06])[..];
        let signs_data = &extension(KEY_USAGE, &[BIT_STRING, 2, 7, 0x80])[..];
        let root = name(0x0c, b"a");
        for (extensions, wanted) in [
            (&[ca][..], true),
            (&[ca, signs_certificates], true),
            (&[], false),
            (&[no_ca], false),
            (&[spelled_out], false),
            (&[signs_certificates], false),
            (&[signs_data, ca], false),
            (&[ca, no_ca], false),
            (&[no_ca, ca], false),
        ] {
            let last = wrapped(CONTEXT + 3, &wrapped(SEQUENCE, &extensions.concat()));
            assert_eq!(parsed(VERSION_3, &root, &last).is_ca, wanted, "{extensions:?}");
        }
        assert!(parsed(&[], &root, &[]).is_ca);
        assert!(!parsed(&[], &name(0x0c, b"b"), &[]).is_ca);
        assert!(!parsed(VERSION_3, &root, &[]).is_ca);
    }

    #[test]
    fn a_name_is_short_and_printable() {
        for (tag, text, wanted) in [
            (0x0c, "J\u{f6}rg\x1b".as_bytes(), "CN=J\u{f6}rg\\x1b".to_owned()),
            (BMP_STRING, b"\0J\0\xf6", "CN=J\u{f6}".to_owned()),
            (0x0c, &[b'b'; 300], format!("CN={}", "b".repeat(NAME_MAX_BYTES - 3))),
        ] {
            assert_eq!(parsed(&[], &name(tag, text), &[]).name(), wanted);
        }
    }

    #[test]
    fn the_path_does_not_take_a_namesake_of_the_issuer() {
        let with_key_id = |id: u8, until: &[u8]| {
            let der = certificate(VERSION_3, &wrapped(UTC_TIME, until), &name(0x0c, b"a"), &[]);
            let mut ca = Certificate::parse(&der).unwrap();
            ca.extensions.key_id = Some(vec![id]);
            ca
        };
        let old = with_key_id(1, b"300101000000Z");
        let new = with_key_id(2, b"400101000000Z");
        for (named, wanted) in
            [(Some(1), Some(&old)), (Some(2), Some(&new)), (None, Some(&new)), (Some(3), None)]
        {
            let mut own = parsed(VERSION_3, &name(0x0c, b"b"), &[]);
            own.extensions.issuer_key_id = named.map(|id| vec![id]);
            let path = own.path(&[&old, &new], Wall(2_000));
            assert_eq!(path.get(1).map(|it| &it.der), wanted.map(|it| &it.der), "{named:?}");
        }
    }

    #[test]
    fn issuers_in_a_circle_end_the_path() {
        let one = parsed(&[], &name(0x0c, b"b"), &[]);
        let two =
            Certificate { issuer: one.subject.clone(), ..parsed(&[], &name(0x0c, b"a"), &[]) };
        assert_eq!(one.path(&[&one, &two], Wall(0)).len(), PATH_MAX);
    }
}
