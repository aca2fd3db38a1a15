//! Mail through the server in `mail-host`: the options for curl, and what its log says.
//!
//! curl reports a rejected recipient only in the log of its dialogue with the server. That log also
//! has the password in base64, so no text may leave it except through this module.

use core::net::IpAddr;

use bellwether_base::text::percent_encoded;
use bellwether_job::fields::http::{CurlOption, trust_only};

use crate::settings::MailServer;
use crate::wording::mail::NotificationMail;

/// Most bytes of the options. The text is one line of them, and curl 7 reads none above 100 KiB.
pub(super) const OPTIONS_MAX_BYTES: usize = 100_000;
/// The port on which a connection begins with TLS.
const TLS_PORT: u16 = 465;
/// The methods that need only a password. Of all methods, curl would choose GSSAPI if the server
/// offers it, and try no other.
const PLAIN_LOGIN: &str = "AUTH=PLAIN;AUTH=LOGIN";
/// For every second attempt. curl prefers CRAM-MD5, which many servers offer but cannot verify.
const ANY_LOGIN: &str = "AUTH=PLAIN;AUTH=LOGIN;AUTH=CRAM-MD5";

/// The options that send `mail` to the addresses in `to`.
pub(super) fn options(
    server: &MailServer,
    mail: &NotificationMail,
    to: &str,
    attempt: u32,
) -> Vec<CurlOption> {
    let MailServer { host, port, username, password, client_name, .. } = server;
    let scheme = if *port == TLS_PORT { "smtps" } else { "smtp" };
    let mut options = vec![
        // Without the path, curl greets with the host name without its domain.
        ("url", Some(format!("{scheme}://{host}:{port}/{}", percent_encoded(client_name)))),
        ("silent", None),
        ("show-error", None),
        ("verbose", None),
        ("mail-from", Some(mail.sender.clone())),
        ("mail-rcpt-allowfails", None),
    ];
    options.extend(tls(server));
    options.extend(to.split(", ").map(|address| ("mail-rcpt", Some(address.to_owned()))));
    if !username.is_empty() {
        options.push(("user", Some(format!("{username}:{password}"))));
        let methods = if attempt.is_multiple_of(2) { ANY_LOGIN } else { PLAIN_LOGIN };
        options.push(("login-options", Some(methods.into())));
    }
    let headers = mail.headers().map(|header| header.replace('\n', "\r\n"));
    options.extend(headers.map(|header| ("header", Some(header))));
    let text = mail.text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\r\n");
    let kind = format!("type={};encoder=quoted-printable", mail.content_type);
    options.push(("form", Some(format!("=\"{text}\";{kind}"))));
    options
}

/// The options that say whether TLS is required, and which certificate is trusted.
fn tls(server: &MailServer) -> Vec<CurlOption> {
    let address = server.host.trim_matches(['[', ']']).parse::<IpAddr>();
    let is_local = server.host == "localhost" || address.is_ok_and(|it| it.is_loopback());
    let wants_tls = !server.password.is_empty() || server.port == TLS_PORT;
    match &server.ca_file {
        Some(file) => [("ssl-reqd", None)].into_iter().chain(trust_only(file, "")).collect(),
        None if wants_tls && !is_local => vec![("ssl-reqd", None)],
        // Whoever can present a false certificate can also hide the offer of TLS (RFC 7435).
        None => vec![("ssl", None), ("insecure", None)],
    }
}

/// What curl has printed.
pub(super) struct SmtpLog(String);

impl SmtpLog {
    pub(super) fn new(output: &[u8]) -> Self {
        Self(String::from_utf8_lossy(output).into_owned())
    }

    /// The error messages of curl, without the dialogue.
    pub(super) fn errors(&self) -> String {
        self.0.split_inclusive('\n').filter(|line| line.starts_with("curl: ")).collect()
    }

    /// Each address that the server has rejected, with its reply.
    pub(super) fn rejected(&self) -> Vec<String> {
        self.rejections().map(|(address, reply)| format!("{address}: {reply}")).collect()
    }

    /// Each address that the server has rejected, and its reply.
    pub(super) fn rejections(&self) -> impl Iterator<Item = (&str, &str)> {
        self.replies().filter(|(_, reply)| is_negative(reply)).filter_map(|(command, reply)| {
            Some((command.strip_prefix("RCPT TO:<")?.split_once('>')?.0, reply))
        })
    }

    /// What the server has replied, or what to do, if curl has exited with `code`.
    pub(super) fn details(&self, code: i32) -> Vec<String> {
        let mut details = self.rejected();
        let last = self.replies().filter(|(command, _)| *command != "QUIT").last();
        match (code, last.filter(|(_, reply)| is_negative(reply))) {
            (1 | 4 | 48, _) => details.push("this curl lacks SMTP; install libcurl-full".into()),
            (60, _) => details.push("mail-ca-file can name a certificate to trust".into()),
            (77, _) => details.push("the user of deliveries must be able to read it".into()),
            (_, Some((command, _))) if command.starts_with("RCPT ") => {}
            // A server may quote a line that it does not understand.
            (_, Some((command, reply))) if !command.contains(' ') && command.len() > 4 => {
                details.push(reply.replace(command, "********"));
            }
            (_, last) => details.extend(last.map(|(_, reply)| reply.to_owned())),
        }
        details
    }

    /// The last line of each reply, with the command before it.
    fn replies(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut command = "";
        self.0.lines().filter_map(move |line| {
            command = line.strip_prefix("> ").unwrap_or(command);
            let reply = line.strip_prefix("< ").filter(|reply| reply.get(3..4) != Some("-"))?;
            Some((command, reply))
        })
    }
}

fn is_negative(reply: &str) -> bool {
    reply.starts_with(['4', '5'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_verified_wherever_tls_is_required() {
        for (host, port, password, ca_file, wanted) in [
            ("mail.example.org", 25, "", None, "ssl insecure"),
            ("mail.example.org", 587, "secret", None, "ssl-reqd"),
            ("mail.example.org", 465, "", None, "ssl-reqd"),
            ("localhost.example.org", 25, "secret", None, "ssl-reqd"),
            ("localhost", 25, "secret", None, "ssl insecure"),
            ("127.0.1.1", 465, "secret", None, "ssl insecure"),
            ("[::1]", 25, "secret", None, "ssl insecure"),
            ("localhost", 25, "", Some("/ca".to_owned()), "ssl-reqd cacert capath"),
        ] {
            let host = host.to_owned();
            let password = password.to_owned();
            let server = MailServer { host, port, password, ca_file, ..MailServer::default() };
            let names: Vec<&str> = tls(&server).iter().map(|(name, _)| *name).collect();
            assert_eq!(names.join(" "), wanted, "{server:?}");
        }
    }

    #[test]
    fn the_log_gives_the_reply_of_the_server_and_never_the_password() {
        let login = "> AUTH PLAIN\r\n< 334 \r\n> c2VjcmV0\r\n";
        for (code, log, wanted) in [
            (
                55,
                "> RCPT TO:<a@b>\r\n< 550-no\r\n< 550 unknown\r\n> RCPT TO:<c@d>\r\n< 452 full\r\n",
                "a@b: 550 unknown|c@d: 452 full",
            ),
            (55, "> MAIL FROM:<a@b>\r\n< 553 not you\r\n> QUIT\r\n< 221 bye\r\n", "553 not you"),
            (8, "< 554 go away\r\n", "554 go away"),
            (28, &format!("> EHLO a\r\n< 502 no\r\n> HELO a\r\n< 250 a\r\n{login}"), ""),
            (67, &format!("{login}< 500 what is c2VjcmV0?\r\n"), "500 what is ********?"),
            (60, "", "mail-ca-file can name a certificate to trust"),
            (1, "", "this curl lacks SMTP; install libcurl-full"),
        ] {
            let log = SmtpLog::new(format!("{log}curl: ({code}) why\n* Closing\n").as_bytes());
            assert_eq!(log.details(code).join("|"), wanted);
            assert_eq!(log.errors(), format!("curl: ({code}) why\n"));
        }
    }
}
