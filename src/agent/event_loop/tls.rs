//! Replaces the certificate of the API, and reports when it expires.

use log::{error, info, warn};

use bellwether_api::host::ProblemKind;
use bellwether_core::cron::civil::format_utc;

use super::Agent;
use crate::agent::certificates::ExpiryTimer;
use crate::agent::secrets::Reader;

impl Agent<'_> {
    /// Reads the certificate, its key and the CAs of clients again, and returns the errors. Either
    /// all of them take effect, or none.
    pub(super) fn read_tls_files(&mut self) -> Vec<String> {
        let Some(files) = &self.tls_files else { return Vec::new() };
        let result = files.read_valid(Reader::Myself, self.now.wall).map(|server| {
            info!(expires = format_utc(server.validity().until); "the certificate was read again");
            self.conns.set_tls(server);
            self.expiry = ExpiryTimer::default();
        });
        if let Err(why) = &result {
            error!(why; "the old certificate stays in use");
        }
        self.watch_expiry();
        self.report(ProblemKind::TlsFileInvalid, Vec::from_iter(result.err()))
    }

    /// Tells the log and `/ready` if the certificate in use has expired, or soon will.
    pub(super) fn watch_expiry(&mut self) {
        let (Some(files), Some(validity)) = (&self.tls_files, self.conns.validity()) else {
            return;
        };
        if !self.expiry.fires(validity, self.now.wall) {
            return;
        }
        let error = files.date_error(validity, self.now.wall);
        let warning = files.date_warning(validity, self.now.wall);
        if let Some(why) = &error {
            error!(why; "clients reject the certificate of the API");
        }
        if let Some(why) = &warning {
            warn!(why; "the certificate of the API expires soon");
        }
        self.report(ProblemKind::CertificateInvalid, Vec::from_iter(error));
        self.report(ProblemKind::CertificateExpiring, Vec::from_iter(warning));
    }
}
