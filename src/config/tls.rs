//! Combines the settings about TLS. It does not read the files that they name.

use std::path::PathBuf;

use super::given::Findings;
use super::value::EffectiveValues;
use bellwether_agent::TlsFiles;
use bellwether_tls as tls;

/// Each setting, and one that it is of no use without.
const NEEDS: [(&str, &str); 3] =
    [("cert-file", "key-file"), ("key-file", "cert-file"), ("trusted-ca-file", "cert-file")];

impl Findings {
    /// The files with which the TCP addresses of the API serve TLS; `None` if they do not.
    pub(super) fn tls_files(&mut self, values: &EffectiveValues) -> Option<TlsFiles> {
        // A setting that cannot be read must not also be reported as missing.
        let lacks = |name| values.given(name).is_none() && !values.broken.contains(&name);
        for (name, needed) in NEEDS {
            match (values.given(name), tls::UNSUPPORTED) {
                (Some(given), Some(why)) => self.add_error(given, why),
                (Some(given), None) if lacks(needed) => {
                    self.add_error(given, format_args!("requires {needed}"));
                }
                (Some(_) | None, _) => {}
            }
        }
        let checks_clients = values.settings.client_cert_auth;
        match (values.given("client-cert-auth"), checks_clients, values.given("trusted-ca-file")) {
            (Some(given), Some(true), _) if lacks("trusted-ca-file") => {
                self.add_error(given, "requires trusted-ca-file");
            }
            (_, Some(false), Some(given)) => {
                self.warn(format!("{given}: has no effect, because client-cert-auth is false"));
            }
            _ => {}
        }
        let path = |name| values.text(name).map(PathBuf::from);
        Some(TlsFiles {
            certificate: path("cert-file")?,
            key: path("key-file")?,
            client_cas: if checks_clients == Some(false) { None } else { path("trusted-ca-file") },
        })
    }
}
