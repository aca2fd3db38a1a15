//! Finds the root certificates of the system.

use std::path::{Path, PathBuf};

use bellwether_agent::certificates;
use bellwether_base::english::any_of;
use bellwether_base::text::escape_control;
use bellwether_tls::Trusted;

use crate::{Environment, LOG_TARGET};

/// The trust store of Debian and Alpine, of Fedora, of openSUSE, and of other systems.
const TRUST_STORES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Where the trusted CAs are. As for OpenSSL, the directories add to the file.
pub struct TrustStore {
    /// Replaces the file of the system.
    pub(crate) named_file: Option<String>,
    /// Separated by colons.
    pub(crate) directories: String,
}

impl TrustStore {
    /// The store that the variables of OpenSSL name, or else that of the system.
    pub fn of_system(environment: &Environment) -> Self {
        Self {
            named_file: environment.variable("SSL_CERT_FILE").filter(|path| !path.is_empty()),
            directories: environment.variable("SSL_CERT_DIR").unwrap_or_default(),
        }
    }

    /// `None` if there is neither a file nor a directory.
    ///
    /// # Errors
    /// A message that says what is wrong with a file or a directory.
    pub fn read(&self) -> Result<Option<Trusted>, String> {
        let mut files = Vec::new();
        if let Some(path) = self.file() {
            files.push(certificates::read_public(&path)?);
        }
        let mut names: Vec<String> = files.iter().map(|file| file.name.clone()).collect();
        for directory in self.directories.split(':').filter(|directory| !directory.is_empty()) {
            let (found, errors) = certificates::read_directory(Path::new(directory))?;
            for error in errors {
                log::debug!(target: LOG_TARGET, "{error}");
            }
            files.extend(found);
            names.push(escape_control(directory));
        }
        if names.is_empty() {
            return Ok(None);
        }
        Ok(Some(Trusted::System { name: any_of(names), files }))
    }

    /// The file with all CAs, unless directories add to it.
    pub(crate) fn only_file(&self) -> Option<PathBuf> {
        if self.directories.is_empty() { self.file() } else { None }
    }

    fn file(&self) -> Option<PathBuf> {
        match &self.named_file {
            Some(path) => Some(PathBuf::from(path)),
            None => TRUST_STORES.iter().map(PathBuf::from).find(|path| path.exists()),
        }
    }
}
