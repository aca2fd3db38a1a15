//! Finds the root certificates of the system.

use std::path::{Path, PathBuf};

use bellwether_agent::certificates;
use bellwether_base::english::any_of;
use bellwether_base::text::escape_control;
use bellwether_config::World;
use bellwether_tls::Trusted;

use crate::messages::CLIENT;

/// The trust store of Debian and Alpine, of Fedora, of openSUSE, and of other systems.
const TRUST_STORES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The CAs of the system; `None` if it has none. As for OpenSSL, the directories add to the file.
pub(crate) fn of_system(world: &World) -> Result<Option<Trusted>, String> {
    let mut files = Vec::new();
    if let Some(path) = system_file(world) {
        files.push(certificates::read_public(&path)?);
    }
    let mut names: Vec<String> = files.iter().map(|file| file.name.clone()).collect();
    let directories = world.variable("SSL_CERT_DIR").unwrap_or_default();
    for directory in directories.split(':').filter(|directory| !directory.is_empty()) {
        let (found, errors) = certificates::read_directory(Path::new(directory))?;
        for error in errors {
            log::debug!(target: CLIENT, "{error}");
        }
        files.extend(found);
        names.push(escape_control(directory));
    }
    if names.is_empty() {
        return Ok(None);
    }
    Ok(Some(Trusted::System { name: any_of(names), files }))
}

/// The file with all CAs of the system, unless directories add to it.
pub(crate) fn only_file(world: &World) -> Option<PathBuf> {
    let directories = world.variable("SSL_CERT_DIR").unwrap_or_default();
    if directories.is_empty() { system_file(world) } else { None }
}

fn system_file(world: &World) -> Option<PathBuf> {
    match world.variable("SSL_CERT_FILE").filter(|path| !path.is_empty()) {
        Some(path) => Some(PathBuf::from(path)),
        None => TRUST_STORES.iter().map(PathBuf::from).find(|path| path.exists()),
    }
}
