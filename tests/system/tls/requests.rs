//! The requests of jobs to nginx, with the built-in client and with curl.

use std::net::{SocketAddr, TcpListener, TcpStream};

use bellwether_needs::{Need, has, unshare_mounts};

use super::{Site, free_address};
use crate::callbacks::process::{Caller, HttpClient, SENDERS, WITH_FALLBACK, impatient, job};
use crate::callbacks::receiver::{OK, Receiver, redirect};
use crate::common::{Certificate, DEADLINE, Keeper, LOCAL, isolated, program, wait_until};

/// nginx, which passes each request on to a receiver.
pub(super) struct Front {
    pub(super) url: String,
    _nginx: Keeper,
}

impl Front {
    pub(super) fn start(site: &Site, own: &Certificate, more: &str, receiver: &Receiver) -> Self {
        let address: SocketAddr = free_address();
        let Certificate { file, key } = own;
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|name| format!("{name}_temp_path temp;"))
            .concat();
        let settings = format!(
            "daemon off; master_process off; pid pid; events {{}}
             http {{ access_log off; ssl_protocols TLSv1.2 TLSv1.3; {temporary}
             server {{ listen {address} ssl; ssl_certificate {file}; ssl_certificate_key {key};
             {more} location / {{ proxy_pass {}; }} }} }}",
            receiver.url()
        );
        site.write("nginx.conf", &settings);
        let nginx = Keeper::start(site.shell("exec nginx -p \"$PWD\" -e errors -c nginx.conf"));
        wait_until(DEADLINE, "nginx listens", || TcpStream::connect(address).ok());
        Self { url: format!("https://{address}/"), _nginx: nginx.expect("it starts") }
    }
}

pub(super) fn site() -> Option<Site> {
    if has(&[Need::Program("nginx")]) { Site::new() } else { None }
}

#[test]
fn a_named_ca_is_the_only_ca() {
    let Some(site) = site() else { return };
    if !has(&[Need::MountNamespaces]) {
        return;
    }
    let receiver = Receiver::always(OK);
    let front = Front::start(&site, &site.certificate, "", &receiver);
    let private = &*Certificate::new(site.path(), "private", "").file;
    site.check("mkdir system; cp tls.crt system/ca-certificates.crt; openssl rehash system", 0, "");
    let system = site.file("system");
    let script = format!(
        "own=$PATH; PATH=/usr/bin:/bin; exec {} sh -ec 'mount --bind {system} /etc/ssl/certs; \
         PATH=$0 exec \"$@\"' \"$own\" \"$@\"",
        unshare_mounts()
    );
    for (keys, env, code) in [
        (&[][..], &[][..], 0),
        (&[("tlsRootCAsFile", private)], &[], 60),
        (&[("tlsRootCAsFile", private)], &[("SSL_CERT_DIR", &*system)], 60),
        (&[], &[("CURL_CA_BUNDLE", private)], 60),
        (&[], &[("SSL_CERT_FILE", private)], 60),
        (&[], &[("SSL_CERT_FILE", private), ("SSL_CERT_DIR", "/none")], 60),
        (&[], &[("SSL_CERT_FILE", private), ("SSL_CERT_DIR", &system)], 0),
    ] {
        for sender in SENDERS.into_iter().chain(WITH_FALLBACK) {
            let mut command = isolated("/bin/sh");
            command.args(["-c", &script, "sh"]).arg(program());
            let found = sender.send_through(command, &job(&front.url, keys), env).0;
            let wanted = (code, usize::from(code == 0));
            assert_eq!((found, receiver.take().len()), wanted, "{sender:?} {keys:?} {env:?}");
        }
    }
}

#[test]
fn a_directory_trusts_only_files_with_the_name_of_a_certificate() {
    let Some(site) = site() else { return };
    let receiver = Receiver::always(OK);
    let front = Front::start(&site, &site.certificate, "", &receiver);
    let hash = site.check("openssl x509 -in tls.crt -noout -hash", 0, "");
    for (name, wanted) in [
        ("HASH.0", [0, 0]),
        ("ca.crt", [0, 60]),
        ("ca.pem", [0, 60]),
        ("ca.crt.disabled", [60, 60]),
        ("HASH.0.disabled", [60, 60]),
        ("HASH.0~", [60, 60]),
        ("ca.0", [60, 60]),
    ] {
        let name = name.replace("HASH", hash.trim());
        site.check(&format!("rm -rf roots; mkdir roots; cp tls.crt roots/{name}"), 0, "");
        let env = [("SSL_CERT_DIR", &*site.file("roots"))];
        let clients = [HttpClient::BuiltIn, HttpClient::Curl];
        assert_eq!(clients.map(|it| it.send(&job(&front.url, &[]), &env).0), wanted, "{name}");
    }
}

#[test]
fn both_clients_find_the_roots_and_their_own_certificate() {
    let Some(site) = site() else { return };
    let receiver = Receiver::always(OK);
    let ann = Certificate::new(site.path(), "a:nn", "");
    let gate = format!("ssl_verify_client on; ssl_client_certificate {};", ann.file);
    let front = Front::start(&site, &site.certificate, &gate, &receiver);
    site.check("mkdir roots; cp tls.crt roots; openssl rehash roots; chmod 644 a:nn.key", 0, "");
    let root = &*site.certificate.file;
    let own = [("tlsCertificateFile", &*ann.file), ("tlsCertificateKeyFile", &ann.key)];
    for (keys, env, code) in [
        (&[("tlsRootCAsFile", root)][..], &[][..], 0),
        (&[], &[("CURL_CA_BUNDLE", root)], 0),
        (&[], &[("SSL_CERT_FILE", root)], 0),
        (&[], &[("SSL_CERT_DIR", &site.file("roots"))], 0),
        (&[], &[("SSL_CERT_FILE", &ann.file)], 60),
        (&[("tlsRootCAsFile", &ann.file)], &[("CURL_CA_BUNDLE", root)], 60),
        (&[("tlsNoVerifyPeer", "true")], &[], 0),
        (&[("tlsNoVerifyPeer", "true"), ("tlsCertificateFile", "/none")], &[], 58),
    ] {
        for client in SENDERS {
            let found = client.send(&job(&front.url, &[&own, keys].concat()), env).0;
            let wanted = (code, usize::from(code == 0));
            assert_eq!((found, receiver.take().len()), wanted, "{client:?} {keys:?} {env:?}");
        }
    }
    HttpClient::Either.send(&job(&front.url, &own), &[("CURL_CA_BUNDLE", root)]);
    assert!(receiver.take().concat().contains("User-Agent: curl/"));
}

#[test]
fn curl_gets_only_the_hop_whose_handshake_has_failed() {
    let Some(site) = site() else { return };
    let last = Receiver::always(OK);
    let second = Receiver::always(&redirect(307, &last.url()));
    let post = |url: &str| job(url, &[("method", "POST"), ("body", "{}"), ("debug", "true")]);
    let p521 = format!("{LOCAL} -newkey ec -pkeyopt ec_paramgen_curve:P-521");
    for (options, more, code_without_curl) in [
        ("-subj /CN=127.0.0.1", "", 60),
        (&p521, "", 35),
        (LOCAL, "ssl_protocols TLSv1.2; ssl_ciphers ECDHE-ECDSA-AES128-SHA256;", 35),
    ] {
        let own = Certificate::new(site.path(), "own", options);
        let front = Front::start(&site, &own, more, &second);
        let first = Receiver::always(&redirect(308, &front.url));
        let env = [("CURL_CA_BUNDLE", &*own.file)];
        for sender in WITH_FALLBACK {
            let (code, output) = sender.send(&post(&first.url()), &env);
            assert!(code == 0 && output.starts_with("ok\nHTTP status 200 "), "{output}");
            assert!(output.ends_with(" 2 redirections\n"), "{output}");
            for (receiver, agent) in
                [(&first, "bellwether/"), (&second, "curl/"), (&last, "bellwether/")]
            {
                let requests = receiver.take();
                let [only] = &requests[..] else { panic!("{options} {more}: {requests:?}") };
                assert!(only.contains(agent) && only.ends_with("{}"), "{options} {more}: {only}");
            }
        }
        let found = HttpClient::BuiltIn.send(&post(&front.url), &env).0;
        assert_eq!((found, second.take().len()), (code_without_curl, 0), "{options} {more}");
    }
}

#[test]
fn a_stalled_handshake_times_out_and_is_not_handed_over() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("https://{}/", silent.local_addr().expect("it listens"));
    let input = impatient(&job(&url, &[("tlsNoVerifyPeer", "true")]));
    assert_eq!(HttpClient::Either.send(&input, &[]).0, 28);
    silent.set_nonblocking(true).expect("it is ours");
    assert_eq!(silent.incoming().map_while(Result::ok).count(), 1);
}

#[test]
fn a_caller_checks_each_call_against_its_own_and_present_roots() {
    let Some(site) = site() else { return };
    let receiver = Receiver::always(OK);
    let other = Certificate::new(site.path(), "other", "");
    let front = Front::start(&site, &site.certificate, "", &receiver);
    let roots = site.file("roots.pem");
    let mut caller = Caller::start();
    for (change, key, connection, code) in [
        ("", ("tlsNoVerifyPeer", "true"), "keep-alive", 0),
        ("", ("tlsNoVerifyPeer", "false"), "keep-alive", 60),
        ("cp tls.crt roots.pem", ("tlsRootCAsFile", &*roots), "keep-alive", 0),
        ("", ("tlsRootCAsFile", &roots), "keep-alive", 0),
        ("", ("tlsRootCAsFile", &other.file), "keep-alive", 60),
        ("cat other.crt > roots.pem", ("tlsRootCAsFile", &roots), "close", 60),
        ("rm roots.pem", ("tlsRootCAsFile", &roots), "close", 77),
    ] {
        site.check(change, 0, "");
        let found = caller.send(&job(&front.url, &[key]), connection).0;
        assert_eq!((found, receiver.take().len()), (code, usize::from(code == 0)), "{key:?}");
    }
}
