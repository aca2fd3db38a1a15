//! The cryptographic primitives: HKDF-SHA-256 (RFC 5869), ChaCha20-Poly1305 (RFC 8439) and
//! HMAC-SHA-256 (RFC 2104). Only this file and `noise` use the cryptography crate. No code in
//! this file prints a secret.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::{hkdf, hmac};
use std::ops::Range;

use bellwether_base::codec::Encoder;

/// Length of the key of a [`Cipher`].
pub(super) const KEY_BYTES: usize = 32;

/// Length of the tag that authenticates a sealed text.
pub(super) const TAG_BYTES: usize = 16;

const NONCE_BYTES: usize = 12;

/// A secret from which other secrets are derived.
#[derive(Clone, Debug)]
pub(super) struct RootSecret(hkdf::Prk);

impl RootSecret {
    /// The root secret that is derived from `secret`. The same secret gives an unrelated root for
    /// each `salt`.
    pub(super) fn extract(salt: &[u8], secret: &[u8]) -> Self {
        Self(hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(secret))
    }

    /// The secret for the purpose `label` and the context `parts`. The lengths of the parts are
    /// included, so that different parts never give the same secret.
    pub(super) fn derive<const N: usize>(&self, label: &str, parts: &[&[u8]]) -> [u8; N] {
        let mut info = Encoder::new();
        info.str(label);
        for part in parts {
            info.bytes(part);
        }
        self.expand(&info.into_bytes())
    }

    fn expand<const N: usize>(&self, info: &[u8]) -> [u8; N] {
        let mut out = [0; N];
        let filled = self.0.expand(&[info], Length(N)).and_then(|okm| okm.fill(&mut out));
        assert!(filled.is_ok(), "no secret is longer than 255 digests");
        out
    }
}

struct Length(usize);

impl hkdf::KeyType for Length {
    fn len(&self) -> usize {
        self.0
    }
}

/// Encrypts and authenticates bytes; without a key, leaves them unchanged.
#[derive(Debug)]
pub(super) enum Cipher {
    /// No key.
    Clear,
    /// A key.
    Sealed(Box<LessSafeKey>),
}

impl Cipher {
    /// A cipher for `key`. The callers must never use a counter twice.
    pub(super) fn new(key: &[u8; KEY_BYTES]) -> Self {
        match UnboundKey::new(&CHACHA20_POLY1305, key) {
            Ok(key) => Self::Sealed(Box::new(LessSafeKey::new(key))),
            Err(_) => unreachable!("the array is as long as a key"),
        }
    }

    /// Seals the bytes of `out` after `header`, and appends the tag. The header stays readable, and
    /// is authenticated. A `counter` must be used only once with a key.
    pub(super) fn seal(&self, counter: u64, out: &mut Vec<u8>, header: Range<usize>) {
        let Self::Sealed(key) = self else { return };
        let (before, text) = out.split_at_mut(header.end);
        let header = Aad::from(&before[header]);
        match key.seal_in_place_separate_tag(nonce(counter), header, text) {
            Ok(tag) => out.extend_from_slice(tag.as_ref()),
            Err(_) => unreachable!("no text is near the cipher's 256 GiB"),
        }
    }

    /// Decrypts the output of [`Cipher::seal`] in place. Returns `None` if the key, the counter or
    /// the header differ, or if the bytes were changed.
    pub(super) fn open<'a>(
        &self,
        counter: u64,
        header: &[u8],
        sealed: &'a mut [u8],
    ) -> Option<&'a mut [u8]> {
        match self {
            Self::Clear => Some(sealed),
            Self::Sealed(key) => key.open_in_place(nonce(counter), Aad::from(header), sealed).ok(),
        }
    }
}

/// The counter as a nonce of 96 bits, whose first 32 are zero (RFC 8439, section 2.8).
fn nonce(counter: u64) -> Nonce {
    let mut bytes = [0; NONCE_BYTES];
    bytes[NONCE_BYTES - 8..].copy_from_slice(&counter.to_le_bytes());
    Nonce::assume_unique_for_key(bytes)
}

/// Creates message authentication codes.
#[derive(Debug)]
pub(super) struct MacKey(hmac::Key);

impl MacKey {
    pub(super) fn new(secret: &[u8; KEY_BYTES]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, secret))
    }

    /// The first `N` bytes of the authentication code of `text`.
    pub(super) fn mark<const N: usize>(&self, text: &[u8]) -> [u8; N] {
        let tag = hmac::sign(&self.0, text);
        let mut mark = [0; N];
        mark.copy_from_slice(&tag.as_ref()[..N]);
        mark
    }

    /// Whether two codes are equal. The time that this takes does not depend on where they differ.
    pub(super) fn same(&self, a: &[u8], b: &[u8]) -> bool {
        hmac::verify(&self.0, a, hmac::sign(&self.0, b).as_ref()).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(text: &str) -> Vec<u8> {
        let digits: Vec<u32> = text.chars().filter_map(|c| c.to_digit(16)).collect();
        digits.chunks(2).map(|pair| (pair[0] * 16 + pair[1]) as u8).collect()
    }

    /// RFC 5869, appendix A.1 to A.3.
    #[test]
    fn secrets_are_derived_as_in_rfc_5869() {
        let up = |from: u8, to: u8| (from..=to).collect::<Vec<u8>>();
        let first = RootSecret::extract(&up(0, 12), &[0x0b; 22]);
        assert_eq!(
            first.expand::<42>(&up(0xf0, 0xf9)).to_vec(),
            hex("3cb25f25faacd57a90434f64d0362f2a2d2d0a90cf1a5a4c5db02d56ecc4c5bf\
                 34007208d5b887185865")
        );
        let second = RootSecret::extract(&up(0x60, 0xaf), &up(0, 0x4f));
        assert_eq!(
            second.expand::<82>(&up(0xb0, 0xff)).to_vec(),
            hex("b11e398dc80327a1c8e7f78c596a49344f012eda2d4efad8a050cc4c19afa97c\
                 59045a99cac7827271cb41c65e590e09da3275600c2f09b8367793a9aca3db71\
                 cc30c58179ec3e87c14c01d5c1f3434f1d87")
        );
        let third = RootSecret::extract(&[], &[0x0b; 22]);
        assert_eq!(
            third.expand::<42>(&[]).to_vec(),
            hex("8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d\
                 9d201395faa4b61a96c8")
        );
    }

    /// RFC 8439, appendix A.5, whose nonce is four zero bytes and a counter, as ours.
    #[test]
    fn bytes_are_sealed_as_in_rfc_8439() {
        let key = hex("1c9240a5eb55d38af333888604f6b5f0473917c1402b80099dca5cbc207075c0");
        let cipher = Cipher::new(&key.try_into().unwrap());
        let counter = u64::from_le_bytes([1, 2, 3, 4, 5, 6, 7, 8]);
        let header = hex("f33388860000000000004e91");
        let text = "Internet-Drafts are draft documents valid for a maximum of six months and may \
                    be updated, replaced, or obsoleted by other documents at any time. It is \
                    inappropriate to use Internet-Drafts as reference material or to cite them \
                    other than as /“work in progress./”";
        let sealed = hex("64a0861575861af460f062c79be643bd5e805cfd345cf389f108670ac76c8cb2\
             4c6cfc18755d43eea09ee94e382d26b0bdb7b73c321b0100d4f03b7f355894cf\
             332f830e710b97ce98c8a84abd0b948114ad176e008d33bd60f982b1ff37c855\
             9797a06ef4f0ef61c186324e2b3506383606907b6a7c02b0f9f6157b53c867e4\
             b9166c767b804d46a59b5216cde7a4e99040c5a40433225ee282a1b0a06c523e\
             af4534d7f83fa1155b0047718cbc546a0d072b04b3564eea1b422273f548271a\
             0bb2316053fa76991955ebd63159434ecebb4e466dae5a1073a6727627097a10\
             49e617d91d361094fa68f0ff77987130305beaba2eda04df997b714d6c6f2c29\
             a6ad5cb4022b02709beead9d67890cbb22392336fea1851f38");
        let mut out = [header.as_slice(), text.as_bytes()].concat();
        cipher.seal(counter, &mut out, 0..header.len());
        assert_eq!(out, [header.as_slice(), &sealed].concat());
        let opened = cipher.open(counter, &header, &mut out[12..]).map(|text| text.to_vec());
        assert_eq!(opened.as_deref(), Some(text.as_bytes()));
        assert_eq!(TAG_BYTES, sealed.len() - text.len());
    }

    #[test]
    fn derived_secrets_depend_on_the_label_and_on_each_part() {
        let root = RootSecret::extract(b"salt", b"secret");
        let derived = |label, parts: &[&[u8]]| root.derive::<16>(label, parts);
        let all = [
            derived("a", &[b"bc", b"d"]),
            derived("a", &[b"b", b"cd"]),
            derived("a", &[b"bcd"]),
            derived("ab", &[b"c", b"d"]),
            RootSecret::extract(b"other", b"secret").derive("a", &[b"bc", b"d"]),
        ];
        for (at, one) in all.iter().enumerate() {
            assert!(!all[..at].contains(one), "{at}");
        }
    }

    #[test]
    fn only_equal_codes_are_the_same() {
        let marker = MacKey::new(&[7; KEY_BYTES]);
        let mark = marker.mark::<8>(b"text");
        assert!(marker.same(&mark, &marker.mark::<8>(b"text")));
        assert!(!marker.same(&mark, &marker.mark::<8>(b"Text")));
        assert!(!marker.same(&mark, &mark[..7]));
        assert!(!marker.same(&mark, &MacKey::new(&[8; KEY_BYTES]).mark::<8>(b"text")));
    }

    #[test]
    fn no_secret_is_printed() {
        let shown = |secret: [u8; KEY_BYTES]| {
            let cipher = Cipher::new(&secret);
            let marker = MacKey::new(&secret);
            format!("{:?} {cipher:?} {marker:?}", RootSecret::extract(b"salt", &secret))
        };
        assert_eq!(
            shown([7; KEY_BYTES]),
            shown([200; KEY_BYTES]),
            "it looks alike for all secrets"
        );
    }
}
