//! Signs a request as the specification Standard Webhooks defines.

use ring::hmac;

use bellwether_base::text::{from_base64, to_base64};
use bellwether_base::time::Second;
use bellwether_job::fields::request::{HttpRequest, ID_HEADER};

const KEY_PREFIX: &str = "whsec_";
/// A shorter key could be guessed from one signed request.
const KEY_MIN_BYTES: usize = 16;
/// Most keys in one secret. A rotation needs two.
const KEYS_MAX: usize = 8;

/// Adds the time and a signature for each key, if the job has a secret for that. `secret` is its
/// value.
///
/// # Errors
/// A message that names the secret, and has no part of its value.
pub(super) fn sign(request: &mut HttpRequest, secret: &str, now: Second) -> Result<(), String> {
    let Some(name) = request.signing_secret() else { return Ok(()) };
    let Some(keys) = decode_keys(secret) else {
        return Err(format!(
            "secrets.{name}: a signing key must be \"{KEY_PREFIX}\" and at least {KEY_MIN_BYTES} \
             bytes in base64"
        ));
    };
    if keys.len() > KEYS_MAX {
        let count = keys.len();
        return Err(format!(
            "secrets.{name}: has {count} signing keys, at most {KEYS_MAX} are allowed"
        ));
    }
    let fields = Vec::from_iter(request.headers().filter_map(|line| line.split_once(": ")));
    let Some(&(_, id)) = fields.iter().find(|(name, _)| name.eq_ignore_ascii_case(ID_HEADER))
    else {
        return Err(format!("secrets.{name}: a signature needs a value in the header {ID_HEADER}"));
    };
    let timestamp = now.0.to_string();
    let signed = [id, &timestamp, request.get("data-raw").unwrap_or_default()].join(".");
    let mut signatures = Vec::new();
    for key in &keys {
        signatures.push(format!("v1,{}", to_base64(hmac::sign(key, signed.as_bytes()).as_ref())));
    }
    request.set_secret_header("webhook-timestamp", &timestamp);
    request.set_secret_header("webhook-signature", &signatures.join(" "));
    Ok(())
}

/// Each key begins with the prefix, which base64 cannot have. Line ends mean nothing, because
/// base64(1) wraps a long key.
fn decode_keys(secret: &str) -> Option<Vec<hmac::Key>> {
    secret.trim_start().strip_prefix(KEY_PREFIX)?.split(KEY_PREFIX).map(decode_key).collect()
}

fn decode_key(text: &str) -> Option<hmac::Key> {
    let symbols: String = text.split_whitespace().collect();
    let padding = "=".repeat(symbols.len().next_multiple_of(4) - symbols.len());
    let bytes = from_base64(&format!("{symbols}{padding}")).ok()?;
    (bytes.len() >= KEY_MIN_BYTES).then(|| hmac::Key::new(hmac::HMAC_SHA256, &bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signature_is_that_in_the_tests_of_standard_webhooks() {
        let mut request = HttpRequest::read(
            "#signing-secret = \"a\"\nheader = \"Webhook-Id: msg_p5jXN8AQM9LWM0D4loKWxJek\"\n\
             header = \"Webhook-Signature: old\"\ndata-raw = \"{\\\"test\\\": 2432232314}\"\n",
        );
        let key = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n";
        sign(&mut request, key, Second(1_614_265_330)).unwrap();
        let wanted = [
            "webhook-timestamp: 1614265330",
            "webhook-signature: v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=",
        ];
        assert_eq!(Vec::from_iter(request.headers().skip(1)), wanted);
    }
}
