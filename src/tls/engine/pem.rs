//! The one reader for files with certificates and keys (RFC 7468).
//!
//! It finds each block wherever it begins, so marks of editors, indentation and files that were
//! joined without a line end do no harm. Each block is a certificate, a key or a [`Fault`]. No
//! message shows the content of a file.

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use bellwether_base::text::{from_base64, without_bom};

use super::der::{self, CONTEXT, OID, SEQUENCE};
use super::x509::{Certificate, subject_of};
use crate::Pem;

const BEGIN: &[u8] = b"-----BEGIN ";
const END: &[u8] = b"-----END ";
const DASHES: &[u8] = b"-----";
/// Text between blocks that must have been meant as one.
const REMAINS: [&[u8]; 4] = [END, b"BEGIN CERTIFICATE", b"END CERTIFICATE", b"PRIVATE KEY"];
const COMMENTS: [&[u8]; 3] = [b"#", b";", b"//"];
/// So many symbols of base64 hold the subject of nearly every certificate.
const START_SYMBOLS: usize = 640;
const ANY_PURPOSE: &[u8] = b"\x55\x1d\x25\x00";

/// All that a file has.
pub(super) struct PemContents<'a> {
    pub(super) name: &'a str,
    pub(super) certificates: Vec<CertificateBlock>,
    pub(super) keys: Vec<KeyBlock>,
    faults: Vec<Fault>,
}

pub(super) struct CertificateBlock {
    pub(super) line: usize,
    pub(super) certificate: Certificate,
    /// What `openssl x509 -trustout` appends.
    trust_settings: Vec<u8>,
}

pub(super) struct KeyBlock {
    pub(super) line: usize,
    /// `None` if it has a passphrase.
    pub(super) der: Option<PrivateKeyDer<'static>>,
}

struct Block<'a> {
    label: &'a [u8],
    body: &'a [u8],
    /// In bytes, with BEGIN and END.
    length: usize,
}

/// A part of a file that cannot be used.
struct Fault {
    line: usize,
    what: &'static str,
    /// Whether it is a broken certificate or key, as in a file that is still being written.
    is_damage: bool,
}

impl<'a> PemContents<'a> {
    pub(super) fn read(file: &'a Pem) -> Self {
        Self::read_blocks(file, &|_| true)
    }

    /// Passes over the certificates whose subject is certainly not wanted. A trust store has well
    /// over a hundred, and parsing them takes longer than a handshake.
    pub(super) fn read_subjects(file: &'a Pem, is_wanted: &dyn Fn(&[u8]) -> bool) -> Self {
        Self::read_blocks(file, &|block| subject_of(&block.start()).is_none_or(is_wanted))
    }

    fn read_blocks(file: &'a Pem, is_wanted: &dyn Fn(&Block<'_>) -> bool) -> Self {
        let name = &file.name;
        let mut contents = Self { name, certificates: vec![], keys: vec![], faults: vec![] };
        let mut rest = file.bytes.as_slice();
        let mut line = 1;
        loop {
            let (text, from_begin) = rest.split_at(find(rest, BEGIN).unwrap_or(rest.len()));
            contents.add_text(text, line);
            line += line_ends(text);
            if from_begin.is_empty() {
                return contents;
            }
            let next = find(&from_begin[BEGIN.len()..], BEGIN);
            let until_next = &from_begin[..next.map_or(from_begin.len(), |at| BEGIN.len() + at)];
            let block = Block::parse(until_next);
            let length = block.as_ref().map_or(until_next.len(), |block| block.length);
            match block {
                _ if ends_in_comment(text) => contents.skip(line, "the block is in a comment"),
                Some(block) if !is_wanted(&block) => {}
                Some(block) => contents.add_block(block.label, block.body, line),
                None => contents.damage(line, "the block is truncated, or lacks its hyphens"),
            }
            line += line_ends(&from_begin[..length]);
            rest = &from_begin[length..];
        }
    }

    /// Refuses a file with a broken certificate or key.
    pub(super) fn intact(self) -> Result<Self, String> {
        match self.faults.iter().find(|fault| fault.is_damage) {
            Some(fault) => Err(self.at(fault.line, fault.what)),
            None => Ok(self),
        }
    }

    /// The error for a file without a block with this `label`.
    pub(super) fn lacks(&self, noun: &str, label: &str) -> String {
        let name = self.name;
        match self.faults.first() {
            Some(Fault { line, what, .. }) => format!("{name}: has no {noun}; line {line}: {what}"),
            None => format!("{name}: has no {noun}; one begins with -----BEGIN {label}-----"),
        }
    }

    /// A message for each part that is neither a certificate nor a key.
    pub(super) fn warnings(&self) -> Vec<String> {
        self.faults.iter().map(|fault| self.ignored(fault.line, fault.what)).collect()
    }

    pub(super) fn at(&self, line: usize, what: &str) -> String {
        format!("{}:{line}: {what}", self.name)
    }

    pub(super) fn ignored(&self, line: usize, why: &str) -> String {
        self.at(line, &format!("is ignored: {why}"))
    }

    /// The subject of a sentence about a certificate in this file.
    pub(super) fn about(&self, block: &CertificateBlock) -> String {
        self.at(block.line, &format!("the certificate \"{}\"", block.certificate.name()))
    }

    /// Looks at text outside the blocks, which may say anything in any encoding.
    fn add_text(&mut self, text: &[u8], line: usize) {
        if let Some(at) = text.iter().position(|byte| *byte == 0) {
            let what = "this is binary, not PEM: save a text as UTF-8, convert DER with openssl \
                        x509 or openssl pkey, and PKCS #12 with openssl pkcs12";
            self.skip(line + line_ends(&text[..at]), what);
        } else if let Some(at) = REMAINS.iter().filter_map(|word| find(text, word)).min() {
            let what = "a block must begin with five hyphens, BEGIN and a space";
            self.skip(line + line_ends(&text[..at]), what);
        }
    }

    fn add_block(&mut self, label: &[u8], body: &[u8], line: usize) {
        let key: fn(Vec<u8>) -> PrivateKeyDer<'static> = match label {
            b"CERTIFICATE" | b"X509 CERTIFICATE" | b"TRUSTED CERTIFICATE" => {
                return self.add_certificate(body, line);
            }
            b"PRIVATE KEY" => |der| PrivateKeyDer::Pkcs8(der.into()),
            b"RSA PRIVATE KEY" => |der| PrivateKeyDer::Pkcs1(der.into()),
            b"EC PRIVATE KEY" => |der| PrivateKeyDer::Sec1(der.into()),
            b"ENCRYPTED PRIVATE KEY" => return self.keys.push(KeyBlock { line, der: None }),
            // `openssl ecparam -genkey` writes this before a key, which has the same in it.
            b"EC PARAMETERS" => return,
            _ => return self.skip(line, other_block(label)),
        };
        if find(body, b"Proc-Type: 4,ENCRYPTED").is_some() {
            self.keys.push(KeyBlock { line, der: None });
        } else if let Some(der) = self.decode(body, line) {
            self.keys.push(KeyBlock { line, der: Some(key(der)) });
        }
    }

    fn add_certificate(&mut self, body: &[u8], line: usize) {
        let Some(bytes) = self.decode(body, line) else { return };
        match Certificate::parse(&bytes) {
            Some(certificate) => {
                let trust_settings = bytes[certificate.der.len()..].to_vec();
                self.certificates.push(CertificateBlock { line, certificate, trust_settings });
            }
            None => self.damage(line, "the certificate is malformed"),
        }
    }

    fn decode(&mut self, body: &[u8], line: usize) -> Option<Vec<u8>> {
        let is_symbol = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/=".contains(byte);
        if let Some(at) = body.iter().position(|it| !is_symbol(it) && !it.is_ascii_whitespace()) {
            self.damage(line + line_ends(&body[..at]), "has a character that is not of base64");
            return None;
        }
        // rustls decodes in constant time, which suits keys, but it takes only a regular block.
        let mut regular = b"-----BEGIN CERTIFICATE-----\n".to_vec();
        regular.extend(body.iter().filter(|byte| is_symbol(byte)));
        regular.extend(b"\n-----END CERTIFICATE-----\n");
        let decoded = CertificateDer::from_pem_slice(&regular).ok();
        if decoded.is_none() {
            self.damage(line, "the block is not valid base64");
        }
        Some(decoded?.to_vec())
    }

    fn skip(&mut self, line: usize, what: &'static str) {
        self.faults.push(Fault { line, what, is_damage: false });
    }

    fn damage(&mut self, line: usize, what: &'static str) {
        self.faults.push(Fault { line, what, is_damage: true });
    }
}

impl CertificateBlock {
    /// Whether its trust settings allow the extended key usage `purpose`, as in openssl-x509(1).
    pub(super) fn is_trusted_for(&self, purpose: &[u8]) -> bool {
        let mut rest = self.trust_settings.as_slice();
        let Some(mut settings) = der::take(&mut rest, SEQUENCE) else { return rest.is_empty() };
        let has_purpose = |mut list: &[u8]| {
            let mut ids = std::iter::from_fn(|| der::take(&mut list, OID));
            ids.any(|id| id == purpose || id == ANY_PURPOSE)
        };
        let trusted = der::take(&mut settings, SEQUENCE);
        let rejected = der::take(&mut settings, CONTEXT);
        trusted.is_none_or(has_purpose) && !rejected.is_some_and(has_purpose)
    }
}

impl<'a> Block<'a> {
    /// The block at the beginning of `bytes`, if it is complete.
    fn parse(bytes: &'a [u8]) -> Option<Self> {
        let rest = bytes.strip_prefix(BEGIN)?;
        let (label, rest) = rest.split_at(find(rest, DASHES)?);
        let rest = rest.strip_prefix(DASHES)?;
        let (body, rest) = rest.split_at(find(rest, END)?);
        let after = rest.strip_prefix(END)?.strip_prefix(label)?.strip_prefix(DASHES)?;
        Some(Self { label, body, length: bytes.len() - after.len() })
    }

    /// The first bytes of its content; empty unless it is a certificate in the usual form.
    fn start(&self) -> Vec<u8> {
        let mut symbols = String::with_capacity(START_SYMBOLS);
        if self.label == b"CERTIFICATE" {
            for line in std::str::from_utf8(self.body).unwrap_or_default().lines() {
                if symbols.len() >= START_SYMBOLS {
                    break;
                }
                symbols.push_str(line);
            }
        }
        from_base64(&symbols).unwrap_or_default()
    }
}

/// Whether the last line of `text` is a comment. Whoever has locked a client out in this way must
/// not find it admitted.
fn ends_in_comment(text: &[u8]) -> bool {
    let line = text.rsplit(|byte| b"\r\n".contains(byte)).next().unwrap_or_default();
    let line = without_bom(line).trim_ascii_start();
    COMMENTS.iter().any(|mark| line.starts_with(mark))
}

fn other_block(label: &[u8]) -> &'static str {
    match label {
        b"X509 CRL" => "revocation lists are not supported",
        b"PKCS7" => "the block is PKCS #7: convert it with openssl pkcs7 -print_certs",
        b"CERTIFICATE REQUEST" | b"NEW CERTIFICATE REQUEST" => {
            "the block is a request for a certificate"
        }
        b"PUBLIC KEY" | b"RSA PUBLIC KEY" => "the block is a public key",
        b"OPENSSH PRIVATE KEY" => "the block is a key for SSH",
        b"DH PARAMETERS" => "parameters for Diffie-Hellman are not needed",
        _ => "the block is neither a certificate nor a supported private key",
    }
}

fn find(bytes: &[u8], word: &[u8]) -> Option<usize> {
    memchr::memchr_iter(word[0], bytes).find(|&at| bytes[at..].starts_with(word))
}

fn line_ends(bytes: &[u8]) -> usize {
    memchr::memchr_iter(b'\n', bytes).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines of the keys in `text`, and its faults. K stands for a block of three lines.
    fn found(text: &str) -> String {
        let key = "-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----";
        let file = Pem { name: "f".into(), bytes: text.replace("<K>", key).into() };
        let contents = PemContents::read(&file);
        let mut found = Vec::new();
        for key in &contents.keys {
            assert!(key.der.as_ref().is_none_or(|der| der.secret_der() == b"secret"), "{text}");
            found.push(format!(
                "{} {}",
                key.line,
                if key.der.is_some() { "key" } else { "locked" }
            ));
        }
        for Fault { line, what, is_damage } in &contents.faults {
            found.push(format!("{line} {} {what}", if *is_damage { "error" } else { "warning" }));
        }
        found.join(", ")
    }

    #[test]
    fn each_block_is_found_or_reported_with_its_line() {
        let block =
            |label: &str, body: &str| format!("-----BEGIN {label}-----{body}-----END {label}-----");
        for (text, wanted) in [
            ("<K><K>\r\n\r\n\t <K>", "1 key, 3 key, 7 key"),
            ("\u{feff}<K>\n\u{feff}<K>", "1 key, 4 key"),
            ("# M\u{fc}ller\nkey: <K>\nthe end", "2 key"),
            (&block("PRIVATE KEY", " c2Vj\r\n  cmV0 "), "1 key"),
            (&(block("EC PARAMETERS", "\nAA==\n") + "\n<K>"), "4 key"),
            (&block("ENCRYPTED PRIVATE KEY", "AA=="), "1 locked"),
            (&block("RSA PRIVATE KEY", "\nProc-Type: 4,ENCRYPTED\nAA=="), "1 locked"),
            ("<K>\n # <K>", "1 key, 4 warning the block is in a comment"),
            ("\u{feff}//<K>", "1 warning the block is in a comment"),
            (&block("X509 CRL", "AA=="), "1 warning revocation lists"),
            (&block("SECRET", "AA=="), "1 warning the block is neither"),
            ("\n----BEGIN CERTIFICATE-----\nAA==\n<K>", "4 key, 2 warning a block must begin"),
            ("AA==\n-----END X-----", "2 warning a block must begin"),
            ("<K>\n0\u{2}\u{3}\u{1}\0", "1 key, 4 warning this is binary"),
            ("-\0-\0-\0", "1 warning this is binary, not PEM: save a text as UTF-8"),
            ("-----BEGIN CERTIFICATE-----\nAA\n<K>", "3 key, 1 error the block is truncated"),
            ("-----BEGIN A-----\nAA==\n-----END B-----", "1 error the block is truncated"),
            ("<K>\n-----BEGIN ", "1 key, 4 error the block is truncated"),
            (&block("PRIVATE KEY", "\nc2Vj\n> cmV0\n"), "3 error has a character"),
            (&block("PRIVATE KEY", "c2VjA"), "1 error the block is not valid base64"),
            (&block("CERTIFICATE", "c2Vj"), "1 error the certificate is malformed"),
        ] {
            let found = found(text);
            let is_whole = wanted.contains(" warning") || wanted.contains(" error");
            assert!(found == wanted || is_whole && found.starts_with(wanted), "{text}: {found}");
        }
    }
}
