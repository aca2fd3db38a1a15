//! Replaces the certificate of the API, and reports when it expires.

use log::{error, info, warn};

use bellwether_api::host::ProblemKind;
use bellwether_cron::civil::format_utc;
use bellwether_launcher::ReloadReport;

use super::Agent;
use crate::certificates::{self, ExpiryTimer};
use crate::renewal::{Renewal, Stamps};
use crate::secrets::Reader;
use bellwether_tls::Server;

impl Agent<'_> {
    /// Reads the certificate, its key and the CAs of clients again, and adds the result to
    /// `report`. Either all of them take effect, or none.
    pub(super) fn read_tls_files(&mut self, report: &mut ReloadReport) {
        let (Some(files), Some(watch)) = (&self.tls_files, &mut self.certificate) else { return };
        watch.settle(Stamps::of(files));
        let result = files.read_valid(Reader::Myself, self.now.wall);
        watch.reload_error = result.as_ref().err().cloned();
        match result {
            Ok(server) => {
                report.warnings.extend_from_slice(server.warnings());
                self.use_server(server, "the certificate was read again");
            }
            Err(why) => {
                error!(why; "the old certificate stays in use");
                report.errors.push(format!("{why}; the old files stay in use, and admit clients"));
            }
        }
        self.report_tls_files();
    }

    /// Uses a renewed certificate, and tells when the one in use expires.
    pub(super) fn watch_certificate(&mut self) {
        if let Some(renewal) = self.certificate.as_ref().and_then(|watch| watch.take()) {
            self.renew(renewal);
        }
        self.watch_expiry();
    }

    /// Replaces only the certificate and its key. Who has access changes only at a reload.
    fn renew(&mut self, Renewal { stamps, identity }: Renewal) {
        let (Some(old), Some(watch)) = (self.conns.tls(), &mut self.certificate) else { return };
        let now = self.now.wall;
        let renewed = identity.and_then(|identity| old.renewed(&identity, now));
        match renewed.and_then(|server| certificates::if_valid(server, now)) {
            Ok(server) => {
                watch.settle(stamps);
                // Without a file for clients, nothing else was left of a failed reload.
                if self.tls_files.as_ref().is_some_and(|files| files.client_cas.is_none()) {
                    watch.reload_error = None;
                }
                self.use_server(server, "the certificate has changed, and was read again");
            }
            Err(why) if watch.renewal_error.as_ref() == Some(&why) => return,
            Err(why) => {
                error!(why; "the old certificate stays in use");
                watch.renewal_error = Some(why);
            }
        }
        self.report_tls_files();
        self.look_at_host();
    }

    fn use_server(&mut self, server: Box<dyn Server>, message: &str) {
        info!(expires = format_utc(server.lifetime().validity.until); "{message}");
        log_warnings(&*server);
        self.conns.set_tls(server);
        if let Some(watch) = &mut self.certificate {
            watch.expiry = ExpiryTimer::default();
        }
        self.watch_expiry();
    }

    fn report_tls_files(&mut self) {
        let Some(watch) = &self.certificate else { return };
        let errors = watch.renewal_error.iter().chain(&watch.reload_error).cloned().collect();
        self.report(ProblemKind::TlsFileInvalid, errors);
    }

    /// Tells the log and `/ready` if the certificate in use has expired, or soon will.
    fn watch_expiry(&mut self) {
        let (Some(server), Some(watch)) = (self.conns.tls(), &mut self.certificate) else { return };
        let lifetime = server.lifetime();
        if !watch.expiry.fires(lifetime.validity, self.now.wall) {
            return;
        }
        let error = lifetime.error(self.now.wall);
        let warning = certificates::date_warning(lifetime, self.now.wall);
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

/// Logs the parts of the files of `server` that are of no use.
pub(super) fn log_warnings(server: &dyn Server) {
    for why in server.warnings() {
        warn!(why; "a file for TLS has a part that is of no use");
    }
}
