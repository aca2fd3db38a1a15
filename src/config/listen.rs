//! Determines the addresses on which the API listens, and who may call there. An address that other
//! hosts can reach is refused unless the settings explicitly allow it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use bellwether_api::{Role, SocketRole};

use super::given::{Findings, GivenSetting};
use super::value::{Address, EffectiveValues, Value};
use bellwether_agent::{Account, Guests, TlsFiles};

/// The default: loopback, and the port of Dkron.
const DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8080);

/// What a port alone listens on. It must include the address that the node advertises.
pub(super) fn all_addresses(values: &EffectiveValues) -> IpAddr {
    match values.all("advertise-addr").next() {
        Some((_, Value::Address(Address::Exact(SocketAddr::V6(_))))) => {
            Ipv6Addr::UNSPECIFIED.into()
        }
        _ => Ipv4Addr::UNSPECIFIED.into(),
    }
}

impl Findings {
    /// The addresses of the API, where `anonymous` is the role of everyone who can reach them.
    pub(super) fn http_addrs(
        &mut self,
        values: &EffectiveValues,
        anonymous: Option<Role>,
        tls: Option<&TlsFiles>,
    ) -> Vec<SocketAddr> {
        let token_file = values.given("token-file");
        let is_open = anonymous.is_some() || token_file.is_some();
        let mut addresses = Vec::new();
        // A setting that cannot be read must not also be reported as missing.
        let is_broken = ["anonymous", "token-file"].iter().any(|name| values.broken.contains(name));
        for (given, value) in values.all("http-addr") {
            if is_broken {
                break;
            }
            let Value::Address(address) = value else { continue };
            let exact = match address {
                Address::Exact(exact) => *exact,
                Address::Port(port) if is_open => (all_addresses(values), *port).into(),
                Address::Port(port) => {
                    self.warn(format!(
                        "{given}: listens on 127.0.0.1:{port} only, because neither token-file nor \
                         anonymous is set; write 127.0.0.1:{port} to say so"
                    ));
                    (Ipv4Addr::LOCALHOST, *port).into()
                }
            };
            if exact.port() != 0 && addresses.contains(&exact) {
                self.add_error(given, format_args!("{exact} is given twice"));
            } else if !is_open && !is_loopback(exact) {
                self.add_error(given, refusal(given, exact));
            }
            addresses.push(exact);
        }
        if addresses.is_empty() && values.given("socket").is_none() {
            addresses.push(DEFAULT);
        }
        if let Some(given) = values.given("cert-file")
            && addresses.is_empty()
        {
            self.warn(format!("{given}: has no effect without http-addr"));
        }
        match (token_file, anonymous) {
            (Some(given), None) => self.warn_of_tokens(given, &addresses, tls.is_some()),
            (Some(given), Some(_)) => {
                let what =
                    "every request over TCP needs a token then, so anonymous must not be set";
                self.add_error(given, what);
            }
            (None, Some(role)) => self.warn_of_everyone(role, &addresses, tls),
            (None, None) => {}
        }
        addresses
    }

    /// Who may call the API besides root and the user of the agent.
    pub(super) fn guests(
        &mut self,
        values: &EffectiveValues,
        anonymous: Option<Role>,
    ) -> Guests<Account> {
        let mut guests = Guests { anonymous, ..Guests::default() };
        let mut proxy = None;
        for (given, value) in values.all("socket-role") {
            let Value::SocketRole(account, role) = value else { continue };
            if *role == SocketRole::Proxy && proxy.replace(given).is_some() {
                self.add_error(given, "only one user can have the role proxy");
            }
            guests.of_socket.push((account.clone(), *role));
        }
        for (_, value) in values.all("proxy-role") {
            if let Value::ProxyRole(role) = value {
                guests.of_proxy.push(role.clone());
            }
        }
        // A setting that cannot be read must not also be reported as missing.
        let is_broken =
            ["socket-role", "proxy-role"].iter().any(|name| values.broken.contains(name));
        match (proxy, values.given("proxy-role")) {
            (Some(given), None) if !is_broken => {
                self.add_error(given, "the role proxy requires proxy-role");
            }
            (None, Some(given)) if !is_broken => {
                self.add_error(
                    given,
                    "requires the user of the proxy: socket-role = user:NAME proxy",
                );
            }
            _ => {}
        }
        guests
    }

    fn warn_of_tokens(&mut self, given: &GivenSetting, addresses: &[SocketAddr], has_tls: bool) {
        if addresses.is_empty() {
            self.warn(format!("{given}: has no effect without http-addr"));
        }
        if let Some(address) = addresses.iter().find(|address| !has_tls && !is_loopback(**address))
        {
            self.warn(format!(
                "{given}: tokens travel to {address} in clear text; unless you trust the network, \
                 set cert-file and key-file"
            ));
        }
    }

    fn warn_of_everyone(&mut self, role: Role, addresses: &[SocketAddr], tls: Option<&TlsFiles>) {
        for address in addresses {
            let who = match tls.and_then(|tls| tls.client_cas.as_ref()) {
                Some(_) => "anyone with a client certificate",
                None if is_loopback(*address) => "every user of this host",
                None => "anyone",
            };
            let role = role.name();
            self.warn(format!(
                "anonymous: {who} who reaches {address} has the role {role}, without a password"
            ));
        }
    }
}

pub(super) fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

/// The message that refuses an address. It suggests settings that would work.
fn refusal(given: &GivenSetting, address: SocketAddr) -> String {
    let local = format!("127.0.0.1:{}", address.port());
    let remedies = given.remedies(&[
        ("http-addr", &local, "to serve this host only"),
        (
            "token-file",
            "/etc/bellwether/tokens",
            "in addition, with a line that bellwether keygen token made for each caller",
        ),
        ("anonymous", "write", "in addition, to let anyone change and run jobs"),
    ]);
    format!(
        "{address} can be reached from other hosts, and no authentication is configured{remedies}"
    )
}
