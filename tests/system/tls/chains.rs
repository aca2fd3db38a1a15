//! Compares the verdicts of the built-in client and of curl on the chains of servers.

use super::requests::{Front, site};
use crate::callbacks::process::{Caller, HttpClient, job};
use crate::callbacks::receiver::{OK, Receiver};
use crate::common::Certificate;

/// The commands of a row. `make NAME ISSUER EXTENSION...` writes `NAME.crt`, and keeps an existing
/// key. The server shows `own.crt`, and the clients trust `roots.pem`, or else `root.crt`.
const COMMANDS: &str = r#"
rm -f *.crt *.key roots.pem
make() (
    name=$1 issuer=$2
    shift 2
    printf '%s\n' '[req]' 'x509_extensions = own' '[own]' "$@" > extensions
    [ -e $name.key ] || openssl genpkey -quiet -out $name.key \
        -algorithm ${KEY:-EC -pkeyopt ec_paramgen_curve:P-256}
    [ $issuer = $name ] || by="-CA $issuer.crt -CAkey $issuer.key"
    faketime -f ${AT:--1m} openssl req -x509 -config extensions -subj ${NAME:-/CN=$name} \
        -key $name.key -out $name.crt $by $OPTIONS
)
ca() { make "$@" basicConstraints=critical,CA:TRUE${DEPTH:+,pathlen:$DEPTH}; }
root() { ca root root "$@"; }
own() { make own "$@" subjectAltName=${HOST:-IP:127.0.0.1}; }
send() { for name; do cat $name.crt >> own.crt; done; }
mid() { ca mid root "$@"; own mid; send mid; }
trust() { for name; do cat $name.crt >> roots.pem; done; }
mark() { openssl x509 -trustout -in $1.crt -add$2 $3 >> roots.pem; }
"#;

#[derive(Clone, Copy)]
enum Verdict {
    Accepted,
    /// By both. The built-in client gives this reason.
    Refused(&'static str),
    /// The same, but OpenSSL ends the handshake before curl sees a certificate.
    Malformed(&'static str),
    /// The built-in client refuses with this reason, and curl accepts.
    NeedsCurl(&'static str),
}

use Verdict::{Accepted, Malformed, NeedsCurl, Refused};

const UNKNOWN: Verdict = Refused("is not issued by a CA");
const NO_CA: Verdict = Refused("is not a CA");
const EXPIRED: Verdict = Refused("expired at");
const DISTRUSTED: Verdict = Refused("is distrusted");
const TOO_DEEP: Verdict = Refused("pathlen");
const NOT_FOR_SERVERS: Verdict = Refused("extendedKeyUsage");
const CRITICAL: Verdict = Refused("critical extension");
const POLICY: Verdict = NeedsCurl("marks its certificatePolicies");

fn check(rows: &[(&str, Verdict)]) {
    let Some(site) = site() else { return };
    let receiver = Receiver::always(OK);
    let own = Certificate { file: site.file("own.crt"), key: site.file("own.key") };
    // It has seen the chains of the earlier rows.
    let mut caller = Caller::start();
    let mut mismatches = Vec::new();
    for (script, verdict) in rows {
        site.check(&format!("{COMMANDS}{script}; [ -e roots.pem ] || trust root"), 0, "");
        let front = Front::start(&site, &own, "ssl_ciphers DEFAULT:@SECLEVEL=0;", &receiver);
        let input = job(&front.url, &[("tlsRootCAsFile", &site.file("roots.pem"))]);
        let (built_in, curl, reason) = match *verdict {
            Accepted => (0, 0, ""),
            Refused(reason) => (60, 60, reason),
            Malformed(reason) => (60, 35, reason),
            NeedsCurl(reason) => (60, 0, reason),
        };
        let (code, output) = caller.send(&input, "close");
        let mut found = vec![(code, receiver.take().len())];
        for client in [HttpClient::BuiltIn, HttpClient::Curl, HttpClient::Either] {
            found.push((client.send(&input, &[]).0, receiver.take().len()));
        }
        let wanted = [built_in, built_in, curl, curl].map(|code| (code, usize::from(code == 0)));
        if found != wanted || !output.contains(reason) {
            mismatches.push(format!("{script}: {found:?} {output:?}"));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn both_clients_judge_a_trusted_ca_alike() {
    check(&[
        ("root; own root", Accepted),
        ("root; own root; send root", Accepted),
        ("NAME=$(printf /OU=%060d 1 2 3 4 5 6 7 8 9) root; own root", Accepted),
        ("root; NAME=/CN=root ca other other; own other; send other", UNKNOWN),
        ("root; NAME=/CN=root ca next next; own next; trust root next", Accepted),
        ("AT=-90d root; own root", EXPIRED),
        ("AT=-90d root; trust root; own root; root; trust root", Accepted),
        ("make root root basicConstraints=CA:FALSE; own root", NO_CA),
        ("root keyUsage=digitalSignature; own root", NO_CA),
        ("make root root keyUsage=keyCertSign; own root", Accepted),
        ("make root root keyUsage=keyCertSign basicConstraints=CA:FALSE; own root", NO_CA),
        ("make root root subjectKeyIdentifier=hash; own root", NO_CA),
        ("DEPTH=0 root; own root; send root", Accepted),
        ("DEPTH=0 root; mid", TOO_DEEP),
        ("DEPTH=1 root; mid; ca other root; send mid other root", Accepted),
        ("DEPTH=1 root; ca a root; ca b a; own b; send b a", TOO_DEEP),
        // The same CA is certified directly and through another one.
        ("DEPTH=1 root; mid; ca a root; ca mid a; send mid a", Accepted),
        // The direct certificate is forged.
        (
            "DEPTH=1 root; NAME=/CN=root ca x x; ca mid x; own mid; send mid; ca a root; \
          ca mid a; send mid a",
            Refused(""),
        ),
        ("root extendedKeyUsage=serverAuth,clientAuth; own root", Accepted),
        ("root extendedKeyUsage=clientAuth,emailProtection; own root", NOT_FOR_SERVERS),
        ("root extendedKeyUsage=anyExtendedKeyUsage; own root", NOT_FOR_SERVERS),
        ("root 1.2.3.4=DER:0500; own root", Accepted),
        ("root 1.2.3.4=critical,DER:0500; own root", CRITICAL),
        ("root certificatePolicies=critical,1.2.3.4; own root", Accepted),
        ("root 'nameConstraints=critical,permitted;IP:127.0.0.0/255.0.0.0'; own root", Accepted),
        ("root 'nameConstraints=permitted;IP:10.0.0.0/255.0.0.0'; own root", Refused("Name")),
        ("root; own root; mark root trust serverAuth", Accepted),
        ("root; own root; mark root trust emailProtection", DISTRUSTED),
        ("root; own root; mark root reject serverAuth; trust root", DISTRUSTED),
        ("root; own root; mark root reject clientAuth; trust root", Accepted),
        ("root; own root; root subjectKeyIdentifier=0102", UNKNOWN),
        ("root; own root authorityKeyIdentifier=keyid,issuer:always", Accepted),
        ("root; own root authorityKeyIdentifier=keyid,issuer:always; root", UNKNOWN),
        ("KEY='RSA -pkeyopt rsa_keygen_bits:1024' root; own root", Refused("not supported")),
        ("KEY='EC -pkeyopt ec_paramgen_curve:P-521' root; own root", NeedsCurl("supported")),
    ]);
}

#[test]
fn both_clients_judge_an_intermediate_ca_alike() {
    check(&[
        ("root; mid", Accepted),
        ("root; ca mid root; own mid", UNKNOWN),
        ("root; ca mid root; own mid; send $(yes root | head -n 63) mid", Accepted),
        (
            "root; ca mid root; own mid; send $(yes root | head -n 64) mid",
            NeedsCurl("is not issued"),
        ),
        ("root; ca a root; ca b a; own b; send root a b", Accepted),
        ("root; DEPTH=0 mid; send root; trust mid", Accepted),
        ("root; DEPTH=0 ca a root; ca b a; own b; send b a", TOO_DEEP),
        ("root; AT=-90d ca mid root; own mid; send mid", EXPIRED),
        ("root; AT=-90d ca mid root; trust root mid; mid", EXPIRED),
        ("root; trust root; mid; ca old old; AT=-90d ca root old; send root", Accepted),
        ("root; mid; ca old old; ca root old; send root; trust old", Accepted),
        ("root; make mid root basicConstraints=CA:FALSE; own mid; send mid", NO_CA),
        ("root; mid keyUsage=keyCertSign", Accepted),
        ("root; mid keyUsage=digitalSignature", NO_CA),
        ("root; mid extendedKeyUsage=clientAuth", NOT_FOR_SERVERS),
        ("root; mid 1.2.3.4=critical,DER:0500", CRITICAL),
        ("root; mid certificatePolicies=critical,1.2.3.4", POLICY),
        ("root; make mid root keyUsage=keyCertSign; own mid; send mid", NO_CA),
        ("root; mid; trust root; mark mid reject serverAuth", DISTRUSTED),
        ("root; mid; trust root; mark mid reject serverAuth; mid", DISTRUSTED),
        ("root; OPTIONS=-sha1 ca mid root; own mid; send mid", Refused("SHA-1")),
    ]);
}

#[test]
fn both_clients_judge_the_certificate_of_a_server_alike() {
    check(&[
        ("root; AT=-90d own root", EXPIRED),
        ("root; AT=+9d own root", Refused("is not valid before")),
        ("root; HOST=IP:127.0.0.2 own root", Refused("127.0.0.2")),
        (
            "root; NAME=/CN=127.0.0.1 make own root basicConstraints=CA:FALSE",
            NeedsCurl("127.0.0.1"),
        ),
        ("root; own root extendedKeyUsage=serverAuth keyUsage=digitalSignature", Accepted),
        ("root; own root extendedKeyUsage=clientAuth", NOT_FOR_SERVERS),
        ("root; own root keyUsage=nonRepudiation", Refused("keyUsage")),
        ("root; own root keyUsage=keyEncipherment,dataEncipherment", Accepted),
        ("root; own root keyUsage=keyAgreement", Accepted),
        ("root; own root certificatePolicies=critical,1.2.3.4", POLICY),
        ("root; KEY=RSA own root keyUsage=keyEncipherment,dataEncipherment", Accepted),
        ("root; KEY=RSA own root keyUsage=dataEncipherment", Refused("keyUsage")),
        ("root; own root nsCertType=server", Accepted),
        ("root; own root nsCertType=client", Refused("nsCertType")),
        ("root; own root 1.2.3.4=critical,DER:0500", CRITICAL),
        ("root; own own", UNKNOWN),
        ("root; NAME=/CN=root own root", Accepted),
        ("root; NAME=/CN=root own root authorityKeyIdentifier=none", UNKNOWN),
        ("root; own root proxyCertInfo=language:id-ppl-anyLanguage", Malformed("proxy")),
        ("own own basicConstraints=CA:TRUE; trust own", Accepted),
        ("AT=-90d own own; trust own", EXPIRED),
        ("own own extendedKeyUsage=clientAuth; trust own", NOT_FOR_SERVERS),
        ("own own basicConstraints=CA:TRUE keyUsage=keyCertSign; trust own", Refused("keyUsage")),
        ("own own; mark own reject serverAuth; trust own", DISTRUSTED),
        ("root; own root; trust own", Accepted),
        ("root; ca mid root; own mid; trust own; send mid", Accepted),
        ("root; own root; trust own; mark root reject serverAuth", DISTRUSTED),
        ("AT=-90d root; own root; trust own root", EXPIRED),
        ("root; own root; trust own; send root", Accepted),
    ]);
}
