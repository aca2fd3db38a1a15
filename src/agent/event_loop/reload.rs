//! What an agent reads again while it runs. It reports each error to the log, to `/ready` and to
//! `bellwether reload`, and continues.

use log::{error, info, warn};

use bellwether_api::host::ProblemKind;
use bellwether_launcher::ReloadReport;
use bellwether_node::Input;

use super::Agent;
use super::files::Occasion;
use crate::recipients::RecipientSettings;
use crate::{RereadSettings, secrets, startup};

impl Agent<'_> {
    /// Handles SIGHUP.
    pub(super) fn reload(&mut self) {
        let zone_error = self.read_zones();
        self.accounts.look_up_again();
        self.conns.forget_accounts();
        let settings = (self.reread_settings)();
        let mut report = self.report_settings(&settings);
        report.errors.extend(zone_error);
        report.errors.extend(self.read_keys());
        report.errors.extend(self.read_tokens("the tokens were read again"));
        let recipients = settings.map_or_else(|_| self.recipients.clone(), |it| it.recipients);
        report.errors.extend(self.replace_recipients(recipients));
        self.read_tls_files(&mut report);
        self.review_rights();
        self.audit_access();
        self.read_job_files(Occasion::Reload(report));
    }

    /// Gives the accounts of `socket-role` that were found their roles, and reports the others.
    pub(super) fn apply_socket_roles(&mut self) {
        self.conns.set_socket_roles(self.accounts.roles());
        self.review_rights();
        let errors = self.accounts.errors();
        for why in &errors {
            warn!(why; "an account has no role until it is found");
        }
        self.input(Input::Problems(ProblemKind::SocketRoleUnresolved, errors));
    }

    /// Reads the token file, and returns its errors. Logs `success` if there are none.
    pub(super) fn read_tokens(&mut self, success: &str) -> Vec<String> {
        let Some(path) = &self.token_file else { return Vec::new() };
        let file = secrets::read_token_file(path, secrets::Reader::Myself);
        let count = self.conns.load_tokens(&file);
        if file.errors.is_empty() {
            info!(count; "{success}");
        }
        for why in &file.errors {
            error!(why, count; "the token file has an error; it grants nothing new");
        }
        self.report(ProblemKind::TokenFileInvalid, file.errors)
    }

    /// Reports the tokens that expire soon, whenever they have changed.
    pub(super) fn warn_of_expiring_tokens(&mut self) {
        if let Some(messages) = self.conns.expiring_tokens(self.now) {
            for why in &messages {
                warn!(why; "a token must be replaced");
            }
            self.report(ProblemKind::TokenExpires, messages);
        }
    }

    /// Follows an update of the time zones of the system.
    pub(super) fn watch_zones(&mut self) {
        if self.zones.have_changed() {
            info!("the time zones of the system have changed");
            self.read_zones();
        }
    }

    /// Reads the rules of the time zones again, and which of them the system has.
    fn read_zones(&mut self) -> Option<String> {
        self.zones.forget();
        let default = startup::default_zone(self.timezone.as_deref(), &self.zones);
        match &default {
            Ok(name) => self.input(Input::DefaultZone(name.clone())),
            Err(why) => error!(why; "new jobs still get the old time zone"),
        }
        self.input(Input::ZonesChanged);
        default.err()
    }

    fn read_keys(&mut self) -> Vec<String> {
        let Some(peers) = &mut self.peers else { return Vec::new() };
        let result = secrets::read(&peers.keys, secrets::Reader::Myself)
            .map(|ring| peers.mesh.set_ring(ring));
        match &result {
            Ok(()) => info!("the keys were read again"),
            Err(why) => error!(why; "the old keys stay in use"),
        }
        self.report(ProblemKind::KeyFileInvalid, Vec::from_iter(result.err()))
    }

    fn replace_recipients(&mut self, mut new: RecipientSettings) -> Vec<String> {
        let result = new.read_password();
        match &result {
            Ok(has_file) => {
                if *has_file {
                    info!("the mail password was read again");
                }
                self.recipients = new;
                self.apply_recipients();
            }
            Err(why) => error!(why; "the old mail password stays in use, with the old recipients"),
        }
        self.report(ProblemKind::MailPasswordInvalid, Vec::from_iter(result.err()))
    }

    /// Passes the settings for notifications on, if a reload or the host has changed them.
    pub(super) fn apply_recipients(&mut self) {
        let former = self.outage_sender.settings();
        let settings = self.recipients.in_effect(&former.node_name);
        if settings != *former {
            info!("the settings for notifications have changed");
            self.outage_sender.set_settings(settings.clone());
            self.input(Input::Notifications(Box::new(settings)));
        }
    }

    /// Finds an error in the configuration file before it keeps the agent from starting.
    pub(super) fn watch_settings(&mut self) {
        let was_invalid = self.node.host().problem(ProblemKind::ConfigInvalid).is_some();
        let settings = (self.reread_settings)();
        if settings.is_err() != was_invalid {
            self.report_settings(&settings);
        }
    }

    fn report_settings(&mut self, settings: &Result<RereadSettings, Vec<String>>) -> ReloadReport {
        let (changed, errors) = match settings {
            Ok(settings) => (settings.awaiting_restart.clone(), Vec::new()),
            Err(errors) => (Vec::new(), errors.clone()),
        };
        for why in &errors {
            error!(why; "the configuration file has an error");
        }
        // The errors may quote a password, which no caller of the API may see.
        let summary = errors.first().map(|_| ProblemKind::ConfigInvalid.summary().to_owned());
        self.report(ProblemKind::ConfigInvalid, Vec::from_iter(summary));
        if !changed.is_empty() {
            warn!(settings = changed.join(", "); "changed settings need a restart");
        }
        let warnings = changed.iter().map(|name| format!("{name}: changed; needs a restart"));
        let warnings = self.report(ProblemKind::RestartRequired, warnings.collect());
        ReloadReport { errors, warnings }
    }

    /// Replaces what `/ready` shows for `kind`, and returns the messages.
    pub(super) fn report(&mut self, kind: ProblemKind, messages: Vec<String>) -> Vec<String> {
        self.input(Input::Problems(kind, messages.clone()));
        messages
    }
}
