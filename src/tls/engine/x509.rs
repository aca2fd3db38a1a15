//! Reads the fields of a certificate that rustls does not tell (RFC 5280, section 4.1).

use bellwether_base::time::Wall;
use bellwether_core::cron::civil::parse_rfc3339;

use crate::tls::Validity;

const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// The validity of a certificate in the DER format; `None` if it is malformed.
pub(super) fn validity(der: &[u8]) -> Option<Validity> {
    let [_, mut times, _] = issuer_validity_subject(der)?;
    Some(Validity { from: time(&mut times)?, until: time(&mut times)? })
}

/// Whether a certificate names itself as its issuer.
pub(super) fn is_self_issued(der: &[u8]) -> bool {
    issuer_validity_subject(der).is_some_and(|[issuer, _, subject]| issuer == subject)
}

fn issuer_validity_subject(mut der: &[u8]) -> Option<[&[u8]; 3]> {
    let mut fields = sequence(&mut sequence(&mut der)?)?;
    if fields.first() == Some(&VERSION) {
        element(&mut fields)?;
    }
    let _serial_number = element(&mut fields)?;
    let _algorithm = element(&mut fields)?;
    Some([sequence(&mut fields)?, sequence(&mut fields)?, sequence(&mut fields)?])
}

/// Takes the first element of `input`, and returns its tag and its content.
fn element<'a>(input: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let (&[tag, first], rest) = input.split_first_chunk()?;
    let (length, rest) = match first {
        0..=0x7f => (usize::from(first), rest),
        0x81..=0x83 => {
            let (digits, rest) = rest.split_at_checked(usize::from(first - 0x80))?;
            (digits.iter().fold(0, |length, &digit| length << 8 | usize::from(digit)), rest)
        }
        _ => return None,
    };
    let (content, rest) = rest.split_at_checked(length)?;
    *input = rest;
    Some((tag, content))
}

fn sequence<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    element(input).filter(|(tag, _)| *tag == SEQUENCE).map(|(_, content)| content)
}

fn time(input: &mut &[u8]) -> Option<Wall> {
    let (tag, content) = element(input)?;
    let digits = content.strip_suffix(b"Z").filter(|it| it.iter().all(u8::is_ascii_digit))?;
    let century = match (tag, digits.len()) {
        (UTC_TIME, 12) if digits[0] < b'5' => "20",
        (UTC_TIME, 12) => "19",
        (GENERALIZED_TIME, 14) => "",
        _ => return None,
    };
    let mut text = format!("{century}{}Z", String::from_utf8_lossy(digits));
    for (at, separator) in [(12, ':'), (10, ':'), (8, 'T'), (6, '-'), (4, '-')] {
        text.insert(at, separator);
    }
    // Certificates without an end have the last second of 9999, which the calendar lacks.
    parse_rfc3339(if text.starts_with("9999") { "9999-01-01T00:00:00Z" } else { &text })
}

#[cfg(test)]
mod tests {
    use bellwether_core::cron::civil::format_utc;

    use super::*;

    fn wrapped(tag: u8, content: &[u8]) -> Vec<u8> {
        let length = u16::try_from(content.len()).unwrap().to_be_bytes();
        let length =
            if content.len() < 0x80 { &length[1..] } else { &[0x82, length[0], length[1]] };
        [&[tag], length, content].concat()
    }

    fn certificate(version: &[u8], tag: u8, until: &str) -> Vec<u8> {
        let times = [wrapped(UTC_TIME, b"700101000001Z"), wrapped(tag, until.as_bytes())].concat();
        let issuer = wrapped(SEQUENCE, &[0; 300]);
        let times = wrapped(SEQUENCE, &times);
        let fields = [version, &[2, 1, 7], &[SEQUENCE, 0], &issuer, &times, &issuer].concat();
        wrapped(SEQUENCE, &wrapped(SEQUENCE, &fields))
    }

    #[test]
    fn both_formats_of_dates_are_read_and_a_malformed_certificate_has_none() {
        for (tag, until, wanted) in [
            (UTC_TIME, "491231235958Z", Some("2049-12-31T23:59:58Z")),
            (UTC_TIME, "990203040506Z", Some("1999-02-03T04:05:06Z")),
            (GENERALIZED_TIME, "20500101000000Z", Some("2050-01-01T00:00:00Z")),
            (GENERALIZED_TIME, "99991231235959Z", Some("9999-01-01T00:00:00Z")),
            (GENERALIZED_TIME, "491231235958Z", None),
            (UTC_TIME, "491331235958Z", None),
            (UTC_TIME, "4\u{e4}231235958Z", None),
            (UTC_TIME, "", None),
        ] {
            for version in [&[][..], &[VERSION, 3, 2, 1, 2]] {
                let der = certificate(version, tag, until);
                let found = validity(&der).inspect(|it| assert_eq!(it.from, Wall(1_000)));
                assert_eq!(found.map(|it| format_utc(it.until)).as_deref(), wanted, "{until}");
                assert!((0..der.len()).all(|length| validity(&der[..length]).is_none()));
            }
        }
    }
}
