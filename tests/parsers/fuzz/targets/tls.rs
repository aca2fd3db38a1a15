//! Files with certificates and keys, and the certificates that clients send.

use std::io::{self, Read, Write};

use super::checks::check_message;
use bellwether::text::to_base64;
use bellwether::time::Wall;
use bellwether::tls::{self, Pem, Server, Session, TlsIdentity, Trusted};

/// In 2030, when the stored certificates are valid.
const NOW: Wall = Wall(1_900_000_000_000);
/// A key, its certificate, and the root that has issued that.
const OWN: &[u8] = include_bytes!("../../../testdata/fuzz/pem_read/chain-and-key");
const ROOT: &[u8] = include_bytes!("../../../testdata/fuzz/x509_read/root");
const ISSUED: &[u8] = include_bytes!("../../../testdata/fuzz/x509_read/issued");

/// The input is each of the files in turn. As the file for clients, each of its blocks is listed or
/// causes a message, and a byte-order mark changes nothing. No message shows a line of a block.
pub(crate) fn pem_read(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let check = |result: Result<&[String], &String>| {
        for message in result.unwrap_or_else(std::slice::from_ref) {
            check_message(message);
            let mut encoded = text.split_whitespace().filter(|word| word.len() == 64);
            assert!(!encoded.any(|word| message.contains(word)), "{message}");
        }
    };
    for (chain, key) in [(bytes, bytes), (bytes, OWN), (OWN, bytes)] {
        let server = tls::server(&TlsIdentity { chain: pem(chain), key: pem(key) }, None, NOW);
        check(server.as_ref().map(|server| server.warnings()));
    }
    let client = tls::client(&Trusted::Authorities(pem(bytes)), None);
    check(client.as_ref().map(|client| client.warnings()));

    let server = server_for(bytes);
    check(server.as_ref().map(|server| server.warnings()));
    let Ok(server) = server else { return };
    let listed = server.listed_clients();
    let blocks = text.matches("-----BEGIN ").count();
    let redundant = text.matches("-----BEGIN EC PARAMETERS-----").count();
    let warnings = server.warnings();
    let is_abridged = warnings.last().is_some_and(|last| last.starts_with("further"));
    assert!(listed.len() <= blocks);
    assert!(is_abridged || listed.len() + warnings.len() + redundant >= blocks, "{warnings:?}");
    if !bytes.starts_with("\u{feff}".as_bytes()) {
        let marked = server_for(&["\u{feff}".as_bytes(), bytes].concat());
        assert_eq!(marked.expect("it is the same file").listed_clients(), listed);
    }
}

/// The input is DER: the certificate of a client, one that it sends with its own, a trusted one,
/// and a key. The root vouches for no other certificate than the one that it has issued.
pub(crate) fn x509_read(bytes: &[u8]) {
    let accepts = |server: &dyn Server, chain: &[&[u8]]| {
        let checked = server.check_client(&Sent(chain.iter().map(|it| it.to_vec()).collect()), NOW);
        checked.inspect_err(|why| check_message(why)).is_ok()
    };
    let server = server_for(&block("CERTIFICATE", ROOT)).expect("the root is valid");
    assert_eq!(accepts(&*server, &[bytes]), bytes == ISSUED || bytes == ROOT);
    assert!(accepts(&*server, &[ISSUED, bytes]));

    match server_for(&block("CERTIFICATE", bytes)) {
        Ok(server) => {
            let listed = server.listed_clients();
            assert!(listed.iter().all(|it| !it.subject.contains(char::is_control)));
            let is_listed = bytes.starts_with(ISSUED);
            assert!(!accepts(&*server, &[ISSUED]) || is_listed || listed[0].is_ca);
            accepts(&*server, &[bytes]);
        }
        Err(why) => check_message(&why),
    }
    for label in ["PRIVATE KEY", "EC PRIVATE KEY", "RSA PRIVATE KEY"] {
        let identity = TlsIdentity { chain: pem(OWN), key: pem(&block(label, bytes)) };
        if let Err(why) = tls::server(&identity, None, NOW) {
            check_message(&why);
        }
    }
}

fn server_for(clients: &[u8]) -> Result<Box<dyn Server>, String> {
    tls::server(&TlsIdentity { chain: pem(OWN), key: pem(OWN) }, Some(&pem(clients)), NOW)
}

fn pem(bytes: &[u8]) -> Pem {
    Pem { name: "file".into(), bytes: bytes.into() }
}

fn block(label: &str, der: &[u8]) -> Vec<u8> {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", to_base64(der)).into()
}

/// A connection whose client has sent these certificates.
#[derive(Debug)]
struct Sent(Vec<Vec<u8>>);

impl Session for Sent {
    fn client_chain(&self) -> Vec<&[u8]> {
        self.0.iter().map(Vec::as_slice).collect()
    }

    fn receive(&mut self, _: &mut dyn Read) -> io::Result<()> {
        unreachable!()
    }

    fn has_input(&self) -> bool {
        unreachable!()
    }

    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        unreachable!()
    }

    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        unreachable!()
    }

    fn send(&mut self, _: &mut dyn Write) -> io::Result<()> {
        unreachable!()
    }

    fn close(&mut self) {
        unreachable!()
    }

    fn is_handshaking(&self) -> bool {
        unreachable!()
    }
}
